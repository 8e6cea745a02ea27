//! A share group on the topics of the other workloads, whose records expire, are compacted, deleted or lost. Each
//! record that a log has in the end was delivered, also at a reused offset. Afterwards no partition may starve.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context as _, Result, ensure};
use client::{Acknowledgement, OffsetSpec, ShareConsumer, ShareConsumerOptions};
use futures_util::future::join;
use protocol::{TopicName, api::share_fetch::ACKNOWLEDGE_ACCEPT};
use tokio::time::sleep;

use super::{Part, Stage};
use crate::{
    entity::{Rng, task_rng},
    property::{GROUP_PROGRESS, NO_RECORD_SKIPPED},
    scenario::{
        checks::eventually,
        group_fixture::require,
        partition_fixture::{reliable_options, send},
        share_fixture::DRAIN_TIME_MAX,
    },
    workload::{
        churn, create, latest,
        queue::{
            Queue, QueueSettings,
            history::{Acknowledgements, Fetch},
            member::Member,
            session::Session,
        },
        small_topic,
        transactions::readers::read_from,
        unclean_topic,
    },
};

const GROUP: &str = "scavengers";

const TOPICS: [&str; 7] =
    ["trucks", "expiring", "switched", "recreated", latest::NAME, unclean_topic::NAME, churn::NAME];

const POLL_TIME: Duration = Duration::from_millis(100);

/// The records of each partition in the check of fairness.
const BACKLOG: usize = 20;

pub(super) async fn run(part: &Part<'_>) -> Result<()> {
    let (world, cluster) = (&part.world, &part.cluster);
    // Lost responses must not use up a record's attempts.
    let settings = QueueSettings {
        lock: Duration::from_secs(3),
        delivery_limit: 10,
        ..QueueSettings::DEFAULT
    };
    settings.apply(world, cluster, GROUP).await?;
    let mut consumer = ShareConsumer::new(
        world.client().await?,
        GROUP,
        TOPICS.map(TopicName::from),
        ShareConsumerOptions::default(),
    );
    let mut delivered = BTreeSet::new();
    let mut poll = async |delivered: &mut BTreeSet<_>| {
        let records = consumer.poll(POLL_TIME).await.unwrap_or_default();
        for record in &records {
            delivered.insert((record.partition.clone(), record.offset, record.value.clone()));
            consumer.acknowledge(record, Acknowledgement::Accept);
        }
        consumer.commit().await;
        !records.is_empty()
    };
    let polling = async {
        while !part.stop.is_stopped() {
            sleep(POLL_TIME).await;
            Box::pin(poll(&mut delivered)).await;
        }
    };
    join(polling, part.wait_for(Stage::WritesEnded)).await;
    let has_all = async || {
        while poll(&mut delivered).await {}
        for (at, _) in world
            .view
            .partitions()
            .into_iter()
            .filter(|(at, _)| TOPICS.contains(&at.topic.as_str()))
        {
            for record in read_from(cluster, &at, OffsetSpec::Beginning).await? {
                ensure!(
                    delivered.contains(&(at.clone(), record.offset, record.value.clone())),
                    "{record:?} was not delivered"
                );
            }
        }
        Ok(())
    };
    eventually(NO_RECORD_SKIPPED, DRAIN_TIME_MAX, has_all).await?;
    Box::pin(consumer.close()).await;
    Ok(())
}

/// A session's partitions all have a backlog, so they take turns, however many acknowledgements lie between the fetches.
pub(super) async fn check_fairness(part: &Part<'_>) -> Result<()> {
    let (world, cluster, count) = (&part.world, &part.cluster, task_rng().gen_range(2..=4));
    let replicas = world
        .view
        .partitions()
        .into_iter()
        .map(|(_, it)| it.replicas)
        .max_by_key(Vec::len)
        .context("no partition")?;
    let topic = small_topic("backlog", 1, part.faults.flush)
        .partitions(None)
        .assignments(vec![replicas; count]);
    let partitions = create(cluster, topic).await?;
    for (index, at) in partitions.iter().enumerate() {
        let sent = send(
            &world.history,
            cluster.clone(),
            at,
            index * BACKLOG..(index + 1) * BACKLOG,
            reliable_options(),
        )
        .await;
        sent.into_iter().try_for_each(|(_, result)| result.map(drop))?;
    }

    let queue = Queue::new(world, cluster, &partitions[0].topic, QueueSettings::DEFAULT).await?;
    let mut member = Member::new(cluster, &queue.topic, "fair");
    let is_assigned = async || {
        member.heartbeat().await?;
        ensure!(member.assigned.len() == count, "the member has only {:?}", member.assigned);
        Ok(())
    };
    eventually(GROUP_PROGRESS, DRAIN_TIME_MAX, is_assigned).await?;

    let leader_epochs = || -> Vec<_> {
        let own = world.view.partitions().into_iter().filter(|(at, _)| partitions.contains(at));
        own.map(|(_, partition)| partition.leader_epoch).collect()
    };
    let first_epochs = leader_epochs();
    let mut session =
        Session::connect(&queue, "fair", world.leader(&partitions[0]).await?.id()).await?;
    let fetch = Fetch {
        partitions: member.assigned.clone(),
        records_max: 1,
        is_exact: true,
        bytes_min: 1,
        wait_max: POLL_TIME,
    };
    member.leave().await;
    // A fetch without records waits for all loads.
    session.fetch(Fetch { records_max: 0, ..fetch.clone() }, Acknowledgements::new()).await?;
    let (acknowledgements, mut turns) = (task_rng().gen_range(0..4), Vec::new());
    for _ in 0..3 * count {
        let reply = session.fetch(fetch.clone(), Acknowledgements::new()).await?;
        if reply.partition_error().is_some() {
            // The balancer has moved a leader.
            break;
        }
        let mut acks: Acknowledgements =
            reply.acquired().into_iter().map(|(at, _)| (at, ACKNOWLEDGE_ACCEPT)).collect();
        turns.extend(acks.keys().map(|(index, _)| *index));
        for _ in 0..acknowledgements {
            session.acknowledge(std::mem::take(&mut acks)).await?;
        }
    }
    session.close(Acknowledgements::new()).await?;

    // A move by the balancer starts a new leader epoch. The partition then loads again, and misses turns.
    if leader_epochs() != first_epochs {
        return Ok(());
    }

    let is_fair = turns.windows(count).all(|round| BTreeSet::from_iter(round).len() == count);
    require(
        is_fair,
        GROUP_PROGRESS,
        &format!("of {count} partitions with a backlog, the fetches got {turns:?}"),
    )
}
