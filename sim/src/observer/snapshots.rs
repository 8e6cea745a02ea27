//! The model's part of a snapshot of one broker's log directories.
//!
//! A broker whose disks are rolled back is modelled as one that was killed at the snapshot, and has been down since. So
//! all checks go on, unlike after the rollback of a whole cluster.

use std::collections::BTreeMap;

use protocol::BrokerId;

use super::{Observer, partition::PartitionId, replica::Replica};

/// The replicas of one broker at one instant.
#[derive(Debug)]
pub(crate) struct SavedReplicas(BTreeMap<PartitionId, SavedReplica>);

#[derive(Debug)]
struct SavedReplica {
    replica: Replica,
    /// Whether the broker was free to delete the log, which the snapshot may therefore lack.
    may_be_erased: bool,
}

impl Observer {
    /// The replicas of a broker, as a kill would leave them now.
    pub(crate) fn save_replicas(&self, broker: BrokerId) -> SavedReplicas {
        let (model, mut saved) = (self.model(), BTreeMap::new());
        for (id, partition) in &model.partitions {
            let Some(mut replica) = partition.replicas.get(&broker).cloned() else { continue };
            replica.closed();
            saved.insert(
                *id,
                SavedReplica { replica, may_be_erased: partition.may_lack_log(broker) },
            );
        }
        SavedReplicas(saved)
    }

    /// Records that the emptied log directories of a stopped broker have the files of a snapshot again.
    pub(crate) fn restore_replicas(&self, broker: BrokerId, saved: SavedReplicas) {
        let mut model = self.model();
        for partition in model.partitions.values_mut() {
            partition.losses.rolled_back(broker);
        }

        for (id, SavedReplica { replica, may_be_erased }) in saved.0 {
            let partition = model.partitions.entry(id).or_default();
            partition.replicas.insert(broker, replica);
            if may_be_erased {
                partition.erased.insert(broker);
            }
        }
    }
}
