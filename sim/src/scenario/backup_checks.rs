//! The checks of backups. Each backup that calls itself consistent is compared with the history, by its offsets. One of
//! them is then restored into a second cluster, which must serve exactly that state.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use backup::{Backup, Meter, Repository, RestoreOptions, Selector, archive::Keep};
use bytes::Bytes;
use client::{Admin, Cluster, OffsetSpec, admin::NewScramCredential};
use futures_util::future::join;
use metadata::{ClusterImage, ConfigResource, SCHEMAS_TOPIC};
use protocol::{
    Offset, ProducerId, ScramMechanism, TopicPartition,
    acl::{Acl, Operation, ResourceType},
    quota::{QuotaEntity, QuotaKey},
};
use tokio::time::{sleep, timeout};

use super::{checks::as_violation, group_fixture::violation};
use crate::{
    checker::TransactionReport,
    choices,
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    env::true_time,
    history::transactions::{Reads, decode},
    nemesis::{self, schedule::FaultPlan},
    observer::{log::BatchInfo, partition::PartitionId},
    property::{BACKUP_IS_CONSISTENT, BACKUP_IS_WHOLE},
    workload::{
        backups::{Backups, DAY, Taken},
        purged_topic,
        transactions::{
            pipeline,
            readers::{read_all, read_from},
        },
    },
    world::World,
};

/// The difference between the node ids of the restored cluster and those of its source.
const RESTORED_IDS: i32 = 20;

/// How long faults are injected into the restored cluster.
const FAULT_TIME: Duration = Duration::from_secs(4);

/// The time within which the last write of a dropped command lands in the bucket.
const LANDING_TIME: Duration = Duration::from_secs(1);

/// The configs that no workload changes in a topic with records.
const FIXED_CONFIGS: [&str; 3] = ["retention.bytes", "retention.ms", "delete.retention.ms"];

/// The user whose quota, ACL and credential no workload changes.
const USER: &str = "auditor";

fn acl() -> Acl {
    Acl::allow(format!("User:{USER}"), Operation::Read, ResourceType::Topic, "orders".to_owned())
}

/// Creates the settings that every later backup must have.
pub(super) async fn create_settings(world: &World, cluster: &Cluster) -> Result<()> {
    let admin = Admin::new(cluster.clone());
    let quota = (QuotaEntity::user(USER), [(QuotaKey::ConsumerByteRate, Some(5e5))].into());
    let altered = admin.alter_client_quotas(&[quota].into(), false).await?;
    altered.into_values().collect::<Result<(), _>>()?;

    if world.spec().is_secured() {
        admin.create_acls(&[acl()]).await?.remove(0)?;
        let credential = NewScramCredential::new(USER, ScramMechanism::Sha256, USER);
        admin.set_scram_credential(&credential).await?;
    }
    Ok(())
}

/// Checks all backups, destroys their cluster, and restores one into a cluster of `spec`, which has three brokers. The
/// history of transactions must have its final reads, if it has any events.
pub(super) async fn check_and_restore(
    backups: &Backups,
    spec: ClusterSpec,
    faults: Option<FaultPlan>,
) -> Result<()> {
    let Backups { world: source, repository, .. } = backups;
    let all = backups.taken.lock().clone();
    for taken in &all {
        let name = || format!("backup {}", taken.manifest.id());
        as_violation(BACKUP_IS_WHOLE, check_ranges(source, taken).with_context(name))?;
        as_violation(BACKUP_IS_CONSISTENT, check_cut(backups, taken).with_context(name))?;
    }

    let image = source.view.image();
    source.lose_power();
    let restored = source.new_life("from-backup", RESTORED_IDS, spec)?;
    restored.observer.copies_from(&source.observer);

    let verified = Box::pin(prune_and_verify(repository, &all)).await;
    let intact = verified.map_err(|error| violation(BACKUP_IS_WHOLE, format!("{error:#}")))?;

    // The last backup is of an idle cluster.
    let earlier = &intact[..intact.len().saturating_sub(1).max(1)];
    let taken = *earlier.choose(&mut task_rng()).context("no backup is left")?;
    let backup = Box::pin(repository.select(Selector::Id(taken.manifest.id()))).await?;
    source.trace.note(format_args!("backup {} is restored", taken.manifest.id()));

    restored.start().await?;
    let faults = faults.filter(|_| !allows_unclean_elections(taken));
    Box::pin(restore(&restored, repository, &backup, faults)).await?;
    let cluster = restored.client().await?;
    convergence::wait_for_transactions(&restored, &cluster).await?;

    let comparison = Comparison { source, restored: &restored, cluster, taken };
    as_violation(BACKUP_IS_WHOLE, Box::pin(comparison.check_logs()).await)?;
    as_violation(BACKUP_IS_WHOLE, comparison.check_settings(&image))?;
    as_violation(BACKUP_IS_WHOLE, Box::pin(comparison.check_groups()).await)?;
    as_violation(BACKUP_IS_CONSISTENT, Box::pin(comparison.check_transactions()).await)
}

