//! Tests of the accumulator: batching, retries, sequence numbers and expiry.

use std::{cell::RefCell, collections::VecDeque};

use proptest::prelude::*;
use protocol::{
    ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    records::{Batch as Decoded, Compression},
};

use super::*;
use crate::{env::SystemEntropy, producer::ProducerOptions};

const ID: ProducerIdAndEpoch = ProducerIdAndEpoch { id: ProducerId(7), epoch: ProducerEpoch(0) };
const NEXT_ID: ProducerIdAndEpoch =
    ProducerIdAndEpoch { id: ProducerId(7), epoch: ProducerEpoch(1) };
/// The result of `complete` for a batch that will be retried: no record is reported.
const NOT_REPORTED: [usize; 0] = [];

fn settings() -> Settings {
    Settings {
        batch_bytes: 1000,
        linger: Duration::from_millis(10),
        delivery_timeout: Duration::from_secs(10),
        retries: u32::MAX,
        is_idempotent: true,
        is_transactional: false,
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
struct Harness {
    /// Each batch's token lists its record numbers.
    accumulator: Accumulator<RefCell<Vec<usize>>>,
    now: Instant,
    /// Whether to act as if the broker already has state for this producer.
    is_known: bool,
}

impl Harness {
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
        self.accumulator.queues.get_mut(&at(0)).unwrap().queue.close();
        self.accumulator.flush();
    }

    /// Takes the partition's next batch, if it is ready.
    fn take(&mut self, identity: ProducerIdAndEpoch) -> Option<ReadyBatch> {
        if self.accumulator.producer_id() != Some(identity) {
            self.accumulator.set_producer_id(Some(identity));
        }
        self.ready();
        let is_ready = self.accumulator.queues[&at(0)].state == ScheduleState::Ready;
        if !is_ready || self.accumulator.awaiting_producer_id.contains(&at(0)) {
            return None;
        }
        let ready_batch = self.accumulator.take(&at(0), self.now);
        if self.is_known {
            self.mark_acknowledged(&at(0));
        }
        ready_batch
    }

    /// Acts as if the partition's leader had already acknowledged a batch.
    fn mark_acknowledged(&mut self, in_partition: &TopicPartition) {
        let queue = &mut self.accumulator.queues.get_mut(in_partition).unwrap().queue;
        if let Some(sequences) = &mut queue.sequences {
            sequences.is_acknowledged = true;
        }
        self.accumulator.schedule(in_partition);
    }

    fn ready(&mut self) -> Vec<TopicPartition> {
        self.accumulator.ready(self.now)
    }

    /// Handles a batch's result. Returns the numbers of the records reported, in order.
    fn complete(&mut self, id: BatchId, outcome: Outcome) -> Vec<usize> {
        self.accumulator.handle_result(&at(0), id, outcome, self.now, &SystemEntropy);
        self.results().into_iter().map(|(number, _)| number).collect()
    }

    /// The records reported since the last call, with their results.
    fn results(&mut self) -> Vec<(usize, Outcome)> {
        let settled = self.accumulator.take_completed().into_iter();
        let each = settled.filter_map(|CompletedBatch { receipt, result }| {
            let Completion { token, records } = receipt?;
            let to_index = |index| usize::try_from(index).unwrap();
            let numbers = token.borrow()[to_index(records.start)..to_index(records.end)].to_vec();
            Some(numbers.into_iter().map(move |number| (number, result.clone())))
        });
        each.flatten().collect()
    }

    fn advance(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
    }
}

fn appended() -> Outcome {
    Ok(Appended { base_offset: Some(Offset(0)), log_append_time: None })
}

fn rejected(code: ErrorCode) -> Outcome {
    Err(Error::from_code(code, "orders-0", None))
}

fn epoch_and_sequence(ready_batch: &ReadyBatch) -> (i16, i32) {
    let header = *Decoded::decode(&ready_batch.bytes, 1 << 20).unwrap().header();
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
    let mut harness = Harness::new(settings());
    (0..7).for_each(|number| harness.append_alone(number));
    let stalled = harness.take(ID).unwrap().id;
    for number in 1..5 {
        // A new leader, which also has the stalled batch, acknowledges later ones.
        let next = harness.take(ID).unwrap().id;
        assert_eq!(harness.complete(next, appended()), [number]);
    }
    assert!(
        harness.take(ID).is_none(),
        "a sixth batch would evict the first from the broker's cache"
    );
    assert_eq!(harness.complete(stalled, lost()), NOT_REPORTED);
    harness.advance(5);
    let again = harness.take(ID).unwrap();
    assert_eq!((values(&again.bytes), epoch_and_sequence(&again)), (vec![0], (0, 0)));
    assert_eq!(harness.complete(again.id, appended()), [0]);
    assert_eq!(values(&harness.take(ID).unwrap().bytes), [5]);
}

#[tokio::test]
async fn batch_is_ready_after_linger_or_when_full() {
    let mut harness = Harness::new(settings());
    assert!(harness.append(0, 1));
    assert!(!harness.append(0, 2));
    assert!(harness.ready().is_empty());
    let due = harness.now + Duration::from_millis(10);
    assert_eq!(harness.accumulator.wake_at(), Some(due));
    harness.advance(10);
    assert_eq!(harness.ready(), [at(0)]);
    assert_eq!(values(&harness.take(ID).unwrap().bytes), [1, 2]);

    let mut count = 0;
    while harness.ready().is_empty() {
        harness.append(0, count);
        count += 1;
    }
    assert!((20..200).contains(&count), "{count}");
}

#[tokio::test]
async fn batch_capacity_follows_the_previous_batch() {
    let mut harness = Harness::new(settings());
    let capacity = |harness: &Harness| harness.accumulator.queues[&at(0)].queue.capacity(1000);
    harness.append_alone(0);
    assert!(capacity(&harness) < 200, "{}", capacity(&harness));
    (0..200).for_each(|number| _ = harness.append(0, number));
    assert_eq!(capacity(&harness), 1000);
}

#[tokio::test]
async fn flush_affects_only_existing_batches() {
    let mut harness = Harness::new(settings());
    harness.append(0, 1);
    let flush = harness.accumulator.flush();
    assert!(!harness.accumulator.is_complete(flush));
    let ready_batch = harness.take(ID).unwrap();
    harness.append(0, 2);
    assert!(harness.ready().is_empty());
    assert!(!harness.accumulator.is_complete(flush));
    assert_eq!(harness.complete(ready_batch.id, appended()), [1]);
    assert!(harness.accumulator.is_complete(flush));
}

#[tokio::test]
async fn in_flight_limit_is_at_most_five_and_one_without_idempotence() {
    for (idempotence, in_flight_max, limit) in
        [(true, 5, 5), (true, 3, 3), (true, 9, 5), (true, 0, 1), (false, 5, 1)]
    {
        let options = ProducerOptions { idempotence, in_flight_max, ..Default::default() };
        let mut harness = Harness::new(options.settings(settings().backoff, false));
        (0..8).for_each(|number| harness.append_alone(number));
        let taken = std::iter::from_fn(|| harness.take(ID)).count();
        assert_eq!(taken, limit);
    }
}

#[tokio::test]
async fn nothing_is_sent_without_a_producer_id() {
    let mut harness = Harness::new(settings());
    harness.append_alone(1);
    assert_eq!(harness.ready(), [at(0)]);
    assert!(harness.accumulator.take(&at(0), harness.now).is_none());
    assert!(harness.accumulator.needs_producer_id());
    // The partition is not returned again while it waits for a producer id.
    assert!(harness.ready().is_empty());
    assert_eq!(epoch_and_sequence(&harness.take(ID).unwrap()), (0, 0));
    assert!(!harness.accumulator.needs_producer_id());
}

#[tokio::test]
async fn append_makes_only_its_own_partition_ready() {
    let mut harness = Harness::new(Settings { linger: Duration::ZERO, ..settings() });
    for partition in 0..1000 {
        harness.append(partition, 0);
    }
    let ready = harness.ready();
    assert_eq!(ready.len(), 1000);
    assert!(!harness.append(7, 1), "a partition that is already ready must not wake the sender");
    assert!(harness.ready().is_empty());
    harness.accumulator.set_producer_id(Some(ID));
    let ready_batch = harness.accumulator.take(&at(7), harness.now).unwrap();
    assert_eq!(values(&ready_batch.bytes), [0, 1]);
    harness.mark_acknowledged(&at(7));
    harness.append(7, 2);
    assert_eq!(harness.ready(), [at(7)]);
    harness.append(1000, 0);
    assert_eq!(harness.ready(), [at(1000)]);
}

#[tokio::test]
async fn first_batch_is_sent_alone_until_acknowledged() {
    let mut harness = Harness { is_known: false, ..Harness::new(settings()) };
    (0..3).for_each(|number| harness.append_alone(number));
    let first = harness.take(ID).unwrap();
    assert!(harness.take(ID).is_none());
    assert_eq!(harness.complete(first.id, rejected(ErrorCode::UnknownTopicId)), NOT_REPORTED);
    harness.advance(5);
    assert_eq!(harness.take(ID).unwrap().id, first.id);
    assert!(harness.take(ID).is_none());
    assert_eq!(harness.complete(first.id, appended()), [0]);
    assert!(harness.take(ID).is_some() && harness.take(ID).is_some());
}

#[tokio::test]
async fn retry_keeps_its_sequence_and_precedes_new_batches() {
    let mut harness = Harness::new(settings());
    (0..3).for_each(|number| harness.append_alone(number));
    let first = harness.take(ID).unwrap();
    let second = harness.take(ID).unwrap();
    assert_eq!(harness.complete(first.id, rejected(ErrorCode::NotEnoughReplicas)), NOT_REPORTED);
    assert_eq!(
        harness.complete(second.id, rejected(ErrorCode::OutOfOrderSequenceNumber)),
        NOT_REPORTED
    );
    harness.advance(5);
    let again = harness.take(ID).unwrap();
    assert_eq!((again.id, again.bytes), (first.id, first.bytes));
    // Retries are sent one at a time.
    assert!(harness.take(ID).is_none());
    assert_eq!(harness.complete(first.id, appended()), [0]);
    assert_eq!(harness.take(ID).unwrap().id, second.id);
    assert_eq!(harness.complete(second.id, appended()), [1]);
    assert_eq!(epoch_and_sequence(&harness.take(ID).unwrap()), (0, 2));
}

#[tokio::test]
async fn batches_after_a_failed_one_restart_in_a_new_epoch() {
    let mut harness = Harness::new(settings());
    (0..4).for_each(|number| harness.append_alone(number));
    let sent: Vec<_> = (0..3).map(|_| harness.take(ID).unwrap()).collect();
    assert_eq!(harness.complete(sent[0].id, rejected(ErrorCode::MessageTooLarge)), [0]);
    assert_eq!(
        harness.complete(sent[1].id, rejected(ErrorCode::OutOfOrderSequenceNumber)),
        NOT_REPORTED
    );
    harness.advance(5);
    // The epoch does not change while one of its batches is in flight.
    assert!(harness.take(ID).is_none());
    assert!(!harness.accumulator.needs_producer_id());
    assert_eq!(
        harness.complete(sent[2].id, rejected(ErrorCode::OutOfOrderSequenceNumber)),
        NOT_REPORTED
    );
    harness.advance(5);
    assert!(harness.take(ID).is_none());
    assert!(harness.accumulator.needs_producer_id());
    for number in 1..4 {
        let again = harness.take(NEXT_ID).unwrap();
        assert_eq!(values(&again.bytes), [number]);
        assert_eq!(epoch_and_sequence(&again), (1, i32::try_from(number - 1).unwrap()));
        assert_eq!(harness.complete(again.id, appended()), [number]);
    }
}

#[tokio::test]
async fn unexplained_sequence_gap_fails_the_batch() {
    let mut harness = Harness::new(settings());
    harness.append_alone(0);
    harness.append_alone(1);
    let first = harness.take(ID).unwrap();
    assert_eq!(harness.complete(first.id, appended()), [0]);
    let second = harness.take(ID).unwrap();
    // Retried once: it may have overtaken the first batch, whose response arrived earlier.
    assert_eq!(
        harness.complete(second.id, rejected(ErrorCode::OutOfOrderSequenceNumber)),
        NOT_REPORTED
    );
    harness.advance(1000);
    let again = harness.take(ID).unwrap();
    assert_eq!(harness.complete(again.id, rejected(ErrorCode::OutOfOrderSequenceNumber)), [1]);
}

#[tokio::test]
async fn batches_expire_even_in_flight() {
    let mut harness = Harness::new(settings());
    harness.append_alone(0);
    harness.append_alone(1);
    let first = harness.take(ID).unwrap();
    harness.append(1, 2);
    harness.advance(10_000);
    harness.accumulator.expire(harness.now);
    let results = harness.results();
    assert_eq!(results.iter().map(|(number, _)| *number).collect::<Vec<_>>(), [0, 1, 2]);
    for (_, result) in results {
        assert!(matches!(result, Err(Error::DeliveryTimedOut { last: None, .. })));
    }
    // The expired batch is neither retried nor reported twice, and a new epoch is needed.
    assert_eq!(harness.complete(first.id, rejected(ErrorCode::NotLeaderOrFollower)), NOT_REPORTED);
    harness.append_alone(3);
    assert!(harness.take(ID).is_none());
    assert!(harness.accumulator.needs_producer_id());
    assert_eq!(epoch_and_sequence(&harness.take(NEXT_ID).unwrap()), (1, 0));
}

#[tokio::test]
async fn late_acknowledgement_keeps_the_epoch() {
    let mut harness = Harness::new(settings());
    harness.append_alone(0);
    let first = harness.take(ID).unwrap();
    harness.advance(10_000);
    harness.accumulator.expire(harness.now);
    assert_eq!(harness.results().len(), 1);
    assert_eq!(harness.complete(first.id, appended()), NOT_REPORTED);
    harness.append_alone(1);
    assert_eq!(epoch_and_sequence(&harness.take(ID).unwrap()), (0, 1));
}

#[tokio::test]
async fn retries_are_limited() {
    let mut harness = Harness::new(Settings { retries: 2, ..settings() });
    harness.append_alone(0);
    for _ in 0..2 {
        let ready_batch = harness.take(ID).unwrap();
        assert_eq!(
            harness.complete(ready_batch.id, rejected(ErrorCode::NotEnoughReplicas)),
            NOT_REPORTED
        );
        assert!(harness.take(ID).is_none(), "a retry must wait for the backoff");
        harness.advance(5);
    }
    let ready_batch = harness.take(ID).unwrap();
    assert_eq!(harness.complete(ready_batch.id, rejected(ErrorCode::NotEnoughReplicas)), [0]);
}

#[tokio::test]
async fn oversized_batch_is_split_and_keeps_its_sequences() {
    let mut harness = Harness::new(settings());
    (0..5).for_each(|number| _ = harness.append(0, number));
    harness.append_alone(5);
    harness.append_alone(6);
    let large = harness.take(ID).unwrap();
    let following = harness.take(ID).unwrap();
    assert_eq!(harness.complete(large.id, rejected(ErrorCode::MessageTooLarge)), NOT_REPORTED);
    assert_eq!(
        harness.complete(following.id, rejected(ErrorCode::OutOfOrderSequenceNumber)),
        NOT_REPORTED
    );
    harness.advance(5);
    let half = harness.take(ID).unwrap();
    assert_eq!((values(&half.bytes), epoch_and_sequence(&half)), (vec![0, 1, 2], (0, 0)));
    assert_eq!(harness.complete(half.id, rejected(ErrorCode::MessageTooLarge)), NOT_REPORTED);
    for (expected, first) in [(vec![0], 0), (vec![1, 2], 1), (vec![3, 4, 5], 3), (vec![6], 6)] {
        let part = harness.take(ID).unwrap();
        assert_eq!(
            (values(&part.bytes), epoch_and_sequence(&part)),
            (expected.clone(), (0, first))
        );
        assert_eq!(harness.complete(part.id, appended()), expected);
    }
    assert!(harness.accumulator.is_complete(BatchId { number: u64::MAX, first_record: 0 }));
}

#[tokio::test]
async fn in_doubt_batch_is_neither_split_nor_resequenced() {
    // The first attempt may have arrived, or still may.
    let mut harness = Harness::new(settings());
    harness.append(0, 0);
    harness.append_alone(1);
    let large = harness.take(ID).unwrap();
    assert_eq!(harness.complete(large.id, lost()), NOT_REPORTED);
    harness.advance(5);
    harness.take(ID).unwrap();
    harness.accumulator.handle_result(
        &at(0),
        large.id,
        rejected(ErrorCode::MessageTooLarge),
        harness.now,
        &SystemEntropy,
    );
    for (_, result) in harness.results() {
        let code = result.unwrap_err().code();
        assert_eq!(
            code,
            Some(ErrorCode::NetworkException),
            "the error must leave the outcome in doubt"
        );
    }

    // A restarted broker may remember only the last of five batches.
    let mut harness = Harness::new(settings());
    (0..3).for_each(|number| harness.append_alone(number));
    let sent: Vec<_> = (0..3).map(|_| harness.take(ID).unwrap()).collect();
    sent.iter()
        .for_each(|ready_batch| assert_eq!(harness.complete(ready_batch.id, lost()), NOT_REPORTED));
    for (number, ready_batch) in (0..).zip(&sent[..2]) {
        harness.advance(50);
        assert_eq!(harness.take(ID).unwrap().bytes, ready_batch.bytes);
        let outcome = rejected(ErrorCode::OutOfOrderSequenceNumber);
        assert_eq!(harness.complete(ready_batch.id, outcome), [number]);
    }
    harness.advance(50);
    assert_eq!(harness.take(ID).unwrap().bytes, sent[2].bytes);
    assert_eq!(harness.complete(sent[2].id, appended()), [2]);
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
            return rejected(ErrorCode::InvalidProducerEpoch);
        }
        if epoch > self.epoch {
            (self.epoch, self.next) = (epoch, Sequence(0));
        }
        if base != self.next {
            return rejected(ErrorCode::OutOfOrderSequenceNumber);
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
    Respond,
    /// The request arrives, but its response is lost.
    LoseResponse,
    /// The request is lost.
    LoseRequest,
    /// The request times out on the client, and may arrive later.
    Delay,
    /// The oldest delayed request arrives.
    Arrive,
    /// The request fails with a non-retriable error.
    Reject,
    /// The request fails with MESSAGE_TOO_LARGE.
    RejectTooLarge,
    /// The broker restarts and remembers only the last batch.
    RestartBroker,
    /// Four seconds pass.
    Wait,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => Just(Step::Append),
        8 => Just(Step::Take),
        8 => Just(Step::Respond),
        2 => Just(Step::LoseResponse),
        2 => Just(Step::LoseRequest),
        1 => Just(Step::Delay),
        1 => Just(Step::Arrive),
        1 => Just(Step::Reject),
        2 => Just(Step::RejectTooLarge),
        1 => Just(Step::RestartBroker),
        1 => Just(Step::Wait),
    ]
}

