//! Tests of the accumulator: batching, retries, sequence numbers and expiry.

use std::{cell::RefCell, collections::VecDeque};

use proptest::prelude::*;
use protocol::{
    ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    records::{Batch as Decoded, Compression},
};

use super::*;
use crate::{door::SystemEntropy, producer::ProducerOptions};

const ID: Identity = Identity { id: ProducerId(7), epoch: ProducerEpoch(0) };
const NEXT_ID: Identity = Identity { id: ProducerId(7), epoch: ProducerEpoch(1) };
/// The result of `complete` for a batch that will be retried: no record is reported.
const NOBODY: [usize; 0] = [];

fn settings() -> Settings {
    Settings {
        batch_bytes: 1000,
        linger: Duration::from_millis(10),
        delivery_timeout: Duration::from_secs(10),
        retries: u32::MAX,
        is_idempotent: true,
        in_flight_max: 5,
        codec: Codec::default(),
        backoff: Backoff { first: Duration::from_millis(1), max: Duration::from_millis(1) },
    }
}

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(partition) }
}

fn record(value: usize) -> ProducerRecord {
    ProducerRecord::new("orders", value.to_string())
}

/// An accumulator with a manual clock.
struct Bench {
    /// Each batch's token lists its record numbers.
    accumulator: Accumulator<RefCell<Vec<usize>>>,
    now: Instant,
    /// Whether to act as if the broker already has state for this producer.
    is_known: bool,
}

impl Bench {
    fn new(settings: Settings) -> Self {
        Self { accumulator: Accumulator::new(settings), now: Instant::now(), is_known: true }
    }

    fn append(&mut self, partition: i32, number: usize) -> bool {
        let time = Timestamp(i64::try_from(number).unwrap());
        let begin = || (self.now, RefCell::default());
        let added = self.accumulator.append(&at(partition), &record(number), time, begin);
        assert_eq!(usize::try_from(added.index).unwrap(), added.token.borrow().len());
        added.token.borrow_mut().push(number);
        added.is_due_earlier
    }

    /// Appends one record and closes its batch, which is ready at once.
    fn append_alone(&mut self, number: usize) {
        self.append(0, number);
        self.accumulator.lanes.get_mut(&at(0)).unwrap().lane.close();
        self.accumulator.flush();
    }

    /// Takes the partition's next batch, if it is ready.
    fn take(&mut self, identity: Identity) -> Option<Sending> {
        if self.accumulator.identity() != Some(identity) {
            self.accumulator.set_identity(Some(identity));
        }
        self.ready();
        let is_out = self.accumulator.lanes[&at(0)].place == Place::Out;
        if !is_out || self.accumulator.unidentified.contains(&at(0)) {
            return None;
        }
        let sending = self.accumulator.take(&at(0), self.now);
        if self.is_known {
            self.get_known(&at(0));
        }
        sending
    }

    /// Acts as if the partition's leader had already acknowledged a batch.
    fn get_known(&mut self, in_partition: &TopicPartition) {
        let lane = &mut self.accumulator.lanes.get_mut(in_partition).unwrap().lane;
        if let Some(sequences) = &mut lane.sequences {
            sequences.are_known = true;
        }
        self.accumulator.schedule(in_partition);
    }

    fn ready(&mut self) -> Vec<TopicPartition> {
        self.accumulator.ready(self.now)
    }

    /// Handles a batch's result. Returns the numbers of the records reported, in order.
    fn settle(&mut self, id: BatchId, outcome: Outcome) -> Vec<usize> {
        self.accumulator.settle(&at(0), id, outcome, self.now, &SystemEntropy);
        self.told().into_iter().map(|(number, _)| number).collect()
    }

    /// The records reported since the last call, with their results.
    fn told(&mut self) -> Vec<(usize, Outcome)> {
        let settled = self.accumulator.settled().into_iter();
        let each = settled.filter_map(|Settled { receipt, result }| {
            let Receipt { token, records } = receipt?;
            let place = |index| usize::try_from(index).unwrap();
            let numbers = token.borrow()[place(records.start)..place(records.end)].to_vec();
            Some(numbers.into_iter().map(move |number| (number, result.clone())))
        });
        each.flatten().collect()
    }

