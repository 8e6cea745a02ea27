//! The dimensions in which a node's state grows.

use super::operations::{
    ALTER_CONFIG, COMMIT_OFFSET, CONNECT, CREATE_ACL, CREATE_AND_DELETE_TOPIC, FETCH, FETCH_OFFSET,
    HEARTBEAT, JOIN_AND_LEAVE, LOOKUP_BY_TIME, METADATA, NEW_PRODUCER, Operation, PRODUCE,
    READ_SCHEMA, REGISTER_SCHEMA, ROLL, create_acls,
};
use super::subject::{ONE_PARTITION, Subject};
use crate::offsets;
use crate::topics::{self, TopicLayout};
use anyhow::Result;
use protocol::TopicName;

const OFFSETS_PER_GROUP: u16 = 100;
const ACLS_PER_REQUEST: usize = 500;

#[derive(Debug)]
pub(crate) struct Dimension {
    pub(super) usual_size: usize,
    /// Adds this many items to a node.
    pub(super) grow: fn(&mut Subject, usize) -> Result<()>,
    /// The operations that use the state that grows. They are always published.
    pub(super) operations: &'static [Operation],
    pub(super) settings: &'static [&'static str],
    pub(super) has_registry: bool,
}

impl Dimension {
    const fn new(
        usual_size: usize,
        grow: fn(&mut Subject, usize) -> Result<()>,
        operations: &'static [Operation],
    ) -> Self {
        Self { usual_size, grow, operations, settings: &[], has_registry: false }
    }

    pub(super) fn lists(&self, operation: &Operation) -> bool {
        self.operations.iter().any(|listed| listed.name == operation.name)
    }
}

/// The segments of the measured partition.
pub(crate) const SEGMENTS: Dimension =
    Dimension::new(1000, add_segments, &[PRODUCE, FETCH, LOOKUP_BY_TIME, ROLL]);

/// The members of the measured consumer group.
pub(crate) const MEMBERS: Dimension =
    Dimension::new(100, add_members, &[HEARTBEAT, JOIN_AND_LEAVE]);

pub(crate) const TOPICS: Dimension =
    Dimension::new(1000, add_topics, &[METADATA, ALTER_CONFIG, CREATE_AND_DELETE_TOPIC]);

/// The offsets of other groups in another topic.
pub(crate) const OFFSETS: Dimension =
    Dimension::new(50_000, add_offsets, &[COMMIT_OFFSET, FETCH_OFFSET, CREATE_AND_DELETE_TOPIC]);

/// The idle producers of the measured partition.
pub(crate) const PRODUCERS: Dimension =
    Dimension::new(10_000, add_producers, &[PRODUCE, NEW_PRODUCER, ROLL]);

pub(crate) const CONNECTIONS: Dimension = Dimension::new(500, add_connections, &[PRODUCE, CONNECT]);

/// The ACLs of other users and topics. A super user would skip the lookup that is to be measured.
pub(crate) const ACLS: Dimension = Dimension {
    settings: &[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ],
    ..Dimension::new(5000, add_acls, &[PRODUCE, NEW_PRODUCER, CREATE_ACL])
};

/// Subjects with one schema each.
pub(crate) const SCHEMAS: Dimension = Dimension {
    has_registry: true,
    ..Dimension::new(1000, add_schemas, &[REGISTER_SCHEMA, READ_SCHEMA])
};

fn add_segments(subject: &mut Subject, count: usize) -> Result<()> {
    (0..count).try_for_each(|_| (ROLL.call)(subject))
}

fn add_members(subject: &mut Subject, count: usize) -> Result<()> {
    (0..count).try_for_each(|_| subject.join().map(drop))
}

fn add_topics(subject: &mut Subject, count: usize) -> Result<()> {
    let names: Vec<TopicName> = (0..count).map(|_| subject.new_topic_name()).collect();
    topics::create_missing(&mut subject.connection, &names, ONE_PARTITION)
}

fn add_offsets(subject: &mut Subject, count: usize) -> Result<()> {
    let topic = subject.new_topic_name();
    let layout = TopicLayout { partitions: i32::from(OFFSETS_PER_GROUP), replicas: 1 };
    topics::create_topic(subject.node().address, &topic, layout, &[])?;

    let groups = offsets::groups(count / usize::from(OFFSETS_PER_GROUP));
    offsets::commit_for_groups(&mut subject.connection, &groups, &topic, layout.partitions)
}

fn add_producers(subject: &mut Subject, count: usize) -> Result<()> {
    (0..count).try_for_each(|_| (NEW_PRODUCER.call)(subject))
}

fn add_connections(subject: &mut Subject, count: usize) -> Result<()> {
    for _ in 0..count {
        // The receiver would take a second file descriptor.
        let socket = topics::accepted_connection(subject.node().address)?.sender;
        subject.idle_connections.push(socket);
    }
    Ok(())
}

fn add_acls(subject: &mut Subject, count: usize) -> Result<()> {
    let mut starts = (0..count).step_by(ACLS_PER_REQUEST);
    starts.try_for_each(|start| create_acls(subject, ACLS_PER_REQUEST.min(count - start)))
}

fn add_schemas(subject: &mut Subject, count: usize) -> Result<()> {
    (0..count).try_for_each(|_| (REGISTER_SCHEMA.call)(subject))
}
