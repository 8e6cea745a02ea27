//! The record of a topic's objects in the bucket of tiered storage.

use protocol::{
    Context, DecodeError, LeaderEpoch, Offset, Reader, Sink, TopicId, Uuid, Wire,
    api::create_topics::SourcePartition,
};

protocol::stored! {
    /// The whole state of one remote log. It replaces the record with the same topic and generation.
    /// The manifests in the bucket list the segments, so nothing here changes with an upload.
    #[derive(Eq)]
    type 14, versions 0..=0;
    RemoteLogRecord {
        topic_id: TopicId { 0.. },
        /// The number of the topic's earlier remote logs. It is part of the prefix, so the purge of
        /// an earlier one cannot delete this one's objects.
        generation: i32 { 0.. },
        state: RemoteLogState { 0.. },
        /// Whether the topic was created or restored with this remote log. Only then must the bucket
        /// have the records below a local log's start.
        is_since_creation: bool { 0.. },
        /// The prefix of the remote log that the topic was restored from.
        source: Option<String> { 0.. },
        /// The prefixes of other remote logs whose objects this one may delete.
        owned: Vec<String> { 0.. },
        /// The object store that holds it; zero until a leader reports a manifest.
        store_id: Uuid { 0.., tag 0 },
        /// Whether it began at `metadata.version` 6, so that each of its partitions with a manifest is recorded.
        has_recorded_manifests: bool { 0.., tag 1 },
        /// The partitions that continue `source`, ascending; null if the restore did not record them.
        source_partitions: Option<Vec<SourcePartition>> { 0.., tag 2 },
        /// Each partition's leader epoch when the topic went to the trash; empty if it did not, or was undeleted. From
        /// `metadata.version` 7.
        trashed_in: Vec<LeaderEpoch> { 0.., tag 3 },
    }
}

protocol::wire_struct! {
    /// The fact that a partition has a manifest.
    #[derive(Copy, Eq)]
    RecordedManifest {
        /// The generation of the remote log.
        generation: i32 { 0.. },
        /// It overrides a lower one in the manifest, which cannot be replaced while the store is full.
        log_start_offset: Offset { 0.. },
        /// Whether the bucket keeps another history that the operator has not settled. From `metadata.version` 7.
        has_other_history: bool { 0.., tag 0 },
        /// The first leader epoch that has served without comparing its log with the bucket, since the last one that
        /// has; -1 if none. From `metadata.version` 7.
        uncompared_from: LeaderEpoch { 0.., tag 1 },
    }
}

impl RemoteLogRecord {
    /// The record that moves this remote log to another state.
    pub(crate) fn in_state(&self, state: RemoteLogState) -> Self {
        Self { state, ..self.clone() }
    }

    /// The prefix of its objects, without a final `/`. It equals `tiering::log_prefix`, which the
    /// controller does not link.
    #[must_use]
    pub fn prefix(&self, cluster_id: &str) -> String {
        match self.generation {
            0 => format!("{cluster_id}/{}", self.topic_id),
            generation => format!("{cluster_id}/{}.{generation}", self.topic_id),
        }
    }
}

/// The stage of a remote log's life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RemoteLogState {
    /// The topic's leaders write and read it.
    #[default]
    Active = 0,
    /// Its topic was purged or has disabled tiering. A broker purges its objects.
    Deleting = 1,
    /// Its objects are gone.
    Deleted = 2,
    /// Its topic is deleted, and can be undeleted. Its objects stay until the topic is purged. From
    /// `metadata.version` 7.
    Trashed = 3,
}

impl Wire for RemoteLogState {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        (*self as i8).encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        match i8::decode(from, cx)? {
            0 => Ok(Self::Active),
            1 => Ok(Self::Deleting),
            2 => Ok(Self::Deleted),
            3 => Ok(Self::Trashed),
            _ => Err(DecodeError::Invalid("unknown state of a remote log")),
        }
    }
}
