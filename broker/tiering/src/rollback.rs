//! Disks that were rolled back: the comparison of a log's content with the bucket, and the fork of a remote
//! log whose records differ.
//!
//! Leader epochs repeat after a rollback of the whole cluster, so two histories can have the same epoch at
//! one offset. The CRC of a batch tells them apart.

use std::ops::Range;

use protocol::{
    LeaderEpoch, Offset,
    records::{BatchHeader, Batches},
};

use crate::{Kind, Lineage, LocalLog, Manifest, ObjectId, ObjectKey, Page};

protocol::wire_struct! {
    /// Identifies one batch of one history.
    #[derive(Copy, Eq)]
    BatchDigest {
        last_offset: Offset { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        crc: i64 { 0.. },
    }
}

protocol::wire_struct! {
    /// Records of the bucket at whose offsets the partition serves others. Their objects stay, and a manifest
    /// under another cluster id names them.
    #[derive(Eq)]
    OtherHistory {
        /// Counts the partition's forks.
        number: i32 { 0.. },
        /// The cluster id from which a restore gets the records.
        cluster_id: String { 0.. },
        manifest_key: String { 0.. },
        start_offset: Offset { 0.. },
        end_offset: Offset { 0.. },
        /// Its segments start at or above this offset.
        fork_offset: Offset { 0.. },
        /// The id of its last manifest. The served history has only later writers after the fork.
        last_id: ObjectId { 0.. },
        /// Whether the operator has deleted its manifest.
        is_discarded: bool { 0.. },
    }
}

/// The state of the replica that loads a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It takes writes.
    Leading,
    /// It was elected cleanly, but no peer has vouched for its log since the start.
    Unvouched,
    /// It was elected uncleanly.
    Unclean {
        /// Whether the partition has other replicas.
        has_peers: bool,
    },
}

/// The batches by which a log's content is compared with the remote log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// No batch can or needs to be read.
    Nothing,
    /// The local batch at this one's offset, and this one.
    Local(BatchDigest),
    /// The local and the remote batch at this offset.
    Both(Offset),
    /// Only the local batch at this offset, since the remote one has expired.
    Expired(Offset),
}

/// The records that a log and the remote log have at the same offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overlap {
    /// Nothing shows a difference.
    Same,
    /// A batch differs.
    Differs,
    /// One of the batches has expired, is unreadable, or may have been compacted.
    Unknown,
}

/// The step after which a log continues the remote log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reconciliation {
    /// The log needs none.
    Continue,
    /// The log is discarded, and starts at [`Manifest::tiered_start`].
    Restart,
    /// The leader is behind. It stops its writes by a new leader epoch, and compares its log again.
    StepDown,
    /// The log stays: see [`Manifest::fork`].
    Fork,
}

/// The two histories of a remote log.
#[derive(Clone, Debug, PartialEq)]
pub struct Histories {
    /// The common records, which the local log continues.
    pub own: Manifest,
    /// The bucket's later records, unless they have expired. It must be stored before `own`.
    pub other: Option<Manifest>,
}

impl BatchDigest {
    /// The digests of whole batches.
    pub fn of_each(batches: &[u8]) -> impl Iterator<Item = Self> {
        Batches::new(batches).map_while(Result::ok).map(|(header, _)| Self::of(&header))
    }

    fn of(header: &BatchHeader) -> Self {
        Self {
            last_offset: header.next_offset().plus(-1),
            leader_epoch: header.partition_leader_epoch,
            crc: header.crc.into(),
        }
    }
}

impl Manifest {
    /// Chooses the last batch that both logs have. Only a log that is behind needs a download.
    #[must_use]
    pub fn probe(&self, log: &LocalLog, standing: Standing) -> Probe {
        if log.offsets.end >= self.end_offset {
            let last = self.last_batch.filter(|batch| log.offsets.contains(&batch.last_offset));
            return last.map_or(Probe::Nothing, Probe::Local);
        }

        let last_offset = log.offsets.end.plus(-1);
        if log.offsets.is_empty() || !self.may_be_older_than(log, standing) {
            Probe::Nothing
        } else if last_offset < self.start_offset {
            Probe::Expired(last_offset)
        } else {
            Probe::Both(last_offset)
        }
    }

    /// Compares the batches of a [`Probe`]. `None` is one that is unreadable or has expired.
    #[must_use]
    pub fn overlap(
        &self,
        log: &LocalLog,
        standing: Standing,
        local: Option<&BatchHeader>,
        remote: Option<BatchDigest>,
    ) -> Overlap {
        let Some(local) = local else { return Overlap::Unknown };
        if remote == Some(BatchDigest::of(local)) {
            return Overlap::Same;
        }

        // Replicas may have compacted the records from before tiering differently.
        let is_comparable = remote.is_some_and(|batch| batch.last_offset >= self.untiered_end);
        if is_comparable || self.predates(local, log, standing) {
            Overlap::Differs
        } else {
            Overlap::Unknown
        }
    }

