//! The result of a run: the checkers' verdict, the effect of the faults, and the run's own errors.

use super::fault::Kind;
use super::loss_age::Loss;
use super::nemesis::{Cuts, Injection};
use crate::verify::exit_code;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

const FILE: &str = "nemesis.json";
const FAILED: u8 = 1;
const INCONCLUSIVE: u8 = 5;

#[derive(Debug, Default)]
struct Tally {
    injected: u32,
    effective: u32,
    obstacle: Option<&'static str>,
}

#[derive(Debug, Default)]
pub(super) struct Summary {
    /// The last event of `ottla verify`, or null.
    pub(super) verdict: Value,
    /// Crashes, and recoveries that did not end.
    pub(super) errors: Vec<String>,
    /// The GET requests to the object store during the final reads of a tiered run.
    pub(super) final_store_reads: Option<u64>,
    /// The power cuts of virtual machines.
    pub(super) cuts: Cuts,
    /// For each power loss of all machines with `--unsynced`.
    pub(super) losses: Vec<Loss>,
    faults: BTreeMap<Kind, Tally>,
}

impl Summary {
    pub(super) fn select(&mut self, kind: Kind, obstacle: Option<&'static str>) {
        self.faults.entry(kind).or_default().obstacle = obstacle;
    }

    pub(super) fn count(&mut self, injection: &Injection) {
        let tally = self.faults.entry(injection.kind).or_default();
        tally.injected += 1;
        tally.effective += u32::from(injection.effect.is_proven);
    }

    /// A valid history says nothing about a fault that never took effect, or about a bucket that
    /// was not read.
    pub(super) fn exit_code(&self) -> u8 {
        let has_no_effect = |tally: &Tally| tally.injected > 0 && tally.effective == 0;
        let has_no_fault = !self.faults.is_empty() && self.effective() == 0;
        match exit_code(&self.verdict) {
            0 | INCONCLUSIVE if !self.errors.is_empty() => FAILED,
            0 if has_no_fault || self.faults.values().any(has_no_effect) => INCONCLUSIVE,
            0 if self.final_store_reads == Some(0) => INCONCLUSIVE,
            code => code,
        }
    }

    /// Whether further faults could no longer make the run valid.
    pub(super) fn has_failed(&self) -> bool {
        exit_code(&self.verdict) != 0 || !self.errors.is_empty()
    }

    fn effective(&self) -> u32 {
        self.faults.values().map(|tally| tally.effective).sum()
    }

    pub(super) fn write(&self, directory: &Path) -> Result<()> {
        let fault = |(kind, tally): (&Kind, &Tally)| {
            let Tally { injected, effective, obstacle } = tally;
            (
                kind.to_string(),
                json!({"injected": injected, "effective": effective, "obstacle": obstacle}),
            )
        };
        let summary = json!({
            "faults": self.faults.iter().map(fault).collect::<serde_json::Map<_, _>>(),
            "errors": self.errors,
            "anomalies": self.verdict["anomalies"],
            "acknowledged": self.verdict["acknowledged"],
            "final_store_reads": self.final_store_reads,
            "cuts": self.cuts.done,
            "recovery_seconds": self.cuts.recovery_seconds,
            "losses": self.losses,
        });
        std::fs::write(directory.join(FILE), format!("{summary:#}\n"))
            .context("writing the summary")
    }

    /// The file that [`Self::write`] has written.
    pub(super) fn read(directory: &Path) -> Result<Value> {
        let text = std::fs::read(directory.join(FILE)).context("the run left no summary")?;
        serde_json::from_slice(&text).context("parsing the summary")
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (kind, tally) in &self.faults {
            match tally {
                Tally { obstacle: Some(obstacle), .. } => {
                    writeln!(f, "{kind:<16}not injected: {obstacle}")
                }
                Tally { injected: 0, .. } => {
                    writeln!(f, "{kind:<16}not injected: the run ended first")
                }
                Tally { injected, effective, .. } => {
                    writeln!(f, "{kind:<16}{effective} of {injected} took effect")
                }
            }?;
        }
        if let Some(reads) = self.final_store_reads {
            writeln!(f, "the final reads made {reads} GET requests to the object store")?;
        }
        if !self.cuts.done.is_empty() {
            writeln!(f, "{}", self.cuts)?;
        }
        self.losses.iter().try_for_each(|loss| writeln!(f, "{loss}"))?;
        self.errors.iter().try_for_each(|error| writeln!(f, "error: {error}"))?;
        let verdict = self.verdict["verdict"].as_str().unwrap_or("not checked");
        match self.exit_code() {
            FAILED => write!(f, "failed; the history is {verdict}"),
            INCONCLUSIVE if verdict == "valid" && self.final_store_reads == Some(0) => {
                f.write_str("inconclusive: the history is valid, but the bucket was not read")
            }
            INCONCLUSIVE if verdict == "valid" => {
                f.write_str("inconclusive: the history is valid, but a fault had no effect")
            }
            _ => f.write_str(verdict),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Kind, Summary, Tally};
    use serde_json::json;

    fn code(verdict: &str, pauses: (u32, u32), errors: usize) -> u8 {
        let tally = |(injected, effective)| Tally { injected, effective, obstacle: None };
        let faults = [(Kind::Kill, tally((1, 1))), (Kind::Pause, tally(pauses))].into();
        let (verdict, errors) = (json!({"verdict": verdict}), vec![String::new(); errors]);
        Summary { verdict, errors, faults, ..Summary::default() }.exit_code()
    }

    #[test]
    fn fault_that_never_took_effect_makes_a_valid_run_inconclusive() {
        assert_eq!([(2, 1), (0, 0), (2, 0)].map(|pauses| code("valid", pauses, 0)), [0, 0, 5]);
        let mut summary = Summary { verdict: json!({"verdict": "valid"}), ..Summary::default() };
        assert_eq!(summary.exit_code(), 0);
        summary.select(Kind::Kill, None);
        assert_eq!(summary.exit_code(), 5);
    }

    #[test]
    fn tiered_run_that_did_not_read_its_bucket_is_inconclusive() {
        let code = |reads| {
            let verdict = json!({"verdict": "valid"});
            Summary { verdict, final_store_reads: Some(reads), ..Summary::default() }.exit_code()
        };
        assert_eq!([0, 1].map(code), [5, 0]);
    }

    #[test]
    fn error_fails_every_run_that_found_no_anomaly() {
        let codes = ["valid", "inconclusive", "invalid"].map(|verdict| code(verdict, (1, 1), 1));
        assert_eq!(codes, [1, 1, 4]);
        assert_eq!(Summary::default().exit_code(), 1);
    }
}
