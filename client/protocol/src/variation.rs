//! The sizes and the rare paths that a simulation varies by its seed, like FoundationDB's knobs and
//! BUGGIFY. Simulated data is tiny, and would never reach a limit of production size.
//!
//! Outside the simulation build a limit is a constant, and a rare path is dead code.

use std::{cell::Cell, ops::RangeInclusive};

use crate::coverage::{self, IS_ENABLED};

/// Defines a [`Limit`] by its value in production and its range in a simulation. The code must be
/// correct for every value, and no stored or sent format may depend on it.
#[doc(hidden)]
#[macro_export]
macro_rules! limit {
    ($production:expr, $range:expr $(,)?) => {
        $crate::variation::Limit::new(
            concat!(module_path!(), " ", stringify!($production)),
            $production,
            $range,
        )
    };
}

/// Whether to take a path that is always legal but seldom needed, such as an early failure. The text
/// is also a coverage marker.
#[doc(hidden)]
#[macro_export]
macro_rules! rarely {
    ($path:literal) => {
        ($crate::coverage::IS_ENABLED && $crate::variation::takes($path))
    };
}

/// The choices of a simulation. They are made under any lock, and must not call back into a node.
pub trait Chooser {
    /// The value of a limit, which is the same throughout a run. `None` keeps that of production.
    fn limit(&self, name: &'static str, range: RangeInclusive<u32>) -> Option<u32>;

    /// Whether a rare path is taken this time.
    fn takes(&self, path: &'static str) -> bool;
}

// Each simulation run has its own thread.
thread_local! {
    static CHOOSER: Cell<Option<&'static dyn Chooser>> = const { Cell::new(None) };
}

/// Sets the chooser of this thread.
pub fn install(chooser: &'static dyn Chooser) {
    CHOOSER.set(Some(chooser));
}

/// The function behind `rarely!`.
#[must_use]
pub fn takes(path: &'static str) -> bool {
    let is_taken = CHOOSER.get().is_some_and(|chooser| chooser.takes(path));
    if is_taken {
        coverage::reach(path);
    }
    is_taken
}

/// A fixed size or count.
#[derive(Debug)]
pub struct Limit<T = usize> {
    name: &'static str,
    production: T,
    range: RangeInclusive<u32>,
}

impl<T: Copy + TryFrom<u32>> Limit<T> {
    /// The function behind `limit!`.
    pub const fn new(name: &'static str, production: T, range: RangeInclusive<u32>) -> Self {
        Self { name, production, range }
    }

    /// The value.
    #[inline]
    pub fn get(self) -> T {
        if !IS_ENABLED {
            return self.production;
        }
        let drawn = CHOOSER.get().and_then(|chooser| chooser.limit(self.name, self.range));
        drawn.and_then(|value| value.try_into().ok()).unwrap_or(self.production)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Extreme;

    impl Chooser for Extreme {
        fn limit(&self, _: &'static str, range: RangeInclusive<u32>) -> Option<u32> {
            Some(*range.start())
        }

        fn takes(&self, _: &'static str) -> bool {
            true
        }
    }

    #[test]
    fn chooser_has_an_effect_only_in_the_simulation_build() {
        const SIZE: Limit = crate::limit!(512, 2..=8);
        install(&Extreme);
        let expected = if IS_ENABLED { (2, true) } else { (512, false) };
        assert_eq!((SIZE.get(), crate::rarely!("a test runs")), expected);
    }
}