/// The users' partitions that existed before a run, and have never lost a record.
fn lossless_partitions(source: &World, taken: &Taken) -> Vec<(PartitionId, TopicPartition)> {
    let ids = taken.before.keys();
    let named = ids.filter_map(|id| Some((*id, source.observer.name_if_lossless(*id)?)));
    named.filter(|(_, at)| !at.topic.as_str().starts_with("__")).collect()
}

/// Checks that a backup has the offsets that were acknowledged before its run, and not deleted before its end.
fn check_ranges(source: &World, taken: &Taken) -> Result<()> {
    for (id, at) in lossless_partitions(source, taken) {
        let copy = taken.partition(&at).with_context(|| format!("{at} is missing"))?;
        let (start, end) = (copy.start_offset, copy.end_offset);
        let (deleted_end, acked_end) = (taken.after[&id].deleted_end, taken.before[&id].acked_end);

        ensure!(
            start <= deleted_end && acked_end <= end && end <= source.observer.committed_end(&at),
            "the copy of {at} is {start}..{end}, but only the offsets below {deleted_end} were deleted, \
             and those below {acked_end} were acknowledged"
        );
    }
    Ok(())
}

/// Checks the state that a restore would give, which follows from a backup's offsets.
fn check_cut(backups: &Backups, taken: &Taken) -> Result<()> {
    let source = &backups.world;
    if let Some(copy) = taken.partition(&purged_topic::partition()) {
        let (start, end) = (copy.start_offset, copy.end_offset);
        let position = taken.positions(purged_topic::GROUP_ID).pop();
        let position = position.map_or(Offset(0), |(_, offset)| offset);

        let is_late = backups.failed_commits.lock().contains(&position);
        ensure!(
            (start <= position || is_late) && position <= end,
            "the copy of the purged topic is {start}..{end}, but its group is at {position}"
        );
    }

    let mut reads = source.history.transactions(|log| log.final_reads());
    for (at, records) in &mut reads {
        let end = taken.partition(at).with_context(|| format!("{at} is missing"))?.end_offset;
        let open = open_batches(source, at, end);
        records.retain(|record| {
            let offset = Offset(record.offset.0);
            offset < end && !open.iter().any(|batch| (batch.base..batch.end).contains(&offset))
        });
    }
    let offsets = taken.positions(pipeline::GROUP_ID).into_iter().collect();
    check_history(source, taken, &reads, &offsets)
}

/// The transactional batches below `end` whose markers are not.
fn open_batches(source: &World, at: &TopicPartition, end: Offset) -> Vec<BatchInfo> {
    let log = source.observer.committed_log(at);
    let mut open = BTreeMap::<ProducerId, Vec<BatchInfo>>::new();

    for batch in log.batches().take_while(|batch| batch.end <= end) {
        if batch.is_control() {
            open.remove(&batch.producer);
        } else if batch.is_transactional() {
            open.entry(batch.producer).or_default().push(*batch);
        }
    }
    open.into_values().flatten().collect()
}

/// Runs Jepsen's checker on the history, as if it had ended with these records and these offsets of the pipeline.
fn check_history(
    source: &World,
    taken: &Taken,
    reads: &Reads,
    offsets: &BTreeMap<TopicPartition, Offset>,
) -> Result<()> {
    let log = source.history.transactions(|log| log.restored(taken.earlier_events, reads, offsets));
    TransactionReport::check(&log).violation.map_or(Ok(()), |anomaly| Err(anomaly.into()))
}

