//! Metadata records: the only content of the metadata log, and the only input that changes an
//! image.
//!
//! A record states the resulting state, not the request, so replay never has to decide anything.
//! Each record is declared in the notation of `protocol`, with its own type number, versions and
//! tagged fields. A build that reads an unknown type or version reports it and stops; it never
//! skips a record.

use bytes::{Bytes, BytesMut};
use protocol::{Context, DecodeError, Reader, Sink, Stored, Wire};

use crate::MetadataVersion;

mod acl;
mod broker;
mod client_quota;
mod config;
mod controller;
mod credentials;
mod damage;
mod feature;
mod generation;
mod history;
mod life;
mod loss_notice;
mod mirror;
mod partition;
mod producer_ids;
mod remote_log;
mod topic;
mod trash;

pub use acl::{AclRecord, RemoveAclRecord};
pub use broker::{
    BrokerEndpoint, BrokerFeature, BrokerLag, BrokerRegistrationChangeRecord, FenceReason,
    LastBrokerEpochRecord, RegisterBrokerRecord, UnregisterBrokerRecord,
};
pub use client_quota::ClientQuotaRecord;
pub use config::ConfigRecord;
pub use controller::{ControllerRecord, StaticValue};
pub use credentials::{
    DelegationTokenRecord, RemoveDelegationTokenRecord, RemoveScramCredentialRecord,
    ScramCredentialRecord,
};
pub use damage::{DamageKind, ReplicaDamage};
pub use feature::{FeatureLevelRecord, NoOpRecord};
pub use generation::{QuorumGeneration, RecoveryRecord};
pub use history::{HistoryEpoch, HistoryRecord};
pub use life::{LifeOrigin, LifeRecord, UploadShard};
pub use loss_notice::{LossNoticeRecord, RemoveLossNoticeRecord};
pub use mirror::{
    MirrorAclRecord, MirrorConfigEntry, MirrorDifferencesRecord, MirrorPartitionRecord,
    MirrorRecord, MirrorTopicRecord, RemoveMirrorRecord,
};
pub use partition::{LeaderRecoveryState, LogComparison, PartitionChangeRecord, PartitionRecord};
pub use producer_ids::ProducerIdsRecord;
pub use remote_log::{RecordedManifest, RemoteLogRecord, RemoteLogState};
pub use topic::{RemoveTopicRecord, TopicGrowthRecord, TopicRecord};
pub use trash::{
    DeletedTopicRecord, ForgetTrashRecord, PurgeReason, PurgedTopicRecord, RestoredPartition,
    RestoredTopicRecord, TrashTopicRecord, TxnOutcome, TxnOutcomesRecord,
};

