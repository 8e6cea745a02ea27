use protocol::{
    LeaderEpoch, Offset, ProducerId, Timestamp,
    records::{BatchBuilder, BatchOptions, ControlRecord, EndTransactionMarker},
};

use super::normal_form::{DecodedBatch, NormalForm, OldestValues};
use crate::observer::{log::BatchInfo, partition::Partition};

/// A partition whose batches have one record each.
#[derive(Default)]
struct History {
    partition: Partition,
    form: NormalForm,
    batches: Vec<DecodedBatch>,
    epoch: i32,
}

impl History {
    fn options(&self, transactional: bool) -> BatchOptions {
        BatchOptions {
            base_offset: Offset(self.batches.len().try_into().unwrap()),
            partition_leader_epoch: LeaderEpoch(self.epoch),
            producer_id: ProducerId(if transactional { 1 } else { -1 }),
            transactional,
            ..BatchOptions::default()
        }
    }

    fn record(&self, key: &str, value: Option<&str>, transactional: bool) -> bytes::Bytes {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(1), Some(key.as_bytes()), value.map(str::as_bytes), &[]);
        builder.finish(&self.options(transactional))
    }

    fn commit(&mut self, bytes: &[u8], is_known: bool) -> &mut Self {
        let header = protocol::records::validate(bytes).unwrap();
        self.partition.committed.append(BatchInfo::from(&header));

        let batch = DecodedBatch::decode(bytes).unwrap();
        if is_known {
            self.form.learn(&batch);
        }
        self.batches.push(batch);
        self
    }

    fn write(&mut self, key: &str, value: Option<&str>) -> &mut Self {
        let bytes = self.record(key, value, false);
        self.commit(&bytes, true)
    }

    fn write_in_transaction(&mut self, key: &str, value: Option<&str>) -> &mut Self {
        let bytes = self.record(key, value, true);
        self.commit(&bytes, true)
    }

    fn end_transaction(&mut self, committed: bool) -> &mut Self {
        let marker = EndTransactionMarker { committed, coordinator_epoch: 0 };
        let options = BatchOptions { control: true, ..self.options(true) };
        self.commit(&ControlRecord::EndTransaction(marker).to_batch(Timestamp(1), options), true)
    }

    /// An unsafe election keeps only the first batches.
    fn lose_from(&mut self, end: usize) -> &mut Self {
        self.batches.truncate(end);
        self.partition.committed.truncate(Offset(end.try_into().unwrap()));
        self.epoch += 1;
        self.partition.losses.void_before = LeaderEpoch(self.epoch);
        self
    }

    /// Whether a replica may have only these batches in `offsets`.
    fn allows_in(&mut self, offsets: [i64; 2], kept: &[usize], values: &mut OldestValues) -> bool {
        let batches: Vec<_> = kept.iter().map(|index| self.batches[*index].clone()).collect();
        let offsets = Offset(offsets[0])..Offset(offsets[1]);
        self.form.check(&self.partition, offsets, &batches, values).is_ok()
    }

    fn allows(&mut self, kept: &[usize]) -> bool {
        self.allows_in([0, i64::MAX], kept, &mut OldestValues::new())
    }
}

#[test]
fn only_the_latest_value_of_each_key_must_stay() {
    let mut history = History::default();
    history.write("a", Some("1")).write("b", Some("2")).write("a", Some("3"));

    assert!(history.allows(&[0, 1, 2]) && history.allows(&[1, 2]));
    assert!(!history.allows(&[0, 1]), "the old value of a returns");
    assert!(!history.allows(&[2]), "b is lost");
}

#[test]
fn tombstone_may_go_only_after_the_values_that_it_deletes() {
    let mut history = History::default();
    history.write("a", Some("1")).write("a", None);

    assert!(history.allows(&[0, 1]) && history.allows(&[1]) && history.allows(&[]));
    assert!(!history.allows(&[0]));
}

#[test]
fn value_in_an_earlier_segment_of_the_round_needs_its_tombstone() {
    let mut history = History::default();
    history.write("a", Some("1")).write("a", None);

    let mut values = OldestValues::new();
    assert!(history.allows_in([0, 1], &[0], &mut values));
    assert!(!history.allows_in([1, 2], &[], &mut values));
}

#[test]
fn follower_may_lack_a_value_whose_successor_it_has_yet_to_fetch() {
    let mut history = History::default();
    history.write("a", Some("1")).write("b", Some("2")).write("a", Some("3"));

    assert!(history.allows_in([0, 2], &[1], &mut OldestValues::new()));
}

#[test]
fn changed_record_is_detected() {
    let mut history = History::default();
    let changed = history.record("a", Some("2"), false);
    history.write("a", Some("1"));

    history.batches[0] = DecodedBatch::decode(&changed).unwrap();
    assert!(!history.allows(&[0]));
}

#[test]
fn only_a_committed_transaction_supersedes() {
    for committed in [false, true] {
        let mut history = History::default();
        history.write("a", Some("1")).write_in_transaction("a", Some("2"));
        assert!(history.allows(&[0, 1]) && !history.allows(&[0]) && !history.allows(&[1]));

        history.end_transaction(committed);
        assert_eq!([history.allows(&[0]), history.allows(&[1])], [!committed, committed]);
    }
}

#[test]
fn late_commit_does_not_supersede_a_later_offset() {
    let mut history = History::default();
    history.write_in_transaction("a", Some("1")).write("a", Some("2")).end_transaction(true);

    assert!(history.allows(&[1]) && !history.allows(&[0]));
}

#[test]
fn unknown_batch_may_supersede_only_earlier_records() {
    let mut history = History::default();
    history.write("a", Some("1"));
    let unknown = history.record("a", Some("2"), false);
    history.commit(&unknown, false).write("b", Some("3"));

    assert!(history.allows(&[2]) && !history.allows(&[0, 1]));
}

#[test]
fn lost_record_excuses_only_its_key_until_the_next_write() {
    let mut history = History::default();
    history.write("a", Some("1")).write("b", Some("2")).write("a", Some("3"));
    assert!(history.allows(&[1, 2]));

    history.lose_from(2);
    assert!(history.allows(&[1]) && !history.allows(&[0]));

    history.write("a", Some("4"));
    assert!(history.allows(&[1, 2]) && !history.allows(&[1]));
}
