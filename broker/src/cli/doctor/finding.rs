//! The results of the checks, as text and as JSON.

use std::fmt::{self, Display};

use serde::Serialize;

use crate::cli::logging::escape;

/// The verdict of a check, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    Ok,
    /// The node runs, but at a risk, or the check is inconclusive.
    Warning,
    /// The node will not start, or will not work as configured.
    Failure,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) status: Status,
    /// The name of the check. Scripts depend on it.
    pub(super) check: &'static str,
    /// The directory or address that was checked.
    pub(super) subject: Option<String>,
    pub(super) message: String,
    /// Present unless the status is ok.
    pub(super) remedy: Option<String>,
}

/// A check and its subject, which lack only the verdict.
#[derive(Debug)]
pub(super) struct About {
    check: &'static str,
    subject: String,
}

impl Finding {
    /// Starts a finding. The subject is empty for the machine as a whole.
    pub(super) fn of(check: &'static str, subject: impl Display) -> About {
        About { check, subject: subject.to_string() }
    }
}

impl About {
    pub(super) fn ok(&self, message: impl Display) -> Finding {
        Finding {
            status: Status::Ok,
            check: self.check,
            subject: Some(self.subject.clone()).filter(|subject| !subject.is_empty()),
            message: message.to_string(),
            remedy: None,
        }
    }

    pub(super) fn warning(&self, message: impl Display, remedy: impl Display) -> Finding {
        self.problem(Status::Warning, message, remedy)
    }

    pub(super) fn failure(&self, message: impl Display, remedy: impl Display) -> Finding {
        self.problem(Status::Failure, message, remedy)
    }

    pub(super) fn problem(
        &self,
        status: Status,
        message: impl Display,
        remedy: impl Display,
    ) -> Finding {
        Finding { status, remedy: Some(remedy.to_string()), ..self.ok(message) }
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Report {
    /// The worst status of any finding.
    status: Status,
    warnings: usize,
    pub(super) failures: usize,
    findings: Vec<Finding>,
}

impl Report {
    pub(super) fn new(findings: Vec<Finding>) -> Self {
        let count = |status| findings.iter().filter(|finding| finding.status == status).count();
        Self {
            status: findings.iter().map(|finding| finding.status).max().unwrap_or(Status::Ok),
            warnings: count(Status::Warning),
            failures: count(Status::Failure),
            findings,
        }
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.findings.iter().map(|finding| finding.check.len()).max().unwrap_or(0);
        for Finding { status, check, subject, message, remedy } in &self.findings {
            let status = match status {
                Status::Ok => "ok",
                Status::Warning => "WARNING",
                Status::Failure => "FAILURE",
            };
            let subject = subject.as_ref().map_or_else(String::new, |text| format!("{text}: "));
            writeln!(f, "{status:7}  {check:width$}  {}", escape(&(subject + message)))?;
            if let Some(remedy) = remedy {
                writeln!(f, "{:7}  {:width$}  remedy: {}", "", "", escape(remedy))?;
            }
        }
        let Self { warnings, failures, findings, .. } = self;
        let ok = findings.len() - warnings - failures;
        write!(f, "\nok: {ok}, warnings: {warnings}, failures: {failures}")
    }
}

/// A size with a binary unit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size(pub(super) u64);

impl Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
        match units.into_iter().find(|(shift, _)| self.0 >> shift > 0) {
            Some((shift, unit)) => {
                write!(f, "{:.1} {unit}", self.0 as f64 / (1_u64 << shift) as f64)
            }
            None => write!(f, "{} bytes", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_aligns_findings_and_escapes_their_text() {
        let report = Report::new(vec![
            Finding::of("memory", "").ok(Size(3 << 29)),
            Finding::of("free-space", "/a\nb").warning(Size(9), "delete a topic"),
        ]);
        let expected = "\
ok       memory      1.5 GiB
WARNING  free-space  /a\\nb: 9 bytes
                     remedy: delete a topic

ok: 1, warnings: 1, failures: 0";
        assert_eq!((report.status, report.to_string().as_str()), (Status::Warning, expected));
    }
}
