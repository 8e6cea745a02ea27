//! The producer's sender task: sends batches to the partition leaders and handles the responses.

mod transactions;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use protocol::{
    BrokerId, ErrorCode, Message, Offset, TopicId, TopicName, TopicPartition, TransactionProtocol,
    TransactionalId,
    api::{
        init_producer_id::InitProducerIdRequest,
        produce::{
            PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
            TopicProduceData,
        },
    },
};
use tokio::{
    select,
    time::{Instant, sleep_until},
};

use self::transactions::TransactionDriver;
use super::{
    Acks, Shared,
    accumulator::{Appended, BatchId, CompletedBatch, Outcome, ReadyBatch},
    batch::{Completion, ProducerIdAndEpoch},
    transactional::{
        Transactions,
        manager::{Failure, Response},
        requests::versions_for,
    },
};
use crate::{
    backoff::Throttle,
    cluster::{Cluster, Pool},
    error::Error,
};

/// Added to the Produce timeout on the client side, to allow for the round trip.
const RESPONSE_MARGIN: Duration = Duration::from_secs(5);

/// The last Produce version with topic names. Later versions use topic ids.
const BY_NAME_MAX: i16 = 12;

/// How long the task sleeps when it has no deadline.
const IDLE_SLEEP: Duration = Duration::from_secs(60);

/// Runs until the task is aborted.
pub(super) async fn run(shared: Arc<Shared>, pool: Pool, transactions: Option<Arc<Transactions>>) {
    let cluster = &shared.cluster;
    let transactions = transactions.map(|state| TransactionDriver::new(cluster.clone(), state));
    let mut sender = Sender {
        transactions,
        shared,
        pool: Arc::new(pool),
        events: FuturesUnordered::new(),
        broker_queues: BTreeMap::new(),
        leaderless: BTreeSet::new(),
        producer_id_throttle: Throttle::default(),
        metadata_throttle: Throttle::default(),
        refreshed_topics: BTreeSet::new(),
    };
    loop {
        let wake_at = sender.run_once();
        select! {
            biased;
            Some(event) = sender.events.next() => sender.handle_event(event),
            () = sender.shared.wake_sender.notified() => {}
            () = sleep_until(wake_at) => {}
        }
    }
}

struct Sender {
    shared: Arc<Shared>,
    pool: Arc<Pool>,
    events: FuturesUnordered<BoxFuture<'static, Event>>,
    broker_queues: BTreeMap<BrokerId, BrokerQueue>,
    /// Ready partitions whose leader is unknown.
    leaderless: BTreeSet<TopicPartition>,
    producer_id_throttle: Throttle,
    metadata_throttle: Throttle,
    /// The topics of the last metadata refresh.
    refreshed_topics: BTreeSet<TopicName>,
    /// `None` unless the producer is transactional.
    transactions: Option<TransactionDriver>,
}

/// The send state for one broker.
#[derive(Default)]
struct BrokerQueue {
    requests_in_flight: usize,
    /// Ready partitions in FIFO order, so that none starves.
    waiting: VecDeque<TopicPartition>,
}

enum Event {
    Produced {
        broker: BrokerId,
        sent: Vec<(TopicPartition, BatchId)>,
        result: Result<PartitionResponses, Error>,
    },
    ProducerIdReceived(Result<ProducerIdAndEpoch, Error>),
    MetadataRefreshed(Result<(), Error>),
    CoordinatorResponded(Result<Response, Failure>),
}

/// A Produce response by partition. Empty with acks=0.
type PartitionResponses = BTreeMap<TopicPartition, PartitionProduceResponse>;

/// The batches of one request, each with its topic id.
type RequestBatches = Vec<(ReadyBatch, Option<TopicId>)>;

impl Sender {
    /// Expires batches, starts all possible requests and reports results. Returns the next wake-up
    /// time.
    fn run_once(&mut self) -> Instant {
        let now = Instant::now();
        self.shared.accumulator.lock().expire(now);
        loop {
            let ready = self.shared.accumulator.lock().ready(now);
            ready.into_iter().for_each(|partition| self.enqueue(partition));
            if !self.start_requests(now) {
                break;
            }
        }
        self.report_results();
        let transaction_due = self.drive_transaction(now);
        // A transactional producer gets its epochs from the transaction manager.
        if self.transactions.is_none() && self.shared.accumulator.lock().needs_producer_id() {
            self.maybe_init_producer_id(now);
        }
        if self.leaderless.is_empty() {
            self.metadata_throttle.succeeded();
        } else {
            self.maybe_refresh_metadata(now);
        }
        let due = self.shared.accumulator.lock().wake_at();
        let throttle =
            [self.producer_id_throttle.wake_at(now), self.metadata_throttle.wake_at(now)];
        throttle
            .into_iter()
            .chain([due, transaction_due])
            .flatten()
            .min()
            .unwrap_or(now + IDLE_SLEEP)
    }