    fn later(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
    }
}

fn appended() -> Outcome {
    Ok(Appended { base_offset: Some(Offset(0)), log_append_time: None })
}

fn refused(code: ErrorCode) -> Outcome {
    Err(Error::answer(code, "orders-0", None))
}

fn stamp(sending: &Sending) -> (i16, i32) {
    let header = *Decoded::decode(&sending.bytes, 1 << 20).unwrap().header();
    (header.producer_epoch.0, header.base_sequence.0)
}

fn values(bytes: &Bytes) -> Vec<usize> {
    let batch = Decoded::decode(bytes, 1 << 20).unwrap();
    let text = |record: protocol::records::Record| {
        String::from_utf8(record.value.unwrap().to_vec()).unwrap()
    };
    batch.owned_records().map(|record| text(record.unwrap()).parse().unwrap()).collect()
}

#[tokio::test]
async fn stalled_batch_stays_within_the_brokers_dedup_window() {
    let mut bench = Bench::new(settings());
    (0..7).for_each(|number| bench.append_alone(number));
    let hanging = bench.take(ID).unwrap().id;
    for number in 1..5 {
        // A new leader, which also has the stalled batch, acknowledges later ones.
        let next = bench.take(ID).unwrap().id;
        assert_eq!(bench.settle(next, appended()), [number]);
    }
    assert!(
        bench.take(ID).is_none(),
        "a sixth batch would evict the first from the broker's cache"
    );
    assert_eq!(bench.settle(hanging, lost()), NOBODY);
    bench.later(5);
    let again = bench.take(ID).unwrap();
    assert_eq!((values(&again.bytes), stamp(&again)), (vec![0], (0, 0)));
    assert_eq!(bench.settle(again.id, appended()), [0]);
    assert_eq!(values(&bench.take(ID).unwrap().bytes), [5]);
}

#[tokio::test]
async fn batch_is_ready_after_linger_or_when_full() {
    let mut bench = Bench::new(settings());
    assert!(bench.append(0, 1));
    assert!(!bench.append(0, 2));
    assert!(bench.ready().is_empty());
    let due = bench.now + Duration::from_millis(10);
    assert_eq!(bench.accumulator.wake_at(), Some(due));
    bench.later(10);
    assert_eq!(bench.ready(), [at(0)]);
    assert_eq!(values(&bench.take(ID).unwrap().bytes), [1, 2]);

    let mut count = 0;
    while bench.ready().is_empty() {
        bench.append(0, count);
        count += 1;
    }
    assert!((20..200).contains(&count), "{count}");
}

#[tokio::test]
async fn batch_capacity_follows_the_previous_batch() {
    let mut bench = Bench::new(settings());
    let capacity = |bench: &Bench| bench.accumulator.lanes[&at(0)].lane.capacity(1000);
    bench.append_alone(0);
    assert!(capacity(&bench) < 200, "{}", capacity(&bench));
    (0..200).for_each(|number| _ = bench.append(0, number));
    assert_eq!(capacity(&bench), 1000);
}

#[tokio::test]
async fn flush_affects_only_existing_batches() {
    let mut bench = Bench::new(settings());
    bench.append(0, 1);
    let flush = bench.accumulator.flush();
    assert!(!bench.accumulator.is_settled(flush));
    let sending = bench.take(ID).unwrap();
    bench.append(0, 2);
    assert!(bench.ready().is_empty());
    assert!(!bench.accumulator.is_settled(flush));
    assert_eq!(bench.settle(sending.id, appended()), [1]);
    assert!(bench.accumulator.is_settled(flush));
}

#[tokio::test]
async fn in_flight_limit_is_at_most_five_and_one_without_idempotence() {
    for (idempotence, in_flight_max, limit) in
        [(true, 5, 5), (true, 3, 3), (true, 9, 5), (true, 0, 1), (false, 5, 1)]
    {
        let options = ProducerOptions { idempotence, in_flight_max, ..Default::default() };
        let mut bench = Bench::new(options.settings(settings().backoff));
        (0..8).for_each(|number| bench.append_alone(number));
        let taken = std::iter::from_fn(|| bench.take(ID)).count();
        assert_eq!(taken, limit);
    }
}

