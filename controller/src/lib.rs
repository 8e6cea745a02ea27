#![doc = include_str!("../README.md")]

mod auto_balancer;
pub mod blocking;
mod broker_access;
pub mod cluster_clock;
mod controller;
mod decision_counts;
pub mod disaster_recovery;
mod election_log;
mod error;
pub mod events;
pub mod failure_detection;
pub mod format;
pub mod histogram;
pub mod join;
mod keys;
mod member_settings;
pub mod metadata_poll;
mod observer;
mod preferred_election;
mod published;
pub mod quorum_bootstrap;
mod quorum_loop;
mod raft;
pub mod rehearsal;
mod store_repair;
mod token_expiry;
mod topic_growth;
mod trash_expiry;
pub mod upgrade;
mod voter_changes;

pub use broker_access::{BrokerAccess, RequestRoute};
pub use controller::{Controller, ControllerConfig, ControllerEnv};
pub use decision_counts::DecisionCounts;
pub use error::Error;
pub use format::{Format, Formatted};
pub use observer::{HardState, Milestone, NoopObserver, Observer};
pub use raft::{
    Member, QuorumInfo, QuorumVoter, RaftTimes, VoterEndpoint, VoterKey, inspection, message,
    rebuild,
};
pub use voter_changes::{
    configured::voter_list_difference,
    registration::{RaftRegisterRequest, RaftRegisterResponse},
};