    /// A partition's leader and topic id, or `None` if the leader is unknown.
    fn leader(&self, of: &TopicPartition) -> Option<(BrokerId, Option<TopicId>)> {
        let topic = self.shared.cluster.topic_in_use(&of.topic);
        let leader = topic.as_ref().and_then(|topic| topic.leader(of.partition));
        Some((leader?.id, topic?.id))
    }

    fn broker_queue(&mut self, to: BrokerId) -> &mut BrokerQueue {
        self.broker_queues.entry(to).or_default()
    }

    fn enqueue(&mut self, partition: TopicPartition) {
        match self.leader(&partition) {
            Some((leader, _)) => {
                self.broker_queue(leader).waiting.push_back(partition);
            }
            None => {
                self.leaderless.insert(partition);
            }
        }
    }

    /// Starts at most one request per broker. Returns whether another pass may start more, for
    /// example because a partition moved to its new leader's queue.
    fn start_requests(&mut self, now: Instant) -> bool {
        let limit = self.shared.options.in_flight_max.max(1);
        let can_send = |broker_queue: &BrokerQueue| {
            broker_queue.requests_in_flight < limit && !broker_queue.waiting.is_empty()
        };
        let sendable = self.broker_queues.iter().filter(|(_, broker_queue)| can_send(broker_queue));
        let sendable: Vec<_> = sendable.map(|(broker, _)| *broker).collect();
        for broker in &sendable {
            let batches = self.drain(*broker, now);
            if !batches.is_empty() {
                self.start_produce(*broker, batches);
            }
        }
        !sendable.is_empty()
    }

    /// Takes as many batches as fit in one request. A partition is queued only once, so it appears
    /// at most once in the request, as the protocol requires.
    fn drain(&mut self, broker: BrokerId, now: Instant) -> RequestBatches {
        let mut batches = RequestBatches::new();
        let mut bytes_left = self.shared.options.request_bytes_max;
        while let Some(partition) = self.broker_queue(broker).waiting.pop_front() {
            match self.leader(&partition) {
                Some((leader, topic_id)) if leader == broker => {
                    if !self.admit(&partition) {
                        continue;
                    }
                    let mut accumulator = self.shared.accumulator.lock();
                    if !batches.is_empty() && accumulator.next_bytes(&partition) > bytes_left {
                        drop(accumulator);
                        self.broker_queue(broker).waiting.push_front(partition);
                        break;
                    }
                    let Some(ready_batch) = accumulator.take(&partition, now) else { continue };
                    bytes_left = bytes_left.saturating_sub(ready_batch.bytes.len());
                    batches.push((ready_batch, topic_id));
                }
                _ => self.enqueue(partition),
            }
        }
        batches
    }

    fn start_produce(&mut self, broker: BrokerId, batches: RequestBatches) {
        self.broker_queue(broker).requests_in_flight += 1;
        let sent = batches.iter().map(|(batch, _)| (batch.to.clone(), batch.id)).collect();
        let (shared, pool) = (self.shared.clone(), self.pool.clone());
        let transaction = self.transactions.as_ref().map(|TransactionDriver { shared, .. }| {
            (shared.options.transactional_id.clone(), shared.manager().protocol())
        });
        let producing = async move {
            let exchange = produce(&shared, &pool, broker, batches, transaction);
            let result = pool.unless_fenced(broker, Duration::ZERO, exchange).await;
            Event::Produced { broker, sent, result }
        };
        self.events.push(producing.boxed());
    }

    fn maybe_init_producer_id(&mut self, now: Instant) {
        if self.producer_id_throttle.try_start(now) {
            let current = self.shared.accumulator.lock().producer_id();
            let cluster = self.shared.cluster.clone();
            let request =
                async move { Event::ProducerIdReceived(init_producer_id(&cluster, current).await) };
            self.events.push(request.boxed());
        }
    }

    fn maybe_refresh_metadata(&mut self, now: Instant) {
        let topics: BTreeSet<_> = self.leaderless.iter().map(|at| at.topic.clone()).collect();
        if !topics.is_subset(&self.refreshed_topics) {
            self.metadata_throttle.expedite(now);
        }
        if self.metadata_throttle.try_start(now) {
            let cluster = self.shared.cluster.clone();
            self.refreshed_topics.clone_from(&topics);
            let topics: Vec<_> = topics.into_iter().collect();
            let request = async move {
                Event::MetadataRefreshed(cluster.force_refresh(&topics).await.map(|_| ()))
            };
            self.events.push(request.boxed());
        }
    }

