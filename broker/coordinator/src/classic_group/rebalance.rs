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
use protocol::{ErrorCode, GenerationId, MemberId};

use super::{
    ClassicGroup, Member, Pending,
    member::{Waiting, timeout},
    static_member::Twin,
};
use crate::{Ticket, effects::Turn, group::Group};

/// The group's state, with Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The group has no members.
    Empty,
    /// Members must rejoin; their JoinGroup responses wait until all have.
    PreparingRebalance {
        /// Dynamic members that haven't rejoined by then are removed.
        until: Duration,
        /// Set for the first rebalance of an empty group. Each new member extends the initial
        /// delay, up to this time.
        initial_until_at_most: Option<Duration>,
    },
    /// The members have their generation; their SyncGroup responses wait for the leader's
    /// assignment.
    CompletingRebalance {
        /// The leader's SyncGroup, once it has arrived and while its record is uncommitted.
        assigned_by: Option<Ticket>,
    },
    /// The assignment is committed.
    Stable,
}

/// A state change that completes when the group's record is committed, or is undone if the append
/// fails.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    /// The group is new, or replaces an empty consumer group.
    Creation { before: Option<Box<Group>> },
    /// The leader's assignment, to be sent to the members.
    Assignment { ticket: Ticket },
    /// A static member continues under a new member id.
    Rejoin(Box<Twin>),
}

/// The minimum wait for a member that can become leader, even if the rebalance timeouts are zero.
const LEADER_PAUSE: Duration = Duration::from_millis(500);

impl ClassicGroup {
    /// Starts or continues a rebalance after a membership change.
    pub(super) fn rebalance(&mut self, turn: &mut Turn) {
        match self.state {
            State::PreparingRebalance { .. } => self.complete_join_if_all_joined(turn),
            _ => self.prepare_rebalance(turn),
        }
    }

    /// Enters PreparingRebalance, in which all members must rejoin.
    pub(super) fn prepare_rebalance(&mut self, turn: &mut Turn) {
        if let State::CompletingRebalance { .. } = self.state {
            self.take_back_assignment(ErrorCode::RebalanceInProgress, turn);
        }
        self.sync_until = None;
        let now = turn.now.elapsed;
        let rebalance_until = now + self.rebalance_timeout();
        if self.is_empty() {
            let until = now + turn.config.initial_rebalance_delay;
            let initial_until_at_most = Some(rebalance_until.max(until));
            self.enter(State::PreparingRebalance { until, initial_until_at_most }, turn);
        } else {
            let until = rebalance_until;
            self.enter(State::PreparingRebalance { until, initial_until_at_most: None }, turn);
            self.complete_join_if_all_joined(turn);
        }
    }

    /// Completes the join phase once every member has rejoined. An initial rebalance always waits
    /// for its delay, since consumers tend to start together.
    pub(super) fn complete_join_if_all_joined(&mut self, turn: &mut Turn) {
        let is_initial =
            !matches!(self.state, State::PreparingRebalance { initial_until_at_most: None, .. });
        let have_all_joined = self.members.values().all(Member::is_joining);
        let is_awaited = |pending: &Pending| pending.awaited_until.is_some();
        if !is_initial && have_all_joined && !self.pending_members.values().any(is_awaited) {
            self.complete_join(turn);
        }
    }

    /// Restarts `group.initial.rebalance.delay.ms` when a new member joins. Kafka instead checks
    /// for new members when the delay ends, and then waits for a whole further period.
    pub(super) fn wait_for_others(&mut self, turn: &Turn) {
        if let State::PreparingRebalance { until, initial_until_at_most: Some(at_most) } =
            &mut self.state
        {
            *until = (*at_most).min(turn.now.elapsed + turn.config.initial_rebalance_delay);
        }
    }

    /// Starts the next generation with the members that have rejoined.
    pub(super) fn complete_join(&mut self, turn: &mut Turn) {
        // KIP-345: a static member stays in the group until its session expires.
        let is_absent = |member: &Member| !member.is_joining() && !member.is_static();
        self.remove_all(is_absent, turn);
        if !self.members.is_empty() && !self.elect_leader() {
            let until = turn.now.elapsed + self.rebalance_timeout().max(LEADER_PAUSE);
            self.state = State::PreparingRebalance { until, initial_until_at_most: None };
            return;
        }
        self.generation_id = GenerationId(self.generation_id.0 + 1);
        self.protocol_name = self.select_protocol();
        if self.members.is_empty() {
            self.enter(State::Empty, turn);
            turn.append(self.to_record());
            return;
        }
        self.enter(State::CompletingRebalance { assigned_by: None }, turn);
        self.sync_until = Some(turn.now.elapsed + self.rebalance_timeout());
        self.answer_joins(turn);
    }

    fn answer_joins(&mut self, turn: &mut Turn) {
        let member_ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for member_id in member_ids {
            let response = self.joined(&member_id);
            let member = self.members.get_mut(&member_id).expect("the member exists");
            if let Some(Waiting::Join(ticket)) = member.waiting.take() {
                // The member's JoinGroup reported its owned partitions, and the new generation has
                // no assignment yet.
                member.assignment = Bytes::new();
                turn.answer(ticket, response);
            }
            member.is_new = false;
            member.has_synced = false;
            member.touch(turn.now.elapsed);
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

    pub(super) fn enter(&mut self, state: State, turn: &Turn) {
        self.state = state;
        self.state_since = turn.now.timestamp;
    }

    /// Completes a change whose record was committed.
    pub(crate) fn committed(&mut self, purpose: Purpose, turn: &mut Turn) {
        match purpose {
            Purpose::Creation { .. } => {}
            // A membership change may have started another rebalance in the meantime.
            Purpose::Assignment { ticket } if self.is_assigned_by(ticket) => self.hand_out(turn),
            Purpose::Assignment { .. } => {}
            Purpose::Rejoin(twin) => self.rejoined(&twin, turn),
        }
    }

    /// Undoes a change whose record could not be appended.
    pub(crate) fn refused(&mut self, purpose: Purpose, error: ErrorCode, turn: &mut Turn) {
        match purpose {
            Purpose::Creation { .. } => self.dismiss_all(error, turn),
            Purpose::Assignment { .. } => self.timed_out(purpose, error, turn),
            Purpose::Rejoin(twin) => self.rejoin_refused(*twin, error, turn),
        }
    }

    /// Abandons a change whose record was appended but not committed in time. Waiting members get
    /// `error` and retry; a later commit of the record triggers nothing.
    pub(crate) fn timed_out(&mut self, purpose: Purpose, error: ErrorCode, turn: &mut Turn) {
        match purpose {
            Purpose::Assignment { ticket } if self.is_assigned_by(ticket) => {
                self.take_back_assignment(error, turn);
                self.prepare_rebalance(turn);
            }
            Purpose::Rejoin(twin) => self.rejoin_timed_out(&twin, error, turn),
            Purpose::Creation { .. } | Purpose::Assignment { .. } => {}
        }
    }

    fn is_assigned_by(&self, ticket: Ticket) -> bool {
        self.state == State::CompletingRebalance { assigned_by: Some(ticket) }
    }
}
