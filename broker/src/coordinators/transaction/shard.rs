//! The transactions of one `__transaction_state` partition, as a state machine of the coordinator
//! runtime.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use base::cluster::ClusterView;
use coordinator::{
    Now, RequestId,
    transaction::{
        self, OpenCounts, Outcome, Request, Response, TransactionConfig, TransactionMetadata,
        TransactionRecord, Transactions, Write,
    },
};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp, TransactionProtocol, TransactionalId,
    api::manage_cut::HeldCoordinator,
};
use replica_manager::partition::Partition;
use tracing::info;

use super::{marker_task::MarkerTasks, view::TransactionsView};
use crate::coordinators::{
    internal_topics::{TRANSACTIONS_TOPIC, transaction_version},
    markers::MarkerSender,
    runtime::{Effects, LogEntry, RawRecord, Shard, StateMachine, View, ViewUpdate},
};

#[derive(Clone, Debug)]
pub(super) struct TransactionShardConfig {
    pub(super) transactions: TransactionConfig,
    pub(super) cluster: Arc<ClusterView>,
    pub(super) markers: Arc<MarkerSender>,
    pub(super) outcomes: Arc<OutcomeCounts>,
}

/// The transactions that all shards of this broker have ended.
#[derive(Debug, Default)]
pub(super) struct OutcomeCounts {
    pub(super) commits: AtomicU64,
    pub(super) aborts: AtomicU64,
    pub(super) timeouts: AtomicU64,
}

#[derive(Debug)]
pub(super) struct TransactionShard {
    transactions: Transactions<TransactionsView>,
    partition: Arc<Partition>,
    /// The coordinator epoch.
    leader_epoch: LeaderEpoch,
    cluster: Arc<ClusterView>,
    outcomes: Arc<OutcomeCounts>,
    marker_tasks: MarkerTasks<Self>,
}

impl TransactionShard {
    pub(super) fn handle(
        &mut self,
        request_id: RequestId,
        id: TransactionalId,
        request: Request,
        now: Now,
    ) -> Result<Effects<Self>, store::Error> {
        // The shard's task resigns only when it next runs. By then this broker may lead again, and
        // a partition leader would take the stale state for that of the new epoch.
        if self.partition.leader_epoch() != self.leader_epoch {
            let responses = vec![(request_id, Response::Error(ErrorCode::NotCoordinator))];
            return Ok(Effects { responses, write: None });
        }
        let effects = self.transactions.handle(request_id, id, request, now)?;
        Ok(self.perform(effects))
    }

    /// The committed state of an id.
    pub(super) fn get(
        &self,
        id: &TransactionalId,
    ) -> Result<Option<TransactionMetadata>, ErrorCode> {
        self.transactions.get(id).map_err(|error| self.view().report_failure(&error))
    }

    pub(super) fn view(&self) -> &TransactionsView {
        self.transactions.stored()
    }

    pub(super) fn open_counts(&self) -> OpenCounts {
        self.transactions.open_counts()
    }

    pub(super) fn oldest_open(&self) -> Option<Timestamp> {
        self.transactions.oldest_open()
    }

    /// See [`Transactions::hold_commits`].
    pub(super) fn hold_commits(&mut self, length: Duration, now: Now) {
        self.transactions.hold_commits(length, now);
    }

    /// `None` unless this coordinator holds commits.
    pub(super) fn held(&self, now: Now) -> Option<HeldCoordinator> {
        let in_flight = self.transactions.commits_in_flight(now)?;
        Some(HeldCoordinator {
            partition: self.partition.name().partition,
            leader_epoch: self.leader_epoch,
            commits_in_flight: i32::try_from(in_flight).unwrap_or(i32::MAX),
        })
    }

    fn markers_written(&mut self, id: &TransactionalId, now: Now) -> Effects<Self> {
        let effects = self.transactions.markers_written(id, now);
        self.perform(effects)
    }