    fn handle_event(&mut self, event: Event) {
        let cluster = &self.shared.cluster;
        let not_before = |throttle: &Throttle| {
            let wait =
                cluster.options().backoff.after(throttle.failures(), &*cluster.env().entropy);
            Instant::now() + wait
        };
        match event {
            Event::Produced { broker, sent, result } => self.on_produced(broker, sent, result),
            Event::ProducerIdReceived(result) => {
                self.producer_id_throttle.finish(not_before(&self.producer_id_throttle));
                self.on_producer_id(result);
            }
            Event::CoordinatorResponded(result) => self.on_coordinator_response(result),
            Event::MetadataRefreshed(result) => {
                self.metadata_throttle.finish(not_before(&self.metadata_throttle));
                let mut accumulator = self.shared.accumulator.lock();
                for partition in std::mem::take(&mut self.leaderless) {
                    accumulator.put_back(&partition);
                }
                match result {
                    // No broker accepts this client, so the records would only wait for their timeout.
                    Err(error) if error.is_security_failure() => accumulator.fail_all(&error),
                    Err(error) => tracing::debug!(%error, "metadata refresh failed"),
                    Ok(()) => {}
                }
            }
        }
    }

    fn on_producer_id(&self, result: Result<ProducerIdAndEpoch, Error>) {
        let mut accumulator = self.shared.accumulator.lock();
        match result {
            Ok(identity) => accumulator.set_producer_id(Some(identity)),
            Err(error) if error.is_retriable() => {
                tracing::debug!(%error, "InitProducerId failed; retrying");
                // A broker that cannot reach the controller has no producer ids to allocate.
                self.shared.cluster.maybe_switch_broker();
            }
            Err(error) => {
                accumulator.fail_all(&error);
                accumulator.set_producer_id(None);
            }
        }
    }

    fn on_produced(
        &mut self,
        broker: BrokerId,
        sent: Vec<(TopicPartition, BatchId)>,
        mut result: Result<PartitionResponses, Error>,
    ) {
        self.broker_queue(broker).requests_in_flight -= 1;
        let cluster = &self.shared.cluster;
        if result.is_err() {
            cluster.invalidate_broker(broker);
        }
        let now = Instant::now();
        for (partition, id) in sent {
            let outcome = match &mut result {
                Ok(responses) => self.outcome(broker, &partition, responses.remove(&partition)),
                Err(error) => Err(error.clone()),
            };
            if let Err(error) = &outcome {
                tracing::debug!(%partition, %error, "produce attempt failed");
            }
            let entropy = &*cluster.env().entropy;
            self.shared.accumulator.lock().handle_result(&partition, id, outcome, now, entropy);
        }
    }

    /// Interprets the Produce response for one partition.
    fn outcome(
        &self,
        broker: BrokerId,
        of: &TopicPartition,
        response: Option<PartitionProduceResponse>,
    ) -> Outcome {
        let cluster = &self.shared.cluster;
        let Some(response) = response else {
            if self.shared.options.acks == Acks::None {
                return Ok(Appended { base_offset: None, log_append_time: None });
            }
            let message = "the partition is missing from the response";
            return Err(Error::from_code(ErrorCode::UnknownServerError, of, Some(message)));
        };
        match response.error_code {
            // DUPLICATE_SEQUENCE_NUMBER: the broker has the batch but no longer knows its offset.
            ErrorCode::None | ErrorCode::DuplicateSequenceNumber => Ok(Appended {
                base_offset: Some(response.base_offset).filter(|offset| *offset >= Offset(0)),
                log_append_time: Some(response.log_append_time_ms).filter(|time| time.0 >= 0),
            }),
            code => {
                let first = response.record_errors.first();
                let detail = first.and_then(|error| error.batch_index_error_message.as_deref());
                let message = response.error_message.as_deref().or(detail);
                let error = Error::from_code(code, of, message);
                // KIP-951: the response may name the new leader, which saves a Metadata request.
                let leader = &response.current_leader;
                if error.indicates_stale_metadata() || may_come_from_a_deposed_leader(code) {
                    cluster.forget_leader(of, broker);
                    cluster.update_leader(of, leader.leader_id, leader.leader_epoch);
                }
                Err(error)
            }
        }
    }

    /// Reports the results of completed batches.
    fn report_results(&self) {
        let completed = self.shared.accumulator.lock().take_completed();
        if completed.is_empty() {
            return;
        }
        self.report_failures(&completed);
        for CompletedBatch { receipt, result } in completed {
            if let Some(Completion { token, records }) = receipt {
                token.complete(records, result);
            }
        }
        self.shared.batch_completed.notify_waiters();
    }
}

