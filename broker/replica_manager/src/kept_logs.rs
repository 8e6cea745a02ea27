//! Decides what happens to logs that the metadata does not assign to this broker, after a disaster
//! recovery.
//!
//! Normally such a log belongs to a deleted topic or a moved replica, and is removed. In the first
//! image of a new quorum generation it may instead be newer than the metadata. It then goes to the
//! trash and is reported, until the controller assigns it to this broker or the operator discards it. Later
//! images of that generation remove logs as usual.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base::runtime::blocking;
use metadata::{
    ClusterImage,
    generation::{EPOCH_MARGIN, LogPosition, ReportedLog},
    record::QuorumGeneration,
};
use protocol::{BrokerId, TopicId, TopicPartition, bug};
use replica::DropReason;
use storage::LogExtent;

use super::{Key, ReplicaManager, log_dirs::Kept, partition::Partition};

/// The kept logs of this broker.
#[derive(Debug, Default)]
pub struct KeptLogs {
    /// The generation of the last image.
    generation: QuorumGeneration,
    /// If a partition has several, the most complete one comes first.
    logs: Vec<Kept>,
    /// The topics among them that were deleted in this generation. The recovery has nothing to decide
    /// about their logs, which are not reported, but an undelete may still need them.
    deleted_topics: BTreeSet<TopicId>,
}

impl ReplicaManager {
    /// Keeps, restores and deletes logs as `image` requires. Runs before `apply_delta`.
    pub async fn update_kept_logs(&self, kept: &mut KeptLogs, image: &Arc<ClusterImage>) {
        let is_first =
            std::mem::replace(&mut kept.generation, image.generation()) != image.generation();
        let node_id = self.cluster.node_id;
        if is_first && !bug!(RecoveryDeletesUnknownLogs) {
            let is_known = |key: Key, name: &TopicPartition| {
                is_assigned(image, key, node_id) && present_name(image, key).as_ref() == Some(name)
            };
            self.partitions.missing().retain(|key, missing| is_known(*key, &missing.request.name));
            for partition in self.unhost(|partition| !is_known(partition.key(), partition.name())) {
                self.log_dirs.cancel_move(partition.key());
                partition.log_dir().cancel_sync(partition.name());
                partition.close().await;
            }
            let (log_dirs, image) = (Arc::clone(&self.log_dirs), Arc::clone(image));
            let logs = blocking::spawn(move || log_dirs.keep_unknown_logs(&image)).await;
            kept.logs = logs.expect("setting logs aside does not panic");
            let rank = |it: &Kept| it.log.extent.map(|extent| position(extent).rank());
            kept.logs.sort_by_key(|it| std::cmp::Reverse(rank(it)));
        }
        let before = self.cluster.metadata.owned_image();
        let is_deleted = |id: TopicId| {
            let was_alive = !is_first
                && (before.topics().by_id(id).is_some() || kept.deleted_topics.contains(&id));

            // A recovery marks the outcomes of the topics in the trash as incomplete, because the
            // lost history may have undeleted them.
            let may_be_undeleted =
                image.deleted_topics().is_restorable(id) && image.restorations().lacks_outcomes(id);
            (was_alive && image.topics().by_id(id).is_none())
                || (image.deleted_topics().by_id(id).is_some() && !may_be_undeleted)
        };
        let topic_ids = kept.logs.iter().map(|kept| kept.log.topic_id);
        kept.deleted_topics = topic_ids.filter(|id| is_deleted(*id)).collect();

        for log in std::mem::take(&mut kept.logs) {
            let id = log.log.topic_id;
            let is_gone = if log.dir.is_offline() {
                false
            } else if log.is_gone() {
                true
            } else if is_adopted(image, &log, node_id)
                && !self.hosts(key(&log))
                && !self.log_dirs.has_later_entry(&log)
            {
                self.restore(log.clone(), image).await
            } else if image.recovery().discarded_topics.contains(&id) {
                let (log_dirs, log) = (Arc::clone(&self.log_dirs), log.clone());
                let deleted = blocking::spawn(move || log_dirs.delete_kept_log(&log)).await;
                deleted.expect("deleting a log does not panic")
            } else {
                // No recovery is left to decide about it. It stays in the trash until a purge.
                kept.deleted_topics.contains(&id) && !image.deleted_topics().is_restorable(id)
            };
            kept.logs.extend((!is_gone).then_some(log));
        }
    }

