//! The sync of a replica that a reassignment adds.
//!
//! The removed replicas delete logs that have long been on their devices. An adding replica
//! therefore syncs its copy once, before the fetch that lets it join the ISR. Otherwise a power
//! loss soon after the reassignment could lose old records.

use protocol::Offset;

/// The progress of an adding replica outside the ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InitialCopy {
    /// It has not reached the leader's high watermark yet.
    Behind,
    /// It reached the high watermark with this log end offset.
    CaughtUpAt(Offset),
}

impl InitialCopy {
    /// Applies the leader's high watermark. Falling behind again needs no second sync: under load,
    /// the replica would fall behind during each.
    pub(super) fn update(&mut self, log_end_offset: Offset, leader_high_watermark: Offset) {
        if *self == Self::Behind && log_end_offset >= leader_high_watermark {
            *self = Self::CaughtUpAt(log_end_offset);
        }
    }

    /// Whether the next fetch must wait for a sync.
    pub(super) fn needs_sync(self, synced_end: Offset) -> bool {
        matches!(self, Self::CaughtUpAt(end) if synced_end < end)
    }
}
