//! An exhaustive model check of one partition with three replicas. It runs the production
//! [`replica::Replica`], leader epoch cache and controller decisions in every order of events
//! within some [`Bounds`]. `docs/internals/exhaustive-tests.md` has the bounds and the limits.

mod broker;
mod cluster;
mod controller;
mod invariants;
mod message;
mod process;
mod search;

pub use cluster::Bounds;
pub use search::{Counterexample, check, walk};
