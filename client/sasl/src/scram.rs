//! SCRAM (RFC 5802, RFC 7677) as Kafka has it: names and passwords are plain UTF-8 without SASLprep,
//! there is no channel binding, and `tokenauth=true` selects a delegation token (KIP-48).

pub(crate) mod client;
mod credential;
pub(crate) mod message;
pub(crate) mod server;

pub use credential::{
    Algorithm, Credential, ITERATIONS_DEFAULT, ITERATIONS_MAX, ITERATIONS_MIN, salt,
    salted_password,
};
