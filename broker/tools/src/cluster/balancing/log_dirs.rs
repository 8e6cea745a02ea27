//! The sizes of a broker's replicas and its free space (DescribeLogDirs).

use std::{collections::BTreeMap, time::Duration};

use client::Endpoint;
use protocol::{
    TopicPartition,
    api::{
        describe_cluster::DescribeClusterBroker,
        describe_log_dirs::{
            DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
        },
    },
};
use tokio::time::timeout;

use crate::diagnosis::connect_to;

/// The contents of one broker's online log directories.
#[derive(Debug, Default)]
pub(super) struct LogDirs {
    pub(super) sizes: BTreeMap<TopicPartition, u64>,
    /// `None` if the broker does not report it.
    pub(super) free_bytes: Option<u64>,
    /// Whether no directory takes new replicas.
    pub(super) is_cordoned: bool,
}

impl LogDirs {
    /// Describes `partitions`, or all for `None`. Connecting and the request each get `limit`.
    ///
    /// # Errors
    /// The cause, for a message.
    pub(super) async fn of(
        env: &client::Env,
        broker: &DescribeClusterBroker,
        partitions: Option<Vec<TopicPartition>>,
        limit: Duration,
    ) -> Result<Self, String> {
        let port = u16::try_from(broker.port).map_err(|_| "its port is invalid".to_owned())?;
        let cluster = connect_to(env, &Endpoint { host: broker.host.clone(), port }, limit).await?;
        let topic = |it: TopicPartition| DescribableLogDirTopic {
            topic: it.topic,
            partitions: vec![it.partition],
        };
        let topics = partitions.map(|partitions| partitions.into_iter().map(topic).collect());
        let request = DescribeLogDirsRequest { topics };
        match timeout(limit, async { cluster.any().await?.call(&request).await }).await {
            Ok(Ok(response)) if response.error_code.is_none() => Ok(Self::parse(response)),
            Ok(Ok(response)) => Err(format!("DescribeLogDirs failed: {:?}", response.error_code)),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("no response to DescribeLogDirs".to_owned()),
        }
    }

    fn parse(response: DescribeLogDirsResponse) -> Self {
        let mut dirs = Self { is_cordoned: true, ..Self::default() };
        for dir in response.results.into_iter().filter(|dir| dir.error_code.is_none()) {
            dirs.is_cordoned &= dir.is_cordoned;
            if let Ok(usable) = u64::try_from(dir.usable_bytes) {
                let usable = if dir.is_full || dir.is_cordoned { 0 } else { usable };
                dirs.free_bytes = Some(dirs.free_bytes.unwrap_or(0).saturating_add(usable));
            }
            for topic in dir.topics {
                for log in topic.partitions.iter().filter(|log| !log.is_future_key) {
                    let name = TopicPartition {
                        topic: topic.name.clone(),
                        partition: log.partition_index,
                    };
                    dirs.sizes.insert(name, u64::try_from(log.partition_size).unwrap_or(0));
                }
            }
        }
        dirs
    }
}