    /// Whether a local batch at a tiered offset is too recent to be one of this history.
    fn predates(&self, batch: &BatchHeader, log: &LocalLog, standing: Standing) -> bool {
        let latest = self.live_entries(None).map(|entry| entry.max_timestamp).max();

        // Producers choose their timestamps, so the broker's clock must agree, or a crash could fork the log. Only a
        // rollback leaves a cleanly elected replica behind, and its producers may be replaying old records.
        let is_rolled_back = standing == Standing::Unvouched && log.offsets.end < self.end_offset;
        let limit = match latest {
            Some(latest) if is_rolled_back => latest,
            Some(latest) => latest.max(self.written_at),
            None => self.written_at,
        };
        batch.base_offset < self.end_offset && batch.max_timestamp > limit
    }

    /// Whether a log that is behind has records from `uncompared_from` on, the first leader epoch that has served without
    /// a comparison. They were acknowledged after the rollback, whatever their timestamps are.
    #[must_use]
    pub fn is_behind_with_new_records(
        &self,
        log: &LocalLog,
        uncompared_from: Option<LeaderEpoch>,
    ) -> bool {
        log.offsets.end < self.end_offset
            && uncompared_from.is_some_and(|first| log.last_epoch >= Some(first))
    }

    /// Decides between a log and the remote log. Acknowledged records never yield to older ones.
    #[must_use]
    pub fn reconcile(
        &self,
        log: &LocalLog,
        standing: Standing,
        overlap: Overlap,
    ) -> Reconciliation {
        let diverges = self.lineage(log) == Lineage::Diverges;
        let has_other_epoch = diverges && log.offsets.end >= self.end_offset;
        if overlap == Overlap::Differs || has_other_epoch {
            return if self.may_be_older_than(log, standing) {
                Reconciliation::Fork
            } else {
                Reconciliation::Restart
            };
        }

        match standing {
            Standing::Leading if !diverges => Reconciliation::Continue,
            Standing::Leading if overlap == Overlap::Same => Reconciliation::StepDown,
            // It may have acknowledged records since the rollback.
            Standing::Leading => Reconciliation::Fork,
            Standing::Unvouched | Standing::Unclean { .. } => self
                .start_for_leader(log)
                .map_or(Reconciliation::Continue, |_| Reconciliation::Restart),
        }
    }

    /// Whether records of the log that differ from the bucket's may be the newer ones. After an unclean election
    /// they are a deposed leader's, unless no later leader has written the manifest.
    fn may_be_older_than(&self, log: &LocalLog, standing: Standing) -> bool {
        standing != Standing::Unclean { has_peers: true }
            || log.last_epoch >= Some(self.id.leader_epoch)
    }

    /// Splits the remote log after the segment with the record before the `local` offsets. That record left the
    /// disks by a manifest from before the rollback, so both histories have its whole segment. `last_page` is that
    /// of [`Manifest::page_before`] the local start.
    ///
    /// `None` if the local log cannot continue that segment.
    #[must_use]
    pub fn fork(&self, local: &Range<Offset>, last_page: Option<&Page>) -> Option<Histories> {
        let has_common_records = self.start_offset < local.start;
        let mut own = if has_common_records {
            let mut own = self.clone();
            own.truncate(local.start, last_page);
            if own.end_offset == self.end_offset || own.end_offset > local.end {
                return None;
            }
            own
        } else {
            // The other history's retention does not apply to the local records.
            Self {
                id: self.id,
                producer_id_max: self.producer_id_max,
                origins: self.origins.clone(),
                other_histories: self.other_histories.clone(),
                ..Self::new(self.directory(), local.clone())
            }
        };
        own.untiered_end = self.untiered_end.min(local.end);

        let number = self.other_histories.last().map_or(0, |last| last.number).saturating_add(1);
        let (cluster_id, log_name) = self.prefix.rsplit_once('/')?;
        let cluster_id = format!("{cluster_id}.diverged.{number}");
        let fork_offset = if has_common_records { own.end_offset } else { Offset(0) };

        let mut other = self.clone().inherited_by(&format!("{cluster_id}/{log_name}"), &[]);
        other.advance_start(fork_offset, None);
        other.other_histories.clear();
        if other.start_offset >= other.end_offset {
            return Some(Histories { own, other: None });
        }

        own.other_histories.push(OtherHistory {
            number,
            cluster_id,
            manifest_key: other.directory().manifest(other.id),
            start_offset: other.start_offset,
            end_offset: other.end_offset,
            fork_offset,
            last_id: self.id,
            is_discarded: false,
        });
        Some(Histories { own, other: Some(other) })
    }

