//! Scenarios of fetches that are sent from the page cache: a client stops reading its response, and
//! the file changes meanwhile.

use std::{io, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{Admin, NewTopic, net::Stream};
use protocol::{
    ApiKey, CorrelationId, Message, Offset, Reader, RequestHeader, ResponseHeader, TopicPartition,
    api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::sleep,
};

use super::{
    partition_fixture::{PartitionFixture, topic},
    unclean::request_unclean_election,
};
use crate::{
    cluster_spec::{BROKER_PORT, LOG_DIR},
    entity::{Rng, task_rng},
    history::DurabilityGuarantee,
    machine::Machine,
    property::{FETCH_RESPONSE_INTACT, Violation},
    workload::Flush,
    world::World,
};

const FETCH_VERSION: i16 = 4;

/// Their batches take about twice the space of a connection's windows.
const RECORDS: usize = 1200;

/// A fetch size that covers the whole log.
const ALL: i32 = 1 << 20;

/// Longer than `file.delete.delay.ms` below, and the wait for a deleted file's readers.
const DELETION_TIME: Duration = Duration::from_secs(15);

/// An unclean election makes a deposed leader truncate the committed batches that it is sending,
/// and append others in their place.
pub(super) async fn stalled_fetch_survives_truncation(world: World) -> Result<()> {
    let topic = one_segment(topic(Flush::Sometime)).config("min.insync.replicas", "1");
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    let partition = fixture.partition.clone();
    world.history.set_guarantee(&partition.topic, DurabilityGuarantee::Nothing);
    let common = task_rng().gen_range(1..RECORDS / 2);
    fixture.write(common).await?;
    let leader = world.leader(&partition).await?;
    let followers = world.followers(&partition).await?;
    followers.iter().for_each(Machine::kill);
    world.wait_for_isr_size(&partition, 1).await?;
    fixture.write(RECORDS - common).await?;
    let stalled = StalledFetch::start(&world, &leader, &partition).await?;

    // The stalled connection stays open: its data is only held back.
    let isolation = world.isolate(&leader);
    let successor = &followers[0];
    successor.start();
    successor.wait_until_serving().await?;
    let is_deposed = || world.view.leader_of(&partition) != Some(leader.id());
    world.wait_for("the leader to be fenced", is_deposed).await?;
    request_unclean_election(&world, &partition).await?;
    world.wait_for_leadership(&partition, successor).await?;
    fixture.write(100).await?;
    drop(isolation);
    followers[1].start();
    world.wait_for_isr_size(&partition, 3).await?;

    stalled.expect_intact().await?;
    fixture.take_lost_offsets().await?;
    fixture.expect_acked_records().await
}

/// The pages of a response leave the page cache, or its topic is deleted, or both.
pub(super) async fn stalled_fetch_survives_deletion_and_eviction(world: World) -> Result<()> {
    let fixture = start_single(&world, RECORDS).await?;
    let machine = world.single_machine();
    let stalled = StalledFetch::start(&world, machine, &fixture.partition).await?;
    let faults = task_rng().gen_range(1..4);
    if faults & 1 != 0 {
        let admin = Admin::new(fixture.cluster.clone());
        admin.delete_topics(std::slice::from_ref(&fixture.partition.topic)).await?;
        sleep(DELETION_TIME).await;
    }
    if faults & 2 != 0 {
        machine.disk().evict();
    }
    stalled.expect_intact().await
}

/// The device damages a batch of a response whose length the client already has. The response is
/// either intact or never completed.
pub(super) async fn damage_during_a_send_is_not_delivered(world: World) -> Result<()> {
    let fixture = start_single(&world, RECORDS).await?;
    let (machine, partition) = (world.single_machine(), &fixture.partition);
    let mut stalled = StalledFetch::start(&world, machine, partition).await?;
    flip_bit(machine, partition, stalled.expected.len())?;
    if task_rng().gen_bool(0.5) {
        // Another consumer's read loads the damaged page.
        fetch(&world, machine, partition, ALL).await?;
    }
    match receive(&mut stalled.response).await {
        Ok(data) => expect_prefix(partition, &data, &stalled.expected),
        Err(_closed) => Ok(()),
    }
}

/// A small fetch makes the kernel read ahead over a damaged batch, which was verified before its
/// eviction. A larger fetch then finds all of its pages cached.
pub(super) async fn read_ahead_does_not_bypass_verification(world: World) -> Result<()> {
    let fixture = start_single(&world, 60).await?;
    let (machine, partition) = (world.single_machine(), &fixture.partition);
    let expected = fetch(&world, machine, partition, ALL).await?.records.unwrap_or_default();
    flip_bit(machine, partition, expected.len())?;
    machine.disk().evict();
    for max_bytes in [1, ALL, ALL] {
        expect_prefix(partition, &fetch(&world, machine, partition, max_bytes).await?, &expected)?;
    }
    Ok(())
}

fn one_segment(topic: NewTopic) -> NewTopic {
    topic.config("internal.segment.bytes", "10000000").config("file.delete.delay.ms", "1000")
}

async fn start_single(world: &World, records: usize) -> Result<PartitionFixture> {
    let topic = one_segment(topic(Flush::Sometime)).replication_factor(1);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    fixture.write(records).await?;
    Ok(fixture)
}

/// Flips a bit among the first `bytes` of the partition's only segment.
fn flip_bit(machine: &Machine, partition: &TopicPartition, bytes: usize) -> Result<()> {
    let log = Path::new(LOG_DIR).join(partition.to_string()).join(format!("{:020}.log", 0));
    machine.mark_disk_damaged();
    Ok(machine.disk().flip_bit(&log, task_rng().gen_range(0..bytes * 8))?)
}

/// A fetch of a whole partition, whose client has read only the length of the response.
struct StalledFetch {
    partition: TopicPartition,
    response: Response,
    expected: Bytes,
}

/// A connection from which the length of a response has been read.
pub(super) struct Response {
    stream: Stream,
    length: usize,
}

impl StalledFetch {
    async fn start(world: &World, broker: &Machine, partition: &TopicPartition) -> Result<Self> {
        let expected = fetch(world, broker, partition, ALL).await?.records.unwrap_or_default();
        ensure!(expected.len() > RECORDS * 200, "only {} bytes were read", expected.len());
        let response = request(world, broker, partition, ALL).await?;
        Ok(Self { partition: partition.clone(), response, expected })
    }

    async fn expect_intact(mut self) -> Result<()> {
        let details = match receive(&mut self.response).await {
            Ok(data) if data.records.as_ref() == Some(&self.expected) => return Ok(()),
            Ok(data) => format!("the batches differ from those in the log ({:?})", data.error_code),
            Err(error) => format!("the response was not completed: {error}"),
        };
        Err(violation(&self.partition, details))
    }
}

/// Checks that a response has an error, or the first batches of `expected`.
fn expect_prefix(partition: &TopicPartition, data: &PartitionData, expected: &[u8]) -> Result<()> {
    match expected.starts_with(data.records.as_deref().unwrap_or_default()) {
        true => Ok(()),
        false => Err(violation(partition, "a damaged batch was served".to_owned())),
    }
}

fn violation(partition: &TopicPartition, details: String) -> anyhow::Error {
    Violation { property: FETCH_RESPONSE_INTACT, partition: Some(partition.clone()), details }
        .into()
}

pub(super) async fn fetch(
    world: &World,
    broker: &Machine,
    partition: &TopicPartition,
    max_bytes: i32,
) -> Result<PartitionData> {
    receive(&mut request(world, broker, partition, max_bytes).await?).await
}

/// Fetches from offset 0 on a new connection, and waits for the response to start.
pub(super) async fn request(
    world: &World,
    broker: &Machine,
    partition: &TopicPartition,
    max_bytes: i32,
) -> io::Result<Response> {
    let partitions = vec![FetchPartition {
        partition: partition.partition,
        fetch_offset: Offset(0),
        partition_max_bytes: max_bytes,
        ..FetchPartition::default()
    }];
    let topics =
        vec![FetchTopic { topic: partition.topic.clone(), partitions, ..Default::default() }];
    let header = RequestHeader {
        api_key: ApiKey::Fetch as i16,
        api_version: FETCH_VERSION,
        correlation_id: CorrelationId(1),
        client_id: None,
    };
    let mut frame = Vec::new();
    header.write::<FetchRequest>(&mut frame);
    FetchRequest { topics, ..FetchRequest::default() }.write(FETCH_VERSION, &mut frame);
    let net = world.network.for_machine(world.clients());
    let mut stream = net.connect(&broker.address().to_string(), BROKER_PORT).await?;
    stream.write_u32(u32::try_from(frame.len()).map_err(io::Error::other)?).await?;
    stream.write_all(&frame).await?;
    let length = usize::try_from(stream.read_u32().await?).map_err(io::Error::other)?;
    Ok(Response { stream, length })
}

pub(super) async fn receive(response: &mut Response) -> Result<PartitionData> {
    let mut frame = vec![0; response.length];
    response.stream.read_exact(&mut frame).await?;
    let mut reader = Reader::new(frame.into());
    ResponseHeader::read::<FetchResponse>(&mut reader, FETCH_VERSION)?;
    let mut topics = FetchResponse::read(&mut reader, FETCH_VERSION)?.responses;
    topics.pop().and_then(|mut topic| topic.partitions.pop()).context("a response without data")
}
