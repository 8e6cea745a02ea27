//! The runtime that this workspace imports as `tokio`.
//!
//! In a normal build it is tokio. With `--cfg madsim` it is the simulator's runtime, except for its timers.

pub use madsim_tokio::*;

#[cfg(madsim)]
pub mod time;
