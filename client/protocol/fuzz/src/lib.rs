//! The check of an API's messages, for the fuzz targets of each crate that defines APIs.

use bytes::Bytes;
use protocol::{Message, Reader, Request};

/// The number of internal APIs that the `controller` crate defines.
pub const CONTROLLER_APIS: usize = 12;

/// Decodes `bytes` as the request and as the response, at every version.
///
/// # Panics
/// If a decoded message does not round-trip.
pub fn both<R: Request>(bytes: Bytes) {
    for version in R::VERSIONS {
        round_trip::<R>(bytes.clone(), version);
        round_trip::<R::Response>(bytes.clone(), version);
    }
}

fn round_trip<M: Message>(bytes: Bytes, version: i16) {
    let Ok(message) = M::read(&mut Reader::new(bytes), version) else { return };
    let mut written = Vec::new();
    message.write(version, &mut written);
    let mut reader = Reader::new(written.into());
    let again = M::read(&mut reader, version).expect("an encoded message decodes");
    // A quota may be NaN, which equals nothing.
    let has_quotas = std::any::type_name::<M>().contains("ClientQuotas");
    assert!(
        again == message || (has_quotas && format!("{again:?}") == format!("{message:?}")),
        "{again:?} was {message:?}"
    );
    assert_eq!(reader.remaining(), 0);
}