fn lost() -> Outcome {
    rejected(ErrorCode::NetworkException)
}

/// A producer, a broker and the requests between them, for one partition.
struct Model {
    harness: Harness,
    log: Log,
    epoch: i16,
    in_flight: VecDeque<ReadyBatch>,
    delayed: VecDeque<ReadyBatch>,
    sent_count: usize,
    results: Vec<(usize, Outcome)>,
}

impl Model {
    fn new(codec: Codec) -> Self {
        let settings = Settings { codec, batch_bytes: 160, ..settings() };
        Self {
            harness: Harness::new(settings),
            log: Log::default(),
            epoch: 0,
            in_flight: VecDeque::new(),
            delayed: VecDeque::new(),
            sent_count: 0,
            results: Vec::new(),
        }
    }

    fn step(&mut self, step: Step) {
        self.harness.advance(if matches!(step, Step::Wait) { 4000 } else { 2 });
        self.harness.accumulator.expire(self.harness.now);
        self.epoch += i16::from(self.harness.accumulator.needs_producer_id());
        match step {
            Step::Append => {
                self.harness.append(0, self.sent_count);
                self.sent_count += 1;
            }
            Step::Take if self.sent_count > 0 => {
                let identity = ProducerIdAndEpoch { epoch: ProducerEpoch(self.epoch), ..ID };
                self.in_flight.extend(self.harness.take(identity));
            }
            Step::RestartBroker => {
                _ = self.log.recent.drain(..self.log.recent.len().saturating_sub(1))
            }
            Step::Arrive => {
                let late = self.delayed.pop_front();
                late.into_iter().for_each(|late| _ = self.log.append(&late.bytes));
            }
            Step::Take | Step::Wait => {}
            _ => self.resolve_oldest(step),
        }
        self.results.extend(self.harness.results());
    }

