//! The state of a tiered replica: its remote log as the leader knows it, and a follower's restart
//! at its end.

use std::{sync::Arc, time::Duration};

use metadata::record::RemoteLogRecord;
use protocol::{LeaderEpoch, Offset, bug};
use tiering::{Manifest, OtherHistory};

use crate::LogOffsets;

/// How long the status shows an object that a read has found missing or damaged.
const READ_FAILURE_AGE_MAX: Duration = Duration::from_secs(120);

const NO_STORE: &str = "the topic is tiered, but this broker has no object store; set \
                        remote.log.storage.system.enable and ottla.remote.storage.url";

/// The tiered storage state of one replica.
#[derive(Clone, Debug)]
pub struct Tier {
    log: Arc<RemoteLogRecord>,
    has_store: bool,
    /// The partition's log start offset. It may be too low, until this replica has loaded the
    /// manifest.
    log_start_offset: Offset,
    restart: Restart,
    /// Set while this replica leads, or is elected.
    leadership: Option<Leadership>,
}

/// A follower's restart at the tiered offset, for which it reads a producer snapshot from the
/// bucket.
#[derive(Clone, Copy, Debug)]
enum Restart {
    Idle,
    Running,
    Failed,
    Retrying,
}

/// The state that ends with a leader epoch.
#[derive(Clone, Debug, Default)]
struct Leadership {
    leader_epoch: LeaderEpoch,
    /// The manifest that reads use.
    manifest: Option<Arc<Manifest>>,
    /// Whether `manifest` is this leader's own, and confirmed.
    is_confirmed: bool,
    /// The log start offset in the bucket, from which a restore would start.
    confirmed_start: Option<Offset>,
    /// The highest offset of a DeleteRecords request.
    requested_start: Offset,
    has_lost_markers: bool,
    is_log_intact: bool,
    bytes: u64,
    segments: u64,
    problem: Option<String>,
    read_failure: Option<ReadFailure>,
}

/// The latest read that found an object missing or damaged.
#[derive(Clone, Debug)]
struct ReadFailure {
    at: Duration,
    error: String,
}

/// One leader epoch of one remote log. A task changes the replica only while its term lasts.
#[derive(Clone, Debug)]
pub struct Term {
    pub log: Arc<RemoteLogRecord>,
    pub leader_epoch: LeaderEpoch,
}

/// A report of the leader's task.
#[derive(Clone, Debug)]
pub enum TierUpdate {
    /// The manifest in the bucket, which the local log continues.
    Loaded(Arc<Manifest>),
    /// A manifest of this term, which every later leader will find.
    Confirmed(Arc<Manifest>),
    /// The same manifest, with a log start offset that only the controller has recorded.
    Expired(Arc<Manifest>),
    /// The elected replica has lost nothing since it last led, or was elected cleanly and is not
    /// known to be behind the bucket. So it need not wait for a confirmed manifest.
    LogIsIntact,
    /// Whether the bucket has the outcome of transactions whose markers the local log lacks.
    LostMarkers(bool),
    Size {
        bytes: u64,
        segments: u64,
    },
    /// The reason why the task is not making progress.
    Problem(Option<String>),
}

/// A leader's view of its remote log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TierStatus {
    pub log_start_offset: Offset,
    /// The offset after the last copied record; `None` until the manifest is loaded.
    pub tiered_offset: Option<Offset>,
    pub remote_bytes: u64,
    pub remote_segments: u64,
    /// The segments that are due for a copy.
    pub lag_bytes: u64,
    pub lag_segments: u64,
    /// Whether the bucket keeps other records at some of the partition's offsets.
    pub has_other_history: bool,
    pub problem: Option<String>,
}

impl Tier {
    pub(crate) fn new(log: &Arc<RemoteLogRecord>) -> Self {
        Self {
            log: Arc::clone(log),
            has_store: false,
            log_start_offset: Offset(0),
            restart: Restart::Idle,
            leadership: None,
        }
    }

    pub fn log(&self) -> &RemoteLogRecord {
        &self.log
    }

    pub fn log_start_offset(&self) -> Offset {
        self.log_start_offset
    }

    /// Notes that the broker has an object store. Returns whether that is new.
    pub fn attach_store(&mut self) -> bool {
        let is_new = !self.has_store;
        self.has_store = true;
        is_new
    }

    pub(crate) fn has_store(&self) -> bool {
        self.has_store
    }

    /// The leader epoch in which this replica leads, or is elected.
    pub fn leader_epoch(&self) -> Option<LeaderEpoch> {
        self.leadership.as_ref().map(|leadership| leadership.leader_epoch)
    }

    /// Starts or ends a term. A change of the epoch drops the state of the previous term.
    pub(crate) fn set_leader_epoch(&mut self, epoch: Option<LeaderEpoch>) {
        if epoch != self.leader_epoch() {
            self.leadership =
                epoch.map(|leader_epoch| Leadership { leader_epoch, ..Default::default() });
        }
    }

