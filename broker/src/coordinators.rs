//! Coordinators: state machines whose records live in an internal topic. `runtime` drives any such
//! state machine; `group`, `share` and `transaction` are the coordinators. `verification` and `markers`
//! connect the transaction coordinator with the partition leaders.

pub(crate) mod group;
pub(crate) mod internal_topics;
pub(crate) mod markers;
pub(crate) mod runtime;
pub(crate) mod schemas;
pub(crate) mod share;
pub(crate) mod transaction;
pub(crate) mod verification;
