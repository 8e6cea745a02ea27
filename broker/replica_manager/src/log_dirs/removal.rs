//! Takes logs out of service, into the trash or for good. [`super::fate`] has the reasons.
//!
//! An open log leaves by [`LogManager::remove_open_logs`], because its requests and jobs must end first.
//! Every other log leaves by [`LogManager::remove_closed_log`]. Opening a log removes none.

use std::{collections::BTreeMap, mem, sync::Arc};

use base::runtime::{
    blocking,
    log::{error, info, warn},
};
use futures_util::{StreamExt as _, stream};
use metadata::ClusterImage;
use protocol::{TopicId, TopicPartition, limit, variation::Limit};
use replica::DropReason;
use storage::{
    LogExtent, Removal,
    trash::{TrashClass, TrashEntry, TrashReason, Trashing, UnsyncedEntry},
};

use super::{
    LogManager, SYNCING_THREADS,
    fate::{Assignments, Fate},
    identity::Identity,
    locations::Leaving,
};
use crate::partition::{Partition, RemovedLog};

/// The most logs of one job. Closed logs share its dispatch to the blocking pool, which takes longer than
/// reading an id. Open logs share its sync.
const LOGS_PER_JOB_MAX: Limit = limit!(32, 1..=2);

impl LogManager {
    /// Removes open logs in parallel. One whose removal fails stays as a closed log, for
    /// [`LogManager::remove_unassigned_logs`].
    pub(crate) async fn remove_open_logs(
        self: &Arc<Self>,
        partitions: Vec<(Arc<Partition>, DropReason)>,
    ) {
        let mut by_dir = BTreeMap::<usize, Vec<_>>::new();
        for (partition, reason) in partitions {
            let (topic_id, _) = partition.key();
            self.busy.lock().insert(partition.name().clone());
            self.set_leaving(partition.name(), topic_id, &reason);
            self.signals.forget(partition.key());
            by_dir.entry(self.index_of(partition.log_dir())).or_default().push((partition, reason));
        }

        self.run_in_each_dir(split_into_jobs(by_dir), |manager, _, partitions| async move {
            manager.remove_open_logs_in_turn(partitions).await;
        })
        .await;
    }

    /// Removes logs one after the other. Those that go to the trash share one sync of the directory.
    async fn remove_open_logs_in_turn(&self, partitions: Vec<(Arc<Partition>, DropReason)>) {
        let mut trashed = BTreeMap::<usize, Vec<(TopicPartition, UnsyncedEntry)>>::new();
        for (partition, reason) in partitions {
            let name = partition.name();
            self.moves.redirect(partition.key(), None);
            partition.log_dir().cancel_sync(name);

            let (id, now) = (self.env.entropy.uuid(), self.clock.stamp_time());
            let removed = partition.delete(reason, id, now).await;

            // The log may have switched to another directory meanwhile.
            let dir_index = self.index_of(partition.log_dir());
            match removed {
                Some(RemovedLog::Trashed(entry)) => {
                    trashed.entry(dir_index).or_default().push((name.clone(), entry));
                }
                Some(RemovedLog::Deleted(removal)) => {
                    self.release_name(dir_index, name, true);
                    self.remove_files(removal);
                }
                None => self.release_name(dir_index, name, false),
            }
        }

        for (dir_index, logs) in trashed {
            self.finish_trashing(dir_index, logs).await;
        }
    }

    async fn finish_trashing(&self, dir_index: usize, logs: Vec<(TopicPartition, UnsyncedEntry)>) {
        let (names, unsynced): (Vec<_>, Vec<_>) = logs.into_iter().unzip();
        let handle = &self.dirs[dir_index];
        let dir = Arc::clone(&handle.dir);
        let synced = blocking::spawn(move || dir.sync_trashed_logs(unsynced)).await;
        let synced = synced.expect("syncing a directory does not panic");
        for name in &names {
            self.release_name(dir_index, name, synced.is_ok());
        }

        let entries = synced.unwrap_or_else(|error| {
            error!(logs = names.len(), %error, "failed to move logs to the trash");
            Vec::new()
        });
        for (partition, entry) in names.iter().zip(&entries) {
            handle.trash.entry_added(entry);
            info!(%partition, entry = %entry.id, reason = %entry.reason, "log moved to the trash");
        }
    }

    /// Ends the removal of an open log. One that has stayed in an online directory keeps its location.
    fn release_name(&self, dir_index: usize, name: &TopicPartition, is_removed: bool) {
        if is_removed || self.dirs[dir_index].is_offline() {
            self.locations.lock().remove(name);
        }
        self.busy.lock().remove(name);
    }