/// Prunes the checkpoints of the dropped runs, and verifies the rest. Returns those of `all` that remain, which include
/// the last.
async fn prune_and_verify<'a>(repository: &Repository, all: &'a [Taken]) -> Result<Vec<&'a Taken>> {
    sleep(LANDING_TIME).await;
    let keep = Keep { backups: DAY, checkpoints: Duration::ZERO };
    Box::pin(backup::prune(repository, keep, true_time(), false)).await?;

    let report = Box::pin(backup::verify(repository, None, &Meter::default())).await?;
    ensure!(
        report.damaged.is_empty()
            && report.unauthenticated.is_empty()
            && report.bad_objects.is_empty(),
        "no fault has damaged an object, but verify reports {report:?}"
    );

    let is_intact = |taken: &Taken| report.intact.contains(&taken.manifest.id());
    ensure!(all.last().is_some_and(is_intact), "the last backup is not among {report:?}");
    Ok(all.iter().filter(|taken| is_intact(taken)).collect())
}

/// Whether a fault may take records from a restored topic.
fn allows_unclean_elections(taken: &Taken) -> bool {
    let mut configs = taken.topics.iter().flat_map(|topic| &topic.configs);
    configs.any(|config| config.name == "unclean.leader.election.enable" && config.value == "true")
}

/// Drops a first attempt, and makes a second one during the faults. If neither succeeds, a third one must.
async fn restore(
    world: &World,
    repository: &Repository,
    backup: &Backup,
    faults: Option<FaultPlan>,
) -> Result<()> {
    let disturb = async {
        let Some(faults) = &faults else { return anyhow::Ok(()) };

        // Some faults need a partition. If no attempt creates one, the last attempt reports why.
        if world.wait_for("a topic", || !world.view.partitions().is_empty()).await.is_err() {
            return Ok(());
        }

        choices::allow_rare_paths(!faults.faults.is_empty());
        Box::pin(faults.run(world, FAULT_TIME)).await?;
        Box::pin(nemesis::heal(world)).await?;
        convergence::wait_for_replication(world.clone()).await
    };

    let attempts = async {
        // At this rate the copy lasts for half of the faults.
        let rate = backup.manifest.total_bytes.unsigned_abs() * 2 / FAULT_TIME.as_secs();
        for time_max in [FAULT_TIME.mul_f64(task_rng().gen_range(0.0..0.5)), FAULT_TIME] {
            let attempt = Box::pin(restore_once(world, repository, backup, Some(rate.max(1_000))));
            match timeout(time_max, attempt).await {
                Ok(Ok(())) => return true,
                Ok(Err(error)) => world.trace.note(format_args!("a restore fails: {error:#}")),
                Err(_) => world.trace.note("a restore is dropped"),
            }
        }
        false
    };

    let (disturbed, is_restored) = join(Box::pin(disturb), Box::pin(attempts)).await;
    disturbed?;
    if is_restored {
        return Ok(());
    }
    as_violation(BACKUP_IS_WHOLE, Box::pin(restore_once(world, repository, backup, None)).await)
}

async fn restore_once(
    world: &World,
    repository: &Repository,
    backup: &Backup,
    rate: Option<u64>,
) -> Result<()> {
    // The fault budget needs three replicas, which a single node's topics lack.
    let mut options = RestoreOptions::default();
    options.replication_factor = Some(3);

    let (cluster, meter) = (world.client().await?, Meter::new(rate));
    Box::pin(backup::restore(&cluster, repository, backup, &options, &meter)).await?;
    Ok(())
}

/// A restored cluster, and the things that it is compared with.
struct Comparison<'a> {
    source: &'a World,
    restored: &'a World,
    /// A client of `restored`.
    cluster: Cluster,
    taken: &'a Taken,
}

