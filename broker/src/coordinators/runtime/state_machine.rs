//! The interface between the coordinator runtime and the state machine that it drives.

use std::{
    fmt::Debug,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use coordinator::{Now, RequestId};
use protocol::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, TransactionProtocol};
use replica_manager::partition::{TransactionMarker, VerificationGuard};

use super::{LogEntry, Shard, View, ViewUpdate};

/// A record's key and value. A tombstone has no value.
pub(crate) type RawRecord = (Bytes, Option<Bytes>);

/// The kind of batch that a write is appended as.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BatchKind {
    Plain,
    /// The records are part of a producer's transaction.
    Transactional {
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        protocol: TransactionProtocol,
        verification: Option<VerificationGuard>,
    },
    /// The end of a producer's transaction. The write has no records.
    Marker(TransactionMarker),
}

/// The actions that a state machine requests from the runtime.
pub(crate) struct Effects<M: StateMachine> {
    /// Responses to send now.
    pub(crate) responses: Vec<(RequestId, M::Response)>,
    /// A write to append now, before the state machine is called again.
    pub(crate) write: Option<M::Write>,
}

impl<M: StateMachine> Default for Effects<M> {
    fn default() -> Self {
        Self { responses: Vec::new(), write: None }
    }
}

/// The state of one partition of a coordinator's topic, while this broker leads it.
///
/// Each write returns to the state machine exactly once: through `refused`, `committed`, `timed_out`
/// or `resign`. A store error from any method unloads the state machine.
pub(crate) trait StateMachine: Debug + Send + Sized + 'static {
    /// The internal topic that holds the records.
    const TOPIC: &str;
    /// The directory of the views' store, within each log directory.
    const STORE_DIRECTORY: &str;
    /// Whether a write is complete only once the view holds it. If not, the state machine remembers
    /// its records until [`Self::view_advanced`], and other readers use [`Shard::wait_for_view`].
    const WRITES_WAIT_FOR_VIEW: bool;

    type Config: Clone + Debug + Send + Sync;
    type Record;
    /// Records to append, with the work that waits for their commit.
    type Write: Debug + Send;
    type Response: Debug + Send;

    /// Turns a chunk of the committed log into changes to the view. It runs on every replica, and
    /// the result must not depend on where the chunks end.
    fn materialize(entries: Vec<LogEntry>, view: &mut ViewUpdate<'_>) -> Result<(), store::Error>;

    /// Builds the state from a view that holds every record of earlier leaders. Tasks that work for
    /// the state machine pass their results to [`Shard::submit_event`] of `shard`. Blocks.
    fn load(
        config: &Self::Config,
        view: Arc<View>,
        leader_epoch: LeaderEpoch,
        shard: Weak<Shard<Self>>,
        now: Now,
    ) -> Result<Self, store::Error>;

    fn encode(record: &Self::Record) -> RawRecord;

    /// A write without records or a marker is committed as soon as all earlier writes are.
    fn records(write: &Self::Write) -> &[Self::Record];

    /// The group or the transactional id that a write belongs to, for the node's log.
    fn owner(_write: &Self::Write) -> Option<String> {
        None
    }

    /// Whether the records may be appended in several batches, instead of atomically in one.
    fn is_divisible(write: &Self::Write) -> bool;

    fn batch_kind(_write: &Self::Write) -> BatchKind {
        BatchKind::Plain
    }

    /// Called before each request and each round of timers, to pick up new cluster metadata.
    fn refresh(&mut self) {}

    /// One batch of a write is in the log, which now ends at `end`.
    fn batch_appended(&mut self, _write: &Self::Write, _records: &[Self::Record], _end: Offset) {}

    /// All batches of a write are in the log.
    fn appended(&mut self, _write: &Self::Write) {}

    /// The view holds all records below `end`, including those of writes that timed out.
    fn view_advanced(&mut self, _end: Offset, _now: Now) -> Effects<Self> {
        Effects::default()
    }

    /// The log refused a batch of the write.
    fn refused(&mut self, write: Self::Write, error: ErrorCode, now: Now) -> Effects<Self>;

    /// The write is committed, and in the view if [`Self::WRITES_WAIT_FOR_VIEW`].
    fn committed(&mut self, write: Self::Write, now: Now) -> Effects<Self>;

    /// The write was not committed in time. It may still be committed later.
    fn timed_out(&mut self, write: Self::Write, now: Now) -> Effects<Self>;

    /// The time of the next timer, on the scale of [`Now::elapsed`].
    fn deadline(&self) -> Duration {
        Duration::MAX
    }

    /// Whether the next timer is due and cannot be put off. Other timers are background work, of
    /// which the runtime fires only a few in a row.
    fn has_urgent_timer(&self, _now: Now) -> bool {
        false
    }

    /// Fires the next timer that is due.
    fn fire_timer(&mut self, _now: Now) -> Result<Effects<Self>, store::Error> {
        Ok(Effects::default())
    }

    /// Requests were refused while the leadership was in doubt, so clients only seemed idle.
    fn requests_were_refused(&mut self, _now: Now) {}

    /// Gives up the partition. Returns the responses for all requests that still wait.
    fn resign(self, pending: impl Iterator<Item = Self::Write>)
    -> Vec<(RequestId, Self::Response)>;
}