    /// Performs the effects that the runtime does not know, and returns the others.
    fn perform(&self, effects: transaction::Effects) -> Effects<Self> {
        if let Some(markers) = effects.markers {
            self.marker_tasks.spawn(markers, Self::markers_written);
        }
        if let Some((transactional_id, outcome)) = effects.ended {
            let OutcomeCounts { commits, aborts, timeouts } = &*self.outcomes;
            let count = if outcome == Outcome::Committed { commits } else { aborts };
            count.fetch_add(1, Ordering::Relaxed);
            if outcome == Outcome::TimedOut {
                timeouts.fetch_add(1, Ordering::Relaxed);
                info!(?transactional_id, "transaction timed out; aborting it");
            }
        }
        Effects { responses: effects.responses, write: effects.write }
    }
}

impl StateMachine for TransactionShard {
    const TOPIC: &str = TRANSACTIONS_TOPIC;
    const STORE_DIRECTORY: &str = "transactions";
    /// An idle transactional id is in the view alone.
    const WRITES_WAIT_FOR_VIEW: bool = true;

    type Config = TransactionShardConfig;
    type Record = TransactionRecord;
    type Write = Write;
    type Response = Response;

    fn materialize(entries: Vec<LogEntry>, view: &mut ViewUpdate<'_>) -> Result<(), store::Error> {
        TransactionsView::materialize(entries, view)
    }

    fn load(
        config: &TransactionShardConfig,
        view: Arc<View>,
        leader_epoch: LeaderEpoch,
        shard: Weak<Shard<Self>>,
        now: Now,
    ) -> Result<Self, store::Error> {
        let partition = Arc::clone(shard.upgrade().expect("the shard is loading").partition());
        Ok(Self {
            transactions: Transactions::load(config.transactions, TransactionsView(view), now)?,
            partition,
            leader_epoch,
            cluster: Arc::clone(&config.cluster),
            outcomes: Arc::clone(&config.outcomes),
            marker_tasks: MarkerTasks::new(Arc::clone(&config.markers), shard, leader_epoch),
        })
    }

    fn encode(record: &TransactionRecord) -> RawRecord {
        record.to_bytes()
    }

    fn records(write: &Write) -> &[TransactionRecord] {
        write.records()
    }

    fn owner(write: &Write) -> Option<String> {
        Self::records(write).first().map(|record| record.id.to_string())
    }

    fn is_divisible(_: &Write) -> bool {
        false
    }

    fn refresh(&mut self) {
        let level = transaction_version(&self.cluster.metadata.image());
        let protocol = TransactionProtocol::from_level(level);
        self.transactions.configure(protocol, self.partition.batch_bytes_max());
    }

    /// A record counts only once it is committed.
    fn batch_appended(&mut self, _: &Write, _: &[TransactionRecord], _: Offset) {}

    fn appended(&mut self, _: &Write) {}

    fn view_advanced(&mut self, _: Offset, _: Now) -> Effects<Self> {
        Effects::default()
    }

    fn refused(&mut self, write: Write, error: ErrorCode, now: Now) -> Effects<Self> {
        let effects = self.transactions.refused(write, error, now);
        self.perform(effects)
    }

    fn committed(&mut self, write: Write, now: Now) -> Effects<Self> {
        let effects = self.transactions.committed(write, now);
        self.perform(effects)
    }

    fn timed_out(&mut self, write: Write, _: Now) -> Effects<Self> {
        let effects = self.transactions.timed_out(write);
        self.perform(effects)
    }

    fn deadline(&self) -> Duration {
        self.transactions.deadline()
    }

    /// No timer is lost by firing late, and thousands may be due at once.
    fn has_urgent_timer(&self, _: Now) -> bool {
        false
    }

    fn fire_timer(&mut self, now: Now) -> Result<Effects<Self>, store::Error> {
        let effects = self.transactions.fire_timer(now)?;
        Ok(self.perform(effects))
    }

    /// A transaction's timeout counts from its start, whatever happened since.
    fn requests_were_refused(&mut self, _: Now) {}

    fn resign(self, pending: impl Iterator<Item = Write>) -> Vec<(RequestId, Response)> {
        self.transactions.resign(pending)
    }
}
