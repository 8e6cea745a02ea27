//! Envelope (key 58): a broker forwards a client's request to the controller, with the client's
//! authenticated principal (KIP-590).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use bytes::Bytes;

use crate::ErrorCode;

crate::api! {
    key Envelope, versions 0..=0, flexible 0..;

    /// A forwarded request.
    request EnvelopeRequest {
        /// The embedded request's header and body.
        request_data: Bytes { 0.. },
        request_principal: Option<Bytes> { 0.. },
        /// The client's IPv4 or IPv6 address: 4 or 16 bytes.
        client_host_address: Bytes { 0.. },
    }

    /// The response to a forwarded request.
    response EnvelopeResponse {
        /// The embedded response's header and body; null if the envelope itself failed.
        response_data: Option<Bytes> { 0.. },
        error_code: ErrorCode { 0.. },
    }
}
