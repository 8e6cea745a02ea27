//! The leader's write path: a batch is validated, appended, and waits for its acknowledgement.

pub(super) mod ack_queue;
pub(super) mod append;
pub(super) mod queued_appends;
pub(super) mod rolling;
pub(super) mod transactions;
pub(super) mod validation;
