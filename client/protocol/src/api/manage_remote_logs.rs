//! ManageRemoteLogs (key 10066, an Ottla extension): an administrator's decisions about the objects of tiered topics.

use crate::{ErrorCode, TopicId, Uuid};

/// Lets the restored topic `topic_id` delete the objects under `prefixes`.
pub const OWN_OBJECTS: i8 = 0;
/// Gives up the store `store_id`. Each tiered topic starts a new remote log from its local records.
pub const FORGET_STORE: i8 = 1;

crate::api! {
    key ManageRemoteLogs, versions 0..=0, flexible 0..;

    /// One action, with the fields that its constant names.
    request ManageRemoteLogsRequest {
        action: i8 { 0.. },
        validate_only: bool { 0.. },
        topic_id: TopicId { 0.. },
        prefixes: Vec<String> { 0.. },
        /// Zero for a store that has no id yet.
        store_id: Uuid { 0.. },
    }

    /// The result.
    response ManageRemoteLogsResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
