//! The lifecycle of a replica: its phase, its pending assignment, and the operations that may run
//! now.
//!
//! [`Replica::admit`] is the only place that decides whether the log may be used.
//! `docs/internals/partition.md` shows the transitions and the locks.

use std::time::Duration;

use protocol::{ErrorCode, LeaderEpoch, bug, sometimes};
use tiering::Standing;

use super::{Assigned, Assignment, Replica, Role};
use crate::{ServedBy, Tier};

/// The state of a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Ready,
    /// The next segment is being created.
    Rolling,
    /// The log's copy in another log directory is taking its place.
    Switching,
    /// A working copy of the log is being truncated, so the files may not match the offsets.
    Truncating,
    /// A working copy of the log is replaying the producer state, after a repair.
    Replaying,
    /// A storage error or a panic has left the files to the recovery of the next start.
    Failed,
    /// The log is closed or deleted. Its file names may belong to another log.
    Closed,
}

/// A use of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Accepting a produce request for validation.
    Produce,
    /// Giving offsets to a batch or a marker of this cluster.
    AppendLocal,
    /// Accepting the batches of a mirror's source.
    AppendMirrored,
    /// Sending a follower's fetch, or applying its response.
    Replicate,
    /// Writing local, mirrored or replicated batches to the active segment.
    Write,
    /// Serving Fetch or ListOffsets.
    Read(ServedBy),
    DeleteRecords,
    /// Copying segments to the bucket, and local retention.
    Upload,
    /// Relying on the log's end: for an election, a checkpoint, an acknowledgement or a peer's
    /// repair.
    Inspect,
    /// Starting a round of compaction.
    Clean,
    /// A sync, retention, a check, or a step of a compaction, repair or move.
    Maintain,
    /// Reporting the offsets or the producers.
    Describe,
    Roll,
    Switch,
    Truncate,
    Replay,
    Close,
    Delete,
}

/// The reason why an operation does not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The replica or the operation has failed.
    Failed,
    Closed,
    /// A job blocks the operation, and will end by itself.
    Busy,
    NotLeader,
    /// The topic is a mirror that has not stopped.
    ReadOnly,
    /// The leader has markers to append first. A producer's batch would join the transaction that
    /// one of them ends.
    MissingMarkers,
    /// There is nothing to do, or the state has changed since the operation was requested.
    Obsolete,
    /// Records would be dropped that are uncommitted, or that this replica must keep.
    MustKeep,
    /// The leader lacks the committed records from this offset on, and no election or recovery
    /// explains that.
    Committed(protocol::Offset),
    /// The leader's response does not show where the logs diverge.
    UnknownDivergence,
}

impl From<Refusal> for ErrorCode {
    fn from(refusal: Refusal) -> Self {
        use Refusal::*;
        match refusal {
            Failed => Self::KafkaStorageError,
            Closed | NotLeader | MissingMarkers | Obsolete => Self::NotLeaderOrFollower,
            Busy => Self::ReplicaNotAvailable,
            ReadOnly => Self::PolicyViolation,
            MustKeep | Committed(_) | UnknownDivergence => Self::OffsetOutOfRange,
        }
    }
}

/// A reason that holds the pending assignment back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The log has lost its end, and the metadata does not show that yet. As a leader that counts
    /// as complete, the replica would make the others truncate their copies.
    UnreportedLoss,
    /// The log has intact batches after a torn write. Its repair or its truncation decides where it
    /// ends.
    UndecidedTail,
    /// A working copy will replace the log. A leader's epoch must start at the end of that one.
    WorkingCopy,
    /// After an unclean election, or one in which no peer vouches for the log, that is not yet known
    /// to continue the remote log.
    Manifest,
}

/// The result of [`Replica::update_role`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleChange {
    /// The replica is elected, and has no role until it has compared its log with the bucket.
    Resigned,
    /// The pending assignment was applied. The fields are the previous assignment and the result.
    Assigned(Option<Assignment>, Assigned),
}

/// Only an online replica has a job or a pending assignment. The holds are computed, not stored, so
/// none outlasts its cause.
#[derive(Clone, Debug)]
pub(super) enum Lifecycle {
    Online { job: Option<Job>, pending: Option<Box<Assignment>>, is_moving: bool },
    Failed,
    Closed,
}

/// The operations that have a phase of their own.
#[derive(Clone, Copy, Debug)]
pub(super) enum Job {
    Roll,
    Switch,
    Truncate,
    Replay,
}

impl Default for Lifecycle {
    fn default() -> Self {
        Self::Online { job: None, pending: None, is_moving: false }
    }
}

impl Operation {
    fn job(self) -> Option<Job> {
        match self {
            Self::Roll => Some(Job::Roll),
            Self::Switch => Some(Job::Switch),
            Self::Truncate => Some(Job::Truncate),
            Self::Replay => Some(Job::Replay),
            _ => None,
        }
    }
}

