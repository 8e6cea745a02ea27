//! The topic of a workload that sends and polls: its values, their payloads, and its progress.

use std::{collections::BTreeMap, time::Duration};

use jepsen::{Key, Offset, Polled, Record, Thread, Value};
use protocol::sync::Mutex;
use rand::RngExt as _;
use tokio::time::Instant;

use crate::{
    names,
    options::Workload,
    session::{Consumed, Request},
    worker::Worker,
};

/// A partition with an older unanswered send gets no further one while others are available.
/// Otherwise one lost leader would soon block every thread.
const STALLED_AFTER: Duration = Duration::from_millis(50);

/// Payloads vary in size up to this many bytes of padding.
const PADDING_MAX: i64 = 128;

#[derive(Debug)]
pub(super) struct Topic {
    workload: Workload,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_value: i64,
    /// The partition and the start of each thread's unanswered send.
    sending: BTreeMap<Thread, (i32, Instant)>,
    /// By partition, the offset after the last record that any thread has polled.
    polled_ends: BTreeMap<i32, i64>,
    acknowledged_at: BTreeMap<i32, Instant>,
    acknowledged: u64,
    polled: u64,
}

/// A value for a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) partition: i32,
    pub(super) key: Key,
    pub(super) value: Value,
}

impl Write {
    pub(super) fn request(self) -> Request {
        Request::Send { partition: self.partition, value: payload(self.key, self.value) }
    }
}

impl Topic {
    pub(super) fn new(workload: Workload) -> Self {
        let acknowledged_at =
            (0..names::key_count(workload)).map(|index| (index, Instant::now())).collect();
        Self { workload, state: Mutex::new(State { acknowledged_at, ..State::default() }) }
    }

    /// A new value for a partition.
    pub(super) fn write_to(&self, partition: i32) -> Write {
        let mut state = self.state.lock();
        state.last_value += 1;
        let key = names::key(self.workload, partition);
        Write { partition, key, value: Value(state.last_value) }
    }

    /// A new value for a random partition, preferably one that responds.
    pub(super) fn random_write(&self, worker: &mut Worker) -> Write {
        let partitions = names::key_count(self.workload);
        let first = worker.random.random_range(0..partitions);
        let responsive = {
            let state = self.state.lock();
            let is_stalled = |partition| {
                let mut sending = state.sending.values();
                sending.any(|(to, since)| *to == partition && since.elapsed() > STALLED_AFTER)
            };
            (first..partitions).chain(0..first).find(|partition| !is_stalled(*partition))
        };
        self.write_to(responsive.unwrap_or(first))
    }

    pub(super) fn on_send(&self, thread: Thread, write: Write) {
        self.state.lock().sending.insert(thread, (write.partition, Instant::now()));
    }

    pub(super) fn on_response(&self, thread: Thread) {
        self.state.lock().sending.remove(&thread);
    }

    pub(super) fn on_acknowledged(&self, write: Write) {
        let mut state = self.state.lock();
        state.acknowledged += 1;
        state.acknowledged_at.insert(write.partition, Instant::now());
    }

    /// Decodes the records of a poll for the history.
    pub(super) fn on_polled(&self, records: &[Consumed]) -> Polled {
        let mut polled = Polled::new();
        for (key, record) in records.iter().map(|record| self.on_record(record)) {
            polled.entry(key).or_default().push(record);
        }
        polled
    }

    /// Decodes one polled record.
    pub(super) fn on_record(&self, record: &Consumed) -> (Key, Record) {
        let mut state = self.state.lock();
        state.polled += 1;
        let end = state.polled_ends.entry(record.partition).or_default();
        *end = record.offset.saturating_add(1).max(*end);
        let key = names::key(self.workload, record.partition);
        (key, Record { offset: Offset(record.offset), value: value_of(key, record) })
    }

    pub(super) fn polled_end(&self, partition: i32) -> i64 {
        self.state.lock().polled_ends.get(&partition).copied().unwrap_or(0)
    }

    pub(super) fn polled(&self) -> u64 {
        self.state.lock().polled
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.state.lock().acknowledged
    }

    /// The longest time for which a partition has now had no acknowledgement.
    pub(super) fn gap(&self) -> Duration {
        self.state.lock().acknowledged_at.values().map(Instant::elapsed).max().unwrap_or_default()
    }
}

/// The key, the value, and padding that depends on both.
fn payload(Key(key): Key, Value(value): Value) -> String {
    let length = value.wrapping_mul(37).rem_euclid(PADDING_MAX);
    let letters = ('a'..='z').cycle().skip(usize::try_from(value.rem_euclid(26)).unwrap_or(0));
    let padding: String = (0..length).zip(letters).map(|(_, letter)| letter).collect();
    format!("{key}/{value}/{padding}")
}

/// The value of a record. A payload that was damaged, or belongs to another partition, gets a
/// negative value. No thread sends one, so the checker reports a phantom read.
fn value_of(key: Key, record: &Consumed) -> Value {
    let value = record.value.split('/').nth(1).and_then(|value| value.parse().ok()).map(Value);
    let intact = value.filter(|value| payload(key, *value) == record.value);
    intact.unwrap_or_else(|| Value(-1 - record.offset.max(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(key: i64, value: String) -> Value {
        value_of(Key(key), &Consumed { partition: 0, offset: 4, value })
    }

    #[test]
    fn only_an_intact_payload_of_the_same_key_has_its_value() {
        let sent = payload(Key(3), Value(17));
        assert_eq!(decode(3, sent.clone()), Value(17));
        assert_eq!(decode(2, sent.clone()), Value(-5));
        for damaged in [&sent[..sent.len() - 1], &sent.replace("17", "18"), "", "3/x/"] {
            assert_eq!(decode(3, damaged.to_owned()), Value(-5), "{damaged}");
        }
    }
}
