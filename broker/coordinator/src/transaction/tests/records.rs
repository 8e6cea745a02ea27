//! The records of `__transaction_state`.

use bytes::Bytes;
use proptest::prelude::*;
use protocol::{
    PartitionIndex, ProducerId, Timestamp, TopicPartition, TransactionalId,
    records::{BatchBuilder, BatchOptions},
};

use super::fixture::*;
use crate::transaction::record::batch_bytes;

#[test]
fn empty_id_has_kafkas_encoding() {
    let (key, value) = Coordinator::empty(V2).log[0][0].to_bytes();
    assert_eq!(key, b"\0\0\0\x02id"[..]);
    let (version, epoch, empty, null_partitions, no_tags) = ([0, 1], [0, 0], [0], [0], [0]);
    let expected: [&[u8]; 9] = [
        &version,
        &1_i64.to_be_bytes(),
        &epoch,
        &TIMEOUT_MS.to_be_bytes(),
        &empty,
        &null_partitions,
        &1_000_i64.to_be_bytes(),
        &(-1_i64).to_be_bytes(),
        &no_tags,
    ];
    assert_eq!(value.unwrap(), expected.concat());
}

proptest! {
    #[test]
    fn size_bound_covers_the_largest_batch(
        id in "[a-z]{1,300}",
        names in prop::collection::vec(("[a-c]{1,2}|[a-z]{249}", 0..500), 0..40),
    ) {
        let partition = |(topic, index): (String, i32)| TopicPartition {
            topic: topic.into(),
            partition: PartitionIndex(index),
        };
        let complete = TransactionMetadata {
            bumped_from: Some(producer(9, 9)),
            ..Coordinator::complete(V2, COMMIT).stored()
        };
        let prepared = TransactionMetadata {
            state: PrepareCommit,
            next_producer_id: Some(ProducerId(10)),
            partitions: names.into_iter().map(partition).collect(),
            ..complete
        };
        let id = TransactionalId::from(id);
        let bound = batch_bytes(&id, &prepared.partitions);
        let mut batch = BatchBuilder::new();
        for metadata in [complete, prepared] {
            let record = TransactionRecord { id: id.clone(), metadata: Some(metadata) };
            let (key, value) = record.to_bytes();
            prop_assert_eq!(TransactionRecord::from_bytes(key.clone(), value.clone()), Ok(record));
            batch.append(Timestamp(0), Some(&key), value.as_deref(), &[]);
        }
        prop_assert!(batch.finish(&BatchOptions::default()).len() <= bound);
    }

    #[test]
    fn damaged_record_is_an_error_or_a_usable_state(
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
    ) {
        let mut coordinator = Coordinator::ongoing(V2);
        let (key, value) = coordinator.log[1][0].to_bytes();
        let mut value = value.unwrap().to_vec();
        for (index, byte) in damage {
            *index.get_mut(&mut value) = byte;
        }
        if let Ok(record) = TransactionRecord::from_bytes(key, Some(Bytes::from(value))) {
            coordinator.store.records.borrow_mut().insert(record.id, record.metadata.unwrap());
            coordinator.fail_over(0);
            // The first InitProducerId may have to abort a transaction.
            coordinator.call(init(None));
            coordinator.write_markers();
            prop_assert!(matches!(coordinator.call(init(None)), Response::Producer(_)));
        }
    }
}
