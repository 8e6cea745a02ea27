//! The new cluster: its replica placement, its ids, and the first records of its metadata log.

use std::{collections::BTreeMap, fmt::Arguments, hash::Hasher as _};

use metadata::{
    ClusterImage, Feature, MetadataRecord, ResourceType,
    config::Overrides,
    placement::ReplicaPlacer,
    record::{
        BrokerFeature, ConfigRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
        TopicRecord,
    },
};
use protocol::{
    BrokerEpoch, BrokerId, DirectoryId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex,
    ProducerId, TopicId, TopicName, Uuid,
};
use siphasher::sip128::{Hasher128 as _, SipHasher13};

use crate::{Cluster, Node, replica_choice::ChosenLog};

/// The new cluster.
#[derive(Debug)]
pub struct Layout {
    /// The cluster id.
    pub cluster_id: String,
    /// All nodes, in ascending order of id.
    pub nodes: Vec<Node>,
    /// The imported topics, and `__consumer_offsets` if any group has offsets.
    pub topics: Vec<Topic>,
    /// The first producer id that the cluster allocates.
    pub next_producer_id: ProducerId,
    /// A hash of everything on which the nodes must agree.
    pub fingerprint: Uuid,
}

/// A topic of the new cluster.
#[derive(Debug)]
pub struct Topic {
    /// Its name.
    pub name: TopicName,
    /// Its id, which is that of the source if it had one.
    pub id: TopicId,
    /// Its configs.
    pub configs: Overrides,
    /// The number of replicas of each partition.
    pub replication_factor: usize,
    /// Its partitions, by index.
    pub partitions: Vec<Partition>,
}

/// A partition of the new cluster.
#[derive(Debug)]
pub struct Partition {
    /// The log start offset.
    pub start_offset: Offset,
    /// The log end offset.
    pub end_offset: Offset,
    /// The size of one replica's segments.
    pub bytes: u64,
    /// The leader epoch before the first election.
    pub leader_epoch: LeaderEpoch,
    /// Each replica's broker, and the index of its directory in that broker's `log.dirs`.
    pub replicas: Vec<(BrokerId, usize)>,
    pub(crate) content: Content,
}

#[derive(Debug)]
pub(crate) enum Content {
    Copied(Box<ChosenLog>),
    /// One segment, in leader epoch 0.
    Generated(Vec<u8>),
}

impl Partition {
    /// The partition directory whose segments are copied; `None` for `__consumer_offsets`.
    #[must_use]
    pub fn source(&self) -> Option<&std::path::Path> {
        match &self.content {
            Content::Copied(log) => Some(&log.replica.path),
            Content::Generated(_) => None,
        }
    }
}

/// An id that depends only on `seed`. Like Kafka's, it does not start with a dash.
pub(crate) fn derive_id(seed: Arguments<'_>) -> Uuid {
    let mut hasher = SipHasher13::new();
    hasher.write(seed.to_string().as_bytes());
    let mut bytes = hasher.finish128().as_u128().to_be_bytes();
    bytes[0] = bytes[0] & 0x7f | 0x04;
    Uuid(bytes)
}

impl Layout {
    /// Places the topics' replicas. `facts` is a hash of the content that the topics do not show.
    pub(crate) fn new(
        cluster: &Cluster,
        mut topics: Vec<Topic>,
        next_producer_id: ProducerId,
        facts: Uuid,
    ) -> Self {
        place(cluster, &mut topics);
        let mut hash = derive_id(format_args!("{facts} {next_producer_id} {:?}", cluster.id));
        for node in &cluster.nodes {
            let Node { id, is_broker, controller_address, .. } = node;
            let metadata_dir = node.directories().position(|dir| *dir == node.metadata_log_dir);
            let dirs = (node.log_dirs.len(), metadata_dir);
            hash =
                derive_id(format_args!("{hash} {id} {is_broker} {controller_address:?} {dirs:?}"));
        }
        for Topic { name, id, configs, partitions, .. } in &topics {
            hash = derive_id(format_args!("{hash} {name} {id} {configs:?}"));
            for Partition { start_offset, end_offset, leader_epoch, replicas, content, .. } in
                partitions
            {
                let checksum = match content {
                    Content::Copied(log) => log.summary.checksum,
                    Content::Generated(_) => 0,
                };
                hash = derive_id(format_args!(
                    "{hash} {start_offset} {end_offset} {leader_epoch} {replicas:?} {checksum}"
                ));
            }
        }
        let cluster_id = cluster.id.clone().unwrap_or_else(|| hash.to_string());
        Self {
            cluster_id,
            nodes: cluster.nodes.clone(),
            topics,
            next_producer_id,
            fingerprint: hash,
        }
    }

    /// The id of the directory at `index` in [`Node::directories`].
    pub(crate) fn directory_id(&self, node: BrokerId, index: usize) -> DirectoryId {
        derive_id(format_args!("{} {node} {index}", self.fingerprint))
    }

