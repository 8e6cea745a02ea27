//! An operator who takes backups into a bucket of its own. Runs overlap, are dropped midway, and race `prune`.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, ensure};
use backup::{
    CreateOptions, Meter, Repository,
    archive::{Group, Keep, Manifest, Partition, SecretKey, Topic},
};
use futures_util::future::join4;
use protocol::{BrokerId, Offset, TopicPartition, sync::Mutex};
use tokio::time::{sleep, timeout};

use super::StopSignal;
use crate::{
    entity::{Entity, Rng, task_rng},
    env::true_time,
    object_store::{Effect, Fault, SimBucket},
    observer::backups::KeptRanges,
    world::World,
};

/// Longer than any simulation.
pub(crate) const DAY: Duration = Duration::from_secs(86_400);

const KEY: &[u8] = b"the key of the simulated operator's backups";

/// The time after which a run or a prune is dropped at the latest.
const RUN_TIME_MAX: Duration = Duration::from_secs(10);

/// The faults of the bucket. No write lands late: it could bring back a manifest whose packs are pruned.
const EFFECTS: [Effect; 8] = [
    Effect::Unavailable,
    Effect::Denied,
    Effect::Slow,
    Effect::Stalled,
    Effect::FailsAfterLanding,
    Effect::ShortBody,
    Effect::FlippedBit,
    Effect::ShortPages,
];

/// A backup that calls itself consistent, and the state of the cluster around its run.
#[derive(Clone, Debug)]
pub(crate) struct Taken {
    pub(crate) manifest: Manifest,
    pub(crate) topics: Vec<Topic>,
    pub(crate) groups: Vec<Group>,
    /// The length of the history of transactions when the run began.
    pub(crate) earlier_events: usize,
    pub(crate) before: KeptRanges,
    pub(crate) after: KeptRanges,
}

impl Taken {
    pub(crate) fn partition(&self, at: &TopicPartition) -> Option<&Partition> {
        let topic = self.topics.iter().find(|topic| topic.name == at.topic)?;
        topic.partitions.get(usize::try_from(at.partition.0).ok()?)
    }

    /// A group's positions. Empty if the backup lacks the group.
    pub(crate) fn positions(&self, group_id: &str) -> Vec<(TopicPartition, Offset)> {
        let groups = self.groups.iter().filter(|group| group.group_id.as_str() == group_id);
        let positions = groups.flat_map(|group| &group.positions).map(|position| {
            let at =
                TopicPartition { topic: position.topic.clone(), partition: position.partition };
            (at, position.offset)
        });
        positions.collect()
    }
}

/// The backups of one cluster.
pub(crate) struct Backups {
    pub(crate) world: World,
    pub(crate) repository: Repository,
    /// In the order in which their runs ended.
    pub(crate) taken: Mutex<Vec<Taken>>,
    /// The result of [`PurgedTopic::run`](super::purged_topic::PurgedTopic::run).
    pub(crate) failed_commits: Mutex<BTreeSet<Offset>>,
    bucket: SimBucket,
}

impl Backups {
    pub(crate) fn new(world: &World) -> Self {
        let bucket = SimBucket::for_backups();
        let key = SecretKey::new(KEY).expect("the key is long enough");

        Self {
            world: world.clone(),
            repository: Repository::new(bucket.client(BrokerId(-1)), Some(key)),
            taken: Mutex::default(),
            failed_commits: Mutex::default(),
            bucket,
        }
    }

    /// Takes a backup with a new client, as a command does.
    pub(crate) async fn take(&self, options: &CreateOptions, meter: &Meter) -> Result<Manifest> {
        let Self { world, repository, .. } = self;
        let cluster = world.client_with_true_time().await?;
        let before = world.observer.kept_ranges();
        let earlier_events = world.history.transactions(|log| log.events.events().len());

        let manifest = Box::pin(backup::create(&cluster, repository, options, meter)).await?;
        let after = world.observer.kept_ranges();
        let (id, is_consistent) = (manifest.id(), manifest.is_consistent());
        world.trace.note(format_args!("backup {id} is taken; consistent: {is_consistent}"));

        // A prune may delete the backup before the checks run.
        if is_consistent {
            let topics = Box::pin(repository.topics(&manifest)).await?;
            let groups = Box::pin(repository.groups(&manifest)).await?;
            let manifest = manifest.clone();
            let taken = Taken { manifest, topics, groups, earlier_events, before, after };
            self.taken.lock().push(taken);
        }
        Ok(manifest)
    }

