//! The lowest layer: injected I/O, the blocking pool, cooperative yielding, shutdown signals and
//! observer hooks. It is independent of the Kafka APIs.

pub(crate) mod blocking;
pub mod build_info;
pub mod descriptors;
mod env;
pub(crate) mod log_levels;
pub mod observer;
#[cfg(feature = "object-stores")] // Which the console's feature includes.
pub(crate) mod priority;
mod shutdown;
mod supervisor;
pub(crate) mod sync;
mod timer;
mod yield_budget;

pub use env::Env;
pub(crate) use shutdown::{Shutdown, ShutdownPhases};
pub(crate) use supervisor::Supervisor;
pub(crate) use timer::Timer;
pub(crate) use yield_budget::YieldBudget;
