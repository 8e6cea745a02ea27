//! The runtime that this workspace imports as `tokio`.
//!
//! In a normal build it is tokio. With `--cfg madsim` it is the simulator's runtime, except for its timers
//! and for a gate that can stop one task. In both, [`spawn`] boxes its future.

use std::pin::Pin;

pub use madsim_tokio::*;

#[cfg(madsim)]
pub mod gate;
#[cfg(madsim)]
pub mod time;

/// Tokio's `spawn`. With the box, the runtime's task code is compiled for each output type instead of
/// each future.
#[track_caller]
pub fn spawn<F>(future: F) -> task::JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    let boxed: Pin<Box<dyn Future<Output = F::Output> + Send>> = Box::pin(future);
    #[cfg(madsim)]
    let boxed = gate::gated(boxed);
    madsim_tokio::spawn(boxed)
}
