//! A client with bugs. Each of its requests has one mistake, and must be refused whichever faults are in progress.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::cluster::Pool;
use protocol::{
    MemberEpoch, Timestamp, TopicPartition,
    api::{
        produce::ProduceRequest,
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        streams_group_heartbeat::{
            CopartitionGroup, StreamsGroupHeartbeatRequest, Subtopology, TaskIds, TopicInfo,
            Topology,
        },
    },
    records::{BatchOptions, Compression},
};
use tokio::time::sleep;

use super::{Part, Stage};
use crate::{
    entity::{Rng, task_rng},
    env::true_time,
    property::GROUP_PROGRESS,
    scenario::{
        checks::eventually,
        raw_producer::{produce_error, produce_request},
    },
    workload::{coordinator_link::CoordinatorLink, create, small_topic},
};

const TOPIC: &str = "guarded";
const STREAMS_GROUP: &str = "faulty-streams";
const SHARE_GROUP: &str = "faulty-shares";

/// The last version of Produce that identifies topics by name.
const PRODUCE_VERSION: i16 = 12;

pub(super) async fn run(part: &Part<'_>) -> Result<()> {
    let at = create(
        &part.cluster,
        small_topic(TOPIC, 1, part.faults.flush).config("cleanup.policy", "compact"),
    )
    .await?
    .remove(0);
    let pool = Pool::new(part.world.client_without_retries().await?);
    let [mut streams, mut shares] =
        [STREAMS_GROUP, SHARE_GROUP].map(|it| CoordinatorLink::new(&part.cluster, it));
    // Returns for each API whether it has accepted its request.
    let mut send = async |mistake: Option<u32>| {
        let produced = async {
            let leader = part.world.view.leader_of(&at).context("no leader")?;
            let request = produce(&at, mistake.map(|it| it % 6));
            anyhow::Ok(produce_error(
                &pool.connection(leader).await?.call_at(&request, PRODUCE_VERSION).await?,
            ))
        };
        let codes = [
            produced.await.ok(),
            streams
                .call(&streams_join(mistake.map(|it| it % 17)), |it| it.error_code)
                .await
                .map(|it| it.error_code),
            shares
                .call(&share_join(mistake.map(|it| it % 5)), |it| it.error_code)
                .await
                .map(|it| it.error_code),
        ];
        codes.map(|code| code.is_some_and(|code| code.is_none()))
    };
    let without_mistake = async || {
        ensure!(send(None).await == [true; 3], "a valid request is refused");
        Ok(())
    };
    eventually(GROUP_PROGRESS, Duration::from_secs(10), without_mistake).await?;
    part.wait_for(Stage::Faults).await;
    while !part.stop.is_stopped() {
        let mistake = task_rng().gen_range(0..6 * 17 * 5);
        let accepted = Box::pin(send(Some(mistake))).await;
        ensure!(accepted == [false; 3], "mistake {mistake} is accepted: {accepted:?}");
        sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

fn produce(at: &TopicPartition, mistake: Option<u32>) -> ProduceRequest {
    let compression = if task_rng().gen_bool(0.5) { Compression::Lz4 } else { Compression::None };
    let (mut timestamp, mut key) = (true_time(), Some(&b"key"[..]));
    match mistake {
        Some(0) => key = None,
        Some(1) => timestamp = Timestamp(timestamp.0 * 1_000),
        _ => {}
    }
    let mut request = produce_request(
        at,
        timestamp,
        key,
        "value",
        &BatchOptions { compression, ..Default::default() },
    );
    let records = &mut request.topic_data[0].partition_data[0].records;
    let mut bytes = records.take().unwrap_or_default().to_vec();
    // The leader overwrites the fields before the magic byte.
    let position = task_rng().gen_range(16..bytes.len());
    match mistake {
        Some(2) => bytes[position] ^= 1 << (position % 8),
        Some(3) => bytes.truncate(position),
        Some(4) => bytes.extend_from_within(..),
        Some(5) => request.acks = 2,
        _ => {}
    }
    *records = Some(bytes.into());
    request
}

fn streams_join(mistake: Option<u32>) -> StreamsGroupHeartbeatRequest {
    let mut request = StreamsGroupHeartbeatRequest {
        group_id: STREAMS_GROUP.into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 1_000,
        process_id: Some("process".to_owned()),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    let mut only = Subtopology { source_topics: vec![TOPIC.into()], ..Default::default() };
    let mut topology = Topology::default();
    let internal = |partitions| {
        vec![TopicInfo { name: "faulty-internal".into(), partitions, ..Default::default() }]
    };
    let mut copartitioned = CopartitionGroup { source_topics: vec![0], ..Default::default() };
    match mistake {
        Some(0) => request.member_id = "".into(),
        Some(1) => request.member_epoch = MemberEpoch(1),
        Some(2) => request.rebalance_timeout_ms = -1,
        Some(3) => request.standby_tasks = None,
        Some(4) => request.active_tasks = Some(vec![TaskIds::default()]),
        Some(5) => request.rack_id = Some(String::new()),
        Some(6) => topology.epoch = -1,
        Some(7) => topology.subtopologies.push(only.clone()),
        Some(8) => only.subtopology_id = "0".repeat(256),
        Some(9) => only.source_topics.clear(),
        Some(10) => only.source_topic_regex.push(".*".to_owned()),
        Some(11) => only.state_changelog_topics = internal(1),
        Some(12) => only.repartition_source_topics = internal(-1),
        Some(13) => only.repartition_source_topics = internal(0),
        Some(14) => copartitioned.source_topics.push(1),
        Some(15) => copartitioned.repartition_source_topics.push(0),
        Some(_) => copartitioned.source_topic_regex.push(0),
        None => {}
    }
    only.copartition_groups.push(copartitioned);
    topology.subtopologies.push(only);
    StreamsGroupHeartbeatRequest { topology: Some(topology), ..request }
}

fn share_join(mistake: Option<u32>) -> ShareGroupHeartbeatRequest {
    let mut request = ShareGroupHeartbeatRequest {
        group_id: SHARE_GROUP.into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec!["absent".into()]),
        ..Default::default()
    };
    match mistake {
        Some(0) => request.member_id = "".into(),
        Some(1) => request.member_id = "m".repeat(37).as_str().into(),
        Some(2) => request.member_epoch = MemberEpoch(-2),
        Some(3) => request.rack_id = Some(String::new()),
        Some(_) => request.subscribed_topic_names = None,
        None => {}
    }
    request
}
