//! A mirror's comparison with its source, as `mirror status`, `mirror promote` and the console show it.

use protocol::api::describe_mirrors::{ACCEPTED, BLOCKING, MirrorComparison};
use serde::Serialize;

use crate::printable::{printable, shell_word};

/// The counts of the copied and the left-out items, and the differences.
#[derive(Debug, Default, Serialize)]
pub struct ComparisonView {
    counts: Vec<Count>,
    differences: Vec<Difference>,
}

#[derive(Debug, Serialize)]
struct Count {
    kind: String,
    copied: i64,
    left_out: i64,
}

#[derive(Debug, Serialize)]
struct Difference {
    name: String,
    /// `blocking`, `warning` or `accepted`.
    severity: &'static str,
    cause: String,
    remedy: String,
}

impl ComparisonView {
    /// Converts the comparison of a DescribeMirrors response.
    #[must_use]
    pub fn of(comparison: &MirrorComparison) -> Self {
        let MirrorComparison { counts, differences } = comparison.clone();
        let counts = counts.into_iter().map(|it| Count {
            kind: it.kind,
            copied: it.copied,
            left_out: it.left_out,
        });
        let differences = differences.into_iter().map(|it| {
            let severity = match it.severity {
                BLOCKING => "blocking",
                ACCEPTED => "accepted",
                _ => "warning",
            };
            Difference { name: it.name, severity, cause: it.cause, remedy: it.remedy }
        });
        Self { counts: counts.collect(), differences: differences.collect() }
    }

    /// A line for each count, and then the differences.
    pub(super) fn lines(&self) -> Vec<String> {
        let counts = self.counts.iter().map(|it| {
            printable(&format!("{}: {} copied, {} left out", it.kind, it.copied, it.left_out))
        });
        counts
            .chain(self.differences.iter().map(|it| format!("{}: {}", it.severity, it.text())))
            .collect()
    }

    /// Whether a promotion's wait is that for one of the differences.
    pub(super) fn explains(&self, wait: &str) -> bool {
        self.find(wait).is_some()
    }

    /// A promotion's wait, with its remedies if it is that for a difference.
    pub(super) fn explain(&self, wait: &str) -> String {
        self.find(wait).map_or_else(|| printable(wait), Difference::text)
    }

    fn find(&self, wait: &str) -> Option<&Difference> {
        self.differences
            .iter()
            .find(|it| it.severity == "blocking" && wait.starts_with(&format!("{}: ", it.name)))
    }
}

impl Difference {
    fn text(&self) -> String {
        let [name, cause, remedy] = [&self.name, &self.cause, &self.remedy].map(|it| printable(it));
        match self.severity {
            "accepted" => format!("{name}: {cause}"),
            "warning" => format!("{name}: {cause}\n  remedy: {remedy}"),
            _ => format!(
                "{name}: {cause}\n  remedy: {remedy}\n  or promote despite it, with --accept {}",
                shell_word(&name)
            ),
        }
    }
}
