//! The records of mirrors, which copy topics from another cluster with identical offsets.

pub use protocol::api::manage_mirror::MirrorConfigEntry;
use protocol::{
    Context, DecodeError, LeaderEpoch, PartitionIndex, Reader, Sink, Stored, Timestamp, TopicId,
    Uuid, Wire,
    api::describe_mirrors::{MirrorComparison, MirrorDifference, MirrorFindings},
};

use super::AclRecord;
use crate::config::{MirrorConfig, NamePattern, is_public_mirror_key};

protocol::stored! {
    /// The whole state of one mirror. It replaces the record with the same name.
    type 90, versions 0..=0;
    MirrorRecord {
        name: String { 0.. },
        /// Tells it from an earlier mirror of the same name.
        id: Uuid { 0.. },
        /// Rises with every change of this record. Copied topics and ACLs do not change it.
        epoch: i32 { 0.. },
        source_cluster_id: String { 0.. },
        /// Sorted by key. They include the credentials for the source.
        configs: Vec<MirrorConfigEntry> { 0.. },
        is_paused: bool { 0.. },
        /// The pattern of the promotion in progress.
        promotion: Option<String> { 0.. },
        /// The patterns of the completed promotions and failovers. The mirror creates no matching
        /// topic.
        stopped_topics: Vec<String> { 0.. },
        /// The names of the differences that the promotion in progress accepts, sorted.
        accepted: Vec<String> { 0.., tag 0 },
        /// The last check of the last promotion; empty after a failover.
        promoted: MirrorComparison { 0.., tag 1 },
    }

    /// Deletes a mirror. The records of its stopped topics stay, and so do its ACLs.
    #[derive(Eq)]
    type 91, versions 0..=0;
    RemoveMirrorRecord {
        name: String { 0.. },
    }

    /// The state of a topic that a mirror or the restore of a backup has created. It lasts as long as the topic, because it
    /// tells the mirrored batches from the local ones.
    #[derive(Eq)]
    type 92, versions 0..=0;
    MirrorTopicRecord {
        topic_id: TopicId { 0.. },
        /// The mirror's name. See [`MirrorTopicRecord::is_restore`] for a restore.
        mirror: String { 0.. },
        mirror_id: Uuid { 0.. },
        /// Zero if unknown.
        source_topic_id: TopicId { 0.. },
        /// It is above every leader epoch of the source, and no local leader epoch is below it.
        first_local_epoch: LeaderEpoch { 0.. },
        /// For a finished restore, the time of its end.
        created_at: Timestamp { 0.. },
        /// Whether a promotion, a failover or the end of the restore has made the topic writable.
        is_stopped: bool { 0.. },
    }

    /// The findings about one partition of a mirror topic. They last as long as the topic.
    type 94, versions 0..=0;
    MirrorPartitionRecord {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        findings: MirrorFindings { 0.. },
    }

    /// The blocking differences of a mirror's last comparison with its source. A failover reports them, when the
    /// source can no longer be compared. They last as long as the mirror.
    type 95, versions 0..=0;
    MirrorDifferencesRecord {
        mirror_id: Uuid { 0.. },
        /// Sorted by name.
        differences: Vec<MirrorDifference> { 0.. },
    }
}

impl Eq for MirrorRecord {}
impl Eq for MirrorPartitionRecord {}
impl Eq for MirrorDifferencesRecord {}

impl MirrorTopicRecord {
    /// Precedes the source topic's name in `mirror`. No mirror's name has a colon.
    pub const RESTORE_PREFIX: &'static str = "backup:";

    /// Whether the restore of a backup has created the topic. It has no [`MirrorRecord`], and `mirror_id` is
    /// the restore's id.
    #[must_use]
    pub fn is_restore(&self) -> bool {
        self.mirror.starts_with(Self::RESTORE_PREFIX)
    }

    /// Whether that restore is unfinished, so that the topic is closed to producers and consumers.
    #[must_use]
    pub fn is_restoring(&self) -> bool {
        !self.is_stopped && self.is_restore()
    }
}

impl MirrorDifferencesRecord {
    /// The most differences of a comparison.
    pub const DIFFERENCES_MAX: usize = 500;
}

impl MirrorRecord {
    /// The pattern of a promotion or a failover of the whole mirror.
    pub const ALL_TOPICS: &'static str = ".*";

    /// Whether the whole mirror was promoted or failed over. No broker contacts its source again.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.stopped_topics.iter().any(|pattern| pattern == Self::ALL_TOPICS)
    }

    /// The compiled `stopped_topics`.
    #[must_use]
    pub fn stopped_patterns(&self) -> Vec<NamePattern> {
        self.stopped_topics.iter().flat_map(|it| NamePattern::new(it)).collect()
    }

    /// The parsed configuration. Each call compiles its patterns.
    #[must_use]
    pub fn config(&self) -> MirrorConfig {
        MirrorConfig::resolve(&self.configs)
    }

    /// The configuration, with null for the sensitive values.
    #[must_use]
    pub fn public_configs(&self) -> Vec<MirrorConfigEntry> {
        let redact = |entry: &MirrorConfigEntry| MirrorConfigEntry {
            name: entry.name.clone(),
            value: entry.value.clone().filter(|_| is_public_mirror_key(&entry.name)),
        };
        self.configs.iter().map(redact).collect()
    }
}

/// Whether a mirror has created an ACL, and therefore removes it when the source does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorAclRecord {
    /// The mirror's id.
    pub mirror_id: Uuid,
    /// The ACL, which the cluster has.
    pub acl: AclRecord,
    /// False if the ACL stays, but no longer follows this mirror's source.
    pub is_copied: bool,
}

/// The ACL comes last, so its tagged fields end the record.
impl Wire for MirrorAclRecord {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        self.mirror_id.encode(out, cx);
        self.is_copied.encode(out, cx);
        self.acl.encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        let (mirror_id, is_copied) = (Uuid::decode(from, cx)?, bool::decode(from, cx)?);
        Ok(Self { mirror_id, is_copied, acl: AclRecord::decode(from, cx)? })
    }
}

impl Stored for MirrorAclRecord {
    const TYPE: u32 = 93;
    const VERSIONS: std::ops::RangeInclusive<i16> = 0..=0;
}
