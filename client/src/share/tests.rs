//! Tests of the share consumer's parts that do no I/O.

use bytes::Bytes;
use protocol::{
    Offset, ProducerEpoch, ProducerId, Timestamp, TopicPartition,
    api::share_fetch::{
        ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_GAP, ACKNOWLEDGE_REJECT, ACKNOWLEDGE_RELEASE,
        AcquiredRecords, SESSION_EPOCH_FINAL,
    },
    records::{BatchBuilder, BatchOptions, ControlRecord, EndTransactionMarker},
};

use super::{record::Acquired, session::Partitions, *};

fn key(index: i32) -> PartitionKey {
    (TopicId::default(), PartitionIndex(index))
}

fn name(index: i32) -> TopicPartition {
    TopicPartition { topic: "jobs".into(), partition: PartitionIndex(index) }
}

/// A batch of three records.
fn batch(base_offset: i64) -> Bytes {
    let mut builder = BatchBuilder::new();
    for number in 0..3_u8 {
        builder.append(Timestamp(0), None, Some(&[number]), &[]);
    }
    builder.finish(&BatchOptions { base_offset: Offset(base_offset), ..Default::default() })
}

fn marker(offset: i64) -> Bytes {
    let options = BatchOptions {
        base_offset: Offset(offset),
        producer_id: ProducerId(1),
        producer_epoch: ProducerEpoch(0),
        transactional: true,
        ..Default::default()
    };
    let marker = EndTransactionMarker { committed: true, coordinator_epoch: 0 };
    ControlRecord::EndTransaction(marker).to_batch(Timestamp(0), options)
}

/// Each record's offset and delivery count, the unused ranges, and whether there is an error.
type Decoded = (Vec<(i64, i16)>, Vec<(i64, i64, i8)>, bool);

fn decode(batches: &[Bytes], ranges: &[(i64, i64, i16)]) -> Decoded {
    let ranges = ranges.iter().map(|&(first, last, delivery_count)| AcquiredRecords {
        first_offset: Offset(first),
        last_offset: Offset(last),
        delivery_count,
    });
    let acquired = Acquired::decode(&name(0), &batches.concat().into(), ranges.collect(), 1 << 20);
    (
        acquired.records.iter().map(|(record, count)| (record.offset.0, *count)).collect(),
        acquired.unused.iter().map(|(first, last, kind)| (first.0, last.0, *kind)).collect(),
        acquired.error.is_some(),
    )
}

#[test]
fn only_acquired_offsets_become_records() {
    let decoded = decode(&[batch(0), batch(3), batch(6)], &[(1, 1, 3), (2, 3, 1), (8, 8, 2)]);
    assert_eq!(decoded, (vec![(1, 3), (2, 1), (3, 1), (8, 2)], vec![], false));
}

#[test]
fn markers_and_compacted_offsets_are_gaps() {
    let (records, unused, _) = decode(&[batch(2), marker(5), batch(9), marker(12)], &[(0, 12, 1)]);
    assert_eq!(records, [2, 3, 4, 9, 10, 11].map(|offset| (offset, 1)));
    assert_eq!(unused, [(0, 1), (5, 8), (12, 12)].map(|(from, to)| (from, to, ACKNOWLEDGE_GAP)));
}

#[test]
fn corrupt_and_missing_batches_are_released() {
    let mut corrupt = batch(3).to_vec();
    *corrupt.last_mut().unwrap() ^= 1;
    let decoded = decode(&[batch(0), corrupt.into(), batch(6)], &[(2, 8, 1)]);
    assert_eq!(decoded, (vec![(2, 1)], vec![(3, 8, ACKNOWLEDGE_RELEASE)], true));
    let decoded = decode(&[batch(0)], &[(9, 4, 1), (i64::MIN, 0, 1), (2, i64::MAX, 1)]);
    assert_eq!(decoded, (vec![(2, 1)], vec![(3, i64::MAX, ACKNOWLEDGE_RELEASE)], false));
}

#[test]
fn partial_batch_after_the_acquired_ones_is_ignored() {
    let decoded = decode(&[batch(0), batch(3).slice(..20)], &[(2, 2, 1)]);
    assert_eq!(decoded, (vec![(2, 1)], vec![], false));
}

