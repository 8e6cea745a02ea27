//! Reports a replica's events to the observer hooks, which the simulator's invariants use. In
//! production the observer does nothing.

use std::sync::Arc;

use base::runtime::observer::{Event, Observer, ReplicaId};
use protocol::Offset;
use replica::{ProduceWait, Replica};

#[derive(Clone, Debug)]
pub(crate) struct ReplicaObserver {
    observer: Arc<dyn Observer>,
    pub(super) replica_id: ReplicaId,
}

impl ReplicaObserver {
    pub(crate) fn new(observer: Arc<dyn Observer>, replica_id: ReplicaId) -> Self {
        Self { observer, replica_id }
    }

    pub(super) fn emit(&self, event: &Event<'_>) {
        self.observer.saw(self.replica_id, event);
    }

    pub(super) fn emit_journaled(&self, synced_end: Offset) {
        self.observer.journaled(self.replica_id, synced_end);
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