    /// Records that the log of this name must leave. Until it has, its partition gets no other log.
    pub(crate) fn set_leaving(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        reason: &DropReason,
    ) {
        let is_purged = matches!(reason, DropReason::TopicPurged);
        self.locations.lock().set_leaving(name, Leaving { topic_id, is_purged });
    }

    /// Removes the logs that the first image of this process does not assign to this broker, and the
    /// checkpoint entries of the logs that have left a directory.
    pub(crate) async fn remove_logs_at_startup(self: &Arc<Self>, image: &Arc<ClusterImage>) {
        let (manager, first) = (Arc::clone(self), Arc::clone(image));
        let resolved = blocking::spawn(move || manager.remove_duplicate_logs(&first)).await;
        for removal in resolved.expect("removing duplicate logs does not panic") {
            self.remove_files(removal);
        }

        self.remove_unassigned_logs(image, self.log_names()).await;

        // This comes last, because an entry in the trash takes its offsets from the checkpoints.
        let (manager, first) = (Arc::clone(self), Arc::clone(image));
        let forgotten = blocking::spawn(move || manager.forget_former_logs(&first)).await;
        forgotten.expect("dropping checkpoint entries does not panic");
    }

    /// Removes those of the named logs that the image does not assign to this broker. None may be open.
    pub(crate) async fn remove_unassigned_logs(
        self: &Arc<Self>,
        image: &Arc<ClusterImage>,
        names: Vec<TopicPartition>,
    ) {
        let mut by_dir = BTreeMap::<usize, Vec<TopicPartition>>::new();
        for name in names {
            let Some(dir_index) = self.locations.lock().get(&name).copied() else { continue };
            let dir = &self.dirs[dir_index];
            if !dir.is_stalled() && self.busy.lock().insert(name.clone()) {
                by_dir.entry(dir_index).or_default().push(name);
            }
        }

        let image = Arc::clone(image);
        self.run_in_each_dir(split_into_jobs(by_dir), move |manager, dir_index, names| {
            manager.examine_on_pool(Arc::clone(&image), dir_index, names)
        })
        .await;
    }

    /// Runs each directory's jobs, several at a time. Those on a stalled directory go on by themselves.
    async fn run_in_each_dir<Job, Done>(
        self: &Arc<Self>,
        jobs: BTreeMap<usize, Vec<Job>>,
        run: impl Fn(Arc<Self>, usize, Job) -> Done + Clone + Send + 'static,
    ) where
        Job: Send + 'static,
        Done: Future<Output = ()> + Send + 'static,
    {
        let mut tasks = Vec::new();
        for (dir_index, jobs) in jobs {
            let (manager, run) = (Arc::clone(self), run.clone());
            let all = stream::iter(jobs).for_each_concurrent(SYNCING_THREADS.get(), move |job| {
                run(Arc::clone(&manager), dir_index, job)
            });
            tasks.push((dir_index, tokio::spawn(all)));
        }

        for (dir_index, task) in tasks {
            let _stalled = self.dirs[dir_index].unless_stalled(task).await;
        }
    }

    async fn examine_on_pool(
        self: Arc<Self>,
        image: Arc<ClusterImage>,
        dir_index: usize,
        names: Vec<TopicPartition>,
    ) {
        let manager = Arc::clone(&self);
        let examined = blocking::spawn(move || {
            let mut removals = Vec::new();
            for name in names {
                match manager.remove_if_unassigned(&image, dir_index, &name) {
                    Ok(removal) => removals.extend(removal),
                    // The directory's failure is logged once, elsewhere.
                    Err(storage::Error::LogDirOffline { .. }) => {}
                    Err(error) => {
                        error!(partition = %name, %error, "failed to check or remove the log")
                    }
                }
                manager.busy.lock().remove(&name);
            }
            removals
        });

        for removal in examined.await.expect("removing logs does not panic") {
            self.remove_files(removal);
        }
    }

