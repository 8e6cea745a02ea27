#![doc = include_str!("../README.md")]

// The layers, lowest first. Each imports only those before it; `cargo xtask test layers` checks that.
// The layers below these are the crates `base` and `replica_manager`.
mod coordinators;

mod mirroring;
mod share_partitions;

mod admin;
mod api;

mod node;

// Only for `main.rs`, which is a crate of its own.
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;

/// A node's configuration, read from Kafka's `server.properties` with Kafka's keys.
pub mod config {
    pub use base::config::{Address, BrokerConfig, Sources, broker_key};
}

pub use base::error::Error;
pub use base::remote_storage::object_store;
pub use base::runtime::{Env, observer};
pub use node::recover;
pub use node::{
    DirectoryFormatted, FormatMode, InitialController, InitialControllers, Node, format_node,
};
