//! Chooses the broker whose metadata a diagnostic command reads.
//!
//! Unlike `cluster status`, these commands go on without an active controller: they are needed most
//! during an outage. They then say that the metadata may be stale.

use std::time::Duration;

use client::{Cluster, admin::Quorum};
use metadata::{MetadataRecord, record::PartitionRecord};
use protocol::{
    TopicName,
    api::{describe_cluster::DescribeClusterResponse, describe_metadata::DescribeMetadataRequest},
};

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
    let mut request = DescribeMetadataRequest { topics, first_topic: None, include_life: true };
    let (mut records, mut first_index) = (Vec::new(), None);
    loop {
        let response = connection.call(&request).await?;
        if !response.error_code.is_none() {
            let (subject, code) = ("DescribeMetadata".into(), response.error_code);
            return Err(client::Error::Answer { subject, code, message: None }.into());
        }
        for bytes in response.records {
            records.push(MetadataRecord::read(bytes).map_err(|error| {
                Error::Cluster(format!("cannot decode a metadata record: {error}"))
                    .with_tip("use the version of ottla that the cluster runs")
            })?);
        }
        let indexes = (*first_index.get_or_insert(response.index), response.index);
        // `None` sorts first, so this also ends the loop for a cursor that does not advance.
        if response.next_topic <= request.first_topic {
            return Ok(DescribedMetadata { records, indexes });
        }
        request.first_topic = response.next_topic;
    }
}
