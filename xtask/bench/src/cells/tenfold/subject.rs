//! A node under measurement, with the clients and the small state that every operation needs.

use super::dimensions::Dimension;
use crate::appender::{Appender, ROLL_CONFIGS};
use crate::bench::{Bench, Side, TOPIC};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::groups::member::{Member, Subscription};
use crate::offsets;
use crate::server::Server;
use crate::socket::Socket;
use crate::topics::{self, TopicLayout};
use anyhow::Result;
use protocol::{GroupId, TopicName};
use std::net::SocketAddr;
use std::slice;
use std::sync::Arc;
use testkit::Listener;

const SETTINGS: [&str; 3] = [
    // The measured groups share their coordinator's state with all the others.
    "offsets.topic.num.partitions=1",
    // Members stay in their group without heartbeats, whose cost would be added to every turn.
    "group.consumer.session.timeout.ms=3600000",
    "group.consumer.max.session.timeout.ms=3600000",
];

pub(super) const ONE_PARTITION: TopicLayout = TopicLayout { partitions: 1, replicas: 1 };

const MEMBERS_GROUP: &str = "members";
const SUBSCRIBED_TOPICS: usize = 100;

#[derive(Debug)]
pub(super) struct Subject {
    cluster: Cluster,
    /// The address of the schema registry, if the dimension has one.
    pub(super) registry: Option<SocketAddr>,
    pub(super) connection: Connection,
    pub(super) idle_connections: Vec<Socket>,
    /// The topic of `appender` and `fetcher`.
    pub(super) topic: TopicName,
    pub(super) appender: Appender,
    pub(super) fetcher: Fetcher,
    /// The offset of the last record in `topic`.
    pub(super) last_offset: i64,
    /// A group without members, which has an offset in `topic`.
    pub(super) offsets_group: GroupId,
    /// The first member of the consumer group.
    pub(super) member: Member,
    subscription: Subscription,
    last_number: usize,
}

impl Subject {
    /// Starts a node that has not grown yet. `size` only names its directory.
    pub(super) fn start(
        bench: &Bench,
        side: Side,
        dimension: &Dimension,
        size: usize,
    ) -> Result<Self> {
        let mut layout = bench.layout(side, 1)?.with(SETTINGS).with(dimension.settings);
        layout.dir.set_extension(size.to_string());
        layout.has_registry = dimension.has_registry;
        let mut registry = None;
        let cluster = Cluster::start(layout, |node| {
            registry = dimension.has_registry.then(|| node.address(Listener::Registry));
        })?;
        let address = cluster.nodes()[0].address;
        let mut connection = cluster.connect()?;

        let topic = TopicName::from(TOPIC);
        topics::create_topic(address, &topic, ONE_PARTITION, &ROLL_CONFIGS)?;
        let mut appender = Appender::open(address, topic.clone())?;
        let last_offset = appender.append()?;
        let fetcher = Fetcher::open(address, topic.clone(), [0])?;

        let offsets_group = GroupId::from("committer");
        offsets::coordinators(&cluster, slice::from_ref(&offsets_group))?;
        offsets::commit_for_groups(&mut connection, slice::from_ref(&offsets_group), &topic, 1)?;

        let name = |number: usize| TopicName::from(format!("subscribed-{number}"));
        let subscribed: Arc<[TopicName]> = (0..SUBSCRIBED_TOPICS).map(name).collect();
        topics::create_missing(&mut connection, &subscribed, ONE_PARTITION)?;
        let subscription = Subscription::Consumer(subscribed);
        let mut member = Member::new(MEMBERS_GROUP.into(), 0, subscription.clone());
        member.reconcile(&mut connection)?;

        Ok(Self {
            cluster,
            registry,
            connection,
            idle_connections: Vec::new(),
            topic,
            appender,
            fetcher,
            last_offset,
            offsets_group,
            member,
            subscription,
            last_number: 0,
        })
    }

    pub(super) fn node(&self) -> &Server {
        &self.cluster.nodes()[0]
    }

    /// A number for a name or a value that this node has not seen.
    pub(super) fn new_number(&mut self) -> usize {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn new_topic_name(&mut self) -> TopicName {
        TopicName::from(format!("topic-{}", self.new_number()))
    }

    /// Adds a member to the consumer group.
    pub(super) fn join(&mut self) -> Result<Member> {
        let number = self.new_number();
        let mut member = Member::new(MEMBERS_GROUP.into(), number, self.subscription.clone());
        member.reconcile(&mut self.connection)?;
        Ok(member)
    }
}