/// Declares [`MetadataRecord`]. Each line has one record type and its `metadata.version => record
/// version` steps, from [`MetadataVersion::PREVIOUS`] on. Older versions are only read.
macro_rules! family {
    ($( $(#[$meta:meta])* $name:ident($record:ty) { $($since:literal => $version:literal),+ } )*) => {
        /// One record of the metadata log.
        #[derive(Clone, Debug, PartialEq)]
        pub enum MetadataRecord {
            $( $(#[$meta])* $name($record), )*
        }

        $(
            impl From<$record> for MetadataRecord {
                fn from(record: $record) -> Self {
                    Self::$name(record)
                }
            }
        )*

        impl MetadataRecord {
            /// The type numbers of all metadata records.
            pub const TYPES: &'static [u32] = &[$(<$record>::TYPE),*];

            /// Encodes the record at the version that `level` selects. A level below
            /// [`MetadataVersion::PREVIOUS`], of an image that awaits its migration, counts as that one.
            ///
            /// # Panics
            /// If the record type does not exist at that level. Decisions must not produce such
            /// records.
            pub fn write(&self, level: MetadataVersion, out: &mut impl Sink) {
                match self {
                    $( Self::$name(record) => {
                        let version = version_at(level, &[$(($since, $version)),+]);
                        record.store(version, out);
                    } )*
                }
            }

            /// Decodes the output of [`MetadataRecord::write`]. All bytes must be consumed.
            ///
            /// # Errors
            /// The type or version is unknown to this build, or the bytes are malformed.
            pub fn read(bytes: Bytes) -> Result<Self, DecodeError> {
                let mut from = Reader::new(bytes);
                let record = match from.uvarint()? {
                    $( <$record>::TYPE => Self::$name(<$record>::load(&mut from)?), )*
                    unknown => return Err(DecodeError::UnknownType(unknown)),
                };
                match from.remaining() {
                    0 => Ok(record),
                    left => Err(DecodeError::TrailingBytes(left)),
                }
            }
        }
    };
}

family! {
    /// Registers a broker or a new incarnation of it.
    RegisterBroker(RegisterBrokerRecord) { 7 => 3 }
    /// Permanently removes a broker.
    UnregisterBroker(UnregisterBrokerRecord) { 7 => 0 }
    /// A registered broker is fenced, unfenced, shutting down, or lost a log directory.
    BrokerRegistrationChange(BrokerRegistrationChangeRecord) { 7 => 3 }
    /// The highest broker epoch assigned so far. Only in snapshots.
    LastBrokerEpoch(LastBrokerEpochRecord) { 7 => 0 }
    /// The static configuration of a controller.
    Controller(ControllerRecord) { 8 => 0 }
    /// A new topic; its partitions follow.
    Topic(TopicRecord) { 7 => 0 }
    /// Whether a topic grows with the cluster.
    TopicGrowth(TopicGrowthRecord) { 8 => 0 }
    /// A new partition.
    Partition(PartitionRecord) { 7 => 2 }
    /// A change to a partition.
    PartitionChange(PartitionChangeRecord) { 7 => 2 }
    /// Deletes a topic with its partitions and its configuration.
    RemoveTopic(RemoveTopicRecord) { 7 => 0 }
    /// The state of a topic's objects in the bucket of tiered storage.
    RemoteLog(RemoteLogRecord) { 7 => 0 }
    /// One dynamic configuration value.
    Config(ConfigRecord) { 7 => 0 }
    /// Sets or removes one client quota.
    ClientQuota(ClientQuotaRecord) { 7 => 0 }
    /// Adds an ACL.
    Acl(AclRecord) { 7 => 0 }
    /// Removes an ACL.
    RemoveAcl(RemoveAclRecord) { 7 => 0 }
    /// A finalised feature.
    FeatureLevel(FeatureLevelRecord) { 7 => 0 }
    /// Allocates a block of producer ids.
    ProducerIds(ProducerIdsRecord) { 7 => 0 }
    /// Sets a user's credential for one SCRAM mechanism.
    ScramCredential(ScramCredentialRecord) { 7 => 0 }
    /// Deletes a user's credential for one SCRAM mechanism.
    RemoveScramCredential(RemoveScramCredentialRecord) { 7 => 0 }
    /// Issues a delegation token, or changes its expiry time.
    DelegationToken(DelegationTokenRecord) { 7 => 0 }
    /// Deletes a delegation token.
    RemoveDelegationToken(RemoveDelegationTokenRecord) { 7 => 0 }
    /// The quorum generation, and the state of the recovery that started it.
    Recovery(RecoveryRecord) { 7 => 0 }
    /// The history that identifies this metadata log.
    History(HistoryRecord) { 7 => 0 }
    /// The life of the cluster.
    Life(LifeRecord) { 7 => 0 }
    /// The state of a mirror.
    Mirror(MirrorRecord) { 7 => 0 }
    /// Deletes a mirror.
    RemoveMirror(RemoveMirrorRecord) { 7 => 0 }
    /// The state of a topic that a mirror has created.
    MirrorTopic(MirrorTopicRecord) { 7 => 0 }
    /// Whether a mirror has created an ACL.
    MirrorAcl(MirrorAclRecord) { 7 => 0 }
    /// The findings about a partition that a mirror copies.
    MirrorPartition(MirrorPartitionRecord) { 7 => 0 }
    /// The blocking differences of a mirror's last comparison.
    MirrorDifferences(MirrorDifferencesRecord) { 7 => 0 }
    /// Keeps a topic that is about to be removed, for an undelete.
    TrashTopic(TrashTopicRecord) { 7 => 0 }
    /// A topic that can be undeleted. Only in snapshots.
    DeletedTopic(DeletedTopicRecord) { 7 => 2 }
    /// Gives up a deleted topic.
    PurgedTopic(PurgedTopicRecord) { 7 => 0 }
    /// Drops a purged topic, or the restoration of an existing one.
    ForgetTrash(ForgetTrashRecord) { 7 => 0 }
    /// A topic's logs come from the trash.
    RestoredTopic(RestoredTopicRecord) { 7 => 0 }
    /// Transactions have ended while their topic was deleted.
    TxnOutcomes(TxnOutcomesRecord) { 7 => 0 }
    /// Elections in a topic may have lost records.
    LossNotice(LossNoticeRecord) { 7 => 0 }
    /// An operator has acknowledged those elections.
    RemoveLossNotice(RemoveLossNoticeRecord) { 7 => 0 }
    /// Has no effect.
    NoOp(NoOpRecord) { 7 => 0 }
}

/// The record version to write: that of the last step at or below `level`.
fn version_at(level: MetadataVersion, steps: &[(i16, i16)]) -> i16 {
    let level = level.max(MetadataVersion::PREVIOUS);
    let step = steps.iter().rev().find(|(since, _)| *since <= level.level());
    let (_, version) = step.expect("the record type exists at the finalised metadata.version");
    *version
}

/// The payload of one metadata log entry: records that are applied atomically.
#[derive(Clone, Default, PartialEq)]
pub struct RecordBatch {
    /// Each record with its type and version.
    pub records: Vec<Bytes>,
}

protocol::wire_struct! {
    /// The encoding of a [`RecordBatch`], which is declared apart to have its own `Debug`.
    EncodedBatch {
        records: Vec<Bytes> { 0.. },
    }
}

impl Wire for RecordBatch {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        EncodedBatch { records: self.records.clone() }.encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        EncodedBatch::decode(from, cx).map(|EncodedBatch { records }| Self { records })
    }
}

impl Stored for RecordBatch {
    const TYPE: u32 = 0;
    const VERSIONS: std::ops::RangeInclusive<i16> = 0..=0;
}

/// Hides the bytes, which may hold SCRAM keys and the passwords of dynamic configuration.
impl std::fmt::Debug for RecordBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RecordBatch({} records)", self.records.len())
    }
}

impl RecordBatch {
    /// Encodes records into a batch, at the versions that `level` selects.
    #[must_use]
    pub fn pack(records: &[MetadataRecord], level: MetadataVersion) -> Self {
        let pack = |record: &MetadataRecord| {
            let mut bytes = BytesMut::new();
            record.write(level, &mut bytes);
            bytes.freeze()
        };
        Self { records: records.iter().map(pack).collect() }
    }

    /// Decodes the records, in order.
    ///
    /// # Errors
    /// The error of [`MetadataRecord::read`] for the first record that fails to decode.
    pub fn unpack(&self) -> Result<Vec<MetadataRecord>, DecodeError> {
        self.records.iter().cloned().map(MetadataRecord::read).collect()
    }
}

#[cfg(test)]
mod tests;
