//! AlterUserScramCredentials (key 51): sets and deletes SCRAM credentials (KIP-554).

use bytes::Bytes;

use crate::{ErrorCode, Secret};

crate::api! {
    key AlterUserScramCredentials, versions 0..=0, flexible 0..;

    /// The changes. A user may appear only once.
    request AlterUserScramCredentialsRequest {
        deletions: Vec<ScramCredentialDeletion> { 0.. },
        upsertions: Vec<ScramCredentialUpsertion> { 0.. },
    }

    /// One result for each user.
    response AlterUserScramCredentialsResponse {
        throttle_time_ms: i32 { 0.. },
        results: Vec<AlterUserScramCredentialsResult> { 0.. },
    }

    /// A credential to delete.
    struct ScramCredentialDeletion {
        name: String { 0.. },
        /// A [`ScramMechanism`](crate::ScramMechanism) code.
        mechanism: i8 { 0.. },
    }

    /// A credential to create or replace.
    struct ScramCredentialUpsertion {
        name: String { 0.. },
        /// A [`ScramMechanism`](crate::ScramMechanism) code.
        mechanism: i8 { 0.. },
        iterations: i32 { 0.. },
        salt: Bytes { 0.. },
        /// The PBKDF2 of the password. It suffices to log in.
        salted_password: Secret<Bytes> { 0.. },
    }

    /// The result of a user's change.
    struct AlterUserScramCredentialsResult {
        user: String { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
