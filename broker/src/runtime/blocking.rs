//! The blocking pool, which the broker shares with the controller.

pub(crate) use controller::blocking::{preemption_point, spawn};
