//! DescribeUserScramCredentials (key 50): lists users' SCRAM mechanisms and iteration counts
//! (KIP-554).

use crate::ErrorCode;

crate::api! {
    key DescribeUserScramCredentials, versions 0..=0, flexible 0..;

    /// The users to describe.
    request DescribeUserScramCredentialsRequest {
        /// Null or empty for all users.
        users: Option<Vec<UserName>> { 0.. },
        /// Ottla's extension: requests each user's `other_logins`.
        lists_other_logins: bool { 0.., tag 10000 },
    }

    /// One result for each user.
    response DescribeUserScramCredentialsResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        results: Vec<DescribeUserScramCredentialsResult> { 0.. },
    }

    /// A user to describe.
    struct UserName {
        name: String { 0.. },
    }

    /// A user's credentials.
    struct DescribeUserScramCredentialsResult {
        user: String { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        credential_infos: Vec<CredentialInfo> { 0.. },
        /// Ottla's extension: the ways other than SCRAM to log in to this broker with that name.
        other_logins: Vec<OtherLogin> { 0.., tag 10000 },
    }

    /// A login that does not depend on the metadata.
    struct OtherLogin {
        listener: String { 0.. },
        /// A SASL mechanism, or empty for a client certificate.
        mechanism: String { 0.. },
        /// Whether the broker has the name. Otherwise an issuer outside the cluster decides.
        is_certain: bool { 0.. },
    }

    /// The public part of a credential.
    struct CredentialInfo {
        /// A [`ScramMechanism`](crate::ScramMechanism) code.
        mechanism: i8 { 0.. },
        iterations: i32 { 0.. },
    }
}
