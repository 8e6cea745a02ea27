//! Logs the writes that exceed `max.message.bytes` of a coordinator's topic. As in Kafka, the client
//! gets only UNKNOWN_SERVER_ERROR, so this log is the one place that has the cause.

use std::{collections::BTreeSet, time::Duration};

use tracing::warn;

use super::StateMachine;

/// Clients retry at once, so each owner is logged once in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The most owners that one partition logs in that time.
const OWNERS_MAX: usize = 16;

/// Measuring a write stops here: a short request can repeat a long key in gigabytes of records.
const MEASURED_BYTES_MAX: usize = 16 << 20;

/// The owners that were logged in the current interval.
#[derive(Debug, Default)]
pub(super) struct OversizedWrites {
    logged: BTreeSet<Option<String>>,
    interval_end: Duration,
}

impl OversizedWrites {
    /// Logs a write that the log has refused for its size. `now` is on the scale of `Now::elapsed`.
    pub(super) fn log<M: StateMachine>(&mut self, write: &M::Write, limit: usize, now: Duration) {
        let owner = M::owner(write);
        if !self.is_due(owner.clone(), now) {
            return;
        }

        warn!(
            owner = owner.as_deref(),
            bytes_min = measure::<M>(M::records(write)),
            limit,
            "coordinator write refused: it exceeds max.message.bytes of {topic}; raise that with \
             `ottla topic alter {topic} --config max.message.bytes=SIZE`",
            topic = M::TOPIC
        );
    }

    fn is_due(&mut self, owner: Option<String>, now: Duration) -> bool {
        if now >= self.interval_end {
            self.logged.clear();
            self.interval_end = now + LOG_INTERVAL;
        }
        self.logged.len() < OWNERS_MAX && self.logged.insert(owner)
    }
}

/// The size of the records' keys and values. Their batch is a little larger.
fn measure<M: StateMachine>(records: &[M::Record]) -> usize {
    let mut bytes = 0;
    for record in records {
        let (key, value) = M::encode(record);
        bytes += key.len() + value.map_or(0, |value| value.len());
        if bytes >= MEASURED_BYTES_MAX {
            break;
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_owners_are_logged_in_an_interval_and_each_once() {
        let mut writes = OversizedWrites::default();
        let mut is_due = |owner: usize, now| writes.is_due(Some(owner.to_string()), now);
        assert!(is_due(0, Duration::ZERO) && !is_due(0, Duration::ZERO));

        let logged = (1..100).filter(|owner| is_due(*owner, Duration::ZERO)).count();
        assert_eq!(logged, OWNERS_MAX - 1);
        assert!(is_due(0, LOG_INTERVAL));
    }
}
