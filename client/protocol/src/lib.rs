#![doc = include_str!("../README.md")]

pub mod acl;
pub mod api;
mod api_key;
mod bug;
pub mod consumer_protocol;
pub mod coverage;
pub mod dead_letter_topic;
mod error_code;
#[doc(hidden)]
pub mod fetching;
pub mod group_record;
mod header;
mod id;
mod min_insync_replicas;
mod notation;
mod primitive;
mod producer_state_entry;
pub mod quota;
mod reader;
pub mod records;
mod scram_mechanism;
mod secret;
pub mod share_record;
mod sink;
#[doc(hidden)]
pub mod sync;
#[cfg(test)]
mod tests;
mod transaction_protocol;
pub mod transaction_record;
#[doc(hidden)]
pub mod variation;
mod wire;

pub use api_key::ApiKey;
pub use bug::Bug;
pub use error_code::ErrorCode;
pub use header::{RequestHeader, ResponseHeader};
pub use id::*;
pub use min_insync_replicas::effective_min_insync_replicas;
pub use notation::{Message, Request, Stored, Versioned};
pub use primitive::DECODED_BYTES_PER_BYTE_MAX;
pub use producer_state_entry::ProducerStateEntry;
pub use reader::{DecodeError, Reader};
pub use scram_mechanism::ScramMechanism;
pub use secret::{Secret, debug_config_value};
pub use sink::{Chunks, Sink};
pub use transaction_protocol::TransactionProtocol;
pub use wire::{Context, Wire};

/// Support for this crate's exported macros. Not public API.
#[doc(hidden)]
pub mod __private {
    pub use crate::notation::{Tags, assert_ascending, decode_option, encode_option};
}
