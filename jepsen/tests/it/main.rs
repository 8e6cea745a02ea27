//! Integration tests of the checkers: Jepsen's published cases, our extensions, and random valid
//! histories with planted anomalies.
#![allow(clippy::unwrap_used)] // Tests may panic on a missing value.

mod check;
mod definitions;
mod extensions;
mod formats;
mod planted;
mod published;
mod short;
mod simulated_log;
mod transactions;
