//! Heartbeats, and the session and rebalance timeouts of a classic group.

use protocol::{ErrorCode, MemberId, api::heartbeat::HeartbeatRequest};

use super::{ClassicGroup, rebalance::State};
use crate::effects::Turn;

impl ClassicGroup {
    /// Renews a member's session. Returns REBALANCE_IN_PROGRESS if the member must rejoin.
    pub(crate) fn heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        turn: &Turn,
    ) -> Result<(), ErrorCode> {
        self.check_member(&request.member_id, request.group_instance_id.as_ref())?;
        self.check_generation(request.generation_id)?;
        self.touch(&request.member_id, turn);
        match self.state {
            State::PreparingRebalance { .. } => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    /// Restarts a member's session timeout.
    pub(crate) fn touch(&mut self, member_id: &MemberId, turn: &Turn) {
        if let Some(member) = self.members.get_mut(member_id) {
            member.touch(turn.now.elapsed);
        }
    }

    /// Starts all sessions after the group was loaded.
    pub(crate) fn loaded(&mut self, turn: &mut Turn) {
        self.excuse_silence(turn);
        // A downgraded consumer group has members but no leader.
        let had_no_leader = !self.members.is_empty() && self.leader.is_none();
        // `group.max.size` may have been lowered; the rebalance rejects the last members to rejoin.
        if had_no_leader || self.members.len() > turn.config.max_size {
            self.prepare_rebalance(turn);
        }
    }

    /// Restarts the session timeouts of the members.
    pub(crate) fn excuse_silence(&mut self, turn: &Turn) {
        // A new member can't heartbeat yet, and has the longer join timeout instead.
        for member in self.members.values_mut().filter(|member| !member.is_new) {
            member.touch(turn.now.elapsed);
        }
    }

    /// Removes expired members, and advances a rebalance whose deadline has passed.
    pub(crate) fn time_passed(&mut self, turn: &mut Turn) {
        let now = turn.now.elapsed;
        for member in self.members.values_mut() {
            // A member with a pending request can't heartbeat. New members still expire, since the
            // client may have given up.
            if member.session_until <= now && member.waiting.is_some() && !member.is_new {
                member.touch(now);
            }
        }
        if self.remove_all(|member| member.session_until <= now, turn) {
            self.rebalance(turn);
        }
        self.pending_members.retain(|_, pending| pending.until > now);
        for pending in self.pending_members.values_mut() {
            pending.awaited_until = pending.awaited_until.filter(|until| *until > now);
        }
        if let State::PreparingRebalance { .. } = self.state {
            self.complete_join_if_all_joined(turn);
        }
        match self.state {
            State::PreparingRebalance { until, .. } if until <= now => self.complete_join(turn),
            _ if self.sync_until.is_some_and(|until| until <= now) => {
                self.sync_until = None;
                // Remove the members that joined this generation but never sent SyncGroup.
                if self.remove_all(|member| !member.has_synced, turn) {
                    self.prepare_rebalance(turn);
                }
            }
            _ => {}
        }
    }
}
