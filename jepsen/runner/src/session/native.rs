//! Sessions of the `client` crate.

mod registers;
mod share;

use std::time::Duration;

use client::{
    Cluster, ClusterOptions, Consumer, ConsumerOptions, ConsumerRecord, Endpoint, Env, Error,
    GroupConsumer, GroupOptions, Isolation, OffsetReset, OffsetSpec, Producer, ProducerOptions,
    ProducerRecord, TransactionError, TransactionOptions, TransactionalProducer,
};
use futures_util::future::BoxFuture;
use protocol::{ErrorCode, Offset, PartitionIndex, TopicName, TopicPartition};

use self::{registers::Registers, share::ShareMember};
use super::{Assignment, Client, Consumed, Failure, Reply, Request, Session, Settings, Severity};
use crate::options::{Acks, GroupProtocol};

pub(crate) use registers::find_coordinator;

// The timeouts are Jepsen's: short, so that clients act during a fault rather than wait for its end.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The default of Kafka's `group.min.session.timeout.ms`.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(300);

/// Longer than a send, during which a member does not poll.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(15);

/// The `client` crate, with the security settings of one connection.
pub(crate) struct NativeClient {
    env: Env,
    options: ClusterOptions,
}

impl NativeClient {
    pub(crate) fn like(cluster: &Cluster) -> Self {
        let mut options = cluster.options().clone();
        options.connection.connect_timeout = REQUEST_TIMEOUT;
        options.connection.request_timeout = REQUEST_TIMEOUT;
        options.retry_for = REQUEST_TIMEOUT;
        options.allow_auto_topic_creation = false;
        Self { env: cluster.env().clone(), options }
    }
}

impl Client for NativeClient {
    fn session(&self) -> Box<dyn Session> {
        Box::new(NativeSession { env: self.env.clone(), options: self.options.clone(), open: None })
    }
}

struct NativeSession {
    env: Env,
    options: ClusterOptions,
    open: Option<Clients>,
}

impl Session for NativeSession {
    fn call(&mut self, request: Request) -> BoxFuture<'_, Result<Reply, Failure>> {
        Box::pin(async move {
            match request {
                Request::Open(settings) => {
                    let opening = Clients::open(self.env.clone(), self.options.clone(), settings);
                    self.open = Some(Box::pin(opening).await?);
                }
                Request::Close => {
                    if let Some(clients) = self.open.take() {
                        Box::pin(clients.close()).await?;
                    }
                }
                request => {
                    let Some(clients) = &mut self.open else { return Err(misuse(&request)) };
                    return Box::pin(clients.perform(request)).await;
                }
            }
            Ok(Reply::default())
        })
    }
}

enum Writer {
    Plain(Producer),
    Transactional(TransactionalProducer),
}

enum Reader {
    Assigned(Box<Consumer>),
    Member(Box<GroupConsumer>),
    Share(Box<ShareMember>),
}

/// The clients of an open session.
struct Clients {
    topic: TopicName,
    writer: Writer,
    reader: Reader,
    registers: Registers,
    /// Whether a poll has returned records since the last transaction ended.
    has_input: bool,
}

impl Clients {
    async fn open(env: Env, options: ClusterOptions, settings: Settings) -> Result<Self, Failure> {
        let bootstrap =
            Endpoint::parse_list(&settings.bootstrap.join(",")).map_err(Failure::fatal)?;
        let cluster = Cluster::connect(env, bootstrap, options).await.map_err(no_effect)?;
        let producer = producer_options(settings.acks);
        let writer = match &settings.transactional_id {
            None => Writer::Plain(Producer::new(cluster.clone(), producer)),
            Some(id) => {
                let mut options = TransactionOptions::new(id.as_str());
                options.timeout = TRANSACTION_TIMEOUT;
                options.producer = producer;
                let producer = TransactionalProducer::init(cluster.clone(), options).await;
                Writer::Transactional(producer.map_err(no_effect)?)
            }
        };
        let topic = TopicName::from(settings.topic.as_str());
        let reader = match (&settings.group, &settings.share_group) {
            (_, Some(group)) => {
                Reader::Share(Box::new(ShareMember::new(cluster.clone(), group, topic.clone())))
            }
            (None, None) => {
                let consumer = Consumer::new(cluster.clone(), consumer_options(&settings));
                Reader::Assigned(Box::new(consumer))
            }
            (Some(group), None) => {
                let mut member =
                    GroupConsumer::new(cluster.clone(), group_options(group, &settings));
                member.subscribe([topic.clone()]);
                Reader::Member(Box::new(member))
            }
        };
        Ok(Self { topic, writer, reader, registers: Registers::new(cluster), has_input: false })
    }

