//! A partition's role: assignments, ISR changes and going offline, and their effect on the waiting requests.

use std::{sync::Arc, time::Duration};

use base::runtime::{log::debug, observer::Event};
use metadata::config::TopicConfig;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp, sometimes};
use replica::{
    ActiveBrokers, Assigned, Assignment, CommittedIsr, IsrProposal, Replica, RoleChange, Transition,
};
use storage::EpochEntry;
use tokio::time::Instant;

use crate::partition::{Partition, PartitionState, StateGuard};

/// A run of consecutive leader epochs in which this broker has led without a break. A reassignment bumps the epoch
/// of a leader that stays.
#[derive(Clone, Copy, Debug)]
pub struct Leadership {
    pub first_epoch: LeaderEpoch,
    pub epoch: LeaderEpoch,
    pub started_at: Instant,
}

impl Partition {
    pub fn leadership(&self) -> Result<Leadership, ErrorCode> {
        let state = self.state();
        state.replica.leader()?;
        state.leadership.ok_or(ErrorCode::NotLeaderOrFollower)
    }

    /// As the leader in `epoch`: the log's latest epochs with their start offsets, up to that epoch.
    pub fn latest_epochs(&self, epoch: LeaderEpoch, count: usize) -> Option<Vec<EpochEntry>> {
        let state = self.state();
        let cached = || state.log.epochs().iter();
        let mut epochs: Vec<_> = cached().skip(cached().count().saturating_sub(count)).collect();
        // A mirror's records have the source's epochs, which go on changing within this one.
        if epochs.last().is_none_or(|last| last.epoch < epoch) {
            epochs = vec![EpochEntry { epoch, start_offset: Offset(i64::MAX) }];
        }
        state.replica.leads_in(epoch).then_some(epochs)
    }

    pub fn is_leader(&self) -> bool {
        self.state().replica.leader().is_ok()
    }

    /// Whether this broker leads the partition in that leader epoch.
    pub fn is_leader_in(&self, epoch: LeaderEpoch) -> bool {
        self.state().replica.leads_in(epoch)
    }

    /// Applies the partition's state and the active brokers of one image, and the topic configuration if it changed.
    /// Returns whether an ISR change is due.
    pub(crate) fn assign(
        self: &Arc<Self>,
        listed: &metadata::Partition,
        config: Option<&TopicConfig>,
        active: &Arc<ActiveBrokers>,
    ) -> bool {
        let mut state = self.state();
        let leader_epoch = state.replica.leader_epoch();
        state.receive_metadata(listed);
        if state.replica.damage().needs_verification() {
            self.request_work();
        }

        let advance = state.replica.update_active_brokers(Arc::clone(active));
        state.complete_delayed_requests(advance);

        if let Some(config) = config {
            // Apply the configuration and the assignment atomically. With a new ISR and a stale
            // `min.insync.replicas`, or the reverse, the leader could acknowledge records that an
            // eligible leader replica lacks, or that no replica still has.
            state.replica.stage_config(config.into());
            // An election of a topic that has just become tiered must find its remote log.
            state.set_features(config);
        }
        state.update_role();
        state.update_sync_promise();

        if state.replica.leader_epoch() != leader_epoch
            && let Some(reason) = state.replica.truncation_for_new_leader()
        {
            let this = Arc::clone(self);
            tokio::spawn(async move { this.truncate(reason, None, Timestamp(0)).await });
        }

        state.replica.is_isr_change_due()
    }

    /// With `silence`, a leader that no follower has reached for that long refuses its clients. Returns whether it does.
    pub(crate) fn update_cut_off(&self, silence: Option<Duration>) -> bool {
        let mut state = self.state();
        state.record_idle_fetches();
        let since = silence.and_then(|it| state.age().checked_sub(it));
        let is_cut_off = since.is_some_and(|it| state.replica.is_unfollowed_since(it));
        if is_cut_off && !state.replica.is_cut_off() {
            sometimes!("a leader that is cut off refuses its clients");
            state.acks.fail(ErrorCode::NotLeaderOrFollower);
            state.mark_changed();
            state.wake_all_fetches();
        }
        state.replica.set_cut_off(is_cut_off);
        is_cut_off
    }

    /// Whether this leader refuses its clients, because it has probably been replaced.
    pub fn is_cut_off(&self) -> bool {
        self.state().replica.is_cut_off()
    }

    /// Applies a changed topic configuration.
    pub(crate) fn configure(&self, config: Arc<TopicConfig>) {
        let mut state = self.state();
        state.set_features(&config);
        state.update_role();
        state.configure(config);
        state.update_sync_promise();
        if (state.config.is_synced || state.config.flush_messages.is_some())
            && state.log.durable_end() < state.log.log_end_offset()
        {
            // Records from before the change have not requested a sync.
            state.request_sync();
        }
    }

    /// Returns an ISR shrink or expansion to send to the controller, if one is due, and marks it as
    /// pending.
    pub(crate) fn propose_isr(&self, lag_time_max: Duration) -> Option<IsrProposal> {
        let mut state = self.state();
        state.record_idle_fetches();
        let now = state.age();
        let advance = state.replica.expire_isr_candidates(now, lag_time_max);
        state.complete_delayed_requests(advance);
        let proposal = state.replica.isr_change(now, lag_time_max)?;
        let isr = proposal.isr.keys().copied().collect();
        state.observer.emit(&Event::IsrProposed { isr: &isr, leader_epoch: proposal.leader_epoch });
        let advance = state.replica.isr_proposed(isr).ok()?;
        state.complete_delayed_requests(advance);
        Some(proposal)
    }