    /// The latest other history that the operator has not discarded.
    #[must_use]
    pub fn reported_history(&self) -> Option<&OtherHistory> {
        self.other_histories.iter().rfind(|history| !history.is_discarded)
    }

    /// Whether another history may need an object.
    #[must_use]
    pub fn is_in_other_history(&self, key: &ObjectKey<'_>) -> bool {
        self.other_histories.iter().any(|history| {
            let is_needed = match key.kind {
                Kind::Manifest => false,
                // A page may have segments from both sides of the fork.
                Kind::Page => true,
                Kind::Data => key.start_offset >= history.fork_offset,
            };
            is_needed && key.id.writer() <= history.last_id.writer()
        })
    }

    /// Releases the objects of the discarded histories that the log start offset has passed. A missing manifest
    /// alone deletes nothing: a copy of the bucket may have left it out. Returns whether there were any.
    pub fn release_other_histories(&mut self) -> bool {
        let (count, start) = (self.other_histories.len(), self.start_offset);
        self.other_histories.retain(|history| !history.is_discarded || history.end_offset > start);
        self.other_histories.len() < count
    }
}

#[cfg(test)]
mod tests {
    use protocol::Timestamp;

    use super::{Reconciliation::*, Standing::*, *};
    use crate::{
        Verdict,
        batches::tests::batch,
        test_data::{id, manifest, paged},
    };

    const ALONE: Standing = Unclean { has_peers: false };
    const WITH_PEERS: Standing = Unclean { has_peers: true };

    /// A log with only the leader epoch of `manifest(3)` at its end.
    fn log(start: i64, end: i64) -> LocalLog {
        let epoch = Some(LeaderEpoch(4));
        LocalLog {
            offsets: Offset(start)..Offset(end),
            last_epoch: epoch,
            epoch_before_tiered_offset: epoch.filter(|_| (start..end).contains(&29)),
        }
    }

    fn digest(timestamp: i64) -> Option<BatchDigest> {
        BatchDigest::of_each(&batch(29, &[timestamp])).next()
    }

    /// Compares the last batch below offset 30 of a log that ends at `end`, which has this timestamp.
    fn compare(
        manifest: &Manifest,
        (end, standing): (i64, Standing),
        timestamp: i64,
        remote: Option<BatchDigest>,
    ) -> Overlap {
        let bytes = batch(end.min(30) - 1, &[timestamp]);
        let (local, _) = Batches::new(&bytes).next().unwrap().unwrap();
        manifest.overlap(&log(10, end), standing, Some(&local), remote)
    }

    #[test]
    fn batches_with_one_offset_and_epoch_differ_by_their_content() {
        assert_eq!(digest(1).unwrap().last_offset, Offset(29));
        let manifest = manifest(3);
        let overlaps =
            [digest(1), digest(2), None].map(|remote| compare(&manifest, (50, Leading), 1, remote));
        assert_eq!(overlaps, [Overlap::Same, Overlap::Differs, Overlap::Unknown]);
        assert_eq!(manifest.overlap(&log(10, 50), Leading, None, digest(1)), Overlap::Unknown);
    }

    #[test]
    fn only_a_log_that_is_behind_needs_a_download() {
        for untiered_end in [Offset(0), Offset(30)] {
            let mut manifest = Manifest { last_batch: digest(1), untiered_end, ..manifest(3) };
            manifest.advance_start(Offset(12), None);

            assert_eq!(manifest.probe(&log(10, 50), Leading), Probe::Local(digest(1).unwrap()));
            assert_eq!(manifest.probe(&log(30, 50), Leading), Probe::Nothing);
            assert_eq!(manifest.probe(&log(10, 15), Unvouched), Probe::Both(Offset(14)));
            assert_eq!(manifest.probe(&log(10, 15), WITH_PEERS), Probe::Nothing);
            assert_eq!(manifest.probe(&log(10, 10), Unvouched), Probe::Nothing);
            assert_eq!(manifest.probe(&log(0, 12), Unvouched), Probe::Expired(Offset(11)));
        }
    }

    #[test]
    fn batch_from_before_tiering_differs_only_if_it_is_later_than_the_manifest() {
        let manifest =
            Manifest { untiered_end: Offset(35), written_at: Timestamp(5000), ..manifest(3) };
        for end in [15, 50] {
            let overlaps =
                [4000, 6000].map(|time| compare(&manifest, (end, Leading), time, digest(1)));
            assert_eq!(overlaps, [Overlap::Unknown, Overlap::Differs]);
        }
        assert_eq!(compare(&manifest, (50, Leading), 1, digest(1)), Overlap::Same);
    }