    async fn close(self) -> Result<(), Failure> {
        let Self { writer, reader, .. } = self;
        // A record in doubt must not be retried while the consumer closes.
        drop(writer);
        match reader {
            Reader::Assigned(consumer) => (*consumer).close().await,
            Reader::Member(member) => (*member).close().await.map_err(by_error)?,
            Reader::Share(member) => (*member).close().await,
        }
        Ok(())
    }

    async fn perform(&mut self, request: Request) -> Result<Reply, Failure> {
        let mut reply = Reply::default();
        match (&request, &mut self.writer, &mut self.reader) {
            (Request::Assign { partitions }, _, Reader::Assigned(consumer)) => {
                assign(consumer, &self.topic, partitions).map_err(Failure::fatal)?;
            }
            (Request::Send { partition, value }, writer, _) => {
                let record = ProducerRecord::new(self.topic.clone(), value.clone())
                    .with_partition(PartitionIndex(*partition));
                let delivery = match writer {
                    Writer::Plain(producer) => producer.send(record).await.map_err(by_error)?,
                    Writer::Transactional(producer) => {
                        producer.send(record).await.map_err(in_transaction)?
                    }
                };
                reply.offset = delivery.offset.map(|offset| offset.0);
            }
            (Request::Poll { wait_ms }, _, reader) => {
                let wait = Duration::from_millis(*wait_ms);
                let records = match reader {
                    Reader::Assigned(consumer) => consumer.poll(wait).await,
                    Reader::Member(member) => member.poll(wait).await,
                    Reader::Share(member) => {
                        reply.deliveries = member.poll(wait).await?;
                        return Ok(reply);
                    }
                };
                reply.records = records.map_err(no_effect)?.iter().map(consumed).collect();
                self.has_input |= !reply.records.is_empty();
            }
            (Request::Acknowledge { partition, accepts }, _, Reader::Share(member)) => {
                member.acknowledge(*partition, accepts).await?;
            }
            (Request::CommitPositions, _, Reader::Member(member)) => {
                member.commit().await.map_err(|error| by_error(error).with_doubt(true))?;
            }
            (Request::Begin, Writer::Transactional(producer), _) => {
                producer.begin().map_err(in_transaction)?;
            }
            (Request::Commit, Writer::Transactional(producer), reader) => {
                let input = input_of(reader, &mut self.has_input);
                commit(producer, input).await?;
            }
            (Request::Abort, Writer::Transactional(producer), reader) => {
                abort(producer, input_of(reader, &mut self.has_input)).await?;
            }
            (Request::CommitOffset { group, offset }, ..) => {
                self.registers.commit_offset(group, &self.topic, *offset).await?;
            }
            (Request::FetchOffset { group }, ..) => {
                reply.offset = self.registers.fetch_offset(group, &self.topic).await?;
            }
            (Request::AlterConfig { topic, key, value }, ..) => {
                self.registers.alter_config(topic, key, value).await?;
            }
            (Request::DescribeConfigs { topic, keys }, ..) => {
                reply.configs = self.registers.describe_configs(topic, keys).await?;
            }
            _ => return Err(misuse(&request)),
        }
        Ok(reply)
    }
}

fn assign(
    consumer: &mut Consumer,
    topic: &TopicName,
    partitions: &[Assignment],
) -> Result<(), Error> {
    let name = |assigned: &Assignment| TopicPartition {
        topic: topic.clone(),
        partition: PartitionIndex(assigned.partition),
    };
    consumer.assign(partitions.iter().map(name));
    for assigned in partitions {
        if let Some(offset) = assigned.offset {
            consumer.seek(&name(assigned), OffsetSpec::At(Offset(offset)))?;
        }
    }
    Ok(())
}

