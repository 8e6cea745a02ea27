#![doc = include_str!("../README.md")]
#![cfg(madsim)]
#![allow(
    clippy::disallowed_methods,
    reason = "madsim intercepts the standard Instant, which tokio re-exports here"
)]

mod checker;
mod choices;
#[doc(hidden)]
pub mod cli;
pub mod cluster_spec;
mod cluster_view;
mod convergence;
mod cpu;
mod density;
mod entity;
mod env;
mod format;
pub mod harness;
mod history;
mod hold;
mod invariant;
mod journal;
mod latency;
mod logs;
mod machine;
mod markers;
pub mod nemesis;
mod net;
mod object_store;
mod observer;
mod planted_bugs;
mod property;
mod replay;
mod report;
mod run;
mod scenario;
mod schedule;
mod shrink;
mod store;
mod stranger;
mod trace;
mod user_config;
mod workload;
mod world;
