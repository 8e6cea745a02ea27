//! The growth of costs with the size of the state. Two nodes differ in one dimension by a factor of
//! ten, and take turns at each ordinary operation. A ratio near 1 means that the cost does not grow.

pub(crate) mod dimensions;
mod operations;
mod subject;

use crate::bench::{Bench, Side};
use crate::cell::CellResults;
use crate::measure::{Quantity, Rank, median};
use crate::usage::{thread_cpu, thread_cpu_between};
use anyhow::{Context, Result};
use dimensions::Dimension;
use operations::{ORDINARY, Operation};
use std::time::{Duration, Instant};
use subject::Subject;

const FACTOR: usize = 10;

/// An operation with a higher ratio is published, even if the dimension does not list it.
const RATIO_NOTABLE: f64 = 2.0;

/// A turn ends after this time, or after the operation's `calls_max`.
const TURN_TIME: Duration = Duration::from_millis(200);

/// The limits for the work that a node does in the background, after growing and after a turn.
const GROWN_QUIET_TIMEOUT: Duration = Duration::from_secs(20);
const TURN_QUIET_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) fn run(
    dimension: &Dimension,
    bench: &Bench,
    side: Side,
    results: &mut CellResults,
) -> Result<()> {
    let usual_size = dimension.usual_size / usize::from(bench.divisor());
    let start = |size: usize| -> Result<Subject> {
        let mut subject = Subject::start(bench, side, dimension, size)?;
        (dimension.grow)(&mut subject, size).with_context(|| format!("growing to {size}"))?;
        Ok(subject)
    };
    let (mut usual, mut large) = (start(usual_size)?, start(usual_size * FACTOR)?);
    bench.sync_file_system()?;
    usual.node().wait_until_quiet(GROWN_QUIET_TIMEOUT)?;
    large.node().wait_until_quiet(GROWN_QUIET_TIMEOUT)?;

    let others = ORDINARY.iter().filter(|operation| !dimension.lists(operation));
    for operation in dimension.operations.iter().chain(others) {
        let rounds = (0..bench.repeats).map(|_| {
            Ok(Round { usual: turn(&mut usual, operation)?, large: turn(&mut large, operation)? })
        });
        let rounds = rounds.collect::<Result<Vec<_>>>().context(operation.name)?;
        record(results, side, operation, dimension.lists(operation), &rounds);
    }
    Ok(())
}

/// An operation's cost on both nodes, in microseconds of CPU.
#[derive(Debug)]
struct Round {
    usual: f64,
    large: f64,
}

/// The node's CPU time for one call in microseconds, with the background work that it causes.
fn turn(subject: &mut Subject, operation: &Operation) -> Result<f64> {
    // A process's clock ticks of 10 ms are too coarse.
    let pid = subject.node().pid()?;
    let (before, started_at) = (thread_cpu(pid, |_| true)?, Instant::now());

    let mut calls = 0;
    while calls == 0 || (calls < operation.calls_max && started_at.elapsed() < TURN_TIME) {
        (operation.call)(subject)?;
        calls += 1;
    }
    subject.node().wait_until_quiet(TURN_QUIET_TIMEOUT)?;

    let used = thread_cpu_between(&before, &thread_cpu(pid, |_| true)?);
    Ok(used.as_secs_f64() * 1e6 / f64::from(calls))
}

fn record(
    results: &mut CellResults,
    side: Side,
    operation: &Operation,
    is_listed: bool,
    rounds: &[Round],
) {
    let ratios: Vec<f64> = rounds.iter().map(|round| round.large / round.usual).collect();
    let is_notable = median(&ratios).is_some_and(|ratio| ratio > RATIO_NOTABLE);
    let rank = if is_listed || is_notable { Rank::Page } else { Rank::Detail };

    let quantities = [
        Quantity::cost(operation.usual_label, Rank::Detail),
        Quantity::cost(operation.large_label, rank),
        Quantity::cost(operation.ratio_label, rank),
    ];
    for (round, ratio) in rounds.iter().zip(ratios) {
        results.add(side, &quantities, &[round.usual, round.large, ratio]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growing_cost_is_published_even_if_the_dimension_does_not_list_it() {
        let ratio_of = |large: f64| {
            let mut results = CellResults::default();
            let rounds = [Round { usual: 10.0, large }];
            record(&mut results, Side::Ottla, &operations::PRODUCE, false, &rounds);

            let ratio = results.measures.pop().unwrap();
            (ratio.values(Side::Ottla), ratio.rank)
        };
        assert_eq!(ratio_of(10.0), (vec![1.0], Rank::Detail));
        assert_eq!(ratio_of(90.0), (vec![9.0], Rank::Page));
    }
}