    /// Blocks.
    fn remove_if_unassigned(
        &self,
        image: &ClusterImage,
        dir_index: usize,
        name: &TopicPartition,
    ) -> Result<Option<Removal>, storage::Error> {
        let handle = &self.dirs[dir_index];
        let is_leaving = self.locations.lock().leaving(name).is_some();
        let is_wanted = !is_leaving && self.is_assigned(image, name);
        if !is_wanted && (handle.is_offline() || !handle.dir.has_log(name)?) {
            // Nothing can be removed, and the name must become free for another directory.
            self.forget(name, dir_index);
            return Ok(None);
        }

        let identity = self.identify_in(image, dir_index, name)?;
        let fate = self.fate(image, name, identity);
        if fate == Fate::Stays {
            let topic = image.topics().get(name.topic.as_str());
            if identity == Identity::Blank
                && topic.is_some_and(|topic| self.has_entry_to_restore(name, topic.id))
            {
                // An interrupted creation has left it, and it has no records.
                return self.apply_fate(dir_index, name, Fate::Erased);
            }

            self.locations.lock().cancel_leaving(name);
            return Ok(None);
        }

        if let Identity::Topic(topic_id) = identity
            && fate == Fate::Trashed(TrashReason::TopicDeleted)
        {
            // If this fails, an undeleted partition must wait for the log instead of starting empty.
            self.locations.lock().set_leaving(name, Leaving { topic_id, is_purged: false });
        }
        self.apply_fate(dir_index, name, fate)
    }

    fn identify_in(
        &self,
        image: &ClusterImage,
        dir_index: usize,
        name: &TopicPartition,
    ) -> Result<Identity, storage::Error> {
        let expected = image.topics().get(name.topic.as_str()).map(|topic| topic.id);
        let former = image.deleted_topics().by_name(name.topic.as_str()).map(|topic| topic.id);
        let leaving = self.locations.lock().leaving(name).map(|leaving| leaving.topic_id);
        self.identify(&self.dirs[dir_index], name, expected, leaving.into_iter().chain(former))
    }

    fn fate(&self, image: &ClusterImage, name: &TopicPartition, identity: Identity) -> Fate {
        let leaving = self.locations.lock().leaving(name);
        let purged = leaving.filter(|leaving| leaving.is_purged).map(|leaving| leaving.topic_id);
        let assignments = Assignments { image, broker: self.config.node_id };
        assignments.fate(name, identity, purged, |other| self.has_log(other))
    }

    /// Returns the job that removes the files of an erased log. Blocks.
    fn apply_fate(
        &self,
        dir_index: usize,
        name: &TopicPartition,
        fate: Fate,
    ) -> Result<Option<Removal>, storage::Error> {
        let reason = match fate {
            Fate::Stays => return Ok(None),
            Fate::Trashed(reason) => Some(reason),
            Fate::Erased => None,
        };
        Ok(match self.remove_closed_log(dir_index, name, reason, None)? {
            RemovedLog::Trashed(_) => None,
            RemovedLog::Deleted(removal) => Some(removal),
        })
    }

    /// Moves a log that is not open into the trash, or without a `reason` deletes it. Blocks.
    pub(super) fn remove_closed_log(
        &self,
        dir_index: usize,
        name: &TopicPartition,
        reason: Option<TrashReason>,
        extent: Option<LogExtent>,
    ) -> Result<RemovedLog, storage::Error> {
        let (handle, id) = (&self.dirs[dir_index], self.env.entropy.uuid());
        let removed = match reason {
            Some(reason) => {
                let facts =
                    Trashing { extent, ..Trashing::new(id, reason, self.clock.stamp_time()) };
                let entry = handle.dir.trash_log(name, facts)?;
                handle.trash.entry_added(&entry);
                log_entry(&entry);
                RemovedLog::Trashed(entry)
            }
            None => {
                let removal = handle.dir.delete_log(name, id)?;
                info!(partition = %name, "log deleted");
                RemovedLog::Deleted(removal)
            }
        };

        self.forget(name, dir_index);
        Ok(removed)
    }

    /// Drops the location of a log. A duplicate in another directory takes its place.
    pub(super) fn forget(&self, partition: &TopicPartition, dir_index: usize) {
        let mut duplicates = self.duplicates.lock();
        duplicates.retain(|(other, at)| (other, *at) != (partition, dir_index));

        let mut locations = self.locations.lock();
        if locations.get(partition) == Some(&dir_index) {
            locations.remove(partition);
            if let Some(at) = duplicates.iter().position(|(other, _)| other == partition) {
                let (partition, dir_index) = duplicates.remove(at);
                locations.insert(partition, dir_index);
            }
        }
    }

