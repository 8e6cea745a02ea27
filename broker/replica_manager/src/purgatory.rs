//! The requests that wait for a partition. Kafka's purgatories.

pub(crate) mod ack_queue;
pub(crate) mod session_watch;
pub(crate) mod uncommitted_sizes;
pub(crate) mod waiter;
