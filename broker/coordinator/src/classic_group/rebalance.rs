//! The rebalance state machine, which takes a group from one generation to the next.
//!
//! ```text
//! Empty ──────> PreparingRebalance ──────> CompletingRebalance ──────> Stable
//!   ^  joins      │   ^     all have joined    │   the leader's         │
//!   └─────────────┘   │     or timeout         │   assignment is        │
//!     no member left  └────────────────────────┴── committed ───────────┘
//!                          a member joins or leaves
//! ```

use std::time::Duration;

use bytes::Bytes;
use protocol::{ErrorCode, GenerationId, MemberId, sometimes};

use super::{
    ClassicGroup, Member,
    member::{PendingRequest, timeout},
    static_member::StaticMemberReplacement,
};
use crate::{Cause, GroupEvent, RequestId, effects::EffectsBuilder, group::Group};

/// The group's state, with Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The group has no members.
    Empty,
    /// Members must rejoin; their JoinGroup responses wait until all have.
    PreparingRebalance {
        /// Dynamic members that haven't rejoined by then are removed.
        deadline: Duration,
        /// Set for the first rebalance of an empty group. Each new member extends the initial
        /// delay, up to this time.
        initial_deadline_max: Option<Duration>,
    },
    /// The members have their generation; their SyncGroup responses wait for the leader's
    /// assignment.
    CompletingRebalance {
        /// The leader's SyncGroup, once it has arrived and while its record is uncommitted.
        assigned_by: Option<RequestId>,
    },
    /// The assignment is committed.
    Stable,
}

/// A state change that completes when the group's record is committed, or is undone if the append
/// fails.
#[derive(Clone, Debug)]
pub(crate) enum PendingChange {
    /// The group is new, or replaces an empty consumer group.
    Creation { before: Option<Box<Group>> },
    /// The leader's assignment, to be sent to the members.
    Assignment { request_id: RequestId },
    /// A static member continues under a new member id.
    StaticRejoin(Box<StaticMemberReplacement>),
}

/// The minimum wait for a member that can become leader, even if the rebalance timeouts are zero.
const LEADER_WAIT_MIN: Duration = Duration::from_millis(500);

impl ClassicGroup {
    /// Starts or continues a rebalance after a membership change.
    pub(super) fn rebalance(&mut self, cause: Cause, effects: &mut EffectsBuilder) {
        match self.state {
            State::PreparingRebalance { .. } => self.maybe_complete_join(effects),
            _ => self.prepare_rebalance(cause, effects),
        }
    }

    /// Enters PreparingRebalance, in which all members must rejoin.
    pub(super) fn prepare_rebalance(&mut self, cause: Cause, effects: &mut EffectsBuilder) {
        let (group, generation) = (self.id.clone(), self.generation_id.0);
        effects.events.push(GroupEvent::RebalanceStarted {
            group_type: "classic",
            group,
            generation,
            cause,
        });
        if let State::CompletingRebalance { .. } = self.state {
            self.reset_assignment(ErrorCode::RebalanceInProgress, effects);
        }
        self.sync_deadline = None;
        let now = effects.now.elapsed;
        let rebalance_deadline = now + self.rebalance_timeout();
        if self.is_empty() {
            let deadline = now + effects.config.initial_rebalance_delay;
            let initial_deadline_max = Some(rebalance_deadline.max(deadline));
            self.transition_to(
                State::PreparingRebalance { deadline, initial_deadline_max },
                effects,
            );
        } else {
            let deadline = rebalance_deadline;
            self.transition_to(
                State::PreparingRebalance { deadline, initial_deadline_max: None },
                effects,
            );
            self.maybe_complete_join(effects);
        }
    }

    /// Completes the join phase once every member has rejoined. An initial rebalance always waits
    /// for its delay, since consumers tend to start together.
    pub(super) fn maybe_complete_join(&mut self, effects: &mut EffectsBuilder) {
        let is_initial =
            !matches!(self.state, State::PreparingRebalance { initial_deadline_max: None, .. });
        let have_all_joined = self.members.joining() == self.members.len();
        if !is_initial && have_all_joined && self.pending_members.joining() == 0 {
            self.complete_join(effects);
        }
    }

    /// Restarts `group.initial.rebalance.delay.ms` when a new member joins. Kafka instead checks
    /// for new members when the delay ends, and then waits for a whole further period.
    pub(super) fn extend_initial_delay(&mut self, effects: &EffectsBuilder) {
        if let State::PreparingRebalance { deadline, initial_deadline_max: Some(deadline_max) } =
            &mut self.state
        {
            *deadline =
                (*deadline_max).min(effects.now.elapsed + effects.config.initial_rebalance_delay);
        }
    }

