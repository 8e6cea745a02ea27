//! Disaster recovery: backups of the metadata, and the generations that tell a recovered quorum from
//! the one that it replaces.
//!
//! The handlers of these APIs are in `controller::disaster_recovery`. The rewrite of a stopped
//! controller's store is [`crate::rebuild`], because it needs Raft's types.

pub mod backup;
pub mod generation;
