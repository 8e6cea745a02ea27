//! The start of a leader epoch: loading the manifest, and making sure that the local log continues it.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::{remote_storage::RemoteLogReader, runtime::log::warn};
use protocol::{
    Offset, ProducerStateEntry, TopicPartition, api::create_topics::SourcePartition, bug, sometimes,
};
use replica::TierUpdate;
use tiering::{Directory, Kind, Lineage, LocalLog, Manifest, ObjectKey, Reconciliation, Standing};
use tokio::time::sleep;

use super::{Context, Failure, MANIFEST_REQUESTS_MAX};

const REMEDY: &str = "check ottla.remote.storage.url and restore the bucket, or give up the remote log with \
    remote.storage.enable=false and remote.log.delete.on.disable=true";

/// The remote log as a new leader finds it.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) manifest: Arc<Manifest>,
    /// The transactions that the bucket has the outcome of, and the local log no marker for, each with whether
    /// it was committed.
    pub(super) lost_markers: Vec<(ProducerStateEntry, bool)>,
}

/// How long an elected replica tries to compare its log with the bucket, if it may lead without that.
const BUCKET_WAIT_MAX: Duration = Duration::from_secs(2);

impl Context {
    /// Keeps the store off the produce path after a start, and after a crash of the only replica.
    pub(super) async fn lead_after_deadline(&self) {
        self.partition.write_boot_checkpoint().await;
        sleep(BUCKET_WAIT_MAX).await;
        self.end_first_look().await;
        if !self.partition.is_leader()
            && self.partition.is_intact_since_it_led().await
            && !self.is_behind_bucket.load(Ordering::Relaxed)
        {
            sometimes!("an intact replica leads without the bucket");
            self.take_role(TierUpdate::LogIsIntact);
        }
    }

    /// Lets a cleanly elected replica lead after its one look at the bucket, unless that has shown it to be behind.
    pub(super) async fn end_first_look(&self) {
        if self.partition.is_unvouched(&self.term) && !self.is_behind_bucket.load(Ordering::Relaxed)
        {
            self.take_role(TierUpdate::LogIsIntact);
            self.first_look_ended.notify_one();
            self.partition.write_boot_checkpoint().await;
        }
    }

    /// A full store takes no manifest until a leader applies retention. So the only replica leads once it has compared
    /// its log with the bucket: no other replica can have added to that since.
    pub(super) fn lead_on_full_store(&self) {
        let (image, (topic_id, index)) =
            (self.manager.cluster.metadata.image(), self.partition.key());
        let is_alone =
            image.topics().partition(topic_id, index).is_some_and(|it| it.replicas.len() == 1);
        if is_alone
            && self.is_store_full.load(Ordering::Relaxed)
            && !self.is_behind_bucket.load(Ordering::Relaxed)
        {
            self.take_role(TierUpdate::LogIsIntact);
        }
    }

    pub(super) async fn load(&self) -> Result<Loaded, Failure> {
        let Self { partition, term, .. } = self;
        let mut manifest = {
            let _slot = self.manager.manifest_requests.acquire(MANIFEST_REQUESTS_MAX.get()).await;
            self.in_store(self.find_manifest()).await?
        };
        self.apply_recorded_start(&mut manifest);
        self.reconcile(&mut manifest).await?;

        let (log, _) = partition.local_log(term, manifest.end_offset)?;
        match manifest.lineage(&log) {
            Lineage::Continues => {}
            Lineage::Diverges if bug!(UncleanLeaderIgnoresManifest) => {}
            Lineage::StartsAfterExpiry => manifest.advance_start(log.offsets.start, None),
            Lineage::Diverges | Lineage::LeavesGap => return Err(not_continued(&manifest, &log)),
        }

        let reader =
            RemoteLogReader { storage: Arc::clone(self.storage()), manifest: Arc::new(manifest) };
        let (mut lost_markers, end) = (Vec::new(), reader.manifest.end_offset);
        if let Some(last) = reader.manifest.segments.last() {
            for producer in partition.transactions_open_below(end) {
                let committed = !reader.manifest.is_cut(producer.producer_id)
                    && reader.index(last).await?.is_committed(producer.producer_id, end);
                lost_markers.push((producer, committed));
            }
        }
        Ok(Loaded { manifest: reader.manifest, lost_markers })
    }