    /// Starts the next generation with the members that have rejoined.
    pub(super) fn complete_join(&mut self, effects: &mut EffectsBuilder) {
        // KIP-345: a static member stays in the group until its session expires.
        let is_absent = |member: &Member| !member.is_joining() && !member.is_static();
        let reason = "a member did not rejoin within the rebalance timeout";
        self.remove_members_if(is_absent, reason, effects);
        if !self.members.is_empty() && !self.elect_leader() {
            let deadline = effects.now.elapsed + self.rebalance_timeout().max(LEADER_WAIT_MIN);
            self.state = State::PreparingRebalance { deadline, initial_deadline_max: None };
            return;
        }
        self.generation_id = GenerationId(self.generation_id.0 + 1);
        self.protocol_name = self.select_protocol();
        self.parsed_topics.take();
        effects.events.push(GroupEvent::GenerationStarted {
            group: self.id.clone(),
            generation: self.generation_id.0,
            members: self.members.len(),
        });
        if self.members.is_empty() {
            self.transition_to(State::Empty, effects);
            effects.append(self.to_record());
            return;
        }
        sometimes!("a group enters CompletingRebalance");
        self.transition_to(State::CompletingRebalance { assigned_by: None }, effects);
        self.sync_deadline = Some(effects.now.elapsed + self.rebalance_timeout());
        self.respond_to_joins(effects);
    }

    fn respond_to_joins(&mut self, effects: &mut EffectsBuilder) {
        let member_ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for member_id in member_ids {
            let response = self.join_response(&member_id);
            self.members.update(&member_id, |member| {
                if let Some(PendingRequest::Join(request_id)) = member.pending_request.take() {
                    // The member's JoinGroup reported its owned partitions, and the new generation has
                    // no assignment yet.
                    member.assignment = Bytes::new();
                    effects.respond(request_id, response);
                }
                member.is_new = false;
                member.has_synced = false;
                member.renew_session(effects.now.elapsed);
            });
        }
    }

    /// Keeps the leader if it has rejoined, or else elects the first member that has. Returns false
    /// if none has.
    fn elect_leader(&mut self) -> bool {
        let has_joined = |id: &&MemberId| self.members.get(*id).is_some_and(Member::is_joining);
        let stays = self.leader.as_ref().filter(has_joined);
        let Some(leader) = stays.or_else(|| self.members.keys().find(has_joined)).cloned() else {
            return false;
        };
        self.leader = Some(leader);
        true
    }

    /// The largest rebalance timeout of any member.
    fn rebalance_timeout(&self) -> Duration {
        let timeouts = self.members.values().map(|member| timeout(member.rebalance_timeout_ms));
        timeouts.max().unwrap_or_default()
    }

    pub(super) fn transition_to(&mut self, state: State, effects: &EffectsBuilder) {
        self.state = state;
        self.state_since = effects.now.timestamp;
    }

    /// Completes a change whose record was committed.
    pub(crate) fn committed(&mut self, change: PendingChange, effects: &mut EffectsBuilder) {
        match change {
            PendingChange::Creation { .. } => {}
            // A membership change may have started another rebalance in the meantime.
            PendingChange::Assignment { request_id } if self.is_assigned_by(request_id) => {
                self.propagate_assignment(effects)
            }
            PendingChange::Assignment { .. } => {}
            PendingChange::StaticRejoin(replacement) => {
                self.complete_static_rejoin(&replacement, effects)
            }
        }
    }

    /// Undoes a change whose record could not be appended.
    pub(crate) fn append_failed(
        &mut self,
        change: PendingChange,
        error: ErrorCode,
        effects: &mut EffectsBuilder,
    ) {
        match change {
            PendingChange::Creation { .. } => self.fail_pending_requests(error, effects),
            PendingChange::Assignment { .. } => self.timed_out(change, error, effects),
            PendingChange::StaticRejoin(replacement) => {
                self.revert_static_rejoin(*replacement, error, effects)
            }
        }
    }

    /// Abandons a change whose record was appended but not committed in time. Waiting members get
    /// `error` and retry; a later commit of the record triggers nothing.
    pub(crate) fn timed_out(
        &mut self,
        change: PendingChange,
        error: ErrorCode,
        effects: &mut EffectsBuilder,
    ) {
        match change {
            PendingChange::Assignment { request_id } if self.is_assigned_by(request_id) => {
                self.reset_assignment(error, effects);
                self.prepare_rebalance(Cause::new("the assignment could not be stored"), effects);
            }
            PendingChange::StaticRejoin(replacement) => {
                self.static_rejoin_timed_out(&replacement, error, effects)
            }
            PendingChange::Creation { .. } | PendingChange::Assignment { .. } => {}
        }
    }

    fn is_assigned_by(&self, request_id: RequestId) -> bool {
        self.state == State::CompletingRebalance { assigned_by: Some(request_id) }
    }
}
