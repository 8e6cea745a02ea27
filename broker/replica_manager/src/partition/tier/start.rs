//! Starting a replica at the tiered offset: a follower that is new or behind its leader's local log, and an
//! elected leader that lacks tiered records.

use std::sync::Arc;

use base::{
    network::BatchTurn,
    remote_storage::RemoteStorage,
    runtime::log::{info, warn},
};
use bytes::Bytes;
use protocol::{
    ErrorCode, Offset, ProducerStateEntry, Stored as _, Timestamp, TransactionProtocol, bug,
    records::{BatchHeader, Batches},
    sometimes,
};
use replica::{
    AppendOrigin, DropReason, FetchPosition, Operation, Refusal, Replica, Term, Tier,
    TransactionMarker,
};
use storage::{EpochEnd, Fetched, FirstBatch, ProducerState as _};
use tiering::{FollowerLog, FollowerStart, LocalLog, Retention, Standing, TieredStart};

use crate::partition::{FetchOutcome, Partition, PartitionState, retention};

impl Partition {
    /// As the leader: the start to send to a follower with OFFSET_MOVED_TO_TIERED_STORAGE.
    pub fn encoded_follower_start(&self, follower: &FollowerLog) -> Option<Bytes> {
        let state = self.state();
        match state.replica.follower_start(follower, state.skips_tiered()) {
            FollowerStart::Restart(start) => Some(start.to_bytes()),
            FollowerStart::Continue | FollowerStart::Wait => None,
        }
    }