    fn apply_recorded_start(&self, manifest: &mut Manifest) {
        let partition = &self.partition;
        if let Some(start) = self.recorded_start().filter(|start| *start > manifest.start_offset) {
            let epoch_before = partition.epoch_before(start).filter(|_| partition.is_leader());
            manifest.advance_start(start, epoch_before);
            // The store was full, so its trash has yielded.
            manifest.trash.clear();
        }
    }

    /// Restarts the log, or forks the remote log, so that the one continues the other.
    async fn reconcile(&self, manifest: &mut Manifest) -> Result<(), Failure> {
        let Self { partition, term, .. } = self;
        let (log, standing) = partition.local_log(term, manifest.end_offset)?;
        let step = if standing == Standing::Leading && bug!(UncleanLeaderIgnoresManifest) {
            Reconciliation::Continue
        } else {
            manifest.reconcile(&log, standing, self.overlap(manifest, &log, standing).await?)
        };
        if step == Reconciliation::Restart {
            self.is_behind_bucket.store(true, Ordering::Relaxed);
        }

        let is_served = matches!(step, Reconciliation::StepDown | Reconciliation::Fork);
        if is_served && bug!(RolledBackLogYieldsToBucket) {
            return Err(not_continued(manifest, &log));
        }
        if step == Reconciliation::StepDown {
            sometimes!("a leader finds that it is behind the bucket");
            partition.doubt_log(term);
            return self.pass_epoch_of(manifest).await;
        }

        // With its own id, the manifest is from before a rollback, or from an earlier task of this term.
        let (last_writer, writer) = (manifest.id.writer(), self.writer()?);
        if step != Reconciliation::Continue
            || last_writer >= writer
            || self.has_lost_metadata_of(manifest).await?
        {
            self.keep_retention_of(manifest).await?;
        }
        if last_writer >= writer {
            return self.pass_epoch_of(manifest).await;
        }

        // An earlier attempt of this term may have restarted the log already.
        let restarts =
            step != Reconciliation::Fork && self.is_behind_bucket.load(Ordering::Relaxed);
        if restarts {
            manifest.restarted_at = manifest.end_offset;
        }

        match step {
            Reconciliation::Continue | Reconciliation::StepDown => {}
            Reconciliation::Restart => {
                let start = manifest.tiered_start();
                if standing == Standing::Unvouched {
                    warn!(
                        partition = %partition.name(), log_end_offset = %log.offsets.end, tiered_offset = %start.offset,
                        "the log is behind the bucket, as after a rollback of its disk; continuing at the tiered offset"
                    );
                }
                let now = self.manager.cluster.clock.stamp_time();
                let restarted = partition.restart_as_leader(term, self.storage(), start, now).await;
                restarted.map_err(Failure::Problem)?;
            }
            Reconciliation::Fork => {
                *manifest = self.fork(manifest, &log).await?;
                self.apply_recorded_start(manifest);
            }
        }
        Ok(())
    }

    /// Ends the term by a leader epoch above the manifest's, so it always fails. The controller refuses a deposed
    /// leader: only rolled-back metadata has a leader below the bucket's epoch.
    async fn pass_epoch_of(&self, manifest: &Manifest) -> Result<(), Failure> {
        let is_own_life = self.manager.cluster.metadata.image().descends_from(manifest.life);
        let is_later = manifest.id.leader_epoch >= self.term.leader_epoch;
        if is_own_life || !is_later {
            self.raise_leader_epoch(manifest.id.leader_epoch).await?;
            self.writer()?;
        }
        Err(self.superseded(manifest))
    }

    /// The highest manifest, that of a restore's source, or a new one.
    async fn find_manifest(&self) -> Result<Manifest, Failure> {
        let (log, bucket) = (&self.term.log, &self.storage().bucket);
        let prefix = log.prefix(&self.manager.cluster.cluster_id);
        let directory = Directory { prefix: &prefix, partition: self.partition.name().partition };

        self.writer()?;
        if let Some(manifest) = bucket.latest_manifest(directory).await? {
            return Ok(manifest);
        }
        if self.recorded_start().is_some() {
            return Err(no_manifest(directory));
        }

        let (local, standing) = self.partition.local_log(&self.term, Offset(0))?;
        let is_unclean = matches!(standing, Standing::Unclean { .. });
        let recorded = log
            .source_partitions
            .iter()
            .flatten()
            .find(|it| it.source_index == directory.partition);

        // Without that record: a partition that was added after the restore starts as an ordinary leader.
        let is_restored = recorded.is_some() || (log.source_partitions.is_none() && is_unclean);
        let source = log
            .source
            .as_ref()
            .filter(|_| is_restored)
            .map(|prefix| Directory { prefix, ..directory });
        let has_deleted = log.is_since_creation && local.offsets.start > Offset(0);
        self.check_is_new(directory, has_deleted && source.is_none()).await?;
        if let Some(source) = source {
            match bucket.latest_manifest(source).await? {
                Some(manifest) => return self.inherit(manifest, directory.prefix, recorded).await,
                None => self.check_is_new(source, has_deleted || recorded.is_some()).await?,
            }
        }

        if local.offsets.start > Offset(0) && self.has_unidentified_store() {
            return Err(no_store_id(self.partition.name()));
        }
        Ok(Manifest::new(directory, local.offsets))
    }

