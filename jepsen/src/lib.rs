#![doc = include_str!("../README.md")]

mod analysis;
pub mod anomaly;
mod brief;
mod check;
pub mod edn;
mod facts;
mod history;
pub mod linearizability;
mod op;
mod recorder;
mod register;
mod report;
pub mod share;
mod step;
pub mod transactions;
mod version_order;

pub use analysis::{Findings, Options, SubVia, Verdict, analysis};
pub use anomaly::{Anomaly, Finding};
pub use check::{CheckOptions, Guarantee, Workload, check};
pub use facts::{Facts, Partition};
pub use history::{DecodeError, History, HistoryError, ReadError};
pub use op::{Action, Key, Kind, Mop, Offset, Op, Polled, Process, Record, Value};
pub use recorder::{Pending, Recorder, Thread};
pub use register::RegisterOp;
pub use report::{
    AnomalyKind, Counts, Evidence, Example, Occurrences, Report, Validity, WorkloadCounts,
};
pub use step::{Nonmonotonic, Skip};
pub use version_order::VersionOrder;
