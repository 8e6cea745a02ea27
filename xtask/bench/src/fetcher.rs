//! A minimal consumer that reads only batch headers.

use crate::connection::{Connection, encode};
use crate::stub::FETCH_VERSION;
use anyhow::{Context, Result, ensure};
use protocol::api::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::records::Batches;
use protocol::{ErrorCode, PartitionIndex, TopicName};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The Java consumer's defaults for `max.partition.fetch.bytes` and `fetch.max.bytes`.
const PARTITION_BYTES_MAX: i32 = 1024 * 1024;
const RESPONSE_BYTES_MAX: i32 = 50 * 1024 * 1024;

#[derive(Debug)]
pub(crate) struct Fetcher {
    connection: Connection,
    topic: TopicName,
    /// The next offset of each partition.
    pub(crate) positions: BTreeMap<PartitionIndex, i64>,
}

/// The totals of one fetch response.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fetched {
    pub(crate) bytes: u64,
    pub(crate) records: u64,
    /// The lag behind the high watermarks, in records.
    pub(crate) lag: i64,
}

impl Fetcher {
    /// Connects, with every partition positioned at offset 0.
    pub(crate) fn open(
        address: SocketAddr,
        topic: TopicName,
        partitions: impl IntoIterator<Item = i32>,
    ) -> Result<Self> {
        Ok(Self::over(Connection::open(address)?, topic, partitions))
    }

    pub(crate) fn over(
        connection: Connection,
        topic: TopicName,
        partitions: impl IntoIterator<Item = i32>,
    ) -> Self {
        let positions = partitions.into_iter().map(|index| (index.into(), 0)).collect();
        Self { connection, topic, positions }
    }

    /// Moves every partition to `offset`.
    pub(crate) fn seek(&mut self, offset: i64) {
        self.positions.values_mut().for_each(|position| *position = offset);
    }

    /// The sum of all positions. In a log without gaps, this is the number of records read.
    pub(crate) fn position(&self) -> i64 {
        self.positions.values().sum()
    }

    /// Sends one fetch, which waits up to `max_wait_ms` for data.
    pub(crate) fn poll(&mut self, max_wait_ms: i32) -> Result<Fetched> {
        let response = self.connection.call(&self.request(max_wait_ms), FETCH_VERSION)?;
        let mut fetched = Fetched::default();
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let index = data.partition_index;
            ensure!(
                data.error_code == ErrorCode::None,
                "fetch of partition {index} failed: {:?}",
                data.error_code
            );
            let position = self
                .positions
                .get_mut(&index)
                .context("response has a partition that was not requested")?;
            let before = *position;
            let records = data.records.as_deref().unwrap_or_default();
            for batch in Batches::new(records) {
                *position = batch.context("decoding a batch header")?.0.next_offset().0;
            }
            fetched.bytes += u64::try_from(records.len()).expect("size fits in u64");
            fetched.records +=
                u64::try_from(*position - before).context("the position moved backwards")?;
            fetched.lag += data.high_watermark.0 - *position;
        }
        Ok(fetched)
    }

    /// The next fetch, for a client that reads the response itself.
    pub(crate) fn encoded_request(&self, max_wait_ms: i32) -> Vec<u8> {
        encode(&self.request(max_wait_ms), FETCH_VERSION, 0)
    }

    fn request(&self, max_wait_ms: i32) -> FetchRequest {
        let partitions = self.positions.iter().map(|(&partition, &position)| FetchPartition {
            partition,
            fetch_offset: position.into(),
            partition_max_bytes: PARTITION_BYTES_MAX,
            ..FetchPartition::default()
        });
        let topic = FetchTopic {
            topic: self.topic.clone(),
            partitions: partitions.collect(),
            ..FetchTopic::default()
        };
        FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            max_bytes: RESPONSE_BYTES_MAX,
            topics: vec![topic],
            ..FetchRequest::default()
        }
    }
}