    /// The first commit after the upgrade gives the store its id, so it must still be the store that had `manifest`.
    pub(super) async fn check_unidentified_store(
        &self,
        manifest: &Manifest,
    ) -> Result<(), Failure> {
        if let Some(directory) = manifest.stored_in().filter(|_| self.has_unidentified_store()) {
            self.storage()
                .bucket
                .latest_manifest(directory)
                .await?
                .ok_or_else(|| no_store_id(self.partition.name()))?;
        }
        Ok(())
    }

    fn has_unidentified_store(&self) -> bool {
        self.manager.cluster.metadata.image().remote_logs().has_unidentified_store()
    }

    /// The first manifest of a restored partition, with the records that the restore has recorded.
    async fn inherit(
        &self,
        source: Manifest,
        prefix: &str,
        recorded: Option<&SourcePartition>,
    ) -> Result<Manifest, Failure> {
        if source.id.leader_epoch >= self.term.leader_epoch {
            return Err(self.superseded(&source));
        }
        if let Some(end) = recorded.map(|it| it.end_offset).filter(|it| *it > source.end_offset) {
            let key = source.directory().manifest(source.id);
            return Err(Failure::Problem(format!(
                "{key} ends before offset {end}, up to which the partition was restored; {REMEDY}"
            )));
        }
        let mut manifest = source.inherited_by(prefix, &self.term.log.owned);
        manifest.advance_start(recorded.map_or(Offset(0), |it| it.start_offset), None);
        if let Some(recorded) = recorded {
            self.truncate_inherited(&mut manifest, recorded.end_offset).await?;
        }
        if let Some(snapshot) = manifest.tiered_start().snapshot {
            manifest.cut_open_transactions(
                &self.storage().producer_snapshot(snapshot).await?.open_entries(),
            );
        }
        Ok(manifest)
    }

    /// Checks that a directory without a manifest never had one, which precedes every copy and every local deletion.
    /// A new manifest would turn the copies into orphans.
    async fn check_is_new(
        &self,
        directory: Directory<'_>,
        has_deleted: bool,
    ) -> Result<(), Failure> {
        let listing = self.storage().bucket.list(&directory.of_kind(Kind::Data), None).await?;
        if has_deleted || listing.keys.iter().any(|key| ObjectKey::parse(key).is_some()) {
            return Err(no_manifest(directory));
        }
        Ok(())
    }

    fn superseded(&self, manifest: &Manifest) -> Failure {
        let (key, own) = (manifest.directory().manifest(manifest.id), self.term.leader_epoch);
        Failure::Problem(format!(
            "{key} was written after leader epoch {own}: this broker is no longer the leader, another \
             cluster writes to that prefix, or the disks were rolled back"
        ))
    }
}

pub(super) fn not_continued(manifest: &Manifest, log: &LocalLog) -> Failure {
    let (start, end, tiered) = (log.offsets.start, log.offsets.end, manifest.end_offset);
    Failure::Problem(format!(
        "the local log, with offsets {start} to {end}, does not continue the remote log, which ends at \
         {tiered}; {REMEDY}"
    ))
}

fn no_manifest(directory: Directory<'_>) -> Failure {
    Failure::Problem(format!(
        "the bucket has no manifest under {}; {REMEDY}",
        directory.of_kind(Kind::Manifest)
    ))
}

/// Other topics report this too, and their remote logs must stay.
pub(super) fn no_store_id(lacking: &TopicPartition) -> Failure {
    Failure::Problem(format!(
        "the object store has no id yet, and gets none without a manifest of {lacking}; {REMEDY} on the topic {}, and on no other",
        lacking.topic
    ))
}
