//! RestoreUsers (key 10113, an Ottla extension): creates SCRAM credentials from their stored keys.
//! AlterUserScramCredentials needs the salted password, which no cluster keeps.

use bytes::Bytes;

use crate::{ErrorCode, Secret};

crate::api! {
    key RestoreUsers, versions 0..=0, flexible 0..;

    /// It needs Alter on the cluster. Brokers forward it to the controller.
    request RestoreUsersRequest {
        credentials: Vec<StoredCredential> { 0.. },
        validate_only: bool { 0.. },
    }

    /// The result.
    response RestoreUsersResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// In the request's order.
        results: Vec<StoredCredentialResult> { 0.. },
    }

    /// Backups store this struct at version 0.
    struct StoredCredential {
        name: String { 0.. },
        /// A [`ScramMechanism`](crate::ScramMechanism) code.
        mechanism: i8 { 0.. },
        iterations: i32 { 0.. },
        salt: Secret<Bytes> { 0.. },
        stored_key: Secret<Bytes> { 0.. },
        server_key: Secret<Bytes> { 0.. },
    }

    /// A credential that exists with the same keys succeeds. DUPLICATE_RESOURCE means that the user has another
    /// credential, of any mechanism, which stays.
    struct StoredCredentialResult {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
