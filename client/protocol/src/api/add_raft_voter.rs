//! AddRaftVoter (key 80): makes a controller a voter of the quorum (KIP-853).
//!
//! | version | change |
//! |---|---|
//! | 1 | `ack_when_committed` (KIP-1186) |

use crate::{BrokerId, DirectoryId, ErrorCode};

crate::api! {
    key AddRaftVoter, versions 0..=1, flexible 0..;

    /// The controller to add. It must be running, and able to catch up within the timeout.
    request AddRaftVoterRequest {
        /// If not null, it must be the cluster's id.
        cluster_id: Option<String> { 0.. },
        timeout_ms: i32 { 0.. },
        voter_id: BrokerId { 0.. },
        voter_directory_id: DirectoryId { 0.. },
        listeners: Vec<AddRaftVoterListener> { 0.. },
        /// Whether the response must wait until the new voter set is committed.
        ack_when_committed: bool { 1.., default true },
    }

    struct AddRaftVoterListener {
        name: String { 0.. },
        host: String { 0.. },
        port: u16 { 0.. },
    }

    /// The result; an error with its reason if the voter was not added.
    response AddRaftVoterResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
