//! The synchronisation types of a partition and its queues. In unit tests, each use of one is a point
//! at which shuttle may switch threads.

#[cfg(test)]
mod explored;

#[cfg(not(test))]
pub(crate) use {
    protocol::sync::Mutex,
    std::sync::{
        MutexGuard,
        atomic::{AtomicBool, AtomicI64},
    },
    tokio::sync::Notify,
};

#[cfg(test)]
pub(crate) use explored::{AtomicBool, AtomicI64, Mutex, MutexGuard, Notify, explore};
