//! The swarm's groups. Their members crash, pause and return as zombies. After healing, each group must become
//! stable and finish its records.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, ensure};
use client::Offsets;
use protocol::{Offset, api::streams_group_describe::StreamsGroupDescribeRequest};

use super::{Feature, Part, Stage};
use crate::{
    entity::{Rng, task_rng},
    invariant::{self, members::tasks},
    observer::transactions::Transactions,
    property::GROUP_PROGRESS,
    scenario::{
        checks::{as_violation, eventually},
        share_fixture::{DRAIN_TIME_MAX, check_deliveries, check_outcomes},
    },
    trace::now,
    workload::{
        commit_first,
        consume::ends,
        coordinator_link::CoordinatorLink,
        members::{Group, Members, RebalanceProtocol},
        queue::{self, Queue, QueueSettings, check_drained, describe_members},
        registers::Registers,
        streams::{self, STATEFUL, STATELESS, StreamsApp, Task},
    },
};

/// How long a deposed coordinator may serve stale offsets without faults, after a preferred leader election.
const STALE_MAX_WITHOUT_FAULTS: Duration = Duration::from_millis(500);

/// The time limit for a Streams group to expire dead members and become stable.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

/// No record is skipped, and no partition has two owners at once.
pub(super) async fn consume(part: &Part<'_>) -> Result<()> {
    use RebalanceProtocol::{Assigned, Changing, Cooperative, Eager};
    let kinds = [
        (Feature::ClassicGroup, "billing", [Eager, Cooperative]),
        (Feature::ConsumerGroup, "auditing", [Assigned, Changing]),
    ];
    let groups = kinds.map(|(feature, name, protocols)| {
        part.plan.has(feature).then_some(Group {
            name,
            protocol: protocols[task_rng().gen_range(0..2)],
            size: 3,
        })
    });
    let groups: Vec<_> = groups.into_iter().flatten().collect();
    let members = Members::start(&part.world, &part.cluster, &part.partitions, &groups).await?;
    part.wait_for(Stage::Healed).await;
    members.settle();
    part.wait_for(Stage::WritesEnded).await;
    let ends = ends(&part.cluster, &part.partitions).await?;
    as_violation(GROUP_PROGRESS, members.wait_for_consumption(&ends).await)?;
    Ok(members.finish(&part.cluster).await?.iter().try_for_each(invariant::members::check)?)
}

/// Committed offsets are durable, and a deposed coordinator serves stale ones for one broker session at most.
pub(super) async fn commit_offsets(part: &Part<'_>) -> Result<()> {
    let world = &part.world;
    let registers = Registers::start(world, &part.partitions[0], part.stop).await?;
    part.wait_for(Stage::Healed).await;
    let attempts = registers.finish(&part.cluster).await?;
    let session = Duration::from_millis(world.spec().number("broker.session.timeout.ms"));
    let has_faults = !part.faults.faults.is_empty() || part.plan.has(Feature::Holds);
    let stale_max = if has_faults { session } else { STALE_MAX_WITHOUT_FAULTS };
    Ok(invariant::committed_offsets::check(&attempts, stale_max, &|fetch| {
        world.view.was_quorum_down(&(fetch.began..fetch.ended))
    })?)
}

/// No record is lost, has two holders, is delivered after its accept, or is from an aborted transaction.
pub(super) async fn share(part: &Part<'_>) -> Result<()> {
    let (world, cluster) = (&part.world, &part.cluster);
    let (partitions, isolation) =
        match part.applications.filter(|_| part.plan.has(Feature::Transactions)) {
            Some(applications) => (&applications.writes.plain, "read_committed"),
            None => (&part.partitions, "read_uncommitted"),
        };
    Queue::create_dead_letter_topic(cluster, part.faults.flush).await?;
    let has_automatic_topics =
        world.view.image().metadata_version() == metadata::MetadataVersion::CURRENT;
    let names_dead_letter_topic = !has_automatic_topics || task_rng().gen_bool(0.5);
    let settings = QueueSettings { isolation, names_dead_letter_topic, ..QueueSettings::random() };
    let queue = Queue::new(world, cluster, &partitions[0].topic, settings).await?;
    let count = task_rng().gen_range(2..=5);
    let consumers = queue::consumer::start(&queue, count);
    part.wait_for(Stage::Healed).await;
    consumers.heal();

    part.wait_for(Stage::WritesEnded).await;
    let mut link = CoordinatorLink::new(cluster, queue::GROUP);
    let drained = eventually(GROUP_PROGRESS, DRAIN_TIME_MAX, async || {
        world.observer.transactions(Transactions::check_all_ended)?;
        let members = describe_members(&mut link).await?;
        let topics = members.iter().flat_map(|it| &it.assignment.topic_partitions);
        let assigned: BTreeSet<_> = topics.flat_map(|topic| &topic.partitions).collect();
        ensure!(
            (members.len(), assigned.len()) == (count as usize, partitions.len()),
            "{count} live consumers should have all partitions, not {members:?}"
        );
        check_drained(&mut link, &ends(cluster, partitions).await?).await
    });
    let drained = drained.await;
    let ends = ends(cluster, partitions).await?;
    consumers.finish().await?;
    // A violation among the deliveries may be the cause of a lag.
    check_deliveries(&queue)?;
    drained?;
    Box::pin(super::changing_queues::check_fairness(part)).await?;
    part.wait_for(Stage::Quiet).await;
    check_outcomes(&queue, cluster, &ends).await
}

/// No task has two active owners, and after healing every task has one.
pub(super) async fn stream(part: &Part<'_>) -> Result<()> {
    let (world, source) = (&part.world, &part.partitions);
    // A group without offsets is deleted with its last member, and its epoch restarts.
    let offsets = Offsets::from([(source[0].clone(), Offset(0).into())]);
    commit_first(&part.cluster, &streams::GROUP.into(), &offsets).await?;
    let app = StreamsApp::random(&source[0].topic);
    let processes = app.start(world);
    part.wait_for(Stage::Healed).await;
    processes.heal();

    let standbys = usize::try_from(world.spec().number("group.streams.num.standby.replicas"))?;
    let mut all = Vec::new();
    for (id, standbys) in [(STATELESS, 0), (STATEFUL, standbys.min(app.process_count() - 1))] {
        all.extend(source.iter().map(|at| (Task { topic: id.into(), ..at.clone() }, standbys)));
    }
    let mut link = CoordinatorLink::new(&part.cluster, streams::GROUP);
    let settled = eventually(GROUP_PROGRESS, SETTLE_TIME_MAX, async || {
        check_stable(&mut link, app.thread_count()).await?;
        tasks::check_all_owned(&app.claims(), &all, now())
    });
    let settled = settled.await;
    processes.finish().await?;
    tasks::check(&app.claims(), &|time| world.view.was_quorum_down(time))?;
    settled
}

async fn check_stable(link: &mut CoordinatorLink, members: usize) -> Result<()> {
    let request = StreamsGroupDescribeRequest {
        group_ids: vec![streams::GROUP.into()],
        ..Default::default()
    };
    let response = link.call(&request, |it| it.groups[0].error_code).await;
    let group = response.context("no coordinator responds")?.groups.remove(0);
    ensure!(
        group.group_state == "Stable" && group.members.len() == members,
        "the group is not stable with its {members} live members: {group:?}"
    );
    Ok(())
}
