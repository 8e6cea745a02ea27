#![doc = include_str!("../README.md")]
#![warn(missing_docs)]
// This crate drives real processes and files, and never runs in the simulator.
#![allow(clippy::disallowed_methods)]

mod context;
mod directory;
mod error;
mod event;
mod names;
mod nemesis;
mod options;
mod resources;
mod run;
mod session;
mod thread;
mod worker;
mod workload;

pub use directory::{Checked, check_file};
pub use error::Error;
pub use event::Event;
pub use options::{Acks, FaultCommands, GroupProtocol, Nemesis, Options, Workload};
pub use run::{Outcome, run};