impl Replica {
    /// Decides whether an operation may run now: first by the phase, then by the role.
    #[inline]
    pub fn admit(&self, operation: Operation) -> Result<(), Refusal> {
        self.admit_in_phase(operation)?;
        self.admit_in_role(operation)
    }

    #[inline]
    fn admit_in_phase(&self, operation: Operation) -> Result<(), Refusal> {
        use {Operation::*, Phase::*};
        match (self.phase(), operation) {
            (Ready, _) | (_, Delete) => Ok(()),
            (Failed, _) => Err(Refusal::Failed),
            (Closed, _) => Err(Refusal::Closed),

            // In all other phases a job is running. Writes, other jobs and closing wait for it.
            (_, Write | Roll | Switch | Truncate | Replay | Close) => Err(Refusal::Busy),
            // These rely on a log that its working copy is about to replace.
            (Truncating | Replaying, Replicate | Upload | Inspect) => Err(Refusal::Busy),
            _ => Ok(()),
        }
    }

    /// The first matching arm decides, so their order sets the precedence of the refusals.
    #[inline]
    fn admit_in_role(&self, operation: Operation) -> Result<(), Refusal> {
        use Operation::*;
        let is_leader = matches!(self.role, Role::Leader(_));
        match operation {
            Read(ServedBy::AnyReplica) => Ok(()),
            Read(ServedBy::InSyncReplica) if self.is_in_sync_follower() => Ok(()),
            Produce | AppendLocal | AppendMirrored | Read(_) | DeleteRecords | Upload
                if !is_leader =>
            {
                Err(Refusal::NotLeader)
            }
            Replicate | Truncate if is_leader => Err(Refusal::Obsolete),

            // The log's end is in doubt, or the leader lacks committed records that this log has.
            Replicate | Switch if self.damage.is_undecided() => Err(Refusal::Busy),
            Replicate if self.damage.refuses_leader() => Err(Refusal::Busy),

            // This leader has probably been replaced, so its clients should look for the new one.
            Produce if self.is_cut_off() => Err(Refusal::NotLeader),

            // A mirror accepts only copied batches until it stops, and only local ones afterwards.
            AppendLocal | DeleteRecords if self.is_read_only() => Err(Refusal::ReadOnly),
            AppendMirrored if !self.is_read_only() => Err(Refusal::Obsolete),

            AppendLocal if self.transaction_to_abort().is_some() => Err(Refusal::MissingMarkers),
            Produce if self.tier().is_some_and(Tier::has_lost_markers) => {
                Err(Refusal::MissingMarkers)
            }

            // As in Kafka. Each round would make the copy in the other log directory start again.
            Clean if matches!(self.lifecycle, Lifecycle::Online { is_moving: true, .. }) => {
                Err(Refusal::Busy)
            }
            _ => Ok(()),
        }
    }

    /// Whether this follower may serve consumers (KIP-392). Any other follower may be far behind,
    /// or hold records that an unclean election has lost.
    fn is_in_sync_follower(&self) -> bool {
        matches!(self.role, Role::Follower { leader: Some(_) })
            && self.is_in_isr()
            && !self.has_working_copy()
    }

    #[inline]
    pub fn phase(&self) -> Phase {
        match self.lifecycle {
            Lifecycle::Online { job: None, .. } => Phase::Ready,
            Lifecycle::Online { job: Some(Job::Roll), .. } => Phase::Rolling,
            Lifecycle::Online { job: Some(Job::Switch), .. } => Phase::Switching,
            Lifecycle::Online { job: Some(Job::Truncate), .. } => Phase::Truncating,
            Lifecycle::Online { job: Some(Job::Replay), .. } => Phase::Replaying,
            Lifecycle::Failed => Phase::Failed,
            Lifecycle::Closed => Phase::Closed,
        }
    }

    /// Whether the replica has neither failed nor been closed.
    #[inline]
    pub fn is_online(&self) -> bool {
        matches!(self.lifecycle, Lifecycle::Online { .. })
    }

    /// Whether a working copy is about to replace the log.
    pub fn has_working_copy(&self) -> bool {
        matches!(self.phase(), Phase::Truncating | Phase::Replaying)
    }

    /// Enters the phase of an admitted operation, if it has one.
    pub fn begin(&mut self, operation: Operation) {
        if let Lifecycle::Online { job, .. } = &mut self.lifecycle
            && let Some(next) = operation.job()
        {
            let running = job.replace(next);
            assert!(running.is_none(), "{operation:?} overlaps another job");
        }
    }

    /// Leaves the operation's phase. Refuses its result if the replica has gone offline meanwhile.
    pub fn finish(&mut self, operation: Operation) -> Result<(), Refusal> {
        if let Lifecycle::Online { job, .. } = &mut self.lifecycle
            && operation.job().is_some()
        {
            *job = None;
        }

        match operation {
            // A later deletion must find the directory that a switch has moved the files to.
            Operation::Switch | Operation::Close | Operation::Delete => Ok(()),
            _ => self.admit(Operation::Maintain),
        }
    }

