//! Runs Jepsen's checkers over the client history of every run. They see only requests and
//! responses, and no internal state of a node.
//!
//! The permitted anomalies depend on the guarantee of each record and log:
//!
//! - An acknowledgement weaker than the topic's [`DurabilityGuarantee`] counts as an unknown
//!   outcome. Reads of such a record are still checked, because brokers serve only committed
//!   records.
//! - A record of a non-idempotent producer may be duplicated.
//! - On a topic without any guarantee, consumers may have seen different versions of a log.
//! - An unseen record is an anomaly only in a log that was read to its end after the last send.

mod transactions;
mod translation;

use std::fmt;

use anyhow::{Context, Result};
use jepsen::{Anomaly, Finding, Options};
use protocol::TopicPartition;

pub(crate) use self::transactions::TransactionReport;
use self::translation::Translation;
use crate::{
    history::{DurabilityGuarantee, HistoryLog},
    property::Violation,
};

/// The number of examples that a violation shows.
const SHOWN_MAX: usize = 3;

/// The anomalies permitted on a topic without a guarantee, where data loss changes the log.
const LOSS_ANOMALIES: &[Anomaly] = &[
    Anomaly::InconsistentOffsets,
    Anomaly::Duplicate,
    Anomaly::NonlinearizableLog,
    Anomaly::PollSkip,
    Anomaly::NonmonotonicPoll,
];

/// The anomalies that count only if the log was read to its end.
const UNSEEN_ANOMALIES: &[Anomaly] = &[Anomaly::LostWrite, Anomaly::Unseen];

/// A history in Jepsen's format, and the anomalies found in it.
#[derive(Clone, Debug)]
pub(crate) struct HistoryReport {
    history: jepsen::History,
    findings: Vec<AnomalyReport>,
    transactions: Box<TransactionReport>,
}

/// One occurrence of an anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AnomalyReport {
    /// The type of the anomaly.
    pub(crate) anomaly: Anomaly,
    /// The affected partition, if there is one.
    pub(crate) partition: Option<TopicPartition>,
    /// The evidence.
    pub(crate) evidence: String,
}

impl HistoryReport {
    /// Translates the recorded operations to Jepsen's format and checks them.
    ///
    /// # Errors
    /// The history is malformed, which is a bug in a workload.
    pub(crate) fn check(log: &HistoryLog) -> Result<Self> {
        let translation = Translation::of(log).context("malformed client history")?;
        let mut reports = Vec::new();
        // An empty history has no anomalies.
        if !translation.history.ops().is_empty() {
            let verdict = jepsen::analysis(&translation.history, &Options::default());
            let findings = verdict.errors.values().flatten();
            let findings = findings.filter(|finding| !is_permitted(finding, log, &translation));
            reports.extend(findings.map(|finding| AnomalyReport::of(finding, &translation)));
        }
        let transactions = Box::new(TransactionReport::check(&log.transactions));
        Ok(Self { history: translation.history, findings: reports, transactions })
    }

    /// The history in Jepsen's format. Acknowledgements that guarantee nothing appear as `info`.
    #[must_use]
    pub(crate) fn history(&self) -> &jepsen::History {
        &self.history
    }

    /// The names of the anomalies found, the most severe first.
    #[must_use]
    pub(crate) fn anomalies(&self) -> Vec<&'static str> {
        let mut names: Vec<_> =
            self.findings.iter().map(|finding| finding.anomaly.name()).collect();
        names.dedup();
        names.extend(&self.transactions.anomalies);
        names
    }

    /// The number of anomalies in transactions of protocol 1 that were traced to a late EndTxn.
    /// They are no violations.
    #[must_use]
    pub(crate) fn late_end_txn_anomalies(&self) -> usize {
        self.transactions.excused
    }

    /// A violation that reports the most severe anomaly and its number of occurrences.
    #[must_use]
    pub(crate) fn violation(&self) -> Option<Violation> {
        let Some(AnomalyReport { anomaly, partition, .. }) = self.findings.first() else {
            return self.transactions.violation.clone();
        };
        let same = self.findings.iter().filter(|finding| finding.anomaly == *anomaly);
        let evidence: Vec<_> = same.map(|finding| finding.evidence.as_str()).collect();
        let shown = evidence[..evidence.len().min(SHOWN_MAX)].join("\n");
        let details = format!("{} occurrences in the client history: {shown}", evidence.len());
        Some(Violation { property: anomaly.name(), partition: partition.clone(), details })
    }
}

impl AnomalyReport {
    fn of(finding: &Finding<'_>, translation: &Translation) -> Self {
        let partition = finding.key().map(|key| translation.partition(key).clone());
        Self { anomaly: finding.anomaly(), partition, evidence: finding.to_string() }
    }
}

impl fmt::Display for AnomalyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.anomaly, self.evidence)
    }
}

/// Whether the topic's guarantee or the producer's settings permit a finding.
fn is_permitted(finding: &Finding<'_>, log: &HistoryLog, translation: &Translation) -> bool {
    let Some(key) = finding.key() else { return false };
    let partition = translation.partition(key);
    let anomaly = finding.anomaly();
    if LOSS_ANOMALIES.contains(&anomaly)
        && log.guarantee_of(&partition.topic) == DurabilityGuarantee::Nothing
    {
        return true;
    }
    if UNSEEN_ANOMALIES.contains(&anomaly) && !log.is_read_to_the_end(partition) {
        return true;
    }
    matches!(finding, Finding::Duplicate(found) if !translation.is_idempotent(found.value))
}

#[cfg(test)]
mod tests;