#[tokio::test]
async fn nothing_is_sent_without_a_producer_id() {
    let mut bench = Bench::new(settings());
    bench.append_alone(1);
    assert_eq!(bench.ready(), [at(0)]);
    assert!(bench.accumulator.take(&at(0), bench.now).is_none());
    assert!(bench.accumulator.needs_identity());
    // The partition is not returned again while it waits for a producer id.
    assert!(bench.ready().is_empty());
    assert_eq!(stamp(&bench.take(ID).unwrap()), (0, 0));
    assert!(!bench.accumulator.needs_identity());
}

#[tokio::test]
async fn append_makes_only_its_own_partition_ready() {
    let mut bench = Bench::new(Settings { linger: Duration::ZERO, ..settings() });
    for partition in 0..1000 {
        bench.append(partition, 0);
    }
    let ready = bench.ready();
    assert_eq!(ready.len(), 1000);
    assert!(!bench.append(7, 1), "a partition that is already ready must not wake the sender");
    assert!(bench.ready().is_empty());
    bench.accumulator.set_identity(Some(ID));
    let sending = bench.accumulator.take(&at(7), bench.now).unwrap();
    assert_eq!(values(&sending.bytes), [0, 1]);
    bench.get_known(&at(7));
    bench.append(7, 2);
    assert_eq!(bench.ready(), [at(7)]);
    bench.append(1000, 0);
    assert_eq!(bench.ready(), [at(1000)]);
}

#[tokio::test]
async fn first_batch_is_sent_alone_until_acknowledged() {
    let mut bench = Bench { is_known: false, ..Bench::new(settings()) };
    (0..3).for_each(|number| bench.append_alone(number));
    let first = bench.take(ID).unwrap();
    assert!(bench.take(ID).is_none());
    assert_eq!(bench.settle(first.id, refused(ErrorCode::UnknownTopicId)), NOBODY);
    bench.later(5);
    assert_eq!(bench.take(ID).unwrap().id, first.id);
    assert!(bench.take(ID).is_none());
    assert_eq!(bench.settle(first.id, appended()), [0]);
    assert!(bench.take(ID).is_some() && bench.take(ID).is_some());
}

#[tokio::test]
async fn retry_keeps_its_sequence_and_precedes_new_batches() {
    let mut bench = Bench::new(settings());
    (0..3).for_each(|number| bench.append_alone(number));
    let first = bench.take(ID).unwrap();
    let second = bench.take(ID).unwrap();
    assert_eq!(bench.settle(first.id, refused(ErrorCode::NotEnoughReplicas)), NOBODY);
    assert_eq!(bench.settle(second.id, refused(ErrorCode::OutOfOrderSequenceNumber)), NOBODY);
    bench.later(5);
    let again = bench.take(ID).unwrap();
    assert_eq!((again.id, again.bytes), (first.id, first.bytes));
    // Retries are sent one at a time.
    assert!(bench.take(ID).is_none());
    assert_eq!(bench.settle(first.id, appended()), [0]);
    assert_eq!(bench.take(ID).unwrap().id, second.id);
    assert_eq!(bench.settle(second.id, appended()), [1]);
    assert_eq!(stamp(&bench.take(ID).unwrap()), (0, 2));
}

#[tokio::test]
async fn batches_after_a_failed_one_restart_in_a_new_epoch() {
    let mut bench = Bench::new(settings());
    (0..4).for_each(|number| bench.append_alone(number));
    let sent: Vec<_> = (0..3).map(|_| bench.take(ID).unwrap()).collect();
    assert_eq!(bench.settle(sent[0].id, refused(ErrorCode::MessageTooLarge)), [0]);
    assert_eq!(bench.settle(sent[1].id, refused(ErrorCode::OutOfOrderSequenceNumber)), NOBODY);
    bench.later(5);
    // The epoch does not change while one of its batches is in flight.
    assert!(bench.take(ID).is_none());
    assert!(!bench.accumulator.needs_identity());
    assert_eq!(bench.settle(sent[2].id, refused(ErrorCode::OutOfOrderSequenceNumber)), NOBODY);
    bench.later(5);
    assert!(bench.take(ID).is_none());
    assert!(bench.accumulator.needs_identity());
    for number in 1..4 {
        let again = bench.take(NEXT_ID).unwrap();
        assert_eq!(values(&again.bytes), [number]);
        assert_eq!(stamp(&again), (1, i32::try_from(number - 1).unwrap()));
        assert_eq!(bench.settle(again.id, appended()), [number]);
    }
}

