//! Starting a replica at the tiered offset: a follower that is new or behind its leader's local log, and an
//! uncleanly elected leader that lacks tiered records.

use std::sync::Arc;

use base::{
    remote_storage::RemoteStorage,
    runtime::log::{info, warn},
};
use bytes::Bytes;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, ProducerStateEntry, Stored as _, Timestamp,
    TransactionProtocol, bug, sometimes,
};
use replica::{Acks, AppendOrigin, Assignment, FetchPosition, TransactionMarker, Truncation};
use tiering::{FollowerLog, FollowerStart, LocalLog, TieredStart, follower_start};

use super::Term;
use crate::partition::{
    FetchOutcome, Partition, PartitionState,
    follower::truncation::{Cause, TruncationPlan},
    produce::append::Append,
};

impl PartitionState {
    /// As the leader: whether a follower with this log can fetch from the local log.
    pub(crate) fn follower_start(&self, follower: &FollowerLog) -> FollowerStart {
        let Some(tier) = &self.tier else { return FollowerStart::Continue };
        // While the store fails, a new follower copies the local log if that is whole.
        let skips_tiered = || {
            tier.storage.as_ref().is_some_and(|storage| {
                storage.settings().follower_skips_tiered
                    && storage.metrics.remote.failure().is_none()
            })
        };
        let skips_tiered = follower.offsets.is_empty() && skips_tiered();
        follower_start(follower, self.log.log_start_offset(), tier.confirmed(), skips_tiered)
    }

    /// Keeps back the assignment of an unclean election, or one that is older than a kept one. Returns whether
    /// it did.
    pub(crate) fn hold_assignment(&mut self, assignment: &Assignment) -> bool {
        let (local, applied) = (self.observer.replica_id.broker, self.replica.partition_epoch());
        let leads =
            self.replica.leader().is_ok() && self.replica.leader_epoch() == assignment.leader_epoch;
        let Some(tier) = &mut self.tier else { return false };
        if tier.held.as_ref().is_some_and(|held| held.partition_epoch > assignment.partition_epoch)
        {
            return true;
        }
        let must_wait = assignment.leader == local
            && assignment.is_recovering
            && !leads
            && applied < Some(assignment.partition_epoch)
            && tier.reconciled_epoch != assignment.leader_epoch
            && !bug!(UncleanLeaderIgnoresManifest);
        tier.held = must_wait.then(|| assignment.clone());
        if must_wait {
            sometimes!("an elected replica waits for its manifest");
            self.resign();
        }
        must_wait
    }

    /// The log start offset for a follower's fetch. -1 keeps the leader from sending a new log to the tiered
    /// offset unless it has to.
    pub(crate) fn fetch_log_start_offset(&self) -> Offset {
        let has_failed = self.tier.as_ref().is_some_and(|tier| tier.has_restart_failed);
        if has_failed && self.log.log_end_offset() == Offset(0) {
            Offset(-1)
        } else {
            self.log.log_start_offset()
        }
    }

    /// Errors: as [`replica::Replica::leader`]; NOT_LEADER_OR_FOLLOWER until the lost markers are appended.
    pub(crate) fn check_accepts_producers(&self) -> Result<(), ErrorCode> {
        self.replica.leader()?;
        let refuses = self.tier.as_ref().is_some_and(|tier| tier.leadership.refuses_producers);
        if refuses { Err(ErrorCode::NotLeaderOrFollower) } else { Ok(()) }
    }

    /// Whether the only replica has to report the end of its recovery (KIP-704). Otherwise no ISR change ever
    /// would, and each of its later elections would wait for the store.
    pub(crate) fn has_recovery_to_report(&self) -> bool {
        self.tier.is_some()
            && self.assignment.as_ref().is_some_and(|it| it.is_recovering && it.replicas.len() == 1)
    }
}

impl Partition {
    /// As the leader: the start to send to a follower with OFFSET_MOVED_TO_TIERED_STORAGE.
    pub fn encoded_follower_start(&self, follower: &FollowerLog) -> Option<Bytes> {
        match self.state().follower_start(follower) {
            FollowerStart::Restart(start) => Some(start.to_bytes()),
            FollowerStart::Continue | FollowerStart::Wait => None,
        }
    }

    /// Handles OFFSET_MOVED_TO_TIERED_STORAGE. The restart runs on its own task, so that a slow store holds up
    /// none of the fetcher's other partitions. This one backs off meanwhile.
    pub(crate) fn restart_as_follower(
        self: &Arc<Self>,
        position: FetchPosition,
        start: Option<Bytes>,
    ) {
        let Some(Ok(start)) = start.map(TieredStart::from_bytes) else { return };
        let storage = {
            let mut state = self.state();
            let Some(tier) = state.tier.as_mut().filter(|tier| !tier.is_restarting) else { return };
            tier.has_restart_failed |= tier.storage.is_none();
            let Some(storage) = tier.storage.clone() else { return };
            tier.is_restarting = true;
            storage
        };
        let partition = Arc::clone(self);
        tokio::spawn(async move {
            let is_current = move |state: &mut PartitionState| state.is_fetch_current(&position);
            let restarted =
                partition.restart_at(&storage, start, position.leader_epoch, is_current).await;
            if let Err(error) = &restarted {
                let BrokerId(leader) = position.leader;
                warn!(partition = %partition.name, leader, error, "failed to start at the tiered offset; retrying");
            }
            if let Some(tier) = &mut partition.state().tier {
                (tier.is_restarting, tier.has_restart_failed) = (false, restarted.is_err());
            }
        });
    }

