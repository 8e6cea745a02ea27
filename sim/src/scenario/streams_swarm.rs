//! A swarm test of a Streams group. Its processes crash, pause and return as zombies under random
//! faults, while the responses to their heartbeats are lost.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::Offsets;
use protocol::{ApiKey, Offset, api::streams_group_describe::StreamsGroupDescribeRequest};

use super::{
    cluster::eventually,
    groups::with_groups,
    transaction_fixture::{OFFSETS, create_coordinator_topics},
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, task_rng},
    invariant::members::tasks,
    nemesis::{CLUSTER_FAULTS, operations::Operations, schedule::FaultSchedule},
    property::GROUP_PROGRESS,
    trace::now,
    workload::{
        Flush, commit_first,
        coordinator_link::CoordinatorLink,
        create, small_topic,
        streams::{GROUP, STATEFUL, STATELESS, StreamsApp, TIMEOUT, Task},
    },
    world::World,
};

/// How long faults are injected.
const FAULT_TIME: Duration = Duration::from_secs(40);

/// The time limit for the group to expire dead members and become stable.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

const STANDBYS_KEY: &str = "group.streams.num.standby.replicas=";

/// A cluster shape picked by the seed, with short timeouts for Streams groups.
pub(super) fn with_streams() -> ClusterSpec {
    let mut rng = task_rng();
    with_groups()
        .with("group.streams.min.session.timeout.ms=500")
        .with(format!("group.streams.session.timeout.ms={}", TIMEOUT.as_millis()))
        .with("group.streams.min.heartbeat.interval.ms=100")
        .with("group.streams.heartbeat.interval.ms=300")
        .with(format!("group.streams.initial.rebalance.delay.ms={}", rng.gen_range(0..500)))
        .with(format!("group.streams.assignment.interval.ms={}", rng.gen_range(0..2) * 500))
        .with(format!("{STANDBYS_KEY}{}", rng.gen_range(0..=2)))
}

/// No task has two active owners, and after healing every task has one.
pub(super) async fn streams_swarm_all_faults(world: World) -> Result<()> {
    let faults = FaultSchedule::random(CLUSTER_FAULTS, Flush::Sometime);
    world.start().await?;
    let cluster = world.client().await?;
    create_coordinator_topics(&world, &cluster, faults.flush, &[OFFSETS]).await?;
    let source = small_topic("words", task_rng().gen_range(1..=5), faults.flush);
    let source = create(&cluster, source).await?;
    // A group without offsets is deleted with its last member, and its epoch restarts.
    let offsets = Offsets::from([(source[0].clone(), Offset(0).into())]);
    commit_first(&cluster, &GROUP.into(), &offsets).await?;
    let app = StreamsApp::random(&source[0].topic);
    tracing::debug!(target: "sim", "{:?} {app:?}", world.spec());
    let processes = app.start(&world);

    if task_rng().gen_bool(0.7) {
        world.network.lose_responses(ApiKey::StreamsGroupHeartbeat, task_rng().gen_range(0.0..0.2));
    }
    Operations::NONE.run_with_faults(&world, &faults, FAULT_TIME).await?;
    processes.heal();
    convergence::wait_for_convergence(&world).await?;

    let standbys = world.spec().settings.iter().find_map(|it| it.strip_prefix(STANDBYS_KEY));
    let standbys = standbys.context("no standby count")?.parse::<usize>()?;
    let mut all = Vec::new();
    for (id, standbys) in [(STATELESS, 0), (STATEFUL, standbys.min(app.process_count() - 1))] {
        all.extend(source.iter().map(|at| (Task { topic: id.into(), ..at.clone() }, standbys)));
    }
    let mut link = CoordinatorLink::new(&cluster, GROUP);
    let settled = eventually(GROUP_PROGRESS, SETTLE_TIME_MAX, async || {
        check_stable(&mut link, app.thread_count()).await?;
        tasks::check_all_owned(&app.claims(), &all, now())
    });
    let settled = settled.await;
    processes.finish().await?;
    tasks::check(&app.claims(), &|time| world.cast.was_quorum_down(time))?;
    settled
}

async fn check_stable(link: &mut CoordinatorLink, members: usize) -> Result<()> {
    let request =
        StreamsGroupDescribeRequest { group_ids: vec![GROUP.into()], ..Default::default() };
    let response = link.call(&request, |it| it.groups[0].error_code).await;
    let group = response.context("no coordinator responds")?.groups.remove(0);
    ensure!(
        group.group_state == "Stable" && group.members.len() == members,
        "the group is not stable with its {members} live members: {group:?}"
    );
    Ok(())
}
