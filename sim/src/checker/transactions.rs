//! Runs Jepsen's checker of transactions, and names the property that each anomaly violates.

use jepsen::transactions::{Anomaly, check};

use crate::{
    history::transactions::TransactionLog,
    property::{EXACTLY_ONCE, PRODUCER_FENCING, READ_COMMITTED, TRANSACTION_ATOMICITY, Violation},
};

/// The anomalies in a history of transactions.
#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionReport {
    /// The names of the anomalies that are errors.
    pub(crate) anomalies: Vec<&'static str>,
    /// The violation that the most severe of them amounts to.
    pub(crate) violation: Option<Violation>,
    /// The number of findings that a late EndTxn of protocol 1 explains.
    pub(crate) excused: usize,
}

impl TransactionReport {
    /// Checks a history. One without its final reads has no anomalies.
    pub(crate) fn check(log: &TransactionLog) -> Self {
        if !log.is_complete {
            return Self::default();
        }
        let verdict = check(&log.events);
        let violation = verdict.errors.keys().next().map(|anomaly| Violation {
            property: property_of(*anomaly),
            partition: None,
            details: format!("the history of transactions is {verdict}"),
        });
        Self {
            anomalies: verdict.errors.keys().map(|anomaly| anomaly.name()).collect(),
            violation,
            excused: verdict.excused.values().map(Vec::len).sum(),
        }
    }
}

fn property_of(anomaly: Anomaly) -> &'static str {
    match anomaly {
        Anomaly::LostTransaction | Anomaly::TornTransaction => TRANSACTION_ATOMICITY,
        Anomaly::AbortedRead | Anomaly::UncommittedRead | Anomaly::CircularRead => READ_COMMITTED,
        Anomaly::OffsetWithoutOutput
        | Anomaly::OutputWithoutOffset
        | Anomaly::ReprocessedInput
        | Anomaly::SkippedInput => EXACTLY_ONCE,
        Anomaly::UnfencedWrite => PRODUCER_FENCING,
        other => other.name(),
    }
}
