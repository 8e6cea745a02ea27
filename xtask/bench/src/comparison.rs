//! Measures one workload on Ottla, Apache Kafka, a baseline build and the stub, in turns of about a
//! second, so that drift in the machine affects all sides alike.

pub(crate) mod meter;
pub(crate) mod target;
pub(crate) mod warm_up;

use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::measure::{Aim, Measure, Quantity};
use crate::report::figure;
use anyhow::{Context, Result};
use meter::{Mark, Usage};
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use target::{Target, Topology};
use warm_up::WarmUp;

/// The default of `--seconds`.
const CELL_SECONDS: u64 = 16;

/// The default of `--warm-up`.
const WARM_UP_SECONDS: u64 = 20;

/// A JVM has the most to compile in its first cell, which may use this many further allowances.
const FIRST_WARM_UP_ALLOWANCES: u32 = 3;

/// The result of one turn.
#[derive(Debug)]
pub(crate) struct Sample {
    /// One value for each of the cell's quantities.
    pub(crate) values: Vec<f64>,
    pub(crate) usage: Option<Usage>,
}

impl Sample {
    pub(crate) fn new(values: impl Into<Vec<f64>>, usage: Usage) -> Self {
        Self { values: values.into(), usage: Some(usage) }
    }
}

/// Runs one turn on the target that it was prepared for.
pub(crate) type Workload = Box<dyn FnMut(&mut Target) -> Result<Sample>>;

/// The sides that can run a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sides {
    All,
    /// The stub lacks a feature that the workload needs.
    WithoutStub,
    /// Only Ottla and the baseline, on clusters that no other cell uses.
    Builds,
}

#[derive(Debug)]
pub(crate) struct Comparison {
    pub(crate) topology: Topology,
    pub(crate) sides: Sides,
    /// The first is a cost. It decides when Kafka is warm, and is the one in the chart.
    pub(crate) quantities: Vec<Quantity>,
    /// Whether a turn is long, or changes the node so that it cannot be repeated.
    pub(crate) is_single_turn: bool,
    /// Whether the clusters end with the cell, instead of serving the next one.
    pub(crate) stops_clusters: bool,
}

/// The options of all comparisons, and the state that passes from one cell to the next.
#[derive(Debug)]
pub(crate) struct Comparisons {
    pub(crate) cell_time: Duration,
    warm_up_allowance: Duration,
    shared: Mutex<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    /// The running clusters, which all have the same topology.
    targets: BTreeMap<Side, Target>,
    /// The warm-up time that earlier cells did not need.
    warm_up_left: Duration,
}

impl Comparisons {
    pub(crate) fn new(seconds: Option<u64>, warm_up: Option<u64>, quick: bool) -> Self {
        let or = |given: Option<u64>, default| {
            Duration::from_secs(given.unwrap_or(if quick { 0 } else { default }))
        };
        let (cell_time, warm_up_allowance) =
            (or(seconds, CELL_SECONDS), or(warm_up, WARM_UP_SECONDS));
        let warm_up_left = warm_up_allowance.saturating_mul(FIRST_WARM_UP_ALLOWANCES);
        let shared = Mutex::new(Shared { warm_up_left, ..Shared::default() });
        Self { cell_time, warm_up_allowance, shared }
    }

    pub(crate) fn stop_clusters(&self) {
        self.shared().targets.clear();
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One side of a running cell.
struct Contender<'a> {
    target: &'a mut Target,
    workload: Workload,
    samples: Vec<Sample>,
}

impl Contender<'_> {
    fn turn(&mut self) -> Result<Sample> {
        self.target.running(&mut self.workload)
    }
}

impl Comparison {
    pub(crate) fn new(topology: Topology, sides: Sides, quantities: &[Quantity]) -> Self {
        Self {
            topology,
            sides,
            quantities: quantities.to_vec(),
            is_single_turn: false,
            stops_clusters: sides == Sides::Builds,
        }
    }

    /// A cell in which `prepare` is called once for each side.
    pub(crate) fn cell(
        self,
        name: impl Into<String>,
        prepare: impl Fn(&Bench, &mut Target) -> Result<Workload> + 'static,
    ) -> Cell {
        Cell::new(name, move |bench| {
            let mut shared = bench.comparisons.shared();
            let results = self.run(bench, &mut shared, &prepare);
            // After a failure the state of the clusters is unknown.
            if results.is_err() || self.stops_clusters {
                shared.targets.clear();
            }
            results
        })
    }

