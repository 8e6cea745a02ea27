//! Kerberos for SASL/GSSAPI: a client's tickets, a server's check of them, and Kafka's principal rules.
//! The exchange itself is in [`sasl::gssapi`].
//!
//! MIT's library is loaded at its first use, so a build needs no headers and other users need no
//! package. It brings the site's ciphers, ticket caches and realm trusts. Its calls block on files,
//! DNS and the KDC.

mod acceptor;
mod initiator;
mod library;
mod rules;
mod settings;

pub use acceptor::Acceptor;
pub use initiator::Initiator;
pub use library::Error;
pub use rules::Rules;
pub use settings::{Keys, Settings};
