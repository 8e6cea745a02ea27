//! The blocking pool, which the broker shares with the controller.

pub use controller::blocking::{Job, preemption_point, spawn};
pub(super) use controller::blocking::{run, simulated_long_work};
