//! Observer hooks: synchronous notifications of every change to a replica.
//!
//! The simulator checks its invariants through these hooks; production uses a no-op observer. An
//! observer cannot influence the node, and must not block, since it is called under the partition
//! lock.

use std::{collections::BTreeSet, path::Path};

pub use controller::NoopObserver;
use metadata::ClusterImage;
use protocol::{
    BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId, records::BatchHeader,
};
use replica::{Acks, Assignment};

/// Identifies one replica of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition's index.
    pub partition: PartitionIndex,
    /// The broker that hosts the replica.
    pub broker: BrokerId,
}

/// A change to a replica, or a request that it served.
#[derive(Clone, Debug)]
pub enum Event<'a> {
    /// The log was opened, after any recovery.
    Opened {
        /// The first offset of the log.
        log_start_offset: Offset,
        /// The offset of the next append.
        log_end_offset: Offset,
        /// The checkpointed high watermark, clamped to the log.
        high_watermark: Offset,
    },
    /// The log was closed, deleted or lost with its disk. The replica serves no further requests.
    Closed,
    /// The replica applied a newer assignment from the controller.
    Assigned(&'a Assignment),
    /// A batch was appended, with its final header.
    Appended {
        /// The batch header as stored.
        header: &'a BatchHeader,
        /// True for a leader's append from a producer, false for a follower's append from its
        /// leader.
        as_leader: bool,
        /// The replica's leader epoch. On a follower, the batch's epoch may be older.
        leader_epoch: LeaderEpoch,
    },
    /// The log is about to be truncated. A crash can interrupt the truncation at any point, so
    /// offsets from `from` on no longer count as synced.
    Truncating {
        /// The first offset to remove. The batch that contains it is removed whole; earlier batches
        /// stay, unless a full disk cannot split their segment and it goes to the trash whole.
        from: Offset,
    },
    /// The log was truncated.
    Truncated {
        /// The new log end offset.
        log_end_offset: Offset,
    },
    /// The log start offset advanced.
    LogStartMoved {
        /// The new log start offset.
        log_start_offset: Offset,
    },
    /// A prefix of the log was compacted.
    Compacted {
        /// The end of the compacted range.
        end_offset: Offset,
    },
    /// The log was synced to disk.
    Synced {
        /// Every record before this offset survives a power failure.
        synced_end: Offset,
    },
    /// The high watermark moved.
    HighWatermark {
        /// The new high watermark.
        high_watermark: Offset,
        /// True if a leader derived it from follower fetches, false if a follower took it from its
        /// leader.
        as_leader: bool,
        /// The replica's leader epoch.
        leader_epoch: LeaderEpoch,
    },
    /// The leader proposed an ISR change to the controller.
    IsrProposed {
        /// The proposed ISR.
        isr: &'a BTreeSet<BrokerId>,
        /// The leader epoch of the proposal.
        leader_epoch: LeaderEpoch,
    },
    /// The leader recorded a follower's fetch.
    FollowerFetched {
        /// The follower's broker id.
        follower: BrokerId,
        /// The follower's broker epoch.
        broker_epoch: BrokerEpoch,
        /// The fetch offset, which acknowledges all earlier records.
        fetch_offset: Offset,
    },
    /// The leader acknowledged a batch to its producer.
    Acknowledged {
        /// The offset after the batch's last record.
        end: Offset,
        /// The request's `acks` setting.
        acks: Acks,
        /// The leader epoch in which the batch was appended.
        leader_epoch: LeaderEpoch,
        /// The leader's view of the ISR.
        isr: &'a BTreeSet<BrokerId>,
        /// The effective `min.insync.replicas`.
        min_insync_replicas: usize,
    },
    /// The replica served records to a consumer.
    Served {
        /// The fetch offset.
        from: Offset,
        /// The upper bound of the read: the high watermark or the last stable offset.
        up_to: Offset,
        /// The replica's leader epoch.
        leader_epoch: LeaderEpoch,
    },
}

/// A change to a broker's trash. A path is that of an entry's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TrashEvent<'a> {
    /// An entry is about to be erased.
    Erasing {
        /// The entry.
        path: &'a Path,
        /// Why it leaves.
        cause: EraseCause,
    },
    /// An entry has become the replica's log. [`Event::Opened`] follows.
    Restored {
        /// Where the entry was.
        path: &'a Path,
    },
}

/// Why an entry leaves the trash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EraseCause {
    /// Its retention has passed, by the majority's clock.
    Expired,
    /// The metadata says that its deleted topic has expired or was purged.
    TopicPurged,
    /// An operator has purged or discarded it.
    Command,
    /// It is a deleted topic's, and the volume has reached `ottla.trash.volume.percent.max`.
    VolumeLimit,
    /// The disk would otherwise stop writes.
    DiskFull,
    /// The trash has too many entries.
    EntryLimit,
}

/// Receives the events of brokers and controllers.
pub trait Observer: controller::Observer {
    /// Called for each event of a replica.
    fn saw(&self, replica: ReplicaId, event: &Event<'_>) {
        let _ = (replica, event);
    }

    /// Called when the log directory's journal has made a replica's records before `synced_end`
    /// durable. Their segment is synced later, so an [`Event::Synced`] may report a lower offset.
    fn journaled(&self, replica: ReplicaId, synced_end: Offset) {
        self.saw(replica, &Event::Synced { synced_end });
    }

    /// Called for each change to a broker's trash. The topic id is zero if an entry records none.
    fn saw_trash(&self, replica: ReplicaId, event: &TrashEvent<'_>) {
        let _ = (replica, event);
    }

    /// Called when a broker has applied an image, and is about to serve requests from it.
    fn published(&self, broker: BrokerId, index: i64, image: &ClusterImage) {
        let _ = (broker, index, image);
    }
}

impl Observer for NoopObserver {}
