//! The lowest layer: injected I/O, the blocking pool, cooperative yielding, shutdown signals and
//! observer hooks. It is independent of the Kafka APIs.

pub mod blocking;
pub mod build_info;
pub mod descriptors;
mod env;
pub mod log;
pub mod log_levels;
pub mod observer;
#[cfg(feature = "object-stores")] // Which the console's feature includes.
pub mod priority;
mod shutdown;
mod supervisor;
mod timer;
mod yield_budget;

pub use env::Env;
pub use shutdown::{Shutdown, ShutdownPhases};
pub use supervisor::Supervisor;
pub use timer::Timer;
pub use yield_budget::YieldBudget;
