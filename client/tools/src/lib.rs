#![doc = include_str!("../README.md")]

mod access;
mod acl;
mod advice;
mod cluster;
mod command;
mod command_config;
mod config;
mod connect;
mod consume;
mod context;
mod diagnosis;
mod error;
mod escape;
mod group;
mod offset_lookup;
mod outcomes;
mod output;
mod perf;
mod printable;
mod probe;
mod produce;
mod producer_flags;
mod progress;
mod quota;
mod reassignments;
mod setting;
mod time;
mod timeout;
mod topic;
mod txn;
mod wait;

pub use cluster::read_backup;
pub use command::Command;
pub use context::Context;
pub use error::Error;
pub use printable::printable;
