#![doc = include_str!("../README.md")]
#![allow(
    missing_debug_implementations,
    clippy::len_without_is_empty,
    reason = "most public types are internal to the broker"
)]

// The layers, lowest first. Each imports only those before it; `cargo xtask test layers` checks that.
pub mod runtime;

pub mod config;
pub mod error;
pub mod metrics;

pub mod security;

pub mod network;

pub mod cluster;
pub mod remote_storage;
