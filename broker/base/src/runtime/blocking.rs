//! The blocking pool, which the broker shares with the controller.

pub use controller::blocking::{Job, preemption_point, spawn};
pub(super) use controller::blocking::{is_simulated, run};
