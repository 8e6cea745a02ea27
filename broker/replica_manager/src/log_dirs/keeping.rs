//! Moves logs into the trash and back, for a disaster recovery. The I/O blocks.

use std::sync::Arc;

use base::{
    cluster::GenerationFile,
    runtime::{
        log::{error, info, warn},
        observer::EraseCause,
    },
};
use metadata::ClusterImage;
use protocol::{DirectoryId, Offset, TopicId, TopicPartition};
use storage::{
    LogConfig, LogExtent,
    trash::{TrashClass, TrashEntry, TrashReason},
};

use super::{Key, LogDirHandle, LogManager, ProducerStateReplay};
use crate::partition::log_extent;

/// A kept log, and the directory that holds it.
#[derive(Clone, Debug)]
pub(crate) struct Kept {
    pub(crate) dir: Arc<LogDirHandle>,
    pub(crate) log: TrashEntry,
}

impl Kept {
    /// Whether `ottla trash` has purged or restored it.
    pub(crate) fn is_gone(&self) -> bool {
        matches!(self.dir.dir.trash_entry(self.log.id), Ok(None))
    }
}

impl LogManager {
    /// Cancels the move of a log to another directory.
    pub(crate) fn cancel_move(&self, key: Key) {
        self.moves.redirect(key, None);
    }

    /// Sets aside the logs that a recovered image does not assign to this broker, in each directory
    /// that has not seen an image of its generation before. They must be closed. Returns all kept
    /// logs.
    pub(crate) fn keep_unknown_logs(&self, image: &ClusterImage) -> Vec<Kept> {
        let (disk, generation, mut all) = (&*self.env.disk, image.generation(), Vec::new());
        for (dir_index, handle) in self.dirs.iter().enumerate() {
            let applied = GenerationFile::APPLIED.read(disk, handle.path());
            let keep = || {
                if !applied.is_ok_and(|applied| applied == generation) {
                    for partition in handle.dir.partitions()? {
                        self.keep_if_unknown(dir_index, &partition, image)?;
                    }
                    GenerationFile::APPLIED.write(disk, handle.path(), generation);
                }
                handle.dir.list_trash()
            };
            match keep() {
                Ok(logs) => {
                    let logs = logs.into_iter().filter(|log| log.reason == TrashReason::Kept);
                    all.extend(logs.map(|log| Kept { dir: Arc::clone(handle), log }));
                }
                Err(error) => {
                    // Otherwise its unknown logs would count as those of deleted topics.
                    handle.dir.fail(handle.path(), &error);
                    error!(%error, "failed to set aside the logs that the recovered metadata lacks");
                }
            }
        }
        all
    }

    fn keep_if_unknown(
        &self,
        dir_index: usize,
        partition: &TopicPartition,
        image: &ClusterImage,
    ) -> Result<(), storage::Error> {
        let dir = &self.dirs[dir_index].dir;
        let topic_id = match dir.topic_id(partition) {
            Err(storage::Error::Malformed { .. }) => None,
            read => read?,
        };
        let topic = image.topics().get(partition.topic.as_str());
        let topic = topic.filter(|topic| topic_id.is_none_or(|id| id == topic.id));
        let assigned = topic.and_then(|topic| topic.partition(partition.partition));
        if assigned.is_some_and(|assigned| assigned.replicas.contains(&self.config.node_id)) {
            return Ok(());
        }
        let extent = self.recover_and_close(dir_index, partition, topic_id).inspect_err(|error| {
            error!(%partition, %error, "failed to open a log that the recovered metadata lacks");
        });

        let is_deleted = |id| self.is_deleted_replica(image, (id, partition.partition), dir_index);
        if topic_id.is_some_and(is_deleted) {
            let reason = Some(TrashReason::TopicDeleted);
            let _trashed = self.remove_closed_log(dir_index, partition, reason, extent.ok())?;
            return dir.sync_entries();
        }

        let reason = Some(TrashReason::Kept);
        let _trashed = self.remove_closed_log(dir_index, partition, reason, extent.ok())?;
        // The rename may have skipped its sync, but this one must not be undone.
        dir.sync_entries()?;
        warn!(
            %partition,
            "kept a log that the recovered metadata does not assign to this broker; see \
             `ottla cluster recovery`"
        );
        Ok(())
    }