    /// Leaves one log of each name. Blocks.
    fn remove_duplicate_logs(&self, image: &ClusterImage) -> Vec<Removal> {
        let duplicates = mem::take(&mut *self.duplicates.lock());
        let mut removals = Vec::new();
        for (name, second) in duplicates {
            let first =
                *self.locations.lock().get(&name).expect("a duplicate has a first location");
            let identify = |dir_index| {
                (dir_index, self.identify_in(image, dir_index, &name).unwrap_or(Identity::Unknown))
            };
            let mut logs = [identify(second), identify(first)];
            logs.sort_by_key(|(dir_index, identity)| {
                self.rank(image, &name, *dir_index, *identity)
            });
            let [(other_index, other), (kept_index, kept)] = logs;
            self.locations.lock().insert(name.clone(), kept_index);

            // An undelete must not take the older copy of a partition for its log.
            let fate = match self.fate(image, &name, other) {
                fate if fate == Fate::Stays || other == kept => {
                    Fate::Trashed(TrashReason::Duplicate)
                }
                fate => fate,
            };
            match self.apply_fate(other_index, &name, fate) {
                Ok(removal) => removals.extend(removal),
                Err(error) => error!(partition = %name, %error, "failed to remove a duplicate log"),
            }
        }
        removals
    }

    /// Orders the logs of one name. The best is that of the topic with the name, and then the one in
    /// the directory that the metadata records.
    fn rank(
        &self,
        image: &ClusterImage,
        name: &TopicPartition,
        dir_index: usize,
        identity: Identity,
    ) -> (bool, bool) {
        let namesake = image.topics().get(name.topic.as_str());
        let own_topic = match identity {
            Identity::Topic(id) => {
                let deleted = || Some(&*image.deleted_topics().by_id(id)?.state()?.topic);
                image.topics().by_id(id).or_else(deleted)
            }
            Identity::Blank | Identity::Unknown => namesake,
        };
        let recorded_dir = own_topic
            .and_then(|topic| topic.partition(name.partition))
            .and_then(|state| state.directory(self.config.node_id));

        let has_name = namesake.is_some_and(|topic| identity == Identity::Topic(topic.id));
        (has_name, recorded_dir == Some(self.dirs[dir_index].id))
    }

    /// Whether the topic with this name has a replica of the partition on this broker.
    fn is_assigned(&self, image: &ClusterImage, name: &TopicPartition) -> bool {
        let topic = image.topics().get(name.topic.as_str());
        let state = topic.and_then(|topic| topic.partition(name.partition));
        state.is_some_and(|state| state.replicas.contains(&self.config.node_id))
    }

    fn forget_former_logs(&self, image: &ClusterImage) {
        for (index, handle) in self.dirs.iter().enumerate() {
            handle.dir.forget_former_logs(|name| match self.locations.lock().get(name) {
                Some(location) => *location != index,
                None => !self.is_assigned(image, name),
            });
        }
    }

    /// Removes a deleted log's files in the background, one log at a time.
    fn remove_files(&self, removal: Removal) {
        let lock = Arc::clone(&self.removal_lock);
        let mut removals = self.removals.lock();
        removals.retain(|removal| !removal.is_finished());
        removals.push(tokio::spawn(async move {
            let _guard = lock.lock().await;
            let removed = blocking::spawn(move || removal.run()).await;
            if let Err(error) = removed.expect("removing files does not panic") {
                error!(error = %error, "failed to remove the files of a deleted log");
            }
        }));
    }
}

/// Splits each directory's logs into enough jobs for all threads.
fn split_into_jobs<T>(by_dir: BTreeMap<usize, Vec<T>>) -> BTreeMap<usize, Vec<Vec<T>>> {
    let split = |(dir_index, logs): (usize, Vec<T>)| {
        let size = (logs.len() / SYNCING_THREADS.get()).clamp(1, LOGS_PER_JOB_MAX.get());
        let count = logs.len().div_ceil(size);

        let mut logs = logs.into_iter();
        let jobs: Vec<Vec<T>> = (0..count).map(|_| logs.by_ref().take(size).collect()).collect();
        (dir_index, jobs)
    };
    by_dir.into_iter().map(split).collect()
}

fn log_entry(entry: &TrashEntry) {
    let TrashEntry { id, partition, topic_id, reason, path, .. } = entry;
    if entry.class() == TrashClass::UntilCommand {
        warn!(
            %partition, %topic_id, entry = %id, %reason, path = %path.display(),
            "log moved to the trash, where it stays until a command; see `ottla trash list`"
        );
    } else {
        info!(%partition, entry = %id, %reason, "log moved to the trash");
    }
}

#[cfg(test)]
mod tests;