    /// Runs `rounds` in which each side has the machine to itself: `turn` starts its nodes. These
    /// loads may exceed another side's limits, so only Ottla's failure fails the cell.
    pub(crate) fn run_alone(
        &self,
        bench: &Bench,
        rounds: usize,
        turn: impl Fn(Side) -> Result<Sample>,
    ) -> Result<CellResults> {
        bench.comparisons.stop_clusters();
        let measures: Vec<_> = self.quantities.iter().copied().map(Measure::new).collect();
        let (mut results, mut sides) = (CellResults::from(measures), self.sides(bench));
        for _ in 0..rounds {
            for &side in &sides {
                match turn(side) {
                    Ok(Sample { values, usage }) => {
                        results.marks.extend(meter::marks(usage.as_slice()).map(|it| (side, it)));
                        for (measure, value) in results.measures.iter_mut().zip(values) {
                            measure.add(side, value);
                        }
                    }
                    Err(error) if side == Side::Ottla => return Err(error),
                    Err(error) => results.notes.push(format!("{} failed: {error:#}", side.name())),
                }
            }
            sides.reverse();
        }
        Ok(results)
    }

    fn sides(&self, bench: &Bench) -> Vec<Side> {
        // A comparison of two builds spends no time on the stub, unless an aim refers to it.
        let has_aim = self.quantities.iter().any(|q| matches!(q.aim, Aim::TimesCeiling(_)));
        let wants_stub = bench.kafka.is_some() || bench.baseline.is_none() || has_aim;
        let sides = [
            (Side::Ottla, true),
            (Side::Kafka, bench.kafka.is_some() && self.sides != Sides::Builds),
            (Side::Baseline, bench.baseline.is_some()),
            (Side::Ceiling, wants_stub && self.sides == Sides::All),
        ];
        sides.into_iter().filter_map(|(side, takes_part)| takes_part.then_some(side)).collect()
    }

    fn run(
        &self,
        bench: &Bench,
        Shared { targets, warm_up_left }: &mut Shared,
        prepare: &impl Fn(&Bench, &mut Target) -> Result<Workload>,
    ) -> Result<CellResults> {
        let sides = self.sides(bench);
        targets.retain(|side, target| sides.contains(side) && target.topology == self.topology);
        for side in sides {
            if let Entry::Vacant(entry) = targets.entry(side) {
                let target = Target::start(bench, side, self.topology, "");
                entry.insert(target.with_context(|| format!("starting {}", side.name()))?);
            }
        }

        let mut results = CellResults::default();
        let mut contenders = Vec::new();
        for target in targets.values_mut() {
            let workload = target.running(|target| prepare(bench, target))?;
            let mut contender = Contender { target, workload, samples: Vec::new() };
            if contender.target.side == Side::Kafka {
                *warm_up_left = warm_up_left.saturating_add(bench.comparisons.warm_up_allowance);
                if !warm_up(&mut contender, warm_up_left)? {
                    results.marks.insert((Side::Kafka, Mark::Warming));
                }
            } else if !bench.quick && !self.is_single_turn {
                contender.turn()?;
            }
            contenders.push(contender);
        }
        self.alternate(bench, &mut contenders)?;

        results.measures = self.quantities.iter().copied().map(Measure::new).collect();
        for Contender { target, samples, .. } in contenders {
            let usages: Vec<Usage> = samples.iter().filter_map(|sample| sample.usage).collect();
            results.marks.extend(meter::marks(&usages).map(|mark| (target.side, mark)));
            for sample in samples {
                for (measure, value) in results.measures.iter_mut().zip(sample.values) {
                    measure.add(target.side, value);
                }
            }
            if !self.stops_clusters {
                target.running(Target::delete_topic)?;
            }
        }
        Ok(results)
    }

    /// Runs rounds, in which each side has one turn, until the cell's time is over.
    fn alternate(&self, bench: &Bench, contenders: &mut [Contender<'_>]) -> Result<()> {
        let started_at = Instant::now();
        for round in 1.. {
            for contender in contenders.iter_mut() {
                let sample = contender.turn()?;
                contender.samples.push(sample);
            }
            // No side always runs after the same other one.
            contenders.reverse();
            let is_over = started_at.elapsed() >= bench.comparisons.cell_time;
            if self.is_single_turn || (is_over && round >= bench.repeats) {
                break;
            }
        }
        Ok(())
    }
}

/// Runs turns until Kafka is warm or `time_left` is used up, and returns whether it is warm.
fn warm_up(kafka: &mut Contender<'_>, time_left: &mut Duration) -> Result<bool> {
    let started_at = Instant::now();
    let mut progress = WarmUp::default();
    let mut shown = Vec::new();
    while !progress.is_complete() && started_at.elapsed() < *time_left {
        let Sample { values, usage } = kafka.turn()?;
        let compiler_share = usage.map_or(0.0, |usage| usage.compiler_share());
        progress.add(values[0], compiler_share);
        shown.push(format!("{} ({:.0} %)", figure(values[0]), compiler_share * 100.0));
    }
    *time_left = time_left.saturating_sub(started_at.elapsed());
    if !shown.is_empty() {
        let seconds = started_at.elapsed().as_secs_f64();
        eprintln!("Kafka's warm-up, {seconds:.0} s, cost (JIT share): {}", shown.join(" "));
    }
    Ok(progress.is_complete())
}