    /// Sets whether the log is being copied to another log directory.
    pub fn set_moving(&mut self, moves: bool) {
        if let Lifecycle::Online { is_moving, .. } = &mut self.lifecycle {
            *is_moving = moves;
        }
    }

    /// Takes the replica offline after a disk failure or an inconsistency, until it is reopened.
    pub fn fail(&mut self) {
        if self.is_online() {
            self.lifecycle = Lifecycle::Failed;
            self.resign();
            self.update_tier_term();
        }
    }

    /// Takes the replica out of use, before its log is closed or deleted.
    pub fn close(&mut self) {
        self.lifecycle = Lifecycle::Closed;
        self.tier = None;
        self.resign();
    }

    /// Makes an assignment the pending one, unless a newer one is known.
    pub(super) fn receive(&mut self, assignment: Assignment) {
        let latest = self.pending().or_else(|| self.assignment());
        let known_epoch = latest.map(|latest| latest.partition_epoch);
        sometimes!("an assignment arrives during a truncation", self.has_working_copy());

        if let Lifecycle::Online { pending, .. } = &mut self.lifecycle
            && Some(assignment.partition_epoch) > known_epoch
        {
            *pending = Some(Box::new(assignment));
        }
    }

    /// The latest assignment, if it is not applied yet.
    pub fn pending(&self) -> Option<&Assignment> {
        let Lifecycle::Online { pending, .. } = &self.lifecycle else { return None };
        pending.as_deref()
    }

    /// The reasons why no assignment can be applied now.
    pub fn holds(&self) -> impl Iterator<Item = Hold> + use<> {
        let lacks_manifest = self
            .elected_in()
            .zip(self.tier())
            .is_some_and(|(epoch, tier)| !tier.may_lead_in(epoch));

        let holds = [
            self.damage.is_unreported().then_some(Hold::UnreportedLoss),
            self.damage.is_undecided().then_some(Hold::UndecidedTail),
            self.has_working_copy().then_some(Hold::WorkingCopy),
            (lacks_manifest && !bug!(UncleanLeaderIgnoresManifest)).then_some(Hold::Manifest),
        ];
        holds.into_iter().flatten()
    }

    /// The leader epoch of the pending assignment, if it elects this tiered replica, which must
    /// first compare its log with the bucket.
    pub fn elected_in(&self) -> Option<LeaderEpoch> {
        let pending = self.pending().filter(|pending| pending.leader == self.local)?;
        // A partition in its first leader epoch is new, so it has no earlier state.
        let may_be_rolled_back = !self.is_vouched_for
            && pending.leader_epoch > LeaderEpoch(0)
            && self.tier().is_some_and(Tier::has_store)
            && !bug!(RolledBackLogYieldsToBucket);
        if !pending.is_recovering && !may_be_rolled_back {
            return None;
        }

        let may_load_manifest =
            self.tier.is_some() && !self.damage.is_unreported() && !self.damage.is_undecided();
        let epoch = pending.leader_epoch;
        (may_load_manifest && !self.leads_in(epoch)).then_some(epoch)
    }

    /// The state in which a replica with a term compares its log with the bucket.
    pub fn standing(&self) -> Standing {
        match self.pending().filter(|_| self.elected_in().is_some()) {
            None => Standing::Leading,
            Some(pending) if pending.is_recovering => {
                Standing::Unclean { has_peers: pending.replicas.len() > 1 }
            }
            Some(_) => Standing::Unvouched,
        }
    }

    /// Makes a leader that is behind the bucket wait for another comparison in its next leader
    /// epoch. The caller runs [`Replica::update_role`] next.
    pub fn doubt_log(&mut self) {
        self.is_vouched_for = false;
    }

    /// Applies the pending assignment, unless it is held. `now` is monotonic time, with the same
    /// origin in all calls.
    pub fn update_role(&mut self, now: Duration) -> Option<RoleChange> {
        let is_held = self.holds().next().is_some();
        let applicable = if is_held { None } else { self.take_pending() };

        let change = if let Some(assignment) = applicable {
            let previous = self.assignment.take();
            let assigned = self.assign(&assignment, now);
            Some(RoleChange::Assigned(previous, assigned))
        } else if self.elected_in().is_some() {
            // The election has ended the previous role, although the new one cannot start yet.
            sometimes!("an elected replica waits for its manifest");
            self.resign();
            Some(RoleChange::Resigned)
        } else {
            None
        };

        self.update_tier_term();
        change
    }

    fn take_pending(&mut self) -> Option<Box<Assignment>> {
        let Lifecycle::Online { pending, .. } = &mut self.lifecycle else { return None };
        pending.take()
    }

    /// Keeps the tier's term in step with the role. An elected replica has a term before it leads,
    /// because it must load its manifest first.
    fn update_tier_term(&mut self) {
        let epoch = if self.leader().is_ok() { Some(self.leader_epoch) } else { self.elected_in() };
        if let Some(tier) = &mut self.tier {
            tier.set_leader_epoch(epoch);
        }
    }
}
