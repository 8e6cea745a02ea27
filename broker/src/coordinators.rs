//! Coordinators: state machines whose records live in an internal topic. `runtime` drives any such
//! state machine; `group` and `transaction` are the two coordinators.

pub(crate) mod group;
pub(crate) mod internal_topics;
pub(crate) mod runtime;
pub(crate) mod transaction;
