//! ManageMirror (key 10060, an Ottla extension): an administrator's change to a mirror, which copies topics
//! from another cluster.

use crate::{ErrorCode, TopicName};

/// Creates the mirror with `configs`.
pub const CREATE: i8 = 0;
/// Sets or removes `configs`. A change to a connection key replaces all connection keys, so that stored
/// credentials never go to another address.
pub const ALTER: i8 = 1;
/// Stops all copying. The topics stay read-only.
pub const PAUSE: i8 = 2;
/// Ends a pause.
pub const RESUME: i8 = 3;
/// Starts the promotion of `topics`. The brokers complete it once nothing can be lost.
pub const PROMOTE: i8 = 4;
/// Ends a promotion that has not completed.
pub const CANCEL_PROMOTION: i8 = 5;
/// Makes `topics` writable at once, without the source.
pub const FAIL_OVER: i8 = 6;
/// Deletes a mirror that has no read-only topics.
pub const DELETE: i8 = 7;
/// Deletes the mirror and its read-only topics.
pub const DELETE_WITH_TOPICS: i8 = 8;
/// Deletes this cluster's own `_schemas`, even while the registry is on, so that the mirror copies the source's.
pub const REPLACE_SCHEMAS: i8 = 9;

crate::api! {
    key ManageMirror, versions 0..=0, flexible 0..;

    /// One action on one mirror.
    request ManageMirrorRequest {
        name: String { 0.. },
        /// A constant of this module.
        action: i8 { 0.. },
        configs: Vec<MirrorConfigEntry> { 0.. },
        /// A regular expression for whole topic names; null selects all topics of the mirror.
        topics: Option<String> { 0.. },
        validate_only: bool { 0.. },
        /// The id that the source has reported. The broker that receives the request sets it.
        source_cluster_id: Option<String> { 0.. },
        /// Names of differences. A promotion goes on despite them, and a change dismisses the stored ones.
        accepted: Vec<String> { 0.., tag 0 },
        /// Whether a change deletes the read-only topics that it deselects. Otherwise it is refused.
        deletes_topics: bool { 0.., tag 1 },
    }

    /// The result.
    response ManageMirrorResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// The mirror's epoch after the action; -1 if it is deleted, or with `validate_only`.
        mirror_epoch: i32 { 0.., default -1 },
        /// The read-only topics that a promotion, a failover or a deletion applies to, or the replaced `_schemas`.
        topics: Vec<TopicName> { 0.. },
        /// For the operator, such as the names of the topics that a change adds to the mirror.
        warnings: Vec<String> { 0.., tag 0 },
    }

    struct MirrorConfigEntry without Debug {
        name: String { 0.. },
        /// Null removes the key. In a response, it stands for a sensitive value.
        value: Option<String> { 0.. },
    }
}

/// Hides the value, which may be a credential of the source.
impl std::fmt::Debug for MirrorConfigEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MirrorConfigEntry").field("name", &self.name).finish_non_exhaustive()
    }
}
