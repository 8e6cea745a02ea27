//! `reports-match`: an admin lists and describes everything during the faults, which must disturb nothing. In the
//! quiet cluster, the reports must match the observer's model.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, admin::TransactionFilter, cluster::Pool};
use protocol::{TopicPartition, api::describe_replicas::DescribeReplicasRequest};
use storage::StoppedLogDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{sleep, timeout},
};

use super::{Part, Stage};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    property::REPORTS_MATCH,
    scenario::checks::eventually,
    workload::{queue, streams},
    world::World,
};

const ADMIN_PORT: u16 = 9644;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A restarted node is ready only after it has been in sync for a while.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

pub(in crate::scenario) fn with_probes(spec: ClusterSpec) -> ClusterSpec {
    spec.with(format!("ottla.admin.listener=0.0.0.0:{ADMIN_PORT}"))
        .with("ottla.console.enable=false")
}

pub(super) async fn run(part: &Part<'_>) -> Result<()> {
    let (world, admin, pool) =
        (&part.world, Admin::new(part.cluster.clone()), Pool::new(part.cluster.clone()));
    part.wait_for(Stage::Faults).await;
    while !part.stop.is_stopped() {
        sleep(Duration::from_millis(task_rng().gen_range(1..400))).await;
        _ = timeout(REQUEST_TIMEOUT, Box::pin(inspect(world, &admin, &pool))).await;
    }
    part.wait_for(Stage::Quiet).await;
    let pool = Pool::new(world.client().await?);
    let check = async || {
        sleep(Duration::from_millis(500)).await;
        // A controller is ready only as a voter.
        for machine in world.brokers().filter(|it| !it.spec().is_controller).chain(world.voters()) {
            check_ready(world, machine).await?;
        }
        for (at, partition) in world.view.partitions() {
            for id in partition.replicas {
                check_replica(world, &pool, world.machine(id), &at).await?;
            }
        }
        let listed = admin.list_transactions(&TransactionFilter::default()).await?;
        let ids: BTreeSet<_> = listed.iter().map(|it| it.transactional_id.to_string()).collect();
        ensure!(ids.len() == listed.len(), "an id is listed twice: {listed:?}");
        let keeps_ids = !part.plan.has_mirror() && !part.plan.has_any("ExpiringIds");
        let missing = world.history.transactions(|log| {
            log.sessions
                .iter()
                .map(|it| it.transactional_id.clone())
                .find(|id| keeps_ids && !ids.contains(id))
        });
        ensure!(missing.is_none(), "{missing:?} is not listed: {listed:?}");
        Ok(())
    };
    eventually(REPORTS_MATCH, SETTLE_TIME_MAX, check).await
}

async fn inspect(world: &World, admin: &Admin, pool: &Pool) -> Result<()> {
    let partitions: Vec<_> = world.view.partitions().into_iter().map(|(at, _)| at).collect();
    let (broker, at) =
        (world.any_broker(), partitions.choose(&mut task_rng()).context("no topic")?);
    match task_rng().gen_range(0..8) {
        0 => _ = get(world, &broker, "/readyz").await?,
        1 => _ = get(world, &broker, "/can-stop").await?,
        2 => check_replica(world, pool, &broker, at).await?,
        3 => _ = admin.describe_log_dirs(broker.id(), None).await?,
        4 => _ = admin.describe_topic_partitions(&at.topic).await?,
        5 => _ = admin.find_hanging_transactions(&partitions.iter().cloned().collect()).await?,
        6 => {
            let listed = admin.list_transactions(&TransactionFilter::default()).await?;
            _ = admin
                .describe_transactions(
                    &listed.into_iter().map(|it| it.transactional_id).collect::<Vec<_>>(),
                )
                .await;
        }
        _ => {
            let group = admin
                .list_groups()
                .await?
                .choose(&mut task_rng())
                .context("no group")?
                .group_id
                .clone();
            match group.as_str() {
                queue::GROUP => _ = admin.list_share_group_offsets(&group).await?,
                streams::GROUP => _ = admin.describe_streams_groups(&[group]).await,
                _ => _ = admin.describe_consumer_groups(&[group]).await,
            }
        }
    }
    Ok(())
}

/// Compares the committed log with a replica's description, and with its files as the offline tools read them.
async fn check_replica(
    world: &World,
    pool: &Pool,
    broker: &Machine,
    at: &TopicPartition,
) -> Result<()> {
    let topic_id = world.view.image().topics().get(at.topic.as_str()).context("no topic")?.id;
    let request = DescribeReplicasRequest {
        topic_id,
        partitions: vec![at.partition],
        include_epochs: true,
        ..Default::default()
    };
    let described = pool
        .connection(broker.id())
        .await?
        .call(&request)
        .await?
        .replicas
        .pop()
        .context("no replica")?;
    let log = broker.log_of(at).context("no log")?;
    let files =
        StoppedLogDir::open(Arc::new(broker.files()), log.parent().context("no log directory")?)?;
    let stored = files.log(at, &|| false)?.context("no log")?;
    let committed = world.observer.committed_log(at);
    let ends = [described.log_end_offset, described.high_watermark, stored.log_end_offset];
    let has_records = described.log_start_offset < described.log_end_offset;
    let last_epoch = committed.last().filter(|it| has_records && !it.is_gap()).map(|it| it.epoch);
    let epochs =
        [described.epochs.last().map(|it| it.epoch), stored.epochs.last().map(|it| it.epoch)];
    ensure!(
        ends == [committed.end(); 3] && (last_epoch.is_none() || epochs == [last_epoch; 2]),
        "{at} ends at {} in {last_epoch:?}, but node {} has {described:?} and {stored:?}",
        committed.end(),
        broker.id()
    );
    Ok(())
}

pub(in crate::scenario) async fn check_ready(world: &World, machine: &Machine) -> Result<()> {
    let response = get(world, machine, "/readyz").await?;
    ensure!(response.starts_with("HTTP/1.1 200"), "node {}: {response:?}", machine.id());
    Ok(())
}

async fn get(world: &World, machine: &Machine, path: &str) -> Result<String> {
    let (net, mut response) = (world.network.for_machine(world.clients()), String::new());
    let mut stream = net.connect(&machine.address().to_string(), ADMIN_PORT).await?;
    stream
        .write_all(
            format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                .as_bytes(),
        )
        .await?;
    stream.read_to_string(&mut response).await?;
    Ok(response)
}
