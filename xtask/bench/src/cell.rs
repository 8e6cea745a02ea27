//! One cell of the benchmark matrix: a workload and its measurements.

use crate::bench::{Bench, Side};
use crate::comparison::meter::Mark;
use crate::measure::Measure;
use anyhow::Result;
use std::collections::BTreeSet;

type Run = Box<dyn Fn(&Bench) -> Result<CellResults>>;

pub(crate) struct Cell {
    pub(crate) name: String,
    pub(crate) run: Run,
}

impl Cell {
    pub(crate) fn new(
        name: impl Into<String>,
        run: impl Fn(&Bench) -> Result<CellResults> + 'static,
    ) -> Self {
        Self { name: name.into(), run: Box::new(run) }
    }

    /// Whether the name contains any of `filters`, ignoring case. No filters match every cell.
    pub(crate) fn matches(&self, filters: &[String]) -> bool {
        let name = self.name.to_lowercase();
        filters.is_empty() || filters.iter().any(|filter| name.contains(&filter.to_lowercase()))
    }
}

#[derive(Debug, Default)]
pub(crate) struct CellResults {
    pub(crate) measures: Vec<Measure>,
    /// Remarks printed below the table.
    pub(crate) notes: Vec<String>,
    /// The conditions that limit the meaning of a side's figures.
    pub(crate) marks: BTreeSet<(Side, Mark)>,
}

impl From<Vec<Measure>> for CellResults {
    fn from(measures: Vec<Measure>) -> Self {
        Self { measures, ..Self::default() }
    }
}
