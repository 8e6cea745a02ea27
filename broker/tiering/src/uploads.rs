//! The committed offsets and the schemas that coordinators upload for a restore, and their keys.

use bytes::Bytes;
use protocol::{GroupId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

use crate::{Descent, ObjectId, Upload};

/// The content of an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UploadKind {
    /// An [`OffsetsUpload`].
    Offsets,
    /// A [`SchemasUpload`].
    Schemas,
}

impl UploadKind {
    /// No topic id has such a length, so no remote log has this name.
    fn directory(self) -> &'static str {
        match self {
            Self::Offsets => "groups",
            Self::Schemas => "schemas",
        }
    }
}

protocol::stored! {
    /// The records that give the schema registry's state in an empty topic.
    type 7, versions 0..=0;
    SchemasUpload {
        uploaded_at: Timestamp { 0.. },
        records: Vec<SchemasRecord> { 0.. },
        descent: Descent { 0.., tag 0 },
    }
}

impl Upload for SchemasUpload {
    fn descent(&self) -> &Descent {
        &self.descent
    }
}

protocol::wire_struct! {
    /// A record of `_schemas`.
    SchemasRecord {
        key: Bytes { 0.. },
        value: Option<Bytes> { 0.. },
    }
}

protocol::stored! {
    /// The committed offsets for tiered topics in one partition of `__consumer_offsets`.
    type 5, versions 0..=0;
    OffsetsUpload {
        uploaded_at: Timestamp { 0.. },
        groups: Vec<GroupOffsets> { 0.. },
        descent: Descent { 0.., tag 0 },
    }
}

impl Upload for OffsetsUpload {
    fn descent(&self) -> &Descent {
        &self.descent
    }
}

protocol::wire_struct! {
    /// The offsets of one group.
    GroupOffsets {
        group_id: GroupId { 0.. },
        offsets: Vec<CommittedOffset> { 0.. },
    }
}

protocol::wire_struct! {
    /// A group's position in one partition.
    CommittedOffset {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        offset: Offset { 0.. },
        /// -1 if it is unknown.
        leader_epoch: LeaderEpoch { 0.. },
        metadata: String { 0.. },
        /// Whether it comes from an earlier upload, because `__consumer_offsets` has lost it.
        is_lost: bool { 0.., tag 0 },
    }
}

impl OffsetsUpload {
    /// Adds an offset. The offsets of one group must be added in a row.
    pub fn push(&mut self, group_id: GroupId, offset: CommittedOffset) {
        match self.groups.last_mut() {
            Some(last) if last.group_id == group_id => last.offsets.push(offset),
            _ => self.groups.push(GroupOffsets { group_id, offsets: vec![offset] }),
        }
    }
}

/// The uploads of one partition of a coordinator's topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UploadDirectory {
    /// The cluster that uploads.
    pub cluster_id: String,
    /// Their content.
    pub kind: UploadKind,
    /// The id of that topic. It tells apart clusters that have the same cluster id.
    pub topic_id: TopicId,
    /// Its partition.
    pub shard: PartitionIndex,
}

impl UploadDirectory {
    /// The prefix that lists the uploads.
    #[must_use]
    pub fn prefix(&self) -> String {
        format!("{}/{}/{}/{}/", self.cluster_id, self.kind.directory(), self.topic_id, self.shard)
    }

    /// The key of an upload.
    #[must_use]
    pub fn key(&self, id: ObjectId) -> String {
        format!("{}{id}", self.prefix())
    }

    /// Parses the output of [`UploadDirectory::key`].
    #[must_use]
    pub fn parse(key: &str) -> Option<(Self, ObjectId)> {
        let mut names = key.rsplitn(5, '/');
        let id = ObjectId::parse(names.next()?)?;
        let shard = PartitionIndex(names.next()?.parse().ok()?);
        let topic_id = names.next()?.parse().ok()?;
        let name = names.next()?;
        let kind = [UploadKind::Offsets, UploadKind::Schemas]
            .into_iter()
            .find(|it| it.directory() == name)?;
        let directory = Self { cluster_id: names.next()?.to_owned(), kind, topic_id, shard };
        (directory.key(id) == key).then_some((directory, id))
    }

    /// The id in the key of one of this directory's uploads.
    #[must_use]
    pub fn id_of(&self, key: &str) -> Option<ObjectId> {
        Self::parse(key).filter(|(directory, _)| directory == self).map(|(_, id)| id)
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;
    use crate::{ObjectKey, test_data::id};

    fn directory(shard: i32) -> UploadDirectory {
        let (topic_id, shard) = (Uuid([7; 16]), PartitionIndex(shard));
        UploadDirectory { cluster_id: "c".to_owned(), kind: UploadKind::Offsets, topic_id, shard }
    }

    #[test]
    fn key_parses_back_and_is_no_partitions_key() {
        let key = directory(12).key(id(3, 4));
        assert_eq!(UploadDirectory::parse(&key), Some((directory(12), id(3, 4))));
        assert_eq!(ObjectKey::parse(&key), None);
        assert_eq!(UploadDirectory::parse(&key.replace("groups", "other")), None);
    }

    #[test]
    fn only_uploads_of_the_same_shard_have_an_id() {
        let own = directory(1);
        assert_eq!(own.id_of(&own.key(id(3, 4))), Some(id(3, 4)));
        assert_eq!(own.id_of(&directory(10).key(id(2, 0))), None);
        assert_eq!(own.id_of(&format!("{}notes.txt", own.prefix())), None);
    }
}
