#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod acceptor;
mod certificate;
mod connector;
mod der;
mod distinguished_name;
mod error;
pub mod generate;
mod handshake_error;
mod host_names;
#[cfg(feature = "ureq")]
mod https;
pub mod java_regex;
mod pacing;
mod path_validation;
mod principal_mapping;
mod protocols;
mod settings;
mod signatures;
mod stores;
mod stream;
mod trust;
mod verifier;

#[cfg(test)]
mod tests;

pub use acceptor::{Accepted, Acceptor};
pub use certificate::Certificate;
pub use connector::{BlockingStream, Connector};
pub use error::Error;
pub use handshake_error::{HandshakeError, is_refusal};
#[cfg(feature = "ureq")]
pub use https::http_agent;
pub use principal_mapping::PrincipalMapping;
use protocols::provider;
pub use settings::{ClientAuth, KEYS, Settings};
pub use stores::Stores;
pub use stream::Stream;

/// The entry point of the JKS fuzz target: reads a store, with and without its integrity check, and
/// decrypts its keys.
#[doc(hidden)]
pub fn fuzz_jks(bytes: &[u8], password: &str) {
    let _checked = stores::jks::read(bytes, Some(password));
    for entry in stores::jks::read(bytes, None).unwrap_or_default() {
        if let stores::jks::Entry::Key { protected_key, .. } = entry {
            let _key = stores::jks::decrypt_key(protected_key, password);
        }
    }
}