    /// Handles the controller's definite rejection of a proposal.
    pub(crate) fn handle_isr_rejected(&self, proposal: &IsrProposal) {
        let mut state = self.state();
        let IsrProposal { leader_epoch, partition_epoch, .. } = *proposal;
        let advance = state.replica.isr_rejected(leader_epoch, partition_epoch);
        state.complete_delayed_requests(advance);
    }

    /// See [`replica::Replica::isr_committed`].
    pub(crate) fn handle_isr_committed(&self, proposal: &IsrProposal, committed: CommittedIsr) {
        let mut state = self.state();
        let advance = state.replica.isr_committed(proposal, committed);
        state.complete_delayed_requests(advance);
        state.update_role();
    }

    /// See [`Replica::set_slow_replicas`].
    pub(crate) fn set_slow_replicas(&self, slow: Vec<BrokerId>) {
        self.state().replica.set_slow_replicas(slow);
    }

    /// Updates the set of active brokers. Returns whether an ISR change is due: a follower may
    /// have caught up before this broker learned that it was unfenced.
    pub(crate) fn brokers_changed(&self, active: &Arc<ActiveBrokers>) -> bool {
        let mut state = self.state();
        let advance = state.replica.update_active_brokers(Arc::clone(active));
        state.complete_delayed_requests(advance);
        state.replica.is_isr_change_due()
    }
}

impl StateGuard<'_> {
    /// Applies the pending assignment, unless it is held. Each change that can end a hold is followed by this.
    pub(super) fn update_role(&mut self) {
        self.record_idle_fetches();
        let now = self.age();
        let before = self.leadership.filter(|it| self.replica.leads_in(it.epoch));
        let change = self.replica.update_role(now);
        if self.replica.leader().is_ok() {
            let epoch = self.replica.leader_epoch();
            self.leadership = Some(match before.filter(|it| epoch.0 - it.epoch.0 <= 1) {
                Some(before) => Leadership { epoch, ..before },
                None => Leadership { first_epoch: epoch, epoch, started_at: self.opened_at + now },
            });
        }
        match change {
            Some(RoleChange::Assigned(before, assigned)) => self.on_assigned(before, assigned),
            Some(RoleChange::Resigned) => self.on_role_ended(ErrorCode::NotLeaderOrFollower),
            None => {}
        }
        self.notify_tier_task();
        self.follow_source_start();
    }

    fn on_assigned(
        &mut self,
        before: Option<Assignment>,
        Assigned { transition, advance }: Assigned,
    ) {
        self.report_assignment(before);
        // The leader epoch cache must have the epoch before its first append.
        if let Transition::LeaderEpochStarted { leader_epoch, start_offset } = transition
            && !self.replica.is_read_only()
        {
            self.log.assign_epoch(leader_epoch, start_offset);
        }
        if transition != Transition::ReplicasChanged {
            self.queued.clear();
            self.unreplicated.clear();
        }
        self.mark_changed();
        if transition != Transition::None {
            // Waiting fetches must see the new role, as they may have to go to another leader.
            self.wake_all_fetches();
            self.leader_high_watermark = None;
        }
        self.complete_delayed_requests(advance);
        self.check_lost_tail();
    }

    fn report_assignment(&self, before: Option<Assignment>) {
        let (Some(assignment), partition) = (self.replica.assignment(), &self.partition.name)
        else {
            return;
        };
        self.observer.emit(&Event::Assigned(assignment));
        let Assignment { leader, leader_epoch, partition_epoch, isr, .. } = assignment;
        if before.as_ref().is_none_or(|before| before.leader_epoch != *leader_epoch) {
            debug!(%partition, %leader, %leader_epoch, "leader epoch started");
        }
        if let Some(before) = before.filter(|it| it.isr != *isr && self.replica.leader().is_ok()) {
            self.partition.count_isr_change(&before.isr, isr);
            let [before, isr] =
                [&before.isr, isr].map(|ids| Vec::from_iter(ids.iter().map(|id| id.0)));
            let high_watermark = self.replica.high_watermark();
            debug!(%partition, ?before, ?isr, %high_watermark, %leader_epoch, %partition_epoch, "ISR changed");
        }
    }
}

impl PartitionState {
    /// Takes the replica offline after a storage failure or a panic, until it is reopened.
    pub(super) fn take_offline(&mut self) {
        self.go_offline(Replica::fail, ErrorCode::KafkaStorageError);
    }

    /// Takes only this replica offline, after a change of its files has failed halfway.
    pub(super) fn take_offline_until_recovery(&mut self) {
        sometimes!("a replica is offline until its recovery");
        self.take_offline();
    }

    /// Marks the log as closed or deleted, and fails the waiting requests with `error`.
    pub(super) fn retire(&mut self, error: ErrorCode) {
        self.tier_task = None;
        self.go_offline(Replica::close, error);
    }

    fn go_offline(&mut self, transition: fn(&mut Replica), error: ErrorCode) {
        if self.replica.is_online() {
            self.observer.emit(&Event::Closed);
        }
        transition(&mut self.replica);
        self.on_role_ended(error);
        self.notify_tier_task();
        self.syncs.ended.notify_waiters();
    }

    fn on_role_ended(&mut self, error: ErrorCode) {
        self.queued.clear();
        self.unreplicated.clear();
        self.leader_high_watermark = None;
        self.acks.fail(error);
        self.mark_changed();
        self.wake_all_fetches();
    }
}
