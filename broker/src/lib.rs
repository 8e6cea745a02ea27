#![doc = include_str!("../README.md")]

// The layers, lowest first. Each imports only those before it; `cargo xtask test layers` checks that.
mod runtime;

pub mod config;
mod error;
mod metrics;

mod security;

mod network;

mod cluster;
mod remote_storage;

mod replica_manager;

mod coordinators;

mod mirroring;
mod share_partitions;

mod admin;
mod api;

mod node;

#[cfg(feature = "cli")]
pub mod cli;

mod deprecated;

pub use error::Error;
pub use node::recover;
pub use node::{
    DirectoryFormatted, FormatMode, InitialController, InitialControllers, Node, format_node,
};
pub use remote_storage::object_store;
pub use runtime::{Env, build_info, descriptors, observer};

#[allow(deprecated)]
pub use crate::deprecated::root::*;

#[allow(deprecated)]
pub use crate::deprecated::witness;