    /// Takes a backup with the default options, which must be complete and consistent.
    pub(crate) async fn take_whole(&self) -> Result<()> {
        let manifest = Box::pin(self.take(&CreateOptions::default(), &Meter::default())).await?;
        ensure!(
            manifest.is_complete() && manifest.is_consistent(),
            "backup {} of a healthy cluster is partial or inconsistent: {:?}",
            manifest.id(),
            manifest.notes
        );
        Ok(())
    }

    /// Takes and prunes backups, and injects faults into their bucket, until `stop` is signalled.
    pub(crate) async fn run(&self, stop: &StopSignal) {
        join4(
            Entity::named("backups").run(self.take_repeatedly(2_000, stop)),
            self.run_optional("more backups", self.take_repeatedly(6_000, stop)),
            self.run_optional("prunes", self.prune_repeatedly(stop)),
            self.run_optional("faults of the backups' bucket", self.disturb_bucket(stop)),
        )
        .await;
    }

    /// Runs a client in most seeds.
    fn run_optional<F: Future<Output = ()>>(
        &self,
        name: &str,
        client: F,
    ) -> impl Future<Output = ()> + use<F> {
        let is_drawn = self.world.scheduler.has_client(name, task_rng().gen_bool(0.6));
        let client = Entity::named(name).run(client);
        async move {
            if is_drawn {
                client.await;
            }
        }
    }

    async fn take_repeatedly(&self, pause_ms_max: u64, stop: &StopSignal) {
        let mut rng = task_rng();
        while pause(pause_ms_max, stop).await {
            let mut options = CreateOptions::default();
            options.timeout = Duration::from_secs(3);
            options.cuts_max = rng.gen_range(1..=4);
            options.checkpoint_interval = Duration::from_millis(rng.gen_range(50..2_000));

            // The cleaner and the purges overtake a slow copy.
            let rate = rng.gen_bool(0.3).then(|| rng.gen_range(4_000..40_000));
            let meter = Meter::new(rate);

            let ended = timeout(any_run_time(), Box::pin(self.take(&options, &meter))).await;
            match ended {
                Ok(Ok(_)) => {}
                Ok(Err(error)) => self.world.trace.note(format_args!("a backup fails: {error:#}")),
                Err(_) => self.world.trace.note("a backup is dropped"),
            }
        }
    }

    async fn prune_repeatedly(&self, stop: &StopSignal) {
        let backups = Duration::from_secs(task_rng().gen_range(1..30));
        let keep = Keep { backups, checkpoints: DAY };

        while pause(3_000, stop).await {
            // `verify` judges the result in the end.
            let pruning = Box::pin(backup::prune(&self.repository, keep, true_time(), false));
            _ = timeout(any_run_time(), pruning).await;
        }
    }

    async fn disturb_bucket(&self, stop: &StopSignal) {
        let mut rng = task_rng();
        while pause(6_000, stop).await {
            let mut fault = Fault::new(EFFECTS[rng.gen_range(0..EFFECTS.len())]);
            fault.probability = rng.gen_range(0.05..1.0);

            let _injected = self.bucket.inject(fault);
            pause(2_000, stop).await;
        }
    }
}

/// The time after which a command is dropped. A quarter of them are dropped early.
fn any_run_time() -> Duration {
    let mut rng = task_rng();
    if rng.gen_bool(0.25) { Duration::from_millis(rng.gen_range(1..400)) } else { RUN_TIME_MAX }
}

/// Sleeps for a random time, and returns whether the workload goes on.
async fn pause(ms_max: u64, stop: &StopSignal) -> bool {
    if !stop.is_stopped() {
        sleep(Duration::from_millis(task_rng().gen_range(1..ms_max))).await;
    }
    !stop.is_stopped()
}
