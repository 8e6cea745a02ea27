//! Recognises the failures of a new connection that a security setting causes.
//!
//! They look like network errors at first, but a retry cannot help.

use crate::{
    error::{Disconnect, Error},
    frame::FrameError,
    net::NoTls,
};

/// The first two bytes of a TLS alert, which a plaintext client reads as those of a frame's size.
const TLS_ALERT: usize = 0x1503;

/// Translates an error that occurred before a connection was ready. Others pass through.
pub(super) fn explain(error: Error) -> Error {
    match error {
        Error::Connect { address, source }
            if source.get_ref().is_some_and(|cause| cause.is::<NoTls>()) =>
        {
            Error::ProtocolMismatch { address, reason: source.to_string() }
        }
        // In TLS 1.3, the refusal of a client's certificate arrives after the handshake.
        Error::Connect { address, source }
        | Error::Disconnected { address, reason: Disconnect::Io(source) }
            if tls::is_refusal(&source) =>
        {
            Error::Tls { address, source }
        }
        Error::Disconnected { address, reason: Disconnect::Frame(frame) } if matches!(*frame, FrameError::Oversized { size, .. } if size >> 16 == TLS_ALERT) =>
        {
            let reason = "the listener uses TLS, but this client does not".to_owned();
            Error::ProtocolMismatch { address, reason }
        }
        other => other,
    }
}
