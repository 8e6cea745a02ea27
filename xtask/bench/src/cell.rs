//! One cell of the benchmark matrix: a workload and its measurements.

use crate::bench::Bench;
use crate::measure::Measure;
use anyhow::Result;

type Run = Box<dyn Fn(&Bench) -> Result<Findings>>;

pub(crate) struct Cell {
    pub(crate) name: String,
    pub(crate) run: Run,
}

impl Cell {
    pub(crate) fn new(
        name: impl Into<String>,
        run: impl Fn(&Bench) -> Result<Findings> + 'static,
    ) -> Self {
        Self { name: name.into(), run: Box::new(run) }
    }

    /// Whether the name contains any of `filters`, ignoring case. No filters match every cell.
    pub(crate) fn is_meant_by(&self, words: &[String]) -> bool {
        let name = self.name.to_lowercase();
        words.is_empty() || words.iter().any(|word| name.contains(&word.to_lowercase()))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) measures: Vec<Measure>,
    /// Remarks printed below the table.
    pub(crate) notes: Vec<String>,
}

impl From<Vec<Measure>> for Findings {
    fn from(measures: Vec<Measure>) -> Self {
        Self { measures, notes: Vec::new() }
    }
}