    pub fn term(&self) -> Option<Term> {
        Some(Term { log: Arc::clone(&self.log), leader_epoch: self.leader_epoch()? })
    }

    pub(crate) fn is_in(&self, term: &Term) -> bool {
        self.log.generation == term.log.generation && self.leader_epoch() == Some(term.leader_epoch)
    }

    /// Applies a report of the leader's task, unless its term has ended.
    pub fn update(&mut self, term: &Term, update: TierUpdate) {
        if !self.is_in(term) {
            return;
        }
        let Some(leadership) = &mut self.leadership else { return };

        match update {
            TierUpdate::Loaded(manifest) => {
                leadership.manifest = Some(manifest);
                leadership.is_confirmed = false;
            }
            TierUpdate::Confirmed(manifest) => {
                assert_eq!(
                    manifest.id.leader_epoch, term.leader_epoch,
                    "another leader's manifest"
                );
                leadership.confirmed_start = Some(manifest.start_offset);
                leadership.manifest = Some(manifest);
                leadership.is_confirmed = true;
            }
            // `confirmed_start` stays, because a restore would still find the expired records.
            TierUpdate::Expired(manifest) => {
                if leadership.is_confirmed && bug!(DeleteRecordsTrustsRecordedStart) {
                    leadership.confirmed_start = Some(manifest.start_offset);
                }
                leadership.manifest = Some(manifest);
                leadership.is_confirmed = leadership.confirmed_start.is_some();
            }
            TierUpdate::LogIsIntact => leadership.is_log_intact = true,
            TierUpdate::LostMarkers(has_any) => leadership.has_lost_markers = has_any,
            TierUpdate::Size { bytes, segments } => {
                leadership.bytes = bytes;
                leadership.segments = segments;
            }
            TierUpdate::Problem(problem) => leadership.problem = problem,
        }

        // The log start offset is kept outside `leadership`, so that it outlasts the term.
        if let Some(manifest) = &leadership.manifest {
            self.log_start_offset = manifest.start_offset;
        }
    }

    /// The manifest that reads use.
    pub fn manifest(&self) -> Option<&Arc<Manifest>> {
        self.leadership.as_ref()?.manifest.as_ref()
    }

    /// The manifest, if it is this leader's own, and confirmed.
    pub(crate) fn confirmed(&self) -> Option<&Manifest> {
        let leadership = self.leadership.as_ref()?;
        if leadership.is_confirmed { leadership.manifest.as_deref() } else { None }
    }

    /// Whether the log of the replica elected in `epoch` is known to continue the remote log.
    pub(crate) fn may_lead_in(&self, epoch: LeaderEpoch) -> bool {
        let Some(leadership) = &self.leadership else { return false };
        leadership.leader_epoch == epoch && (leadership.is_log_intact || self.confirmed().is_some())
    }

    pub(crate) fn has_lost_markers(&self) -> bool {
        self.leadership.as_ref().is_some_and(|leadership| leadership.has_lost_markers)
    }

    pub(crate) fn problem(&self) -> Option<&str> {
        if self.has_store { self.leadership.as_ref()?.problem.as_deref() } else { Some(NO_STORE) }
    }

    /// The bucket's part in the low watermark: DeleteRecords completes only with a confirmed
    /// manifest.
    pub(crate) fn low_watermark(&self) -> Option<Offset> {
        if bug!(DeleteRecordsSkipsManifest) {
            return None;
        }

        let confirmed_start =
            self.leadership.as_ref().and_then(|leadership| leadership.confirmed_start);
        Some(confirmed_start.unwrap_or(Offset(-1)))
    }

    /// The offset to which the leader's task must move the manifest's start.
    pub fn requested_start(&self) -> Offset {
        self.leadership.as_ref().map(|leadership| leadership.requested_start).unwrap_or_default()
    }

    /// Raises [`Tier::requested_start`] to `offset`. Returns whether it was lower.
    pub fn request_start(&mut self, offset: Offset) -> bool {
        let Some(leadership) = &mut self.leadership else { return false };

        let is_raised = leadership.requested_start < offset;
        if is_raised {
            leadership.requested_start = offset;
        }
        is_raised
    }

    /// Records that an object of `manifest` is missing or damaged, and returns whether the error is
    /// new. `None` if the object may have expired since.
    pub fn read_failed(&mut self, manifest: &Manifest, error: &str, now: Duration) -> Option<bool> {
        if self.manifest()?.start_offset != manifest.start_offset {
            return None;
        }

        let failure = ReadFailure { at: now, error: error.to_owned() };
        let previous = self.leadership.as_mut()?.read_failure.replace(failure);
        Some(previous.is_none_or(|previous| previous.error != error))
    }