#[tokio::test]
async fn unexplained_sequence_gap_fails_the_batch() {
    let mut bench = Bench::new(settings());
    bench.append_alone(0);
    bench.append_alone(1);
    let first = bench.take(ID).unwrap();
    assert_eq!(bench.settle(first.id, appended()), [0]);
    let second = bench.take(ID).unwrap();
    // Retried once: it may have overtaken the first batch, whose response arrived earlier.
    assert_eq!(bench.settle(second.id, refused(ErrorCode::OutOfOrderSequenceNumber)), NOBODY);
    bench.later(1000);
    let again = bench.take(ID).unwrap();
    assert_eq!(bench.settle(again.id, refused(ErrorCode::OutOfOrderSequenceNumber)), [1]);
}

#[tokio::test]
async fn batches_expire_even_in_flight() {
    let mut bench = Bench::new(settings());
    bench.append_alone(0);
    bench.append_alone(1);
    let first = bench.take(ID).unwrap();
    bench.append(1, 2);
    bench.later(10_000);
    bench.accumulator.expire(bench.now);
    let told = bench.told();
    assert_eq!(told.iter().map(|(number, _)| *number).collect::<Vec<_>>(), [0, 1, 2]);
    for (_, result) in told {
        assert!(matches!(result, Err(Error::DeliveryTimedOut { last: None, .. })));
    }
    // The expired batch is neither retried nor reported twice, and a new epoch is needed.
    assert_eq!(bench.settle(first.id, refused(ErrorCode::NotLeaderOrFollower)), NOBODY);
    bench.append_alone(3);
    assert!(bench.take(ID).is_none());
    assert!(bench.accumulator.needs_identity());
    assert_eq!(stamp(&bench.take(NEXT_ID).unwrap()), (1, 0));
}

#[tokio::test]
async fn late_acknowledgement_keeps_the_epoch() {
    let mut bench = Bench::new(settings());
    bench.append_alone(0);
    let first = bench.take(ID).unwrap();
    bench.later(10_000);
    bench.accumulator.expire(bench.now);
    assert_eq!(bench.told().len(), 1);
    assert_eq!(bench.settle(first.id, appended()), NOBODY);
    bench.append_alone(1);
    assert_eq!(stamp(&bench.take(ID).unwrap()), (0, 1));
}

#[tokio::test]
async fn retries_are_limited() {
    let mut bench = Bench::new(Settings { retries: 2, ..settings() });
    bench.append_alone(0);
    for _ in 0..2 {
        let sending = bench.take(ID).unwrap();
        assert_eq!(bench.settle(sending.id, refused(ErrorCode::NotEnoughReplicas)), NOBODY);
        assert!(bench.take(ID).is_none(), "a retry must wait for the backoff");
        bench.later(5);
    }
    let sending = bench.take(ID).unwrap();
    assert_eq!(bench.settle(sending.id, refused(ErrorCode::NotEnoughReplicas)), [0]);
}

#[tokio::test]
async fn oversized_batch_is_split_and_keeps_its_sequences() {
    let mut bench = Bench::new(settings());
    (0..5).for_each(|number| _ = bench.append(0, number));
    bench.append_alone(5);
    bench.append_alone(6);
    let large = bench.take(ID).unwrap();
    let behind = bench.take(ID).unwrap();
    assert_eq!(bench.settle(large.id, refused(ErrorCode::MessageTooLarge)), NOBODY);
    assert_eq!(bench.settle(behind.id, refused(ErrorCode::OutOfOrderSequenceNumber)), NOBODY);
    bench.later(5);
    let half = bench.take(ID).unwrap();
    assert_eq!((values(&half.bytes), stamp(&half)), (vec![0, 1, 2], (0, 0)));
    assert_eq!(bench.settle(half.id, refused(ErrorCode::MessageTooLarge)), NOBODY);
    for (expected, first) in [(vec![0], 0), (vec![1, 2], 1), (vec![3, 4, 5], 3), (vec![6], 6)] {
        let part = bench.take(ID).unwrap();
        assert_eq!((values(&part.bytes), stamp(&part)), (expected.clone(), (0, first)));
        assert_eq!(bench.settle(part.id, appended()), expected);
    }
    assert!(bench.accumulator.is_settled(BatchId { number: u64::MAX, first_record: 0 }));
}

