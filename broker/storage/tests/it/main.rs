//! Tests of `storage`'s guarantees under the simulated disk's crashes and faults.

#![allow(clippy::unwrap_used, clippy::print_stderr)] // This crate contains only tests.

mod bit_flips;
mod bulk_creation;
mod cleaning;
mod crashes;
mod faults;
mod journal;
mod last_epoch;
mod model;
mod moves;
mod read_committed;
mod recovery_sync;
mod repair;
mod trash;
mod zero_copy;