    /// The status without its lag. `None` outside a term.
    pub fn status(&self, now: Duration) -> Option<TierStatus> {
        let leadership = self.leadership.as_ref()?;
        let recent_read_error = leadership
            .read_failure
            .as_ref()
            .filter(|failure| now < failure.at + READ_FAILURE_AGE_MAX)
            .map(|failure| failure.error.as_str());
        let problem = self.problem().or(recent_read_error).map(str::to_owned);
        let other_history = self.manifest().and_then(|manifest| manifest.reported_history());

        Some(TierStatus {
            log_start_offset: self.log_start_offset,
            tiered_offset: self.manifest().map(|manifest| manifest.end_offset),
            remote_bytes: leadership.bytes,
            remote_segments: leadership.segments,
            lag_bytes: 0,
            lag_segments: 0,
            has_other_history: other_history.is_some(),
            problem: problem.or_else(|| other_history.map(describe_other_history)),
        })
    }

    /// Starts a follower's restart. Returns false if one is running, or there is no store.
    pub fn begin_restart(&mut self) -> bool {
        self.restart = match self.restart {
            Restart::Running | Restart::Retrying => return false,
            _ if !self.has_store => Restart::Failed,
            Restart::Idle => Restart::Running,
            Restart::Failed => Restart::Retrying,
        };
        self.has_store
    }

    pub fn finish_restart(&mut self, has_succeeded: bool) {
        self.restart = if has_succeeded { Restart::Idle } else { Restart::Failed };
    }

    /// The log start offset for a follower's fetch. After a failed restart a new log sends -1, and
    /// so copies the leader's local log if that is whole.
    pub fn fetch_start_offset(&self, log: LogOffsets) -> Offset {
        match self.restart {
            Restart::Failed | Restart::Retrying if log.log_end_offset == Offset(0) => Offset(-1),
            _ => log.log_start_offset,
        }
    }
}

fn describe_other_history(history: &OtherHistory) -> String {
    let OtherHistory { cluster_id, manifest_key, start_offset, end_offset, .. } = history;
    format!(
        "the disks were rolled back, and the bucket keeps other records at offsets {start_offset} \
         to {end_offset}; read them in a new cluster with `ottla restore --from {cluster_id}`, and \
         then delete the object {manifest_key} to end this report"
    )
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn manifest(term: &Term, start: i64) -> Arc<Manifest> {
        let mut manifest = Manifest { start_offset: Offset(start), ..Manifest::default() };
        manifest.id.leader_epoch = term.leader_epoch;
        Arc::new(manifest)
    }

    fn leading() -> (Tier, Term) {
        let mut tier = Tier::new(&Arc::default());
        tier.attach_store();
        tier.set_leader_epoch(Some(LeaderEpoch(1)));
        let term = tier.term().unwrap();
        tier.update(&term, TierUpdate::Confirmed(manifest(&term, 5)));
        (tier, term)
    }

    #[test]
    fn only_the_log_start_offset_outlasts_a_term() {
        let (mut tier, term) = leading();
        assert_eq!([8, 7].map(|it| tier.request_start(Offset(it))), [true, false]);
        assert_eq!((tier.low_watermark(), tier.requested_start()), (Some(Offset(5)), Offset(8)));
        tier.update(&term, TierUpdate::Expired(manifest(&term, 6)));
        assert_eq!(tier.low_watermark(), Some(Offset(5)), "a restore would still return offset 5");
        tier.set_leader_epoch(Some(LeaderEpoch(2)));
        tier.update(&term, TierUpdate::Confirmed(manifest(&term, 8)));
        assert_eq!((tier.low_watermark(), tier.log_start_offset()), (Some(Offset(-1)), Offset(6)));
        assert!(tier.requested_start() <= Offset(0));
    }

    #[test]
    fn unreadable_object_is_a_problem_for_a_time_unless_it_may_have_expired() {
        let ((mut tier, term), now) = (leading(), Duration::ZERO);
        let is_new = [4, 5, 5].map(|start| tier.read_failed(&manifest(&term, start), "gone", now));
        assert_eq!(is_new, [None, Some(true), Some(false)]);
        let problems = [now, READ_FAILURE_AGE_MAX].map(|at| tier.status(at).unwrap().problem);
        assert_eq!(problems, [Some("gone".to_owned()), None]);
    }

    #[test]
    fn new_follower_requests_the_local_log_until_a_restart_succeeds() {
        let (mut tier, log) = (leading().0, LogOffsets::default());
        for (has_succeeded, start_meanwhile) in [(false, 0), (true, -1), (true, 0)] {
            assert_eq!([(); 2].map(|()| tier.begin_restart()), [true, false]);
            assert_eq!(tier.fetch_start_offset(log), Offset(start_meanwhile));
            tier.finish_restart(has_succeeded);
        }
    }
}
