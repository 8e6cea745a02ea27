//! One series of samples, in two rings: five minutes by the tick, and an hour by 30 seconds.
//!
//! Tick `n` is the interval that ends `n` times [`TICK_MS`] after the Unix epoch.

pub const TICK_MS: i64 = 2000;

/// The rings are a little longer than their charts, for clocks that differ between nodes.
const FINE_SLOTS: usize = 160;
const COARSE_SLOTS: usize = 124;

/// The largest backward step of the clock, in ticks, that a series waits out. After a larger one it
/// starts empty.
pub const STEP_BACK_MAX: i64 = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    Fine,
    Coarse,
}

impl Resolution {
    pub(crate) fn from_interval(ms: i32) -> Option<Self> {
        [Self::Fine, Self::Coarse].into_iter().find(|it| it.interval_ms() == i64::from(ms))
    }

    pub const fn interval_ms(self) -> i64 {
        self.ticks() * TICK_MS
    }

    pub(super) const fn ticks(self) -> i64 {
        match self {
            Self::Fine => 1,
            Self::Coarse => 15,
        }
    }

    pub(super) const fn slots(self) -> i64 {
        match self {
            Self::Fine => FINE_SLOTS as i64,
            Self::Coarse => COARSE_SLOTS as i64,
        }
    }

    /// The slot that contains a tick.
    pub(super) fn slot(self, tick: i64) -> i64 {
        (tick + self.ticks() - 1).div_euclid(self.ticks())
    }
}

/// How the ticks of a coarse slot combine.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fold {
    Sum,
    Max,
    Last,
}

/// An `f32` halves the memory, and its seven digits are more than a chart shows. NaN is an empty slot.
#[derive(Debug)]
pub(super) struct Series {
    newest: i64,
    /// The last tick whose value was not zero.
    active: i64,
    fine: [f32; FINE_SLOTS],
    coarse: [f32; COARSE_SLOTS],
}

impl Default for Series {
    fn default() -> Self {
        let (fine, coarse) = ([f32::NAN; FINE_SLOTS], [f32::NAN; COARSE_SLOTS]);
        Self { newest: 0, active: 0, fine, coarse }
    }
}

impl Series {
    /// Adds a sample, unless its tick already has one.
    pub(super) fn push(&mut self, tick: i64, value: f32, fold: Fold) {
        if self.is_ahead_of(tick) {
            *self = Self::default();
        }
        if tick <= self.newest {
            return;
        }
        let rings =
            [(Resolution::Fine, &mut self.fine[..]), (Resolution::Coarse, &mut self.coarse[..])];
        for (resolution, ring) in rings {
            let slot = resolution.slot(tick);
            for reused in (resolution.slot(self.newest) + 1..=slot).take(ring.len()) {
                ring[index(resolution, reused)] = f32::NAN;
            }
            let held = &mut ring[index(resolution, slot)];
            *held = match fold {
                Fold::Sum if !held.is_nan() => *held + value,
                Fold::Max => held.max(value),
                Fold::Sum | Fold::Last => value,
            };
        }
        self.newest = tick;
        if value != 0.0 {
            self.active = tick;
        }
    }

    pub(super) fn get(&self, resolution: Resolution, slot: i64) -> Option<f32> {
        let ring = match resolution {
            Resolution::Fine => &self.fine[..],
            Resolution::Coarse => &self.coarse[..],
        };
        let is_kept = (0..resolution.slots()).contains(&(resolution.slot(self.newest) - slot));
        Some(ring[index(resolution, slot)]).filter(|value| is_kept && !value.is_nan())
    }

    pub(super) fn newest(&self) -> i64 {
        self.newest
    }

    /// Whether a value other than zero is within the hour before `tick`.
    pub(super) fn is_active_at(&self, tick: i64) -> bool {
        let kept = Resolution::Coarse.slots() * Resolution::Coarse.ticks();
        tick - self.active < kept && !self.is_ahead_of(tick)
    }

    fn is_ahead_of(&self, tick: i64) -> bool {
        self.newest - tick > STEP_BACK_MAX
    }
}

fn index(resolution: Resolution, slot: i64) -> usize {
    usize::try_from(slot.rem_euclid(resolution.slots())).expect("the remainder is an index")
}
