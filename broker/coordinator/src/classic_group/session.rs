//! Heartbeats, and the session and rebalance timeouts of a classic group.

use protocol::{ErrorCode, MemberId, api::heartbeat::HeartbeatRequest};

use super::{ClassicGroup, rebalance::State};
use crate::{Cause, effects::EffectsBuilder};

impl ClassicGroup {
    /// Renews a member's session. Returns REBALANCE_IN_PROGRESS if the member must rejoin.
    pub(crate) fn heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        effects: &EffectsBuilder,
    ) -> Result<(), ErrorCode> {
        self.check_member(&request.member_id, request.group_instance_id.as_ref())?;
        self.check_generation(request.generation_id)?;
        self.renew_session(&request.member_id, effects);
        match self.state {
            State::PreparingRebalance { .. } => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    /// Restarts a member's session timeout.
    pub(crate) fn renew_session(&mut self, member_id: &MemberId, effects: &EffectsBuilder) {
        self.members.update(member_id, |member| member.renew_session(effects.now.elapsed));
    }

    /// Starts all sessions after the group was loaded.
    pub(crate) fn on_loaded(&mut self, effects: &mut EffectsBuilder) {
        self.reset_sessions(effects);
        // A downgraded consumer group has members but no leader.
        let had_no_leader = !self.members.is_empty() && self.leader.is_none();
        // `group.max.size` may have been lowered; the rebalance rejects the last members to rejoin.
        if had_no_leader || self.members.len() > effects.config.max_size {
            self.prepare_rebalance(
                Cause::new("the loaded group has no leader, or is too large"),
                effects,
            );
        }
    }

    /// Restarts the session timeouts of the members.
    pub(crate) fn reset_sessions(&mut self, effects: &EffectsBuilder) {
        // A new member can't heartbeat yet, and has the longer join timeout instead.
        self.members.update_all(|_, member| {
            if !member.is_new {
                member.renew_session(effects.now.elapsed);
            }
        });
    }

    /// Removes expired members, and advances a rebalance whose deadline has passed.
    pub(crate) fn process_timeouts(&mut self, effects: &mut EffectsBuilder) {
        let now = effects.now.elapsed;
        self.members.update_due(now, |member| {
            // A member with a pending request can't heartbeat. New members still expire, since the
            // client may have given up.
            if member.pending_request.is_some() && !member.is_new {
                member.renew_session(now);
            }
        });
        let expired: Vec<MemberId> = self.members.due(now).cloned().collect();
        if let Some(cause) = self.remove_members(&expired, Cause::SESSION_EXPIRED, effects) {
            self.rebalance(cause, effects);
        }

        // A pending member first stops blocking the rebalance. It is still due if its id has expired.
        self.pending_members.update_due(now, |pending| pending.blocks_rebalance_until = None);
        let expired: Vec<MemberId> = self.pending_members.due(now).cloned().collect();
        for member_id in &expired {
            self.pending_members.remove(member_id);
        }

        if let State::PreparingRebalance { .. } = self.state {
            self.maybe_complete_join(effects);
        }
        match self.state {
            State::PreparingRebalance { deadline, .. } if deadline <= now => {
                self.complete_join(effects)
            }
            _ if self.sync_deadline.is_some_and(|deadline| deadline <= now) => {
                self.sync_deadline = None;
                // Remove the members that joined this generation but never sent SyncGroup.
                let reason = "a member sent no SyncGroup within the rebalance timeout";
                if let Some(cause) =
                    self.remove_members_if(|member| !member.has_synced, reason, effects)
                {
                    self.prepare_rebalance(cause, effects);
                }
            }
            _ => {}
        }
    }
}