/// Whether a deposed leader may return this code. A leader that cannot reach the controller never
/// returns NOT_LEADER_OR_FOLLOWER; it only sees that its followers have stopped fetching.
fn may_come_from_a_deposed_leader(code: ErrorCode) -> bool {
    use ErrorCode::{NotEnoughReplicas, NotEnoughReplicasAfterAppend, RequestTimedOut};
    matches!(code, NotEnoughReplicas | NotEnoughReplicasAfterAppend | RequestTimedOut)
}

/// Sends one Produce request and waits for its response.
async fn produce(
    shared: &Shared,
    pool: &Pool,
    broker: BrokerId,
    batches: RequestBatches,
    transaction: Option<(TransactionalId, TransactionProtocol)>,
) -> Result<PartitionResponses, Error> {
    let connection = pool.connection(broker).await?;
    let has_ids = batches.iter().all(|(_, id)| id.is_some());
    let max = if has_ids { *ProduceRequest::VERSIONS.end() } else { BY_NAME_MAX };
    let mut versions = *ProduceRequest::VERSIONS.start()..=max;
    if let Some((_, protocol)) = transaction {
        versions = versions_for(protocol, versions, TransactionProtocol::PRODUCE_V2_FROM);
    }
    let version = connection.version_within::<ProduceRequest>(versions)?;
    let options = &shared.options;
    let acks = match options.acks {
        Acks::None => 0,
        Acks::Leader => 1,
        Acks::All => -1,
    };
    let names: BTreeMap<TopicId, TopicName> =
        batches.iter().filter_map(|(batch, id)| Some(((*id)?, batch.to.topic.clone()))).collect();
    let request = ProduceRequest {
        transactional_id: transaction.map(|(id, _)| id.to_string()),
        acks,
        timeout_ms: i32::try_from(options.ack_timeout.as_millis()).unwrap_or(i32::MAX),
        topic_data: by_topic(batches),
    };
    if options.acks == Acks::None {
        connection.send_oneway(&request, version).await?;
        return Ok(PartitionResponses::new());
    }
    let timeout = options.ack_timeout.saturating_add(RESPONSE_MARGIN);
    let response = connection.send_at(&request, version, timeout).await?.response().await?;
    Ok(by_partition(response, version, &names))
}

fn by_topic(batches: RequestBatches) -> Vec<TopicProduceData> {
    let mut topics: BTreeMap<TopicName, TopicProduceData> = BTreeMap::new();
    for (ReadyBatch { to, bytes, .. }, id) in batches {
        let topic = topics.entry(to.topic.clone()).or_insert_with(|| TopicProduceData {
            name: to.topic,
            topic_id: id.unwrap_or_default(),
            partition_data: Vec::new(),
        });
        let records: Option<Bytes> = Some(bytes);
        topic.partition_data.push(PartitionProduceData { index: to.partition, records });
    }
    topics.into_values().collect()
}

fn by_partition(
    response: ProduceResponse,
    version: i16,
    names: &BTreeMap<TopicId, TopicName>,
) -> PartitionResponses {
    let mut responses = PartitionResponses::new();
    for topic in response.responses {
        let name =
            if version > BY_NAME_MAX { names.get(&topic.topic_id) } else { Some(&topic.name) };
        let Some(name) = name else { continue };
        for partition_response in topic.partition_responses {
            let partition =
                TopicPartition { topic: name.clone(), partition: partition_response.index };
            responses.insert(partition, partition_response);
        }
    }
    responses
}

/// Bumps the epoch locally (KIP-360), or else requests a producer id. Without a transactional id, a
/// broker always returns a new id, which would not fence a late copy of a failed batch.
async fn init_producer_id(
    cluster: &Cluster,
    current: Option<ProducerIdAndEpoch>,
) -> Result<ProducerIdAndEpoch, Error> {
    if let Some(ProducerIdAndEpoch { id, epoch }) = current.filter(|it| it.epoch.0 < i16::MAX - 1) {
        return Ok(ProducerIdAndEpoch { id, epoch: protocol::ProducerEpoch(epoch.0 + 1) });
    }
    let request = InitProducerIdRequest { transaction_timeout_ms: i32::MAX, ..Default::default() };
    let response = cluster.any().await?.call(&request).await?;
    Error::check(response.error_code, "InitProducerId", None)?;
    Ok(ProducerIdAndEpoch { id: response.producer_id, epoch: response.producer_epoch })
}