#[tokio::test]
async fn in_doubt_batch_is_neither_split_nor_resequenced() {
    // The first attempt may have arrived, or still may.
    let mut bench = Bench::new(settings());
    bench.append(0, 0);
    bench.append_alone(1);
    let large = bench.take(ID).unwrap();
    assert_eq!(bench.settle(large.id, lost()), NOBODY);
    bench.later(5);
    bench.take(ID).unwrap();
    bench.accumulator.settle(
        &at(0),
        large.id,
        refused(ErrorCode::MessageTooLarge),
        bench.now,
        &SystemEntropy,
    );
    for (_, result) in bench.told() {
        let code = result.unwrap_err().code();
        assert_eq!(
            code,
            Some(ErrorCode::NetworkException),
            "the error must leave the outcome in doubt"
        );
    }

    // A restarted broker may remember only the last of five batches.
    let mut bench = Bench::new(settings());
    (0..3).for_each(|number| bench.append_alone(number));
    let sent: Vec<_> = (0..3).map(|_| bench.take(ID).unwrap()).collect();
    sent.iter().for_each(|sending| assert_eq!(bench.settle(sending.id, lost()), NOBODY));
    for (number, sending) in (0..).zip(&sent[..2]) {
        bench.later(50);
        assert_eq!(bench.take(ID).unwrap().bytes, sending.bytes);
        let outcome = refused(ErrorCode::OutOfOrderSequenceNumber);
        assert_eq!(bench.settle(sending.id, outcome), [number]);
    }
    bench.later(50);
    assert_eq!(bench.take(ID).unwrap().bytes, sent[2].bytes);
    assert_eq!(bench.settle(sent[2].id, appended()), [2]);
}

/// A model of a broker's log and producer state for one partition.
#[derive(Default)]
struct Log {
    epoch: i16,
    next: Sequence,
    recent: Vec<(i16, Sequence, i32)>,
    values: Vec<usize>,
}

impl Log {
    fn append(&mut self, bytes: &Bytes) -> Outcome {
        let header = *Decoded::decode(bytes, 1 << 20).unwrap().header();
        let (epoch, base) = (header.producer_epoch.0, header.base_sequence);
        if self.recent.iter().rev().take(5).any(|r| *r == (epoch, base, header.record_count)) {
            return appended();
        }
        if epoch < self.epoch {
            return refused(ErrorCode::InvalidProducerEpoch);
        }
        if epoch > self.epoch {
            (self.epoch, self.next) = (epoch, Sequence(0));
        }
        if base != self.next {
            return refused(ErrorCode::OutOfOrderSequenceNumber);
        }
        self.next = base.plus(header.record_count);
        self.recent.push((epoch, base, header.record_count));
        self.values.extend(values(bytes));
        appended()
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Append,
    Take,
    /// The oldest request in flight arrives and gets a response.
    Answer,
    /// The request arrives, but its response is lost.
    LoseAnswer,
    /// The request is lost.
    LoseRequest,
    /// The request times out on the client, and may arrive later.
    Delay,
    /// The oldest delayed request arrives.
    Arrive,
    /// The request fails with a non-retriable error.
    Refuse,
    /// The request fails with MESSAGE_TOO_LARGE.
    FindTooLarge,
    /// The broker restarts and remembers only the last batch.
    Forget,
    /// Four seconds pass.
    Wait,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => Just(Step::Append),
        8 => Just(Step::Take),
        8 => Just(Step::Answer),
        2 => Just(Step::LoseAnswer),
        2 => Just(Step::LoseRequest),
        1 => Just(Step::Delay),
        1 => Just(Step::Arrive),
        1 => Just(Step::Refuse),
        2 => Just(Step::FindTooLarge),
        1 => Just(Step::Forget),
        1 => Just(Step::Wait),
    ]
}

