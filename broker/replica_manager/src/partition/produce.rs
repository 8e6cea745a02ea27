//! The leader's write path: a batch is validated, appended, and waits for its acknowledgement.

pub(super) mod append;
pub(super) mod queued_appends;
pub(super) mod restored;
pub(super) mod transactions;
