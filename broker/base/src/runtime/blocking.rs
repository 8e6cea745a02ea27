//! The blocking pool, which the broker shares with the controller.

pub use controller::blocking::{preemption_point, spawn};
