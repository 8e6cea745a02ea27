//! The source: one Apache Kafka node, which all copies of a cell read.

use crate::bench::Bench;
use crate::cluster::Cluster;
use crate::comparison::target::Topic;
use crate::load::retry;
use crate::topics::{self, EndOffsets};
use anyhow::{Context, Result};
use protocol::TopicName;
use std::net::SocketAddr;
use testkit::{DIE_WITH_PARENT, Layout};

/// Every layout has the same id by default, and a mirror refuses a source with its own.
const CLUSTER_ID: &str = "bWlycm9yLWJlbmNoLXNyYw";

#[derive(Debug)]
pub(super) struct Source {
    pub(super) cluster: Cluster,
}

impl Source {
    pub(super) fn start(bench: &Bench) -> Result<Self> {
        let kafka = bench.kafka.as_ref().context("the source needs --kafka")?;
        let directory = bench.subdirectory("source");
        testkit::recreate_dir(&directory)?;
        let layout =
            Layout { cluster_id: CLUSTER_ID.to_owned(), ..kafka.layout(&directory, 1, false) };
        let cluster =
            Cluster::start(layout, |node| node.wrapper = DIE_WITH_PARENT.map(Into::into).to_vec());
        Ok(Self { cluster: cluster.context("starting the source")? })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.cluster.nodes()[0].address
    }

    /// Creates a topic with a record in each partition.
    pub(super) fn create_topic(&self, name: TopicName, partitions: i32) -> Result<Topic> {
        self.cluster.nodes()[0].create_topic(&name, partitions, &[])?;
        let leaders = self.cluster.leaders(&name, 0..partitions)?;
        let topic = Topic { name, partitions, leaders };
        // Kafka names a leader before it has created the log.
        retry(|| self.end_offsets(&topic).map(drop))?;
        topic.produce_to_each_partition()?;
        Ok(topic)
    }

    pub(super) fn end_offsets(&self, topic: &Topic) -> Result<EndOffsets> {
        topics::end_offsets(&topic.leaders, &topic.name)
    }
}
