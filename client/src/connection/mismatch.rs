//! Recognises the failures of a new connection that a security setting causes.
//!
//! They look like network errors at first, but a retry cannot help.

use std::io;

use crate::{
    error::{Disconnect, Error},
    frame::FrameError,
    net::NoTls,
};

/// The first two bytes of a TLS alert, which a plaintext client reads as those of a frame's size.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];

/// The source of the I/O error of a connection that has received a TLS alert instead of a response.
#[derive(Debug, thiserror::Error)]
#[error("the listener uses TLS, but this client does not")]
struct UsesTls;

/// The reason to close after an unreadable frame, of whose size `size` has arrived. Kafka sends a
/// plaintext client a whole alert, and Ottla only the start of one.
pub(super) fn of_frame(error: FrameError, size: &[u8]) -> Disconnect {
    match size {
        _ if size.starts_with(&TLS_ALERT) => io::Error::other(UsesTls).into(),
        b"HTTP" => io::Error::new(io::ErrorKind::InvalidData, "the port serves HTTP").into(),
        _ => error.into(),
    }
}

/// Translates an error that occurred before a connection was ready. Others pass through.
pub(super) fn explain(error: Error) -> Error {
    let (Error::Connect { address, source }
    | Error::Disconnected { address, reason: Disconnect::Io(source) }) = &error
    else {
        return error;
    };
    if source.get_ref().is_some_and(|cause| cause.is::<NoTls>() || cause.is::<UsesTls>()) {
        Error::ProtocolMismatch { address: address.clone(), reason: source.to_string() }
    } else if tls::is_refusal(source) {
        // In TLS 1.3, the refusal of a client's certificate arrives after the handshake.
        Error::Tls { address: address.clone(), source: source.clone() }
    } else {
        error
    }
}