    /// The directory id under which a controller votes: that of its `metadata.log.dir`.
    #[must_use]
    pub fn voter_id(&self, node: &Node) -> DirectoryId {
        let index = node.directories().position(|dir| *dir == node.metadata_log_dir);
        self.directory_id(node.id, index.expect("the directories include metadata.log.dir"))
    }

    /// The partitions with a replica in the directory at `index` of a node.
    pub fn hosted(
        &self,
        node: BrokerId,
        index: usize,
    ) -> impl Iterator<Item = (&Topic, PartitionIndex, &Partition)> {
        let all = self.topics.iter().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(move |(at, it)| (topic, PartitionIndex(at), it))
        });
        all.filter(move |(_, _, partition)| partition.replicas.contains(&(node, index)))
    }

    /// The epoch of a broker's initial registration, and of its clean-shutdown marker.
    pub(crate) fn broker_epoch(&self, node: BrokerId) -> BrokerEpoch {
        let lower = self.nodes.iter().filter(|other| other.id < node).count();
        BrokerEpoch(i64::try_from(lower).expect("the number of nodes fits in an i64"))
    }

    /// The first records of the metadata log: the state after a clean shutdown of all brokers.
    #[must_use]
    pub fn metadata_records(&self) -> Vec<MetadataRecord> {
        let mut records = ClusterImage::bootstrap_records();
        for node in self.nodes.iter().filter(|node| node.is_broker) {
            let ids = (0..node.log_dirs.len()).map(|index| self.directory_id(node.id, index));
            let mut log_dirs: Vec<_> = ids.collect();
            log_dirs.sort();
            let feature = |Feature { name, min_level, max_level }| BrokerFeature {
                name: name.to_owned(),
                min_level,
                max_level,
            };
            let registration = RegisterBrokerRecord {
                broker_epoch: self.broker_epoch(node.id),
                features: Feature::ALL.map(feature).into(),
                fenced: true,
                in_controlled_shutdown: true,
                log_dirs,
                ..registration(node)
            };
            records.push(registration.into());
        }
        for topic in &self.topics {
            records.push(TopicRecord { name: topic.name.clone(), topic_id: topic.id }.into());
            for (index, partition) in (0..).zip(&topic.partitions) {
                records
                    .push(self.partition_record(topic.id, PartitionIndex(index), partition).into());
            }
            records.extend(topic.configs.iter().map(|(name, value)| {
                MetadataRecord::from(ConfigRecord {
                    resource_type: ResourceType::Topic.code(),
                    resource_name: topic.name.as_str().to_owned(),
                    name: name.clone(),
                    value: Some(value.clone()),
                })
            }));
        }
        let next_producer_id = self.next_producer_id;
        records.push(ProducerIdsRecord { next_producer_id, ..Default::default() }.into());
        records
    }

    fn partition_record(
        &self,
        topic_id: TopicId,
        index: PartitionIndex,
        partition: &Partition,
    ) -> PartitionRecord {
        let replicas: Vec<_> = partition.replicas.iter().map(|(broker, _)| *broker).collect();
        let directories = partition.replicas.iter().map(|(id, dir)| self.directory_id(*id, *dir));
        let mut elr = replicas.clone();
        elr.sort();
        PartitionRecord {
            topic_id,
            partition: index,
            directories: directories.collect(),
            leader_epoch: partition.leader_epoch,
            partition_epoch: PartitionEpoch(0),
            elr,
            last_known_elr: replicas[..1].to_vec(),
            replicas,
            ..PartitionRecord::default()
        }
    }
}

fn registration(node: &Node) -> RegisterBrokerRecord {
    RegisterBrokerRecord { broker_id: node.id, rack: node.rack.clone(), ..Default::default() }
}

/// Chooses the brokers as for a new topic, and on each the directory with the fewest bytes.
fn place(cluster: &Cluster, topics: &mut [Topic]) {
    let mut image = ClusterImage::default();
    cluster.brokers().for_each(|node| image.replay(&registration(node).into()));
    let mut placer = ReplicaPlacer::new(&image);
    let mut loads: BTreeMap<_, _> = cluster
        .brokers()
        .map(|node| (node.id, vec![(0_u64, 0_usize); node.log_dirs.len()]))
        .collect();
    for topic in topics {
        for (position, partition) in (placer.start()..).zip(&mut topic.partitions) {
            let brokers = placer.replicas(position, topic.replication_factor);
            placer.record_placement(&brokers);
            for broker in brokers {
                let dirs = loads.get_mut(&broker).expect("the placer chooses brokers").iter_mut();
                let least = dirs.enumerate().min_by_key(|(_, load)| **load);
                let (index, (bytes, logs)) = least.expect("a broker has a log directory");
                (*bytes, *logs) = (*bytes + partition.bytes, *logs + 1);
                partition.replicas.push((broker, index));
            }
        }
    }
}

#[cfg(test)]
mod tests;