/// The consumer whose records the ending transaction has processed, if any.
fn input_of<'a>(reader: &'a mut Reader, has_input: &mut bool) -> Option<&'a mut GroupConsumer> {
    match (std::mem::take(has_input), reader) {
        (true, Reader::Member(member)) => Some(&mut **member),
        _ => None,
    }
}

/// A definite failure means that the transaction was aborted, and that the session is usable.
async fn commit(
    producer: &mut TransactionalProducer,
    input: Option<&mut GroupConsumer>,
) -> Result<(), Failure> {
    let mut result = Ok(());
    if let Some((group, offsets)) = input.as_ref().map(|it| (it.group_metadata(), it.positions())) {
        result = producer.send_offsets(group, &offsets).await;
    }
    if result.is_ok() {
        result = producer.commit().await;
    }
    match result {
        Ok(()) => Ok(()),
        Err(TransactionError::Abortable(cause)) => {
            abort(producer, input).await?;
            Err(no_effect(cause))
        }
        Err(error) => Err(in_transaction(error)),
    }
}

async fn abort(
    producer: &mut TransactionalProducer,
    input: Option<&mut GroupConsumer>,
) -> Result<(), Failure> {
    producer.abort().await.map_err(in_transaction)?;
    if let Some(member) = input {
        member.rewind_to_committed().await.map_err(|error| by_error(error).with_doubt(true))?;
    }
    Ok(())
}

fn producer_options(acks: Acks) -> ProducerOptions {
    let options = ProducerOptions {
        linger: Duration::ZERO,
        block_max: DELIVERY_TIMEOUT,
        delivery_timeout: DELIVERY_TIMEOUT,
        ack_timeout: REQUEST_TIMEOUT,
        ..ProducerOptions::default()
    };
    match acks {
        Acks::All => options,
        Acks::Leader => ProducerOptions { acks: client::Acks::Leader, retries: 0, ..options },
    }
}

fn consumer_options(settings: &Settings) -> ConsumerOptions {
    let isolation = match settings.read_committed {
        true => Isolation::ReadCommitted,
        false => Isolation::ReadUncommitted,
    };
    ConsumerOptions { isolation, offset_reset: OffsetReset::Earliest, ..Default::default() }
}

fn group_options(group: &str, settings: &Settings) -> GroupOptions {
    GroupOptions {
        protocol: match settings.group_protocol {
            GroupProtocol::Classic => client::GroupProtocol::Classic,
            GroupProtocol::Consumer => client::GroupProtocol::Consumer { assignor: None },
        },
        session_timeout: SESSION_TIMEOUT,
        heartbeat_interval: HEARTBEAT_INTERVAL,
        max_poll_interval: REBALANCE_TIMEOUT,
        auto_commit: None,
        consumer: consumer_options(settings),
        ..GroupOptions::new(group)
    }
}

fn consumed(record: &ConsumerRecord) -> Consumed {
    let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned();
    Consumed { partition: record.partition.partition.0, offset: record.offset.0, value }
}

/// A failure that is in doubt if the client says so. The producer accounts for all its attempts.
fn by_error(error: Error) -> Failure {
    let is_refused = error.is_authorization_failure()
        || matches!(error, Error::UnsupportedVersion { .. })
        || error.code() == Some(ErrorCode::UnsupportedVersion);
    let severity = if is_refused { Severity::Refused } else { Severity::Transient };
    Failure { in_doubt: error.leaves_in_doubt(), severity, message: error.to_string() }
}

/// The failure of a read, or of a step before a write was sent.
fn no_effect(error: Error) -> Failure {
    by_error(error).with_doubt(false)
}

/// A failure after which the transaction's state is not known.
fn in_transaction(error: TransactionError) -> Failure {
    let cause = error.cause().cloned().map(by_error);
    let severity = cause.map_or(Severity::Transient, |cause| cause.severity);
    Failure { severity, ..Failure::indeterminate(error) }
}

fn misuse(request: &Request) -> Failure {
    Failure::fatal(format_args!("the session's settings do not allow {}", request.name()))
}
