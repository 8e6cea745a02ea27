//! The progress of controllers, brokers and replicas. Scenarios wait on it and use it to bound data
//! loss.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use broker::observer::{Event, ReplicaId};
use protocol::{BrokerId, Offset, sometimes};

use crate::{
    journal::{self, Change},
    trace::now,
};

/// The progress of every node and replica.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The last index of the metadata log that each controller has applied.
    pub(super) applied: BTreeMap<BrokerId, u64>,
    /// The end of each controller's log.
    pub(super) log_ends: BTreeMap<BrokerId, u64>,
    /// The index of the last image that each controller restored.
    pub(super) restored: BTreeMap<BrokerId, u64>,
    /// The last index that each controller has purged from its log.
    pub(super) purged: BTreeMap<BrokerId, u64>,
    /// The index of the last image that each broker published.
    pub(super) published: BTreeMap<BrokerId, i64>,
    pub(super) replicas: BTreeMap<ReplicaId, Replica>,
    /// When each index of the metadata log was first applied.
    commit_times: BTreeMap<i64, Duration>,
}

/// The offsets of one replica.
#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    end: Offset,
    high_watermark: Offset,
    /// The offset up to which the log survives a power loss.
    pub(super) synced_end: Offset,
    /// The ISR that this leader has proposed, until it receives a new partition state.
    pub(super) proposed_isr: BTreeSet<BrokerId>,
}

impl Replica {
    /// Whether the high watermark has reached the log end offset.
    pub(super) fn is_committed(&self) -> bool {
        self.high_watermark >= self.end
    }
}

impl Progress {
    pub(super) fn committed(&mut self, index: u64, at: Duration) {
        self.commit_times.insert(index.cast_signed(), at);
    }

    /// How long ago the first entry that a broker lacks was committed.
    fn staleness_of(&self, broker: BrokerId) -> Option<Duration> {
        let (_, at) = self.commit_times.range(self.published.get(&broker)? + 1..).next()?;
        Some(now().saturating_sub(*at))
    }

    /// Records an event of a replica.
    pub(super) fn record(&mut self, id: ReplicaId, event: &Event<'_>) {
        sometimes!(
            "a broker serves records with metadata that is 5 s old",
            matches!(event, Event::Served { .. })
                && self.staleness_of(id.broker) > Some(Duration::from_secs(5))
        );
        let replica = self.replicas.entry(id).or_default();
        let before = (replica.end, replica.high_watermark);
        match event {
            Event::Opened { log_end_offset, high_watermark, .. } => {
                replica.end = *log_end_offset;
                replica.high_watermark = *high_watermark;
                replica.synced_end = Offset(0);
                replica.proposed_isr.clear();
            }
            Event::Assigned(assignment) => {
                replica.proposed_isr.clear();
                let (leader, leader_epoch) = (assignment.leader, assignment.leader_epoch);
                journal::record(Change::Assigned { replica: id, leader, leader_epoch });
            }
            Event::Appended { header, .. } => replica.end = header.next_offset(),
            Event::Truncating { from } => replica.synced_end = replica.synced_end.min(*from),
            Event::Truncated { log_end_offset } => {
                replica.end = *log_end_offset;
                replica.synced_end = replica.synced_end.min(*log_end_offset);
            }
            Event::HighWatermark { high_watermark, .. } => {
                replica.high_watermark = *high_watermark;
            }
            Event::Synced { synced_end } => {
                replica.synced_end = replica.synced_end.max(*synced_end);
            }
            Event::IsrProposed { isr, .. } => replica.proposed_isr.clone_from(isr),
            _ => {}
        }

        let Replica { end: log_end_offset, high_watermark, .. } = *replica;
        if before != (log_end_offset, high_watermark) {
            journal::record(Change::Offsets { replica: id, log_end_offset, high_watermark });
        }
    }
}