    /// Handles OFFSET_MOVED_TO_TIERED_STORAGE. The restart runs on its own task, so that a slow store holds up
    /// none of the fetcher's other partitions. This one backs off meanwhile.
    pub(crate) fn restart_as_follower(
        self: &Arc<Self>,
        fetch: FetchPosition,
        start: Option<Bytes>,
        now: Timestamp,
    ) {
        let Some(Ok(start)) = start.map(TieredStart::from_bytes) else { return };
        let mut state = self.state();
        let has_begun = state.replica.tier_mut().is_some_and(Tier::begin_restart);
        let Some(storage) = state.remote_storage().filter(|_| has_begun).cloned() else { return };
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let tiered_end = EpochEnd { epoch: start.last_epoch, end_offset: start.offset };
            let reason = DropReason::MovedToTier { fetch, tiered_end };
            let restarted = this.restart_at(&storage, start, reason, now).await;
            if let Err(error) = &restarted {
                warn!(partition = %this.name, leader = fetch.leader.0, error, "failed to start at the tiered offset; retrying");
            }
            if let Some(tier) = this.state().replica.tier_mut() {
                tier.finish_restart(restarted.is_ok());
            }
        });
    }

    /// Discards the log of an elected replica that has not taken its role, and starts it at the tiered offset.
    pub(crate) async fn restart_as_leader(
        self: &Arc<Self>,
        term: &Term,
        storage: &Arc<RemoteStorage>,
        start: TieredStart,
        now: Timestamp,
    ) -> Result<(), String> {
        sometimes!("an elected replica restarts at the tiered offset");
        let term = term.clone();
        let tiered_end = EpochEnd { epoch: start.last_epoch, end_offset: start.offset };
        let reason = DropReason::ElectedBehindTier { term, tiered_end };
        self.restart_at(storage, start, reason, now).await
    }

    async fn restart_at(
        self: &Arc<Self>,
        storage: &Arc<RemoteStorage>,
        TieredStart { offset, snapshot, .. }: TieredStart,
        reason: DropReason,
        now: Timestamp,
    ) -> Result<(), String> {
        let producers = match snapshot.filter(|_| !bug!(TieredStartOmitsProducers)) {
            Some(snapshot) => {
                storage.producer_snapshot(snapshot).await.map_err(|error| error.to_string())?
            }
            None => Box::new(Vec::new()),
        };
        match self.truncate(reason, Some(producers), now).await.into() {
            FetchOutcome::Processed => Ok(()),
            FetchOutcome::Failed => {
                Err(format!("failed to restart the local log at offset {offset}"))
            }
        }
    }

    /// The log, for its comparison with a remote log that ends at `tiered_offset`.
    pub(crate) fn local_log(
        &self,
        term: &Term,
        tiered_offset: Offset,
    ) -> Result<(LocalLog, Standing), ErrorCode> {
        let state = self.state();
        state.replica.tier_in(term)?;
        state.replica.admit(Operation::Inspect)?;
        let (log, standing) = (&state.log, state.replica.standing());
        let (offsets, last_tiered) =
            (log.log_start_offset()..log.log_end_offset(), tiered_offset.plus(-1));
        let epoch_before_tiered_offset =
            log.epoch_for_offset(last_tiered).filter(|_| offsets.contains(&last_tiered));
        Ok((
            LocalLog { offsets, last_epoch: log.last_epoch(), epoch_before_tiered_offset },
            standing,
        ))
    }

    /// Whether the replica was elected cleanly in `term`, and waits for its look at the bucket.
    pub(crate) fn is_unvouched(&self, term: &Term) -> bool {
        let state = self.state();
        state.replica.tier_in(term).is_ok() && state.replica.standing() == Standing::Unvouched
    }

    /// The retention that the leader's task would apply now.
    pub(crate) fn retention(&self) -> Retention {
        retention(&self.state().config)
    }

    /// See [`Replica::doubt_log`].
    pub(crate) fn doubt_log(&self, term: &Term) {
        let mut state = self.state();
        if state.replica.tier_in(term).is_ok() {
            state.replica.doubt_log();
            state.update_role();
        }
    }

    /// The header of the local batch at `offset`; `None` if it is damaged.
    pub(crate) async fn batch_header(
        &self,
        term: &Term,
        offset: Offset,
    ) -> Result<Option<BatchHeader>, ErrorCode> {
        let mut turn = BatchTurn::default();
        loop {
            let located = {
                let state = self.state();
                state.replica.tier_in(term)?;
                state.replica.admit(Operation::Inspect)?;
                let first_batch = FirstBatch::UpTo(turn.batch_bytes_max());
                state.log.locate(offset, 1, state.log.log_end_offset(), first_batch)
            };

            let read = move || located.and_then(|slice| Ok((slice.fetch()?, slice.is_outdated())));
            match self.on_pool(read).await? {
                Ok((_, true)) => return Err(ErrorCode::ReplicaNotAvailable),
                Ok((Fetched::Bytes(batch), false)) => {
                    let mut batches = Batches::new(&batch).map_while(Result::ok);
                    return Ok(batches.next().map(|(header, _)| header));
                }
                Ok((Fetched::TooLarge(batch_bytes), false)) => {
                    self.log_dir.large_batches.replication.take_turn(&mut turn, batch_bytes).await;
                }
                Ok((Fetched::File(_), false)) => {
                    unreachable!("only a fetch allows batches to stay in their file")
                }
                Err(error) => {
                    // The manifest must load all the same, since consumers and the repair need it.
                    let _reported = self.handle_read_error(&error, offset);
                    return Ok(None);
                }
            }
        }
    }

    /// As a leader without followers: writes the [`storage::BootCheckpoint`]. It must precede each manifest.
    pub(crate) async fn write_boot_checkpoint(self: &Arc<Self>) {
        let prepare = |state: &PartitionState| {
            let is_alone =
                state.replica.leader().is_ok() && state.replica.assignment()?.replicas.len() == 1;
            is_alone.then(|| (state.log.boot_checkpoint(), state.replica.high_watermark()))
        };
        if prepare(&self.state()).is_some() {
            let written = self.job(
                Operation::Maintain,
                move |state| prepare(state).ok_or(Refusal::Obsolete),
                |(file, offset)| file.write(offset),
                |state, result| state.check(result),
            );
            let _logged = written.await;
        }
    }

    /// Whether this is the only replica, waits to take its role, and has lost nothing since it last led.
    pub(crate) async fn is_intact_since_it_led(self: &Arc<Self>) -> bool {
        let intact = self.job(
            Operation::Maintain,
            |state| {
                let is_alone = state.replica.pending().is_some_and(|it| it.replicas.len() == 1);
                is_alone.then(|| state.log.boot_checkpoint()).ok_or(Refusal::Obsolete)
            },
            |file| file.read(),
            |state, offset| {
                Ok(offset.is_some_and(|it| it <= state.log.log_end_offset())
                    && state.log.lost_tail().is_none())
            },
        );
        intact.await == Ok(true)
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
            .open_entries()
            .into_iter()
            .filter(|it| is_open(it) && !state.replica.is_read_only())
            .collect()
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
        let is_due = |it: &Replica| {
            it.tier_in(term).map(|_| it.producers().entries().any(|it| it == producer))
        };
        if self.append_own_marker(marker, AppendOrigin::Marker(marker), is_due, now).await? {
            let producer_id = producer.producer_id;
            info!(partition = %self.name, %producer_id, committed, "appended the marker of a tiered transaction");
        }
        Ok(())
    }
}
