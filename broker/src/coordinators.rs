//! Coordinators: state machines whose records live in an internal topic. `runtime` drives any such
//! state machine; `group` is the group coordinator.

pub(crate) mod group;
pub(crate) mod runtime;
