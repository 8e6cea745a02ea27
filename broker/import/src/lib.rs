#![doc = include_str!("../README.md")]
// The import is a command, and never runs in the simulator.
#![allow(clippy::disallowed_methods)]

mod batch_reader;
mod conversion;
mod error;
#[cfg(test)]
mod fixture;
mod group_offsets;
mod inventory;
mod layout;
mod log_summary;
mod plan;
mod progress;
mod replica_choice;
mod request;
mod scan;
mod source;
mod source_security;
mod target;
mod topic_configs;
mod topic_list;
mod topic_settings;
mod transaction_log;
mod write;

pub use error::{Error, Problem};
pub use layout::{Layout, Partition, Topic};
pub use plan::Plan;
pub use progress::Progress;
pub use request::{Cluster, Node, Request};
pub use source_security::SourceSecurity;
pub use topic_configs::{ParseError, TopicConfigs};
pub use topic_list::TopicList;
