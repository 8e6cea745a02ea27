//! Chooses the broker whose metadata a diagnostic command reads.
//!
//! Unlike `cluster status`, these commands go on without an active controller: they are needed most
//! during an outage. They then say that the metadata may be stale.

use std::time::Duration;

use client::{Cluster, admin::Quorum};
use controller::rehearsal::read_metadata;
use metadata::{MetadataRecord, record::PartitionRecord};
use protocol::{TopicName, api::describe_cluster::DescribeClusterResponse};

use super::current::{Current, describe_cluster};
use crate::{Error, connect::Connect};

/// A connection to an up-to-date broker if there is one, and otherwise to a bootstrap broker.
pub(crate) struct MetadataSource {
    pub(crate) cluster: Cluster,
    /// All registered brokers, fenced ones included.
    pub(crate) described: DescribeClusterResponse,
    pub(crate) quorum: Option<Quorum>,
    /// Whether the broker has just caught up with an active controller.
    pub(crate) is_current: bool,
}

/// The result of DescribeMetadata.
pub(crate) struct DescribedMetadata {
    pub(crate) records: Vec<MetadataRecord>,
    /// The metadata log index of the first page, and that of the last.
    pub(crate) indexes: (i64, i64),
    /// The topics that the unfinished restore of a backup keeps closed to clients.
    pub(crate) restoring_topics: Vec<TopicName>,
}

impl DescribedMetadata {
    /// Each partition, with the name of its topic.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&TopicName, &PartitionRecord)> {
        let mut name = None;
        self.records.iter().filter_map(move |record| match record {
            MetadataRecord::Partition(partition) => Some((name?, partition)),
            MetadataRecord::Topic(topic) => {
                name = Some(&topic.name);
                None
            }
            _ => None,
        })
    }
}

impl MetadataSource {
    /// Looks for an up-to-date broker for at most `limit`.
    pub(crate) async fn find(connect: &Connect, limit: Duration) -> Result<Self, Error> {
        let bootstrap = connect.cluster(false).await?;
        if let Some(Current { cluster, described, quorum, .. }) =
            Box::pin(Current::find_for_any_user(bootstrap, limit)).await?
        {
            let quorum = quorum.map(|liveness| liveness.quorum);
            return Ok(Self { cluster, described, quorum, is_current: true });
        }
        // A request may still be waiting on the first connection.
        let cluster = connect.cluster(false).await?;
        let described = describe_cluster(&cluster, false).await?;
        Ok(Self { cluster, described, quorum: None, is_current: false })
    }

    /// The metadata records of these topics, or of all for `None`, and of everything else.
    pub(crate) async fn describe_metadata(
        &self,
        topics: Option<Vec<TopicName>>,
    ) -> Result<DescribedMetadata, Error> {
        describe_metadata(&self.cluster, topics).await
    }
}

/// As [`MetadataSource::describe_metadata`], from any broker of `cluster`.
pub(crate) async fn describe_metadata(
    cluster: &Cluster,
    topics: Option<Vec<TopicName>>,
) -> Result<DescribedMetadata, Error> {
    let connection = cluster.any().await?;
    let pages = read_metadata(&connection, topics).await?;
    Ok(DescribedMetadata {
        records: pages.records,
        indexes: pages.indexes,
        restoring_topics: pages.restoring_topics,
    })
}
