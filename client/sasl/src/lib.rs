//! The messages and state machines of the SASL mechanisms, for clients and servers.
//!
//! The crate performs no I/O. Its callers carry the tokens, and supply nonces and the time.

mod client;
pub mod gssapi;
pub mod jaas;
pub mod jwt;
mod mechanism;
pub mod oauthbearer;
pub mod plain;
pub mod scram;
mod server;
pub mod session;

#[cfg(test)]
mod tests;

pub use client::{Client, ClientError, ClientStep, Login, LoginError};
pub use mechanism::Mechanism;
pub use server::{Accounts, Failure, Identity, Reason, Server, ServerStep};

/// Random bytes for one exchange. They must be unpredictable, and never used again.
pub type Nonce = [u8; 24];
