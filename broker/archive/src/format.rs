//! The stored records of a backup. Each is encoded with [`tiering::seal`].

use bytes::Bytes;
use protocol::{
    GroupId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName, Uuid,
    api::{
        alter_client_quotas::EntryData, create_acls::AclCreation, restore_users::StoredCredential,
    },
};

use crate::{BackupId, Note, NoteKind, PackId};

protocol::stored! {
    /// The object of a manifest.
    type 400, versions 0..=0;
    Envelope {
        /// A [`Manifest`].
        body: Bytes { 0.. },
        /// Identifies the key. Empty if there was none.
        key_id: Bytes { 0.. },
        /// The HMAC-SHA256 of `body`. Empty if there was no key.
        signature: Bytes { 0.. },
    }

    /// One backup, or the progress of an unfinished run.
    type 401, versions 0..=0;
    Manifest {
        /// As in [`BackupId`].
        number: i64 { 0.. },
        run: Uuid { 0.. },
        cluster_id: String { 0.. },
        /// The time of the cut, or of the checkpoint.
        taken_at: Timestamp { 0.. },
        /// Whether a confirmed cut gave the offsets, and the copy has all that it needs. False in a checkpoint.
        has_cut: bool { 0.. },
        /// How long commits were refused for that cut.
        hold_ms: i64 { 0.. },
        topic_count: i32 { 0.. },
        /// The size of the batches that the backup refers to.
        total_bytes: i64 { 0.. },
        /// The size of the batches that its run has copied.
        new_bytes: i64 { 0.. },
        /// Each is a [`TopicPage`].
        topic_pages: Vec<Blob> { 0.. },
        /// Each is a [`Groups`].
        group_pages: Vec<Blob> { 0.. },
        /// A [`Settings`].
        settings: Blob { 0.. },
        /// An encrypted [`Users`], or none.
        users: Blob { 0.. },
        notes: Vec<Note> { 0.. },
        /// The sum of [`PackId::digest`] over the packs that its run has listed or written, which include all that it
        /// needs. Zero if that is unknown.
        packs_digest: i64 { 0.., tag 0 },
    }

    /// The topics whose names have the same hash, sorted by name. An unchanged page is not written again.
    type 402, versions 0..=0;
    TopicPage {
        topics: Vec<Topic> { 0.. },
    }

    /// A node of the tree of a partition's batches.
    type 403, versions 0..=0;
    Index {
        /// Their offsets ascend, and their levels never rise.
        spans: Vec<Span> { 0.. },
    }

    /// The groups whose ids have the same hash, sorted by id.
    type 404, versions 0..=0;
    Groups {
        groups: Vec<Group> { 0.. },
    }

    /// The cluster's settings that are no secrets.
    type 405, versions 0..=0;
    Settings {
        acls: Vec<AclCreation> { 0.. },
        quotas: Vec<EntryData> { 0.. },
        /// Of groups, of client metrics, and the defaults of all brokers.
        configs: Vec<ResourceConfigs> { 0.. },
    }

    /// The SCRAM credentials.
    type 406, versions 0..=0;
    Users {
        credentials: Vec<StoredCredential> { 0.. },
    }
}

protocol::wire_struct! {
    /// A range of a pack. The default stands for none.
    Blob {
        run: Uuid { 0.. },
        sequence: i64 { 0.. },
        position: i64 { 0.. },
        length: i64 { 0.. },
        sha256: Bytes { 0.. },
    }
}

protocol::wire_struct! {
    /// A range of a partition's offsets, which starts and ends between batches.
    Span {
        /// At 0, `blob` has whole batches. Above, it is an [`Index`] of spans of the level below.
        level: i8 { 0.. },
        /// The end of the previous span, or else the base offset of the first batch.
        start_offset: Offset { 0.. },
        /// The offset after the last batch.
        end_offset: Offset { 0.. },
        batch_bytes: i64 { 0.. },
        /// With markers. It is below the number of offsets if compaction has removed records.
        record_count: i64 { 0.. },
        blob: Blob { 0.. },
    }
}

protocol::wire_struct! {
    /// A topic.
    Topic {
        name: TopicName { 0.. },
        /// Zero if the cluster has no topic ids.
        topic_id: TopicId { 0.. },
        replication_factor: i16 { 0.. },
        /// Its overrides, and the inherited values that decide which records it accepts and keeps.
        configs: Vec<ConfigValue> { 0.. },
        /// All of them, by index.
        partitions: Vec<Partition> { 0.. },
    }
}

protocol::wire_struct! {
    /// The copy of a partition.
    Partition {
        /// The log start offset. It may lie within the first batch. Readers skip the spans that end at or below it.
        start_offset: Offset { 0.. },
        /// The high watermark at the cut. In a checkpoint, the end of the copy.
        end_offset: Offset { 0.. },
        /// The epoch of the leader that last confirmed the copy. No batch has a higher one.
        leader_epoch: LeaderEpoch { 0.. },
        /// The header of the last batch, to notice a truncation. Empty if there is none.
        last_header: Bytes { 0.. },
        batch_bytes: i64 { 0.. },
        /// The value of `batch_bytes` when the partition was last copied from its start.
        base_bytes: i64 { 0.. },
        /// Whether the copy lacks compacted offsets, and has not been compared with the source since.
        is_unverified: bool { 0.. },
        /// An [`Index`], or none if there are no batches.
        index: Blob { 0.. },
    }
}

protocol::wire_struct! {
    /// One config.
    ConfigValue {
        name: String { 0.. },
        value: String { 0.. },
        /// Whether a topic has it from its brokers.
        is_inherited: bool { 0.. },
    }
}

protocol::wire_struct! {
    /// The configs of a resource other than a topic.
    ResourceConfigs {
        /// Kafka's code, as in DescribeConfigs.
        resource_type: i8 { 0.. },
        name: String { 0.. },
        configs: Vec<ConfigValue> { 0.. },
    }
}

protocol::wire_struct! {
    /// A group of any type.
    Group {
        group_id: GroupId { 0.. },
        /// Whether the positions are a share group's start offsets.
        is_share: bool { 0.. },
        /// Sorted by topic and partition.
        positions: Vec<GroupPosition> { 0.. },
    }
}

protocol::wire_struct! {
    /// A group's position in one partition.
    GroupPosition {
        topic: TopicName { 0.. },
        partition: PartitionIndex { 0.. },
        offset: Offset { 0.. },
        metadata: String { 0.. },
    }
}

impl Manifest {
    /// The backup's id.
    #[must_use]
    pub fn id(&self) -> BackupId {
        BackupId { number: self.number, run: self.run }
    }

    /// Whether the backup has every partition and group that the cluster listed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        !self.notes.iter().any(|note| note.kind().is_none_or(NoteKind::makes_partial))
    }

    /// Whether each transaction is whole or aborted after a restore, and no group is ahead.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        let is_broken = |note: &Note| note.kind().is_none_or(NoteKind::breaks_consistency);
        self.has_cut && !self.notes.iter().any(is_broken)
    }
}

impl Blob {
    /// Whether it stands for no bytes.
    #[must_use]
    pub fn is_none(&self) -> bool {
        self.length == 0
    }

    /// The pack that has its bytes.
    #[must_use]
    pub fn pack(&self) -> PackId {
        PackId { run: self.run, sequence: self.sequence }
    }
}
