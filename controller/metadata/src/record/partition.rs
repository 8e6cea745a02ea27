//! Partition records: replicas, ISR, ELR and leader.

use protocol::{
    BrokerId, Context, DecodeError, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionIndex,
    Reader, Sink, TopicId, Wire,
};

use super::{RecordedManifest, ReplicaDamage};

protocol::stored! {
    /// A new partition. In a snapshot, it holds the partition's whole state.
    type 11, versions 0..=2;
    PartitionRecord {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        /// The assigned replicas. The first one is the preferred leader.
        replicas: Vec<BrokerId> { 0.. },
        /// The log directory of each of `replicas`; zero if unassigned.
        directories: Vec<DirectoryId> { 0.. },
        isr: Vec<BrokerId> { 0.. },
        /// -1 if the partition has no leader.
        leader: BrokerId { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        partition_epoch: PartitionEpoch { 0.. },
        leader_recovery_state: LeaderRecoveryState { 0.. },
        /// Eligible leader replicas (KIP-966).
        elr: Vec<BrokerId> { 0.., tag 0 },
        /// The last known leader, recorded when the ISR became empty (KIP-966).
        last_known_elr: Vec<BrokerId> { 0.., tag 1 },
        /// The members of `replicas` that a reassignment is adding.
        adding_replicas: Vec<BrokerId> { 1.., tag 2 },
        /// The members of `replicas` that a reassignment is removing.
        removing_replicas: Vec<BrokerId> { 1.., tag 3 },
        /// The value of `replicas` before the reassignment in progress.
        previous_replicas: Vec<BrokerId> { 1.., tag 4 },
        /// The replicas that started with an empty log and have not been in the ISR since.
        empty_replicas: Vec<BrokerId> { 1.., tag 5 },
        /// The replicas that left the ISR or the ELR, below the minimum ISR, for a possible loss.
        former_elr: Vec<BrokerId> { 2.., tag 6 },
        damage: Vec<ReplicaDamage> { 2.., tag 7 },
        /// The epoch of the last leader that may lack records which are to be set aside; -1 if none.
        lossy_epoch: LeaderEpoch { 2.., tag 8 },
        /// From `metadata.version` 6. A new partition leaves it at -1, which stands for `leader_epoch`.
        protected_from: LeaderEpoch { 2.., tag 9 },
        manifest: Option<RecordedManifest> { 2.., tag 10 },
        /// From `metadata.version` 7: the epoch of the last leader that was elected without a missing
        /// replica's report, on the proof of a synced log; -1 if none.
        early_election_epoch: LeaderEpoch { 2.., tag 11 },
    }

    /// A change to a partition. Null fields are unchanged. Every record increments the partition
    /// epoch. A record that sets `leader`, even to the same broker, also increments the leader
    /// epoch, which `leader_epoch_min` may raise further.
    type 12, versions 0..=2;
    PartitionChangeRecord {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        isr: Option<Vec<BrokerId>> { 0.., tag 0 },
        /// -1 makes the partition leaderless.
        leader: Option<BrokerId> { 0.., tag 1 },
        replicas: Option<Vec<BrokerId>> { 0.., tag 2 },
        leader_recovery_state: Option<LeaderRecoveryState> { 0.., tag 3 },
        elr: Option<Vec<BrokerId>> { 0.., tag 4 },
        last_known_elr: Option<Vec<BrokerId>> { 0.., tag 5 },
        /// Set whenever `replicas` is set.
        directories: Option<Vec<DirectoryId>> { 0.., tag 6 },
        adding_replicas: Option<Vec<BrokerId>> { 1.., tag 7 },
        removing_replicas: Option<Vec<BrokerId>> { 1.., tag 8 },
        previous_replicas: Option<Vec<BrokerId>> { 1.., tag 9 },
        /// Also without this field, a replica that joins the ISR leaves the list.
        empty_replicas: Option<Vec<BrokerId>> { 1.., tag 10 },
        former_elr: Option<Vec<BrokerId>> { 2.., tag 11 },
        damage: Option<Vec<ReplicaDamage>> { 2.., tag 12 },
        lossy_epoch: Option<LeaderEpoch> { 2.., tag 13 },
        /// The comparison that chose `leader`. It is informational, and not part of the image.
        comparison: LogComparison { 2.., tag 14 },
        /// The least leader epoch after the change. It keeps a mirror topic above its source.
        leader_epoch_min: Option<LeaderEpoch> { 2.., tag 15 },
        manifest: Option<RecordedManifest> { 2.., tag 16 },
        /// From `metadata.version` 7: a complete comparison is known to have lost nothing, and so
        /// raises no loss notice. It is not part of the image.
        is_lossless: bool { 2.., tag 17 },
        early_election_epoch: Option<LeaderEpoch> { 2.., tag 18 },
    }
}

impl PartitionChangeRecord {
    /// Whether the record only bumps the partition epoch.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let nothing =
            Self { topic_id: self.topic_id, partition: self.partition, ..Self::default() };
        *self == nothing
    }
}

/// The logs that an election compared, when no replica was known to be complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum LogComparison {
    /// The election was of another kind.
    #[default]
    None = 0,
    /// All replicas reported, and none knows of a committed record that the leader lacks.
    Complete = 1,
    /// A replica did not report in time, or knows of committed records that all have lost.
    Incomplete = 2,
}

impl Wire for LogComparison {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        (*self as i8).encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        match i8::decode(from, cx)? {
            0 => Ok(Self::None),
            1 => Ok(Self::Complete),
            2 => Ok(Self::Incomplete),
            _ => Err(DecodeError::Invalid("unknown log comparison")),
        }
    }
}

/// Whether the leader is still recovering from an unclean election (KIP-704).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum LeaderRecoveryState {
    /// The leader was elected cleanly, or has completed recovery.
    #[default]
    Recovered,
    /// The leader was elected uncleanly, and has not reported its recovery yet.
    Recovering,
}

impl From<LeaderRecoveryState> for i8 {
    fn from(state: LeaderRecoveryState) -> Self {
        match state {
            LeaderRecoveryState::Recovered => 0,
            LeaderRecoveryState::Recovering => 1,
        }
    }
}

impl TryFrom<i8> for LeaderRecoveryState {
    type Error = DecodeError;

    fn try_from(number: i8) -> Result<Self, DecodeError> {
        match number {
            0 => Ok(Self::Recovered),
            1 => Ok(Self::Recovering),
            _ => Err(DecodeError::Invalid("leader recovery state must be 0 or 1")),
        }
    }
}

impl Wire for LeaderRecoveryState {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        i8::from(*self).encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        i8::decode(from, cx)?.try_into()
    }
}