    #[test]
    fn batch_at_an_expired_offset_differs_if_it_is_later_than_the_buckets() {
        // The last tiered record has the timestamp 3000.
        let mut manifest = Manifest { written_at: Timestamp(5000), ..manifest(3) };
        manifest.advance_start(Offset(20), None);
        let differs = |standing| {
            [2000, 4000, 6000]
                .map(|time| compare(&manifest, (15, standing), time, None) == Overlap::Differs)
        };

        assert_eq!(differs(Unvouched), [false, true, true]);
        assert_eq!(differs(ALONE), [false, false, true]);
    }

    #[test]
    fn records_are_new_only_from_the_first_uncompared_epoch_on() {
        let is_new = |end, first: Option<i32>| {
            manifest(3).is_behind_with_new_records(&log(10, end), first.map(LeaderEpoch))
        };

        let firsts = [None, Some(3), Some(4), Some(5)];
        assert_eq!(firsts.map(|first| is_new(15, first)), [false, true, true, false]);
        assert!(!is_new(30, Some(4)), "a log that reaches the tiered offset stays anyway");
    }

    #[test]
    fn log_that_is_only_behind_continues_after_the_bucket() {
        let manifest = manifest(3);
        let decide = |standing, overlap| manifest.reconcile(&log(10, 15), standing, overlap);

        assert_eq!(decide(Unvouched, Overlap::Same), Restart);
        assert_eq!(decide(Unvouched, Overlap::Unknown), Restart);
        assert_eq!(decide(Leading, Overlap::Same), StepDown);
        assert_eq!(decide(Leading, Overlap::Unknown), Fork);
        assert_eq!(manifest.reconcile(&log(10, 30), Unvouched, Overlap::Same), Continue);
    }

    #[test]
    fn different_records_stay_unless_they_are_a_deposed_leaders() {
        let manifest = manifest(3);
        for log in [log(10, 15), log(10, 50)] {
            for standing in [Leading, Unvouched, ALONE] {
                assert_eq!(manifest.reconcile(&log, standing, Overlap::Differs), Fork);
            }

            assert_eq!(manifest.reconcile(&log, WITH_PEERS, Overlap::Differs), Restart);
            let later = LocalLog { last_epoch: Some(manifest.id.leader_epoch), ..log };
            assert_eq!(manifest.reconcile(&later, WITH_PEERS, Overlap::Differs), Fork);
        }
    }

    #[test]
    fn fork_within_a_page_keeps_both_histories() {
        let (manifest, pages) = paged(9, 4);
        let local = Offset(55)..Offset(99);
        let Histories { mut own, other } = manifest.fork(&local, Some(&pages[1])).unwrap();
        let other = other.unwrap();

        assert_eq!((own.end_offset, own.pages.len(), own.segments.len()), (Offset(60), 1, 2));
        assert_eq!((other.start_offset, other.end_offset), (Offset(60), Offset(90)));
        assert_eq!(other.prefix, "old.diverged.1/t");
        assert_eq!(other.directory_of(&other.segments[0]), manifest.directory());

        own.id = id(6, 0);
        let directory = manifest.directory();
        for (key, verdict) in [
            (directory.aux(Offset(50), id(5, 5)), Verdict::InUse),
            (directory.aux(Offset(60), id(5, 6)), Verdict::Foreign),
            (directory.page(Offset(40), pages[1].id), Verdict::Foreign),
            (directory.aux(Offset(60), id(6, 0)), Verdict::Obsolete),
            (directory.manifest(manifest.id), Verdict::Obsolete),
        ] {
            assert_eq!(own.verdict(&key), verdict, "{key}");
        }
    }

    #[test]
    fn fork_undoes_the_other_historys_retention() {
        let mut manifest = manifest(3);
        manifest.advance_start(Offset(25), None);
        let own = manifest.fork(&(Offset(10)..Offset(18)), None).unwrap().own;

        assert_eq!((own.start_offset, own.end_offset), (Offset(10), Offset(10)));
        let key = manifest.directory().aux(Offset(20), id(5, 2));
        assert_eq!(own.verdict(&key), Verdict::Foreign);
    }

    #[test]
    fn fork_needs_a_common_segment_that_the_log_continues() {
        assert_eq!(manifest(3).fork(&(Offset(25)..Offset(50)), None), None);
        assert_eq!(manifest(3).fork(&(Offset(12)..Offset(15)), None), None);
    }

    #[test]
    fn other_history_is_released_once_it_is_discarded_and_expired() {
        let mut own = manifest(3).fork(&(Offset(10)..Offset(50)), None).unwrap().own;
        let mut expired = own.clone();
        expired.advance_start(Offset(30), None);
        assert!(!expired.release_other_histories());
        assert_eq!(expired.reported_history().unwrap().cluster_id, "old.diverged.1");

        own.other_histories[0].is_discarded = true;
        assert_eq!((own.release_other_histories(), own.reported_history()), (false, None));
        own.advance_start(Offset(30), None);
        assert!(own.release_other_histories());
    }
}