fn lost() -> Outcome {
    refused(ErrorCode::NetworkException)
}

/// A producer, a broker and the requests between them, for one partition.
struct World {
    bench: Bench,
    log: Log,
    epoch: i16,
    under_way: VecDeque<Sending>,
    delayed: VecDeque<Sending>,
    sent_count: usize,
    told: Vec<(usize, Outcome)>,
}

impl World {
    fn new(codec: Codec) -> Self {
        let settings = Settings { codec, batch_bytes: 160, ..settings() };
        Self {
            bench: Bench::new(settings),
            log: Log::default(),
            epoch: 0,
            under_way: VecDeque::new(),
            delayed: VecDeque::new(),
            sent_count: 0,
            told: Vec::new(),
        }
    }

    fn step(&mut self, step: Step) {
        self.bench.later(if matches!(step, Step::Wait) { 4000 } else { 2 });
        self.bench.accumulator.expire(self.bench.now);
        self.epoch += i16::from(self.bench.accumulator.needs_identity());
        match step {
            Step::Append => {
                self.bench.append(0, self.sent_count);
                self.sent_count += 1;
            }
            Step::Take if self.sent_count > 0 => {
                let identity = Identity { epoch: ProducerEpoch(self.epoch), ..ID };
                self.under_way.extend(self.bench.take(identity));
            }
            Step::Forget => _ = self.log.recent.drain(..self.log.recent.len().saturating_sub(1)),
            Step::Arrive => {
                let late = self.delayed.pop_front();
                late.into_iter().for_each(|late| _ = self.log.append(&late.bytes));
            }
            Step::Take | Step::Wait => {}
            _ => self.answer(step),
        }
        self.told.extend(self.bench.told());
    }

    /// Applies `step` to the oldest batch in flight.
    fn answer(&mut self, step: Step) {
        let Some(oldest) = self.under_way.pop_front() else { return };
        let outcome = match step {
            Step::LoseRequest | Step::Delay => lost(),
            Step::Refuse => refused(ErrorCode::TopicAuthorizationFailed),
            Step::FindTooLarge => refused(ErrorCode::MessageTooLarge),
            Step::LoseAnswer => self.log.append(&oldest.bytes).and_then(|_| lost()),
            _ => self.log.append(&oldest.bytes),
        };
        let Bench { accumulator, now, .. } = &mut self.bench;
        accumulator.settle(&at(0), oldest.id, outcome, *now, &SystemEntropy);
        if matches!(step, Step::Delay) {
            self.delayed.push_back(oldest);
        }
    }
}

proptest! {
    /// Under any loss or delay, acknowledged records are in the log once and in order, and rejected
    /// records are not in it.
    #[test]
    fn acknowledged_records_are_appended_once_and_in_order(
        steps in proptest::collection::vec(step(), 0..300),
        compression in prop_oneof![Just(Compression::None), Just(Compression::Lz4)],
    ) {
        let mut world = World::new(Codec { compression, level: None });
        // Finish without faults, so that every batch completes.
        let drain = std::iter::repeat_n([Step::Answer, Step::Take, Step::Arrive], 2000).flatten();
        steps.into_iter().chain(drain).for_each(|step| world.step(step));

        let World { bench, log, sent_count, mut told, .. } = world;
        let end = BatchId { number: u64::MAX, first_record: 0 };
        prop_assert!(bench.accumulator.is_settled(end), "a batch never completed");
        told.sort_by_key(|(number, _)| *number);
        prop_assert!(told.iter().map(|(number, _)| *number).eq(0..sent_count), "each record is reported once");
        prop_assert!(log.values.is_sorted(), "{:?}", log.values);
        prop_assert!(log.values.windows(2).all(|two| two[0] != two[1]), "{:?}", log.values);
        for (number, result) in told {
            let is_there = log.values.contains(&number);
            match result {
                Ok(_) => prop_assert!(is_there, "acknowledged record {number} is not in the log"),
                Err(error) if error.leaves_in_doubt() => {}
                Err(error) => prop_assert!(!is_there, "rejected record {number} is in the log: {error}"),
            }
        }
    }
}
