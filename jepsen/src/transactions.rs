//! Histories of Kafka transactions, and their checker.
//!
//! Clients append [`Event`]s to one [`History`] as they happen. [`check`] then compares what
//! `read_committed` consumers saw with what the producers committed. The crate's README defines
//! each [`Anomaly`], and says where Kafka allows it.

mod atomicity;
mod cycles;
mod facts;
mod graph;
mod history;
mod offsets;
mod pipeline;
mod positions;
mod reads;
mod transaction;
mod verdict;

pub use history::{Event, Group, History, Outcome, Protocol, Reader, Source, TransactionNumber};
pub use verdict::{Anomaly, Finding, Findings, Outcomes, Verdict};

use facts::Facts;
use verdict::Report;

/// Checks a history, in O(n log n) time in its size.
///
/// An event that contradicts the earlier ones is reported as [`Anomaly::Malformed`] and ignored.
#[must_use]
pub fn check(history: &History) -> Verdict<'_> {
    let mut report = Report::new(history);
    let facts = Facts::of(history, &mut report);
    positions::check(&facts, &mut report);
    reads::check(&facts, &mut report);
    atomicity::check(&facts, &mut report);
    offsets::check(&facts, &mut report);
    pipeline::check(&facts, &mut report);
    cycles::check(&facts, &mut report);
    report.finish(facts.transactions.iter().map(|transaction| transaction.outcome()))
}
