#![doc = include_str!("../README.md")]

mod advice;
mod cluster;
mod command;
mod config;
mod connect;
mod consume;
mod context;
mod diagnosis;
mod error;
mod escape;
mod group;
mod near_miss;
mod outcomes;
mod output;
mod perf;
mod places;
mod produce;
mod progress;
mod sending;
mod setting;
mod time;
mod timeout;
mod topic;

pub use command::Command;
pub use context::Context;
pub use error::Error;