    /// Applies `step` to the oldest batch in flight.
    fn resolve_oldest(&mut self, step: Step) {
        let Some(oldest) = self.in_flight.pop_front() else { return };
        let outcome = match step {
            Step::LoseRequest | Step::Delay => lost(),
            Step::Reject => rejected(ErrorCode::TopicAuthorizationFailed),
            Step::RejectTooLarge => rejected(ErrorCode::MessageTooLarge),
            Step::LoseResponse => self.log.append(&oldest.bytes).and_then(|_| lost()),
            _ => self.log.append(&oldest.bytes),
        };
        let Harness { accumulator, now, .. } = &mut self.harness;
        accumulator.handle_result(&at(0), oldest.id, outcome, *now, &SystemEntropy);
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
        let mut model = Model::new(Codec { compression, level: None });
        // Finish without faults, so that every batch completes.
        let drain = std::iter::repeat_n([Step::Respond, Step::Take, Step::Arrive], 2000).flatten();
        steps.into_iter().chain(drain).for_each(|step| model.step(step));

        let Model { harness, log, sent_count, mut results, .. } = model;
        let end = BatchId { number: u64::MAX, first_record: 0 };
        prop_assert!(harness.accumulator.is_complete(end), "a batch never completed");
        results.sort_by_key(|(number, _)| *number);
        prop_assert!(results.iter().map(|(number, _)| *number).eq(0..sent_count), "each record is reported once");
        prop_assert!(log.values.is_sorted(), "{:?}", log.values);
        prop_assert!(log.values.windows(2).all(|two| two[0] != two[1]), "{:?}", log.values);
        for (number, result) in results {
            let is_in_log = log.values.contains(&number);
            match result {
                Ok(_) => prop_assert!(is_in_log, "acknowledged record {number} is not in the log"),
                Err(error) if error.leaves_in_doubt() => {}
                Err(error) => prop_assert!(!is_in_log, "rejected record {number} is in the log: {error}"),
            }
        }
    }
}
