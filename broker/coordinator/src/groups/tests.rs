//! Tests of offsets, and of behaviour common to both group types.

mod administering;
mod committing;
mod copying;
mod deleted_topics;
mod expiry;
mod random_heartbeats;
mod random_requests;
mod transactions;
