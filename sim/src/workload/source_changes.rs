//! The changes in a mirror's source that the mirror must follow or report: new topics and partitions, topic
//! configs, DeleteRecords, a re-created topic, and a group whose offsets move back and forth. No result of a request
//! is checked here.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result};
use client::{Admin, ConfigResource, NewTopic, Offsets, admin::ConfigChange};
use protocol::{Offset, TopicPartition};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{
    Flush, StopSignal, create, small_topic,
    tiered_topics::{Change, REQUEST_TIMEOUT, tiered_if_possible, write},
};
use crate::{
    entity::{self, Rng, seq::SliceRandom, task_rng},
    world::World,
};

/// The topic that gets more partitions and new configs. The names of added topics start with its name.
pub(crate) const JOURNAL: &str = "journal";

/// The topic that is deleted and created again.
pub(crate) const SCRATCH: &str = "scratch";

/// The group without members.
pub(crate) const BOOKMARKS: &str = "bookmarks";

/// The most partitions of [`JOURNAL`], and the most added topics.
const COUNT_MAX: i32 = 3;

/// The highest offset that [`BOOKMARKS`] may have committed in each partition.
pub(crate) type Bookmarks = BTreeMap<TopicPartition, Offset>;

/// The running workload.
#[derive(Debug)]
pub(crate) struct SourceChanges {
    stop_changes: StopSignal,
    stop: StopSignal,
    changer: Option<JoinHandle<()>>,
    writer: JoinHandle<()>,
    committer: JoinHandle<Bookmarks>,
}

/// A topic whose replicas the checks allow to start at different offsets. It is tiered if the cluster has a bucket.
pub(crate) fn source_topic(world: &World, name: &str, partitions: i32, flush: Flush) -> NewTopic {
    let topic = small_topic(name, partitions, flush)
        .config("internal.segment.bytes", task_rng().gen_range(1_500..6_000).to_string())
        .config("retention.bytes", "1000000000");
    tiered_if_possible(world, topic)
}

impl SourceChanges {
    /// Creates the topics and starts the clients. DeleteRecords also hits `expiring`.
    pub(crate) async fn start(
        world: &World,
        flush: Flush,
        expiring: &TopicPartition,
        recreates: bool,
    ) -> Result<Self> {
        let cluster = world.client().await?;
        for name in [JOURNAL].into_iter().chain(recreates.then_some(SCRATCH)) {
            create(&cluster, source_topic(world, name, 1, flush)).await?;
        }
        let (stop_changes, stop) = (StopSignal::default(), StopSignal::default());
        let (view, admin) = (world.clone(), Admin::new(cluster.clone()));
        let writer =
            write(cluster, move || partitions_of(&view, &[JOURNAL, SCRATCH]), stop.clone());
        let committer = commit(world.clone(), admin.clone(), stop.clone());
        let changer =
            Changer { world: world.clone(), admin, flush, expiring: expiring.clone(), recreates };
        Ok(Self {
            changer: Some(entity::spawn_as("source admin", changer.run(stop_changes.clone()))),
            writer: entity::spawn_as("journal writer", writer),
            committer: entity::spawn_as(BOOKMARKS, committer),
            stop_changes,
            stop,
        })
    }

    /// Ends the admin's changes. Records and offsets are still written.
    pub(crate) async fn settle(&mut self) -> Result<()> {
        self.stop_changes.stop();
        match self.changer.take() {
            Some(changer) => changer.await.context("the source's admin was cancelled"),
            None => Ok(()),
        }
    }

    pub(crate) async fn finish(mut self) -> Result<Bookmarks> {
        self.stop.stop();
        self.settle().await?;
        self.writer.await.context("the journal's writer was cancelled")?;
        self.committer.await.context("the committer was cancelled")
    }
}

/// The partitions of the topics whose names have one of these prefixes.
fn partitions_of(world: &World, prefixes: &[&str]) -> Vec<TopicPartition> {
    let all = world.view.partitions().into_iter().map(|(at, _)| at);
    all.filter(|at| prefixes.iter().any(|prefix| at.topic.as_str().starts_with(prefix))).collect()
}

/// Commits the end of a partition, which the mirror often lacks yet, or an earlier offset.
async fn commit(world: World, admin: Admin, stop: StopSignal) -> Bookmarks {
    let (mut highest, group) = (Bookmarks::new(), BOOKMARKS.into());
    while !stop.is_stopped() {
        sleep(Duration::from_millis(task_rng().gen_range(1..600))).await;
        let partitions = partitions_of(&world, &[JOURNAL]);
        let at = partitions.choose(&mut task_rng()).expect("the journal exists");
        let Offset(end) = world.observer.committed_end(at);
        let offset =
            Offset(if task_rng().gen_bool(0.7) { end } else { task_rng().gen_range(0..=end) });
        highest.entry(at.clone()).and_modify(|it| *it = offset.max(*it)).or_insert(offset);
        let offsets = Offsets::from([(at.clone(), offset.into())]);
        _ = timeout(REQUEST_TIMEOUT, admin.alter_consumer_group_offsets(&group, &offsets)).await;
    }
    highest
}

struct Changer {
    world: World,
    admin: Admin,
    flush: Flush,
    expiring: TopicPartition,
    recreates: bool,
}

impl Changer {
    async fn run(self, stop: StopSignal) {
        while !stop.is_stopped() {
            _ = timeout(REQUEST_TIMEOUT, self.change()).await;
            sleep(Duration::from_millis(task_rng().gen_range(1..1_500))).await;
        }
    }

    async fn change(&self) -> Result<()> {
        let (Self { world, admin, flush, .. }, mut rng) = (self, task_rng());
        let topic = |name: &str| source_topic(world, name, 1, *flush);
        let number = rng.gen_range(1..=COUNT_MAX);
        match rng.gen_range(0..12) {
            0 => {
                _ = admin.create_topics(&[topic(&format!("{JOURNAL}-of-{number}"))], false).await?
            }
            1 => {
                _ = admin
                    .create_partitions(&BTreeMap::from([(JOURNAL.into(), number)]), false)
                    .await?
            }
            2 | 3 => {
                let key = ["max.message.bytes", "retention.ms"][rng.gen_range(0..2)];
                let change = match rng.gen_bool(0.7) {
                    true => {
                        ConfigChange::set(key, rng.gen_range(10_000_000..20_000_000).to_string())
                    }
                    false => ConfigChange::delete(key),
                };
                let changes =
                    BTreeMap::from([(ConfigResource::Topic(JOURNAL.into()), vec![change])]);
                admin.incremental_alter_configs(&changes, false).await?;
            }
            4 if self.recreates => {
                Change::Recreate.make(world, admin, &topic(SCRATCH), &[]).await?
            }
            _ => {
                let mut partitions = partitions_of(world, &[JOURNAL]);
                partitions.extend([self.expiring.clone(), self.expiring.clone()]);
                Change::DeleteRecords.make(world, admin, &topic(JOURNAL), &partitions).await?;
            }
        }
        Ok(())
    }
}
