//! A cell: one workload and its measurements on every side.

use crate::bench::{Bench, Side};
use crate::cells::tenfold::dimensions::Dimension;
use crate::comparison::meter::Mark;
use crate::comparison::neighbours::Tenant;
use crate::comparison::{Comparison, Targets};
use crate::curve::Curve;
use crate::measure::{Measure, Quantity};
use anyhow::Result;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(crate) struct Cell {
    /// The generated table of the performance page that has its rows.
    pub(crate) table: &'static str,
    pub(crate) name: &'static str,
    pub(crate) method: Method,
}

pub(crate) enum Method {
    /// The sides take turns on the shared clusters. The workload is part of Kafka's warm-up.
    Turns(Comparison),
    /// The run chooses the rates of its turns on the shared clusters.
    Search(Search),
    /// Another use of the shared clusters.
    Shared(fn(&Bench, &mut Targets, &mut CellResults) -> Result<()>),
    /// A bystander runs beside this tenant, on single nodes that replace the shared clusters.
    Beside(Tenant),
    /// Each side starts its own nodes, after the shared clusters have stopped.
    Alone(fn(&Bench, Side, &mut CellResults) -> Result<()>),
    /// Each build of Ottla starts two nodes, whose state differs in this dimension.
    Tenfold(&'static Dimension),
}

pub(crate) struct Search {
    /// The workload at a fixed rate, which is part of Kafka's warm-up.
    pub(crate) warm_up: Comparison,
    pub(crate) run: fn(&Bench, &mut Targets, &mut CellResults),
}

impl Cell {
    /// Whether one of `words` is the cell's table or a part of its name. No words match every cell.
    pub(crate) fn matches(&self, words: &[String]) -> bool {
        let name = self.name.to_lowercase();
        words.is_empty()
            || words.iter().any(|word| word == self.table || name.contains(&word.to_lowercase()))
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct CellResults {
    /// Replaces the cell's name in the tables, if the run has chosen its load.
    pub(crate) title: Option<String>,
    pub(crate) measures: Vec<Measure>,
    #[serde(default)]
    pub(crate) curves: Vec<Curve>,
    /// The conditions that limit the meaning of a side's figures.
    pub(crate) marks: BTreeSet<(Side, Mark)>,
    pub(crate) notes: Vec<String>,
    pub(crate) errors: Vec<String>,
}

impl CellResults {
    /// Adds one value for each quantity.
    pub(crate) fn add(&mut self, side: Side, quantities: &[Quantity], values: &[f64]) {
        // JSON has no NaN, so one would make the saved results unreadable.
        for (quantity, &value) in quantities.iter().zip(values).filter(|(_, it)| it.is_finite()) {
            match self.measures.iter_mut().find(|measure| measure.name == quantity.name) {
                Some(measure) => measure.samples.push((side, value)),
                None => self.measures.push(Measure::new(*quantity, side, value)),
            }
        }
    }

    /// Records a failure, so that the other sides and cells can continue.
    pub(crate) fn check<T>(&mut self, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.errors.push(format!("{error:#}"))).ok()
    }

    pub(crate) fn is_cold(&self, side: Side) -> bool {
        self.marks.contains(&(side, Mark::Cold))
    }

    pub(crate) fn is_saturated(&self, side: Side) -> bool {
        self.marks.contains(&(side, Mark::Saturated))
    }
}
