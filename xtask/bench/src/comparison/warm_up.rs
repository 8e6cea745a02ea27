//! Decides when a JVM's figures have stopped improving.

use crate::measure::median;

/// The number of turns whose median is compared with that of the turns before them.
const WINDOW: usize = 3;

/// A smaller fall of the cost from one window to the next is no improvement.
const IMPROVEMENT_MIN: f64 = 0.03;

/// On a saturated machine the cost also stays level while the compilers are starved of CPU, so they
/// must have gone quiet too.
const COMPILER_SHARE_MAX: f64 = 0.1;

#[derive(Debug, Default)]
pub(crate) struct WarmUp {
    costs: Vec<f64>,
    compiler_shares: Vec<f64>,
}

impl WarmUp {
    /// Adds a turn's cost, and the JIT compilers' share of its CPU time.
    pub(crate) fn add(&mut self, cost: f64, compiler_share: f64) {
        self.costs.push(cost);
        self.compiler_shares.push(compiler_share);
    }

    pub(crate) fn is_complete(&self) -> bool {
        // The median of the last complete window, or of the one `age` windows before it.
        let window = |values: &[f64], age: usize| median(values.rchunks_exact(WINDOW).nth(age)?);
        let costs = window(&self.costs, 0).zip(window(&self.costs, 1));
        costs.is_some_and(|(recent, earlier)| recent >= earlier * (1.0 - IMPROVEMENT_MIN))
            && window(&self.compiler_shares, 0).is_some_and(|share| share <= COMPILER_SHARE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::WarmUp;

    fn is_complete(costs: &[f64], compiler_share: f64) -> bool {
        let mut warm_up = WarmUp::default();
        costs.iter().for_each(|cost| warm_up.add(*cost, compiler_share));
        warm_up.is_complete()
    }

    #[test]
    fn level_cost_with_quiet_compilers_is_warm() {
        assert!(is_complete(&[90.0, 40.0, 20.0, 21.0, 20.0, 19.9, 20.0, 20.1], 0.02));
        assert!(!is_complete(&[20.0; 5], 0.02), "two whole windows are needed");
    }

    #[test]
    fn one_slow_turn_does_not_end_an_improvement() {
        assert!(!is_complete(&[30.0, 28.0, 26.0, 24.0, 22.0, 60.0], 0.02));
    }

    #[test]
    fn level_cost_with_busy_compilers_is_not_warm() {
        assert!(!is_complete(&[20.0; 9], 0.3));
    }
}