    async fn restore(&self, kept: Kept, image: &Arc<ClusterImage>) -> bool {
        // An undelete may have given the topic another name.
        let Some(name) = present_name(image, key(&kept)) else { return false };

        // The adopted topic may replace another one of the same name.
        if self.log_dirs.has_log(&name) {
            let replaced = self.unhost(|partition| *partition.name() == name);
            let replaced = replaced.into_iter().map(|partition| (partition, DropReason::Replaced));
            self.log_dirs.remove_open_logs(replaced.collect()).await;
        }
        let (log_dirs, image) = (Arc::clone(&self.log_dirs), Arc::clone(image));
        let restored =
            blocking::spawn(move || log_dirs.restore_kept_log(&kept, &name, &image)).await;
        restored.expect("restoring a log does not panic")
    }

    fn hosts(&self, key: Key) -> bool {
        self.partitions.hosted.load().contains_key(&key)
    }

    /// Stops hosting the selected partitions, and returns them.
    fn unhost(&self, select: impl Fn(&Partition) -> bool) -> Vec<Arc<Partition>> {
        let mut hosted = BTreeMap::clone(&self.partitions.hosted.load());
        let removed: Vec<_> = hosted.extract_if(.., |_, partition| select(partition)).collect();
        self.partitions.hosted.store(Arc::new(hosted));
        for (key, _) in &removed {
            self.fetchers.remove_partition(*key);
            self.log_dirs.signals.forget(*key);
        }
        removed.into_iter().map(|(_, partition)| partition).collect()
    }
}

impl KeptLogs {
    /// The kept logs for a ReportLogs request.
    pub(crate) fn report(&self) -> impl Iterator<Item = ReportedLog> {
        let undecided = self.logs.iter().filter(|kept| {
            let id = kept.log.topic_id;
            id != TopicId::ZERO && !self.deleted_topics.contains(&id) && !kept.is_gone()
        });
        undecided.map(|Kept { dir, log }| ReportedLog {
            topic: log.partition.topic.clone(),
            topic_id: log.topic_id,
            partition: log.partition.partition,
            directory: dir.id(),
            is_kept: true,
            position: log.extent.filter(|_| !dir.is_offline()).map(position),
            is_undecided: log.extent.is_some_and(|extent| extent.is_undecided),
            ..ReportedLog::default()
        })
    }
}

fn key(kept: &Kept) -> Key {
    (kept.log.topic_id, kept.log.partition.partition)
}

fn present_name(image: &ClusterImage, (id, partition): Key) -> Option<TopicPartition> {
    image.topics().by_id(id).map(|topic| TopicPartition { topic: topic.name.clone(), partition })
}

fn is_assigned(image: &ClusterImage, (id, index): Key, broker: BrokerId) -> bool {
    image
        .topics()
        .partition(id, index)
        .is_some_and(|partition| partition.replicas.contains(&broker))
}

/// Whether the recovery or an undelete has made a kept log this broker's replica. A replica that a
/// later reassignment adds, or one of a partition that was re-created, starts empty instead: the
/// kept log would be truncated to match the leader's.
fn is_adopted(image: &ClusterImage, kept: &Kept, broker: BrokerId) -> bool {
    let (id, index) = key(kept);
    image.topics().partition(id, index).is_some_and(|partition| {
        partition.replicas.contains(&broker)
            && partition.leader_epoch.0 >= EPOCH_MARGIN
            && (!partition.adding_replicas.contains(&broker) || image.awaits_log_reports(partition))
    })
}

pub(crate) fn position(extent: LogExtent) -> LogPosition {
    let LogExtent { last_epoch, last_epoch_start, log_end_offset, high_watermark, .. } = extent;
    LogPosition {
        last_epoch,
        last_epoch_start,
        log_end_offset,
        high_watermark,
        ..LogPosition::default()
    }
}
