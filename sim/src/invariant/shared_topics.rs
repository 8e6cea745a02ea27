//! `metadata-linearizable`: the responses to concurrent admin requests are consistent with one
//! sequence of changes, across controller failovers.
//!
//! Planted bugs `ActiveWithoutQuorumCheck` and `PublishUncommittedMetadata`.

use anyhow::{Result, bail};
use jepsen::linearizability;

use crate::workload::shared_topics::{Operation, Operations, Outcome};

/// Checks the history of each topic for linearizability.
///
/// # Errors
/// A response fits no order of the requests.
pub(crate) fn check(requests: &Operations) -> Result<()> {
    for (topic, calls) in requests {
        if let Err(at) = linearizability::check(0, calls, step) {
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
fn step(before: &usize, request: &Operation) -> Option<usize> {
    let Operation { creates, partitions, validate_only, outcome } = *request;
    let (before, exists) = (*before, *before > 0);
    let applies = if creates { !exists } else { exists && before < partitions };
    let done = if validate_only { before } else { partitions };
    match outcome {
        Outcome::Done => applies.then_some(done),
        // A broker may have retried the request after its first attempt succeeded.
        Outcome::Needless if applies => (!validate_only).then_some(done),
        Outcome::Needless => exists.then_some(before),
        Outcome::Missing => (!creates && !exists).then_some(before),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use jepsen::linearizability::Call;
    use protocol::TopicName;

    use super::*;

    fn create(partitions: usize) -> Operation {
        Operation { creates: true, partitions, validate_only: false, outcome: Outcome::Done }
    }

    fn grow(partitions: usize) -> Operation {
        Operation { creates: false, ..create(partitions) }
    }

    fn validate_only(request: Operation) -> Operation {
        Operation { validate_only: true, ..request }
    }

    fn needless(request: Operation) -> Operation {
        Operation { outcome: Outcome::Needless, ..request }
    }

    /// Whether these requests, run one after another, are linearizable.
    fn is_linearizable(requests: &[Operation]) -> bool {
        let calls = requests.iter().zip(0..).map(|(request, second)| {
            let began = Duration::from_secs(second);
            let ended = Some(began + Duration::from_millis(500));
            Call { operation: *request, began, ended }
        });
        check(&Operations::from([(TopicName::from("t"), calls.collect())])).is_ok()
    }

    #[test]
    fn consistent_responses_pass() {
        let missing = Operation { outcome: Outcome::Missing, ..grow(2) };
        assert!(is_linearizable(&[
            missing,
            validate_only(create(1)),
            create(2),
            needless(create(3))
        ]));
        assert!(is_linearizable(&[
            create(2),
            needless(grow(2)),
            validate_only(grow(3)),
            grow(3),
            grow(4)
        ]));
        assert!(
            is_linearizable(&[needless(create(2)), needless(validate_only(grow(2)))]),
            "a retried request"
        );
    }

    #[test]
    fn stale_response_is_detected() {
        let missing = Operation { outcome: Outcome::Missing, ..grow(2) };
        for late in [validate_only(create(1)), validate_only(grow(3)), create(2), grow(3), missing]
        {
            assert!(!is_linearizable(&[create(2), grow(3), late]), "{late:?}");
        }
        assert!(!is_linearizable(&[create(2), needless(grow(3)), validate_only(grow(3))]));
    }
}