impl Comparison<'_> {
    /// Checks that no batch is missing. The observer has checked those that are there.
    async fn check_logs(&self) -> Result<()> {
        let (source, restored) = (&self.source.observer, &self.restored.observer);

        // A restore merges the schemas with those of the cluster.
        let partitions = lossless_partitions(self.source, self.taken).into_iter();
        for (id, at) in partitions.filter(|(_, at)| at.topic.as_str() != SCHEMAS_TOPIC) {
            let copy = self.taken.partition(&at).with_context(|| format!("{at} is missing"))?;
            let (start, end) = (copy.start_offset, copy.end_offset);
            let restored_end = restored.mirrored_end(&at);
            ensure!(restored_end == end, "{at} is restored up to {restored_end}, and not {end}");

            if !source.was_compacted(&at) {
                let (original, log) = (source.committed_log(&at), restored.committed_log(&at));
                let mut expected = original.beyond(start).take_while(|batch| batch.end <= end);
                let missing = expected.find(|batch| !log.has(batch));
                ensure!(missing.is_none(), "{at} is restored without {missing:?}");
            } else if let Some(values) = source.values_at(id, end) {
                let expected = values.into_iter().filter(|(_, offset)| *offset >= start);
                self.check_values(&at, expected.collect()).await?;
            }
        }
        Ok(())
    }

    /// Checks the offset of each key's value in a compacted partition.
    async fn check_values(
        &self,
        at: &TopicPartition,
        expected: BTreeMap<Bytes, Offset>,
    ) -> Result<()> {
        let mut found = BTreeMap::new();
        for record in Box::pin(read_from(&self.cluster, at, OffsetSpec::Beginning)).await? {
            let Some(key) = record.key else { continue };
            if record.value.is_some() {
                found.insert(key, record.offset);
            } else {
                found.remove(&key);
            }
        }

        let mut keys = expected.keys().chain(found.keys());
        let Some(key) = keys.find(|key| expected.get(*key) != found.get(*key)) else {
            return Ok(());
        };
        bail!(
            "at the cut, the value of key {key:?} in {at} was at {:?}, but the restored one is at {:?}",
            expected.get(key),
            found.get(key)
        )
    }

    /// `original` is the source's last image.
    fn check_settings(&self, original: &ClusterImage) -> Result<()> {
        let image = self.restored.view.image();
        for (id, at) in lossless_partitions(self.source, self.taken) {
            if self.taken.before[&id].acked_end == Offset(0) || at.topic.as_str() == SCHEMAS_TOPIC {
                continue;
            }

            let topic = ConfigResource::topic(at.topic.as_str());
            for key in FIXED_CONFIGS {
                let expected = original.configs().get(&topic, key);
                let found = image.configs().get(&topic, key);
                ensure!(
                    expected.is_none() || found == expected,
                    "{key} of {at} was {expected:?}, but is restored as {found:?}"
                );
            }
        }

        let (user, key) = (QuotaEntity::user(USER), QuotaKey::ConsumerByteRate);
        let (expected, found) =
            (original.client_quotas().get(&user, key), image.client_quotas().get(&user, key));
        ensure!(found == expected, "the quota {expected:?} is restored as {found:?}");
        ensure!(
            image.acls().contains(&acl()) == original.acls().contains(&acl()),
            "the ACL of {USER} is not restored"
        );
        ensure!(
            image.scram_credentials(USER).eq(original.scram_credentials(USER)),
            "the credential of {USER} is not restored"
        );
        Ok(())
    }

    /// Checks that each group other than a share group has its positions, within the restored logs.
    async fn check_groups(&self) -> Result<()> {
        let admin = Admin::new(self.cluster.clone());
        for group in self.taken.groups.iter().filter(|group| !group.is_share) {
            let id = group.group_id.as_str();
            let offsets = Box::pin(admin.list_consumer_group_offsets(&group.group_id)).await?;

            for (at, position) in self.taken.positions(id) {
                let Some(copy) = self.taken.partition(&at) else { continue };
                let expected = position.max(copy.start_offset).min(copy.end_offset);
                let found = offsets.get(&at).map(|committed| committed.offset);
                ensure!(
                    found == Some(expected),
                    "group {id} is restored at {found:?} in {at}, and not at {expected}"
                );
            }
        }
        Ok(())
    }

    /// Checks the records and the offsets that clients get.
    async fn check_transactions(&self) -> Result<()> {
        let mut reads = self.source.history.transactions(|log| log.final_reads());
        for (at, records) in &mut reads {
            *records = Box::pin(read_all(&self.cluster, at)).await?.iter().map(decode).collect();
        }

        let mut offsets = BTreeMap::new();
        if !self.taken.positions(pipeline::GROUP_ID).is_empty() {
            let committed = Box::pin(pipeline::committed_offsets(&self.cluster)).await?;
            offsets.extend(committed.into_iter().map(|(at, next)| (at, next.offset)));
        }
        check_history(self.source, self.taken, &reads, &offsets)
    }
}
