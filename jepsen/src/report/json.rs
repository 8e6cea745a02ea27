//! The report for programs.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::{AnomalyKind, Counts, Evidence, Occurrences, Report};
use crate::op::Process;

impl Report {
    /// The verdict, the number of each anomaly, the counts of each workload, and the examples of
    /// the errors.
    #[must_use]
    pub fn to_json(&self) -> Json {
        let workloads = self.workloads.iter().map(|(workload, all)| {
            let mut json = counts(all.operations);
            json["writes"] = counts(all.writes);
            json["reads"] = counts(all.reads);
            (workload.name(), json)
        });
        let examples = self.errors.iter().flat_map(|(kind, found)| {
            found.examples.iter().map(|example| {
                json!({
                    "anomaly": kind.name(),
                    "description": example.description,
                    "operations": example.operations.iter().map(evidence).collect::<Json>(),
                })
            })
        });
        json!({
            "verdict": self.validity().to_string(),
            "operations": self.operations(),
            "faults": self.faults.count,
            "anomalies": numbers(&self.errors),
            "unproven": numbers(&self.unproven),
            "allowed": numbers(&self.allowed),
            "reasons": self.reasons,
            "workloads": workloads.collect::<Json>(),
            "examples": examples.collect::<Json>(),
        })
    }
}

fn numbers(anomalies: &BTreeMap<AnomalyKind, Occurrences>) -> Json {
    anomalies.iter().map(|(kind, found)| (kind.name(), found.count)).collect()
}

fn counts(counts: Counts) -> Json {
    json!({ "ok": counts.ok, "failed": counts.failed, "indeterminate": counts.indeterminate })
}

fn evidence(op: &Evidence) -> Json {
    let process = match op.process {
        Process::Client(id) => json!(id),
        Process::Nemesis => json!("nemesis"),
    };
    json!({
        "index": op.index,
        "line": op.line,
        "process": process,
        "type": op.kind.name(),
        "text": op.text,
    })
}
