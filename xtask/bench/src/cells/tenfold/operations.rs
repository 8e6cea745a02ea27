//! The operations whose cost is measured. Each checks its response.

use super::subject::{ONE_PARTITION, Subject};
use crate::{offsets, registry, topics};
use anyhow::{Context, Result, ensure};
use protocol::acl::{self, Acl, ResourceType};
use protocol::api::create_acls::{AclCreation, CreateAclsRequest};
use protocol::api::describe_configs::RESOURCE_TOPIC;
use std::slice;
use std::time::Duration;
use testkit::wait;

/// The limits of the calls in one turn. Few calls of an operation that adds state leave the sizes
/// of both nodes nearly unchanged.
const MANY: u32 = 2000;
const FEW: u32 = 30;

const CREATE_ACLS_VERSION: i16 = 2;
const ROLL_TIMEOUT: Duration = Duration::from_secs(60);

/// A `retention.bytes` that no test topic reaches.
const RETENTION_BYTES: u64 = 1 << 40;

#[derive(Debug)]
pub(super) struct Operation {
    pub(super) name: &'static str,
    /// The names of its three measures.
    pub(super) usual_label: &'static str,
    pub(super) large_label: &'static str,
    pub(super) ratio_label: &'static str,
    pub(super) calls_max: u32,
    pub(super) call: fn(&mut Subject) -> Result<()>,
}

macro_rules! operation {
    ($name:literal, $calls_max:expr, $call:expr) => {
        Operation {
            name: $name,
            usual_label: concat!($name, ", µs at the usual size"),
            large_label: concat!($name, ", µs at ten times"),
            ratio_label: concat!($name, ", growth"),
            calls_max: $calls_max,
            call: $call,
        }
    };
}

pub(super) const PRODUCE: Operation = operation!("produce", MANY, produce);
pub(super) const FETCH: Operation = operation!("fetch", MANY, fetch);
pub(super) const LOOKUP_BY_TIME: Operation = operation!("lookup by time", MANY, lookup_by_time);
pub(super) const ROLL: Operation = operation!("roll", FEW, roll);
pub(super) const NEW_PRODUCER: Operation = operation!("new producer", FEW * 10, new_producer);
pub(super) const COMMIT_OFFSET: Operation = operation!("offset commit", MANY, commit_offset);
pub(super) const FETCH_OFFSET: Operation = operation!("offset fetch", MANY, fetch_offset);
pub(super) const HEARTBEAT: Operation = operation!("heartbeat", MANY, heartbeat);
pub(super) const JOIN_AND_LEAVE: Operation = operation!("join and leave", MANY, join_and_leave);
pub(super) const METADATA: Operation = operation!("metadata of a topic", MANY, metadata);
pub(super) const CONNECT: Operation = operation!("new connection", FEW * 10, connect);
pub(super) const ALTER_CONFIG: Operation = operation!("topic config change", FEW, alter_config);
pub(super) const CREATE_AND_DELETE_TOPIC: Operation =
    operation!("topic creation and deletion", FEW, create_and_delete_topic);
pub(super) const CREATE_ACL: Operation = operation!("new ACL", FEW, create_acl);
pub(super) const REGISTER_SCHEMA: Operation = operation!("new schema", FEW, register_schema);
pub(super) const READ_SCHEMA: Operation = operation!("schema lookup", FEW * 10, read_schema);

/// The operations that every dimension measures. The others need an authorizer or a registry.
pub(super) const ORDINARY: &[Operation] = &[
    PRODUCE,
    FETCH,
    LOOKUP_BY_TIME,
    ROLL,
    NEW_PRODUCER,
    COMMIT_OFFSET,
    FETCH_OFFSET,
    HEARTBEAT,
    METADATA,
    CONNECT,
    ALTER_CONFIG,
    CREATE_AND_DELETE_TOPIC,
    JOIN_AND_LEAVE,
];

fn produce(subject: &mut Subject) -> Result<()> {
    subject.last_offset = subject.appender.append()?;
    Ok(())
}

