//! `metadata-linearizable`: the responses to concurrent admin requests are consistent with one
//! sequence of changes, across controller failovers.
//!
//! Planted bugs `ActiveWithoutQuorumCheck` and `PublishUncommittedMetadata`.

use anyhow::{Result, bail};
use jepsen::linearizability;

use crate::workload::shared_topics::{Answer, Question, Questions};

/// Checks the history of each topic for linearizability.
///
/// # Errors
/// A response fits no order of the requests.
pub fn check(questions: &Questions) -> Result<()> {
    for (topic, calls) in questions {
        if let Err(at) = linearizability::check(0, calls, after) {
            bail!(
                "topic {topic}: no order of the requests explains this response: {:?}",
                calls[at]
            );
        }
    }
    Ok(())
}

/// The sequential model: the topic's partition count after a request, where 0 means that the topic
/// does not exist. `None` if the response is impossible in state `before`.
fn after(before: &usize, question: &Question) -> Option<usize> {
    let Question { creates, partitions, is_hypothetical, answer } = *question;
    let (before, is_there) = (*before, *before > 0);
    let is_due = if creates { !is_there } else { is_there && before < partitions };
    let done = if is_hypothetical { before } else { partitions };
    match answer {
        Answer::Done => is_due.then_some(done),
        // A broker may have retried the request after its first attempt succeeded.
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

    /// Whether these requests, run one after another, are linearizable.
    fn judge(questions: &[Question]) -> bool {
        let calls = questions.iter().zip(0..).map(|(question, second)| {
            let began = Duration::from_secs(second);
            let ended = Some(began + Duration::from_millis(500));
            Call { operation: *question, began, ended }
        });
        check(&Questions::from([(TopicName::from("t"), calls.collect())])).is_ok()
    }

    #[test]
    fn consistent_responses_pass() {
        let missing = Question { answer: Answer::Missing, ..grow(2) };
        assert!(judge(&[missing, is_possible(create(1)), create(2), needless(create(3))]));
        assert!(judge(&[create(2), needless(grow(2)), is_possible(grow(3)), grow(3), grow(4)]));
        assert!(judge(&[needless(create(2)), needless(is_possible(grow(2)))]), "a retried request");
    }

    #[test]
    fn stale_response_is_detected() {
        let missing = Question { answer: Answer::Missing, ..grow(2) };
        for late in [is_possible(create(1)), is_possible(grow(3)), create(2), grow(3), missing] {
            assert!(!judge(&[create(2), grow(3), late]), "{late:?}");
        }
        assert!(!judge(&[create(2), needless(grow(3)), is_possible(grow(3))]));
    }
}
