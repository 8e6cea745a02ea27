//! The interface between the coordinator runtime and the state machine that it drives.

use std::{fmt::Debug, sync::Arc, time::Duration};

use bytes::Bytes;
use coordinator::{Now, RequestId};
use protocol::{ErrorCode, Offset};

use super::View;

/// A record's key and value. A tombstone has no value.
pub(crate) type RawRecord = (Bytes, Option<Bytes>);

/// The actions that a state machine requests from the runtime.
pub(crate) struct Effects<M: StateMachine> {
    /// Responses to send now.
    pub(crate) responses: Vec<(RequestId, M::Response)>,
    /// A write to append now, before the state machine is called again.
    pub(crate) write: Option<M::Write>,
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

    type Config: Clone + Debug + Send + Sync;
    type Record;
    /// Records to append, with the work that waits for their commit.
    type Write: Debug + Send;
    type Response: Debug + Send;

    /// Builds the state from a view that holds every record of earlier leaders.
    fn load(config: &Self::Config, view: Arc<View>, now: Now) -> Result<Self, store::Error>;

    fn encode(record: &Self::Record) -> RawRecord;

    /// A write without records is committed as soon as all earlier writes are.
    fn records(write: &Self::Write) -> &[Self::Record];

    /// Whether the records may be appended in several batches, instead of atomically in one.
    fn is_divisible(write: &Self::Write) -> bool;

    /// Called before each request and each round of timers, to pick up new cluster metadata.
    fn refresh(&mut self);

    /// One batch of a write is in the log, which now ends at `end`.
    fn batch_appended(&mut self, records: &[Self::Record], end: Offset);

    /// All batches of a write are in the log.
    fn appended(&mut self, write: &Self::Write);

    /// The view holds all records below `end`.
    fn view_advanced(&mut self, end: Offset);

    /// The log refused a batch of the write.
    fn refused(&mut self, write: Self::Write, error: ErrorCode, now: Now) -> Effects<Self>;

    /// The write is committed and in the view.
    fn committed(&mut self, write: Self::Write, now: Now) -> Effects<Self>;

    /// The write was not committed in time. It may still be committed later.
    fn timed_out(&mut self, write: Self::Write, now: Now) -> Effects<Self>;

    /// The time of the next timer, on the scale of [`Now::elapsed`].
    fn deadline(&self) -> Duration;

    /// Whether the next timer is due and cannot be put off. Other timers are background work, of
    /// which the runtime fires only a few in a row.
    fn has_urgent_timer(&self, now: Now) -> bool;

    /// Fires the next timer that is due.
    fn fire_timer(&mut self, now: Now) -> Result<Effects<Self>, store::Error>;

    /// Requests were refused while the leadership was in doubt, so clients only seemed idle.
    fn requests_were_refused(&mut self, now: Now);

    /// Gives up the partition. Returns the responses for all requests that still wait.
    fn resign(self, pending: impl Iterator<Item = Self::Write>)
    -> Vec<(RequestId, Self::Response)>;
}