    /// Whether this directory had a replica of a topic that was deleted after the recovery, and can be
    /// undeleted. A recovery marks the outcomes of the topics that were deleted before it as incomplete.
    fn is_deleted_replica(&self, image: &ClusterImage, (id, index): Key, dir_index: usize) -> bool {
        let state = image.deleted_topics().by_id(id).and_then(|topic| topic.state());
        let partition = state.and_then(|state| state.topic.partition(index));
        let recorded = partition.and_then(|partition| partition.directory(self.config.node_id));

        recorded.is_some_and(|dir| [self.dirs[dir_index].id, DirectoryId::ZERO].contains(&dir))
            && !image.restorations().lacks_outcomes(id)
    }

    /// Whether a deletion has put a newer log of the same partition into the trash. An undelete takes
    /// that one.
    pub(crate) fn has_later_entry(&self, Kept { log, .. }: &Kept) -> bool {
        let is_later =
            |entry: &TrashEntry| entry.class() == TrashClass::DeletedTopic && entry.time > log.time;
        self.dirs.iter().any(|handle| {
            let entries = handle.dir.trash_entries_of(log.topic_id, log.partition.partition);
            entries.is_ok_and(|entries| entries.iter().any(is_later))
        })
    }

    /// Leaves a log as after a clean shutdown, so that it needs no recovery whenever it returns.
    fn recover_and_close(
        &self,
        dir_index: usize,
        partition: &TopicPartition,
        topic_id: Option<TopicId>,
    ) -> Result<LogExtent, storage::Error> {
        let dir = &self.dirs[dir_index].dir;
        dir.begin_writing()?;
        // The topic's configuration is unknown. Only a compacted log may have gaps.
        let config = LogConfig { compact: true, ..LogConfig::default() };
        let mut replay = ProducerStateReplay::new(&config);
        let mut log =
            dir.open_log(partition, topic_id, config, self.clock.stamp_time(), &mut replay)?;
        log.close(&replay.states)?;
        Ok(log_extent(&log, dir.high_watermark(partition).unwrap_or(Offset(0))))
    }

    /// Moves a kept log back as `partition`, unless that has a log already. A log of another topic with
    /// that name must be closed. Returns whether the log is no longer a kept one.
    pub(crate) fn restore_kept_log(
        &self,
        kept: &Kept,
        partition: &TopicPartition,
        image: &ClusterImage,
    ) -> bool {
        let Kept { dir, log } = kept;
        let restore = || {
            let occupant = self.locations.lock().get(partition).copied();
            if let Some(dir_index) = occupant {
                let occupant_id = self.dirs[dir_index].dir.topic_id(partition)?;
                let reason = Some(match occupant_id {
                    Some(id) if id == log.topic_id => return Ok(false),
                    Some(id) if image.exists_or_is_restorable(id) => TrashReason::TopicReplaced,
                    _ => TrashReason::WrongTopicId,
                });
                let _trashed = self.remove_closed_log(dir_index, partition, reason, None)?;
            }
            if self.locations.lock().collision(partition, self.index_of(dir)).is_some() {
                // Opening the replica reports that.
                return Ok(false);
            }

            match self.restore_entry(dir, log, partition, log.topic_id) {
                // A purge came first, which is no failure of the disk.
                Err(error) if error.is_not_found() && kept.is_gone() => return Ok(false),
                restored => restored?,
            }
            info!(%partition, "restored a kept log");
            Ok::<_, storage::Error>(true)
        };
        let restored = restore().inspect_err(|error| {
            error!(%partition, %error, "failed to restore a kept log");
            dir.dir.fail(&log.path, error);
        });
        if !matches!(restored, Ok(false)) {
            // After a failure this is an offline directory, so that no empty log replaces the kept one.
            self.locations.lock().insert(partition.clone(), self.index_of(dir));
        }
        matches!(restored, Ok(true))
    }

    /// Deletes a kept log, and returns whether that succeeded.
    pub(crate) fn delete_kept_log(&self, Kept { dir, log }: &Kept) -> bool {
        let deleted = self.erase_entry(dir, log, EraseCause::Command);
        dir.trash.request_check();
        let path = log.path.display();
        match &deleted {
            Ok(_) => info!(%path, "deleted a kept log"),
            Err(error) => error!(%path, %error, "failed to delete a kept log"),
        }
        deleted.is_ok()
    }
}
