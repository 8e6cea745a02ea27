#![doc = include_str!("../README.md")]
#![cfg(madsim)]
#![allow(
    clippy::disallowed_methods,
    reason = "madsim intercepts the standard Instant, which tokio re-exports here"
)]

pub mod checker;
mod choices;
pub mod cluster_spec;
pub mod cluster_view;
pub mod convergence;
mod cpu;
pub mod density;
mod deprecated;
pub mod entity;
pub mod env;
mod format;
pub mod harness;
pub mod history;
mod hold;
pub mod invariant;
mod journal;
mod latency;
pub mod logs;
pub mod machine;
mod markers;
pub mod nemesis;
pub mod net;
mod object_store;
pub mod observer;
pub mod planted_bugs;
pub mod property;
pub mod replay;
pub mod report;
pub mod run;
pub mod scenario;
pub mod schedule;
pub mod shrink;
pub mod store;
mod stranger;
pub mod trace;
pub mod user_config;
pub mod workload;
pub mod world;

#[allow(deprecated)]
pub use crate::deprecated::museum;

#[allow(deprecated)]
pub use crate::deprecated::cast;

#[allow(deprecated)]
pub use crate::deprecated::door;

#[allow(deprecated)]
pub use crate::deprecated::judge;

#[allow(deprecated)]
pub use crate::deprecated::shape;
