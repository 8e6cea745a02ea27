//! The lowest layer: injected I/O, the blocking pool, long work and its watchdog, shutdown signals and
//! observer hooks. It is independent of the Kafka APIs.

pub mod blocking;
pub mod build_info;
pub mod descriptors;
mod env;
pub(crate) mod line_limit;
pub mod log;
pub mod log_levels;
pub mod observer;
pub mod offload;
#[cfg(feature = "object-stores")] // Which the console's feature includes.
pub mod priority;
mod shutdown;
mod supervisor;
mod thread_activity;
mod timer;
mod token_bucket;
pub mod watchdog;
mod yield_budget;

pub use env::Env;
pub use shutdown::{Shutdown, ShutdownPhases};
pub use supervisor::Supervisor;
pub use timer::Timer;
pub use token_bucket::TokenBucket;
pub use yield_budget::YieldBudget;
