//! SaslAuthenticate (key 36): carries the tokens of a SASL exchange.
//!
//! | version | change |
//! |---|---|
//! | 1 | the session's lifetime (KIP-368) |
//! | 2 | flexible |

use bytes::Bytes;

use crate::{ErrorCode, Secret};

crate::api! {
    key SaslAuthenticate, versions 0..=2, flexible 2..;

    /// The client's next token.
    request SaslAuthenticateRequest {
        auth_bytes: Secret<Bytes> { 0.. },
    }

    /// The server's next token. After an error, the server closes the connection.
    response SaslAuthenticateResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        auth_bytes: Secret<Bytes> { 0.. },
        /// With the last token: the time within which the client must re-authenticate. 0 = never.
        session_lifetime_ms: i64 { 1.. },
    }
}
