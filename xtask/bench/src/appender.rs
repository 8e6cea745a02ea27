//! An idempotent producer of single records to partition 0. It chooses their timestamps, and with
//! them the records at which the broker rolls a segment.

use crate::connection::Connection;
use crate::prepared::PRODUCE_VERSION;
use anyhow::{Context, Result, ensure};
use protocol::api::init_producer_id::InitProducerIdRequest;
use protocol::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::{BatchBuilder, BatchOptions};
use protocol::{Sequence, Timestamp, TopicName};
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use testkit::wait;

/// The configs of a topic that rolls after each [`Appender::advance_clock`].
pub(crate) const ROLL_CONFIGS: [(&str, &str); 2] = [("segment.ms", "1"), ("retention.ms", "-1")];
const CLOCK_STEP_MS: i64 = 5;

/// The clock starts in the past, because brokers refuse timestamps that are far ahead.
const CLOCK_LAG: Duration = Duration::from_secs(3600);

const VALUE: [u8; 100] = [b'x'; 100];
const INIT_PRODUCER_ID_VERSION: i16 = 1;
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;

/// The last Produce version whose producer adds the partitions to its transaction itself.
const TRANSACTIONAL_VERSION: i16 = 11;

/// The limit for a new node or topic to accept a request.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Appender {
    pub(crate) connection: Connection,
    pub(crate) topic: TopicName,
    transactional_id: Option<&'static str>,
    /// The producer's id and epoch, and its next sequence.
    pub(crate) producer: BatchOptions,
    /// The timestamp of the next record.
    pub(crate) clock: Timestamp,
}

impl Appender {
    pub(crate) fn open(leader: SocketAddr, topic: TopicName) -> Result<Self> {
        Self::open_as(leader, topic, None)
    }

    /// With a transactional id, `leader` must be its coordinator too.
    pub(crate) fn open_as(
        leader: SocketAddr,
        topic: TopicName,
        transactional_id: Option<&'static str>,
    ) -> Result<Self> {
        let since_epoch = (SystemTime::now() - CLOCK_LAG).duration_since(UNIX_EPOCH)?;
        let mut appender = Self {
            connection: Connection::open(leader)?,
            topic,
            transactional_id,
            producer: BatchOptions::default(),
            clock: Timestamp(i64::try_from(since_epoch.as_millis())?),
        };
        appender.init_producer_id()?;
        Ok(appender)
    }

    /// Continues as a new producer.
    pub(crate) fn init_producer_id(&mut self) -> Result<()> {
        let request = InitProducerIdRequest {
            transactional_id: self.transactional_id.map(str::to_owned),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            ..InitProducerIdRequest::default()
        };
        let granted = wait::poll(TIMEOUT, || {
            let response = self.connection.call(&request, INIT_PRODUCER_ID_VERSION)?;
            let code = response.error_code;
            ensure!(code.is_none() || code.is_retriable(), "InitProducerId failed: {code}");
            Ok(code.is_none().then_some(response))
        })?;
        let granted = granted.context("timed out waiting for a producer id")?;

        self.producer = BatchOptions {
            producer_id: granted.producer_id,
            producer_epoch: granted.producer_epoch,
            base_sequence: Sequence(0),
            transactional: self.transactional_id.is_some(),
            ..BatchOptions::default()
        };
        Ok(())
    }

    pub(crate) fn advance_clock(&mut self) {
        self.clock.0 += CLOCK_STEP_MS;
    }

    /// Produces one record, and returns its offset.
    pub(crate) fn append(&mut self) -> Result<i64> {
        let request = self.request();
        let is_transactional = self.transactional_id.is_some();
        let version = if is_transactional { TRANSACTIONAL_VERSION } else { PRODUCE_VERSION };
        let offset = wait::poll(TIMEOUT, || {
            let response = self.connection.call(&request, version)?;
            let mut results =
                response.responses.iter().flat_map(|topic| &topic.partition_responses);
            let result = results.next().context("the Produce response has no partition")?;
            let code = result.error_code;
            ensure!(code.is_none() || code.is_retriable(), "Produce failed: {code}");
            Ok(code.is_none().then_some(result.base_offset.0))
        })?;

        self.producer.base_sequence = self.producer.base_sequence.plus(1);
        offset.with_context(|| format!("timed out producing to {}", self.topic))
    }

    fn request(&self) -> ProduceRequest {
        let mut builder = BatchBuilder::new();
        builder.append(self.clock, None, Some(VALUE.as_slice()), &[]);
        let records = Some(builder.finish(&self.producer));

        let topic = TopicProduceData {
            name: self.topic.clone(),
            partition_data: vec![PartitionProduceData { index: 0.into(), records }],
            ..TopicProduceData::default()
        };
        ProduceRequest {
            transactional_id: self.transactional_id.map(Into::into),
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![topic],
        }
    }
}
