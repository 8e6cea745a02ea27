//! Reports a replica's events to the observer hooks, which the simulator's invariants use. In
//! production the observer does nothing.

use std::sync::Arc;

use base::runtime::observer::{Event, Observer, ReplicaId};
use protocol::Offset;
use replica::{LogOffsets, ProduceWait, Replica};

#[derive(Clone, Debug)]
pub(crate) struct ReplicaObserver {
    observer: Arc<dyn Observer>,
    pub(super) replica_id: ReplicaId,
    /// Whether recovery has ended. The repair or truncation of an undecided tail is still part of it.
    is_open: bool,
}

impl ReplicaObserver {
    pub(crate) fn new(observer: Arc<dyn Observer>, replica_id: ReplicaId) -> Self {
        Self { observer, replica_id, is_open: false }
    }

    pub(super) fn emit_opened(&mut self, replica: &Replica) {
        self.is_open = !replica.damage().is_undecided();
        let LogOffsets { log_start_offset, log_end_offset, synced_end } = replica.log();
        self.emit(&Event::Opened {
            log_start_offset,
            log_end_offset,
            high_watermark: replica.high_watermark(),
        });
        self.emit(&Event::Synced { synced_end });
    }

    pub(super) fn emit(&self, event: &Event<'_>) {
        if self.is_open {
            self.observer.saw(self.replica_id, event);
        }
    }

    pub(super) fn emit_journaled(&self, synced_end: Offset) {
        if self.is_open {
            self.observer.journaled(self.replica_id, synced_end);
        }
    }

    /// Reports that a produce request is about to be acknowledged.
    pub(super) fn emit_acknowledged(&self, replica: &Replica, wait: &ProduceWait) {
        let Ok(leader) = replica.leader() else { return };
        self.emit(&Event::Acknowledged {
            end: wait.end,
            acks: wait.acks,
            leader_epoch: wait.leader_epoch,
            isr: leader.isr(),
            min_insync_replicas: replica.effective_min_insync_replicas(),
        });
    }
}
