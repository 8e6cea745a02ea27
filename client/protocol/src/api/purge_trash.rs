//! PurgeTrash (key 10103, an Ottla extension): a broker erases entries of its trash.

use crate::{ErrorCode, Uuid};

crate::api! {
    key PurgeTrash, versions 0..=0, flexible 0..;

    /// Names entries by the ids of DescribeTrash.
    request PurgeTrashRequest {
        entry_ids: Vec<Uuid> { 0.. },
        validate_only: bool { 0.. },
    }

    /// One result for each entry, unless the whole request is refused.
    response PurgeTrashResponse {
        error_code: ErrorCode { 0.. },
        entries: Vec<PurgedEntry> { 0.. },
    }

    /// The result for one entry.
    struct PurgedEntry {
        entry_id: Uuid { 0.. },
        /// RESOURCE_NOT_FOUND if the broker has no such entry.
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// The size that it had.
        bytes: i64 { 0.. },
    }
}
