//! SaslHandshake (key 17): selects the SASL mechanism of a login.
//!
//! | version | change |
//! |---|---|
//! | 0 | the tokens follow as bare frames, without request headers |
//! | 1 | the tokens follow in SaslAuthenticate requests (KIP-152) |

use crate::ErrorCode;

crate::api! {
    key SaslHandshake, versions 0..=1, flexible never;

    /// Starts a login, or a re-authentication (KIP-368).
    request SaslHandshakeRequest {
        mechanism: String { 0.. },
    }

    /// Whether the listener has the mechanism.
    response SaslHandshakeResponse {
        error_code: ErrorCode { 0.. },
        /// The mechanisms that the listener has enabled.
        mechanisms: Vec<String> { 0.. },
    }
}
