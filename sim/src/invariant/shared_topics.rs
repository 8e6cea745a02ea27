//! `metadata-linearizable`: what administrators are told about a topic may come of one list of
//! topics that changes step by step, however many controllers took turns.
//!
//! Planted bugs `ActiveWithoutQuorumCheck` and `PublishUncommittedMetadata`.

use anyhow::{Result, bail};
use jepsen::linearizability;

use crate::workload::shared_topics::{Answer, Question, Questions};

/// Judges the answers, topic by topic.
///
/// # Errors
/// The first answer that fits no order of the questions.
pub fn check(questions: &Questions) -> Result<()> {
    for (topic, calls) in questions {
        if let Err(at) = linearizability::check(0, calls, after) {
            bail!(
                "topic {topic}: in no order of the questions the answer is this: {:?}",
                calls[at]
            );
        }
    }
    Ok(())
}

/// How many partitions the topic has after a question, if it had so many before: none when it isn't there.
/// `None` if the answer would have been another one.
fn after(before: &usize, question: &Question) -> Option<usize> {
    let Question { creates, partitions, is_hypothetical, answer } = *question;
    let (before, is_there) = (*before, *before > 0);
    let is_due = if creates { !is_there } else { is_there && before < partitions };
    let done = if is_hypothetical { before } else { partitions };
    match answer {
        Answer::Done => is_due.then_some(done),
        // A broker may have asked twice, and the first time it was done.
        Answer::Needless if is_due => (!is_hypothetical).then_some(done),
        Answer::Needless => is_there.then_some(before),
        Answer::Missing => (!creates && !is_there).then_some(before),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use jepsen::linearizability::Call;
    use protocol::TopicName;

    use super::*;

    fn create(partitions: usize) -> Question {
        Question { creates: true, partitions, is_hypothetical: false, answer: Answer::Done }
    }

    fn grow(partitions: usize) -> Question {
        Question { creates: false, ..create(partitions) }
    }

    fn is_possible(question: Question) -> Question {
        Question { is_hypothetical: true, ..question }
    }

    fn needless(question: Question) -> Question {
        Question { answer: Answer::Needless, ..question }
    }

    /// Judges questions that are answered one after another.
    fn judge(questions: &[Question]) -> bool {
        let calls = questions.iter().zip(0..).map(|(question, second)| {
            let began = Duration::from_secs(second);
            let ended = Some(began + Duration::from_millis(500));
            Call { operation: *question, began, ended }
        });
        check(&Questions::from([(TopicName::from("t"), calls.collect())])).is_ok()
    }

    #[test]
    fn answers_that_follow_from_each_other_are_fine() {
        let missing = Question { answer: Answer::Missing, ..grow(2) };
        assert!(judge(&[missing, is_possible(create(1)), create(2), needless(create(3))]));
        assert!(judge(&[create(2), needless(grow(2)), is_possible(grow(3)), grow(3), grow(4)]));
        assert!(judge(&[needless(create(2)), needless(is_possible(grow(2)))]), "asked twice");
    }

    #[test]
    fn a_controller_that_answers_with_what_was_so_once_is_caught() {
        let missing = Question { answer: Answer::Missing, ..grow(2) };
        for late in [is_possible(create(1)), is_possible(grow(3)), create(2), grow(3), missing] {
            assert!(!judge(&[create(2), grow(3), late]), "{late:?}");
        }
        assert!(!judge(&[create(2), needless(grow(3)), is_possible(grow(3))]));
    }
}
