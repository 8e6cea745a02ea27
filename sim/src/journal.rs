//! The journal: the changes of a run that a failure's timeline shows. Nothing in a run reads it.

use std::{cell::RefCell, collections::VecDeque, sync::Arc, time::Duration};

use broker::observer::ReplicaId;
use madsim::time::TimeHandle;
use metadata::ClusterImage;
use protocol::{BrokerId, LeaderEpoch, Offset};

/// Beyond this many entries, the oldest are dropped.
const ENTRIES_MAX: usize = 1_000_000;

// Each run has its own thread.
thread_local! {
    static JOURNAL: RefCell<VecDeque<Entry>> = const { RefCell::new(VecDeque::new()) };
}

#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) at: Duration,
    pub(crate) change: Change,
}

#[derive(Debug)]
pub(crate) enum Change {
    /// A line of the trace.
    Note(String),
    Process {
        node: BrokerId,
        state: ProcessState,
    },
    FaultStarted {
        node: BrokerId,
        fault: String,
    },
    FaultEnded {
        node: BrokerId,
        fault: String,
    },
    /// A controller is active, in place of another one of its cluster.
    ActiveController {
        node: BrokerId,
        previous: Option<BrokerId>,
    },
    /// The controllers have committed this metadata.
    Metadata(Box<ClusterImage>),
    /// A replica has learned its leader.
    Assigned {
        replica: ReplicaId,
        leader: BrokerId,
        leader_epoch: LeaderEpoch,
    },
    Offsets {
        replica: ReplicaId,
        log_end_offset: Offset,
        high_watermark: Offset,
    },
    /// A client's operation has ended.
    Completed {
        client: Arc<str>,
        outcome: Completion,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcessState {
    Starting,
    Serving,
    Paused,
    Down,
}

/// The outcome of a client's operation, ordered by how much it matters to a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Completion {
    Ok,
    Unknown,
    Failed,
}

/// Adds a change. Those of destructors that run after the simulation's end are dropped.
pub(crate) fn record(change: Change) {
    let Some(time) = TimeHandle::try_current() else { return };
    JOURNAL.with_borrow_mut(|journal| {
        if journal.len() == ENTRIES_MAX {
            journal.pop_front();
        }
        journal.push_back(Entry { at: time.elapsed(), change });
    });
}

/// Adds the outcome of an operation of the entity that is running.
pub(crate) fn record_completion(outcome: Completion) {
    if let Some(client) = crate::entity::current_name() {
        record(Change::Completed { client, outcome });
    }
}

/// Takes this thread's entries.
pub(crate) fn take() -> Vec<Entry> {
    JOURNAL.take().into()
}