fn fetch(subject: &mut Subject) -> Result<()> {
    subject.fetcher.seek(subject.last_offset);
    let records = subject.fetcher.poll(0)?.records;
    ensure!(records == 1, "fetched {records} records instead of the last one");
    Ok(())
}

/// Looks up the newest timestamp, which is in the last segment.
fn lookup_by_time(subject: &mut Subject) -> Result<()> {
    let timestamp = subject.appender.clock;
    let found = topics::list_offsets(&mut subject.connection, &subject.topic, &[0], timestamp)?;
    ensure!(found.values().any(|offset| *offset >= 0), "found no record at {timestamp}");
    Ok(())
}

/// Produces until a record starts a segment, which is normally the first.
fn roll(subject: &mut Subject) -> Result<()> {
    let directory = subject.node().directory().join(format!("{}-0", subject.topic));
    wait::until("the partition rolls", ROLL_TIMEOUT, || {
        subject.appender.advance_clock();
        produce(subject)?;
        Ok(directory.join(format!("{:020}.log", subject.last_offset)).exists())
    })
}

fn new_producer(subject: &mut Subject) -> Result<()> {
    subject.appender.init_producer_id()?;
    produce(subject)
}

fn commit_offset(subject: &mut Subject) -> Result<()> {
    let offset = i64::try_from(subject.new_number())?;
    let request = offsets::commit(&subject.offsets_group, &subject.topic, 0..1, offset);
    offsets::send(&mut subject.connection, &request)
}

fn fetch_offset(subject: &mut Subject) -> Result<()> {
    offsets::fetch(&mut subject.connection, &subject.offsets_group, &subject.topic).map(drop)
}

fn heartbeat(subject: &mut Subject) -> Result<()> {
    subject.member.reconcile(&mut subject.connection)
}

fn join_and_leave(subject: &mut Subject) -> Result<()> {
    subject.join()?.leave(&mut subject.connection)
}

fn metadata(subject: &mut Subject) -> Result<()> {
    topics::topic_id(&mut subject.connection, &subject.topic).map(drop)
}

fn connect(subject: &mut Subject) -> Result<()> {
    topics::accepted_connection(subject.node().address).map(drop)
}

fn alter_config(subject: &mut Subject) -> Result<()> {
    let value = (RETENTION_BYTES + u64::try_from(subject.new_number())?).to_string();
    let config = ("retention.bytes", value.as_str());
    topics::set_config(&mut subject.connection, RESOURCE_TOPIC, subject.topic.as_str(), config)
}

fn create_and_delete_topic(subject: &mut Subject) -> Result<()> {
    let topic = subject.new_topic_name();
    topics::create_topics(&mut subject.connection, slice::from_ref(&topic), ONE_PARTITION, &[])?;
    topics::delete_topic(&mut subject.connection, &topic)
}

fn create_acl(subject: &mut Subject) -> Result<()> {
    create_acls(subject, 1)
}

/// Each ACL has its own user and its own topic name, which is a prefix in every second one.
pub(super) fn create_acls(subject: &mut Subject, count: usize) -> Result<()> {
    let creation = |_| {
        let number = subject.new_number();
        let (user, topic) = (format!("User:tenant-{number}"), format!("tenant-{number}.events"));
        let literal = Acl::allow(user, acl::Operation::Read, ResourceType::Topic, topic);
        AclCreation::from(if number.is_multiple_of(2) { literal } else { literal.prefixed() })
    };
    let request = CreateAclsRequest { creations: (0..count).map(creation).collect() };

    for result in subject.connection.call(&request, CREATE_ACLS_VERSION)?.results {
        let (code, message) = (result.error_code, result.error_message);
        ensure!(code.is_none(), "creating an ACL: {code}, {message:?}");
    }
    Ok(())
}

fn register_schema(subject: &mut Subject) -> Result<()> {
    let address = subject.registry.context("the node has no schema registry")?;
    registry::register(address, subject.new_number())
}

/// Reads the first schema, whose subject has the first number.
fn read_schema(subject: &mut Subject) -> Result<()> {
    registry::read_latest(subject.registry.context("the node has no schema registry")?, 1)
}