    /// Discards the log of an elected replica that has not taken its role, and starts it at the tiered offset.
    pub(crate) async fn restart_as_leader(
        self: &Arc<Self>,
        term: &Term,
        storage: &Arc<RemoteStorage>,
        start: TieredStart,
    ) -> Result<(), String> {
        sometimes!("an elected replica restarts at the tiered offset");
        let (term, leader_epoch) = (term.clone(), term.leader_epoch);
        let is_current = move |state: &mut PartitionState| {
            state.tier_in(&term).is_ok_and(|tier| tier.held.is_some())
                && state.replica.leader().is_err()
        };
        self.restart_at(storage, start, leader_epoch, is_current).await
    }

    async fn restart_at(
        self: &Arc<Self>,
        storage: &Arc<RemoteStorage>,
        TieredStart { offset, last_epoch, snapshot }: TieredStart,
        leader_epoch: LeaderEpoch,
        is_current: impl FnOnce(&mut PartitionState) -> bool + Send + 'static,
    ) -> Result<(), String> {
        let producers = match snapshot.filter(|_| !bug!(TieredStartOmitsProducers)) {
            Some(snapshot) => {
                storage.producer_snapshot(snapshot).await.map_err(|error| error.to_string())?
            }
            None => Vec::new(),
        };
        let plan = TruncationPlan {
            cause: Cause::OutOfRange,
            last_epoch: if last_epoch < LeaderEpoch(0) { leader_epoch } else { last_epoch },
            producers: Some(producers),
            now: storage.clock.now(),
        };
        let decide = move |state: &mut PartitionState| match is_current(state) {
            true => Ok(Truncation::FullyAndStartAt(offset)),
            false => Err(FetchOutcome::Processed),
        };
        match self.run_truncation(plan, decide).await {
            FetchOutcome::Processed => Ok(()),
            FetchOutcome::Failed => {
                Err(format!("failed to restart the local log at offset {offset}"))
            }
        }
    }

    /// The log, for its comparison with a remote log that ends at `tiered_offset`, and whether the replica waits
    /// to take its role.
    pub(crate) fn local_log(
        &self,
        term: &Term,
        tiered_offset: Offset,
    ) -> Result<(LocalLog, bool), ErrorCode> {
        let mut state = self.state();
        let is_held = state.tier_in(term)?.held.is_some();
        let log = &state.log;
        if log.is_truncating() {
            return Err(ErrorCode::ReplicaNotAvailable);
        }
        let (offsets, last_tiered) =
            (log.log_start_offset()..log.log_end_offset(), tiered_offset.plus(-1));
        let epoch_before_tiered_offset =
            log.epoch_for_offset(last_tiered).filter(|_| offsets.contains(&last_tiered));
        Ok((
            LocalLog { offsets, last_epoch: log.last_epoch(), epoch_before_tiered_offset },
            is_held,
        ))
    }

    /// Lets an elected replica lead, once a manifest of its own is confirmed.
    pub(crate) fn take_held_role(&self, term: &Term) {
        let mut state = self.state();
        let Ok(tier) = state.tier_in(term) else { return };
        tier.reconciled_epoch = term.leader_epoch;
        if let Some(held) = tier.held.clone() {
            self.apply_or_defer(&mut state, held);
        }
    }

    /// The producers whose open transaction starts below `offset`. A mirror has none: it copies their markers.
    pub(crate) fn transactions_open_below(&self, offset: Offset) -> Vec<ProducerStateEntry> {
        let is_open = |it: &ProducerStateEntry| {
            it.current_txn_first_offset.is_some_and(|first| first < offset)
        };
        let state = self.state();
        state
            .replica
            .producers()
            .entries()
            .filter(|it| is_open(it) && !state.is_read_only())
            .collect()
    }

    /// Keeps producers out while there are lost markers to append. A producer's next batch would join its open
    /// transaction, and give that one another outcome.
    pub(crate) fn refuse_producers(&self, term: &Term, refuses: bool) {
        if let Ok(tier) = self.state().tier_in(term) {
            tier.leadership.refuses_producers = refuses;
        }
    }

    /// Appends the marker that an unclean election or a restore has lost, unless the producer has written since.
    /// Its coordinator has completed the transaction, and would never send it again.
    pub(crate) async fn append_lost_marker(
        self: &Arc<Self>,
        term: &Term,
        producer: ProducerStateEntry,
        committed: bool,
        now: Timestamp,
    ) -> Result<(), ErrorCode> {
        let marker = TransactionMarker {
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            committed,
            coordinator_epoch: producer.coordinator_epoch.max(0),
            protocol: TransactionProtocol::V1,
        };
        let mut batch = self.marker_batch(&marker, now);
        // Followers join the ISR only later, so the marker cannot wait for `min.insync.replicas`.
        let append = Append::internal(Acks::None, AppendOrigin::Marker(marker), now);
        loop {
            {
                let mut state = self.state();
                state.tier_in(term)?;
                if !state.replica.producers().entries().any(|it| it == producer) {
                    return Ok(());
                }
                if self.try_append(&mut state, &mut batch, append).map_err(|it| it.error)?.is_some()
                {
                    let producer_id = producer.producer_id;
                    info!(partition = %self.name, %producer_id, committed, "appended the marker of a tiered transaction");
                    return Ok(());
                }
            }
            self.roll_for_leader(batch.header, now).await?;
        }
    }
}
