//! RemoveRaftVoter (key 81): turns a voter of the quorum into an observer (KIP-853).

use crate::{BrokerId, DirectoryId, ErrorCode};

crate::api! {
    key RemoveRaftVoter, versions 0..=0, flexible 0..;

    /// The voter to remove.
    request RemoveRaftVoterRequest {
        /// If not null, it must be the cluster's id.
        cluster_id: Option<String> { 0.. },
        voter_id: BrokerId { 0.. },
        voter_directory_id: DirectoryId { 0.. },
    }

    /// The result; an error with its reason if the voter was not removed.
    response RemoveRaftVoterResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