#[test]
fn adjacent_acknowledgements_of_one_type_share_a_range() {
    use Acknowledgement::{Accept, Reject};
    let mut pending = Pending::new(&name(0));
    let records = [(0, Accept), (1, Accept), (2, Reject), (6, Accept), (8, Accept)];
    pending.records.extend(records.map(|(offset, it)| (Offset(offset), it)));
    pending.unused.push((Offset(3), Offset(5), ACKNOWLEDGE_GAP));
    let batches = pending.batches().into_iter();
    let batches = batches.map(|it| (it.first_offset.0, it.last_offset.0, it.acknowledge_types[0]));
    let expected = [
        (0, 1, ACKNOWLEDGE_ACCEPT),
        (2, 2, ACKNOWLEDGE_REJECT),
        (3, 5, ACKNOWLEDGE_GAP),
        (6, 6, ACKNOWLEDGE_ACCEPT),
        (8, 8, ACKNOWLEDGE_ACCEPT),
    ];
    assert_eq!(batches.collect::<Vec<_>>(), expected);
}

#[test]
fn errors_after_a_possible_write_are_unknown() {
    let outcome = |code| AcknowledgementOutcome::of_response(Error::check(code, "jobs-0", None));
    assert!(matches!(outcome(ErrorCode::None), AcknowledgementOutcome::Confirmed));
    for code in [ErrorCode::InvalidRecordState, ErrorCode::ShareSessionNotFound] {
        assert!(matches!(outcome(code), AcknowledgementOutcome::Refused(_)), "{code}");
    }
    for code in [ErrorCode::CoordinatorNotAvailable, ErrorCode::NotLeaderOrFollower] {
        assert!(matches!(outcome(code), AcknowledgementOutcome::Unknown(_)), "{code}");
    }
}

fn fetch(indexes: &[i32]) -> Goal {
    Goal::Fetch(indexes.iter().map(|&index| (key(index), name(index))).collect::<Partitions>())
}

/// A session whose first fetch, of partitions 0 and 1, has completed.
fn open_session() -> Session {
    let mut session = Session::new(SessionId { leader: BrokerId(1), generation: 0 });
    assert!(session.next(Goal::Close).is_none(), "an unopened session needs no close");
    assert_eq!(session.next(fetch(&[0, 1])).unwrap().epoch, 0);
    assert!(session.next(fetch(&[0, 1])).is_none(), "one request is in flight at a time");
    session.on_response();
    session
}

fn acknowledge(session: &mut Session, index: i32, acknowledgement: Acknowledgement) {
    session.pending(key(index), &name(index)).records.insert(Offset(7), acknowledgement);
}

#[test]
fn acknowledgements_ride_on_the_next_fetch() {
    let mut session = open_session();
    assert!(session.next(Goal::Acknowledge).is_none());
    acknowledge(&mut session, 0, Acknowledgement::Accept);
    let request = session.next(fetch(&[0])).unwrap();
    assert_eq!((request.epoch, request.fetch.len(), request.acknowledgements.len()), (1, 1, 1));
    assert_eq!(request.forgotten, [key(1)]);
    session.on_response();
    assert_eq!(session.next(Goal::Close).unwrap().epoch, SESSION_EPOCH_FINAL);
}

#[test]
fn renewals_and_revoked_partitions_are_acknowledged_before_the_fetch() {
    for (index, acknowledgement) in [(0, Acknowledgement::Renew), (1, Acknowledgement::Accept)] {
        let mut session = open_session();
        acknowledge(&mut session, index, acknowledgement);
        let request = session.next(fetch(&[0])).unwrap();
        assert_eq!((request.fetch.len(), request.acknowledgements.len()), (0, 1));
        session.on_response();
        let request = session.next(fetch(&[0])).unwrap();
        assert_eq!((request.epoch, request.forgotten), (2, vec![key(1)]));
    }
}

#[test]
fn lost_session_reopens_without_its_acknowledgements() {
    let mut session = open_session();
    acknowledge(&mut session, 0, Acknowledgement::Accept);
    assert_eq!(session.reset().len(), 1);
    let request = session.next(fetch(&[0])).unwrap();
    assert_eq!((request.epoch, request.session.generation), (0, 1));
    assert!(request.acknowledgements.is_empty() && request.forgotten.is_empty());
}
