//! A swarm's choices, among them the product's `limit!` sizes and `rarely!` paths. Each depends only on the seed
//! and its name, and is listed in the schedule, so the shrinker can remove one and leave the others as they were.

use std::{cell::RefCell, collections::BTreeMap, ops::RangeInclusive};

use protocol::variation::{self, Chooser};

use crate::{
    entity::{Rng, Stream},
    schedule::{Scheduler, UserCluster},
};

// Each run has its own thread.
thread_local! {
static SCHEDULER: RefCell<Scheduler> = RefCell::default();
static LIMITS: RefCell<BTreeMap<&'static str, Option<u32>>> = RefCell::default();
/// `None` outside the faults: the checks of progress and of costs assume that nothing fails.
static RARE_PATHS: RefCell<Option<BTreeMap<&'static str, (f64, Stream)>>> = RefCell::default();
}

pub(crate) fn begin_run(scheduler: &Scheduler) {
    SCHEDULER.set(scheduler.clone());
}

/// The stream of a choice. The presets draw differently from the same seed.
pub(crate) fn stream(name: &str) -> Stream {
    Stream::named(&SCHEDULER.with_borrow(|it| it.look(|it| format!("{} {name}", it.scenario))))
}

/// The user's own cluster, if the run simulates one.
pub(crate) fn user_cluster() -> Option<UserCluster> {
    SCHEDULER.with_borrow(|scheduler| scheduler.look(|schedule| schedule.cluster.clone()))
}

/// Whether the run has made a choice whose name starts like this.
pub(crate) fn has_made(start: &str) -> bool {
    SCHEDULER.with_borrow(|it| it.look(|it| it.choices.iter().any(|name| name.starts_with(start))))
}

/// Whether the run has a choice: by its stored schedule, or else by the seed.
pub(crate) fn has(name: String, is_drawn: bool) -> bool {
    SCHEDULER.with_borrow(|scheduler| scheduler.has_choice(name, is_drawn))
}

/// Draws one of many choices of a kind. A seed turns on none of them, a few, or a third.
pub(crate) fn has_one_of(kind: &str, name: String) -> bool {
    let share = [0.0, 0.05, 0.15, 0.35][stream(kind).gen_range(0..4)];
    let is_drawn = stream(&name).gen_bool(share);
    has(name, is_drawn)
}

/// A number that is log-uniform, and at either end of its range in a third of the draws.
pub(crate) fn number(range: RangeInclusive<u32>, rng: &mut impl Rng) -> u32 {
    let (least, most) = range.into_inner();
    match rng.gen_range(0..6) {
        0 => least,
        1 => most,
        _ => {
            let bits = rng.gen_range(least.max(1).ilog2()..=most.max(1).ilog2());
            rng.gen_range((1 << bits).clamp(least, most)..=(2 << bits).min(most))
        }
    }
}

/// Draws the product's limits from now on. No node may have started.
pub(crate) fn vary_product() {
    variation::install(&Seed);
}

/// Gives the limits of one module their least values, for a directed scenario. No node may have started.
pub(crate) fn minimize_limits_of(module: &'static str) {
    variation::install(Box::leak(Box::new(LeastLimits { module })));
}

pub(crate) fn allow_rare_paths(is_allowed: bool) {
    RARE_PATHS.set(is_allowed.then(BTreeMap::new));
}

struct Seed;

impl Chooser for Seed {
    fn limit(&self, name: &'static str, range: RangeInclusive<u32>) -> Option<u32> {
        let draw = || {
            let value = number(range, &mut stream(name));
            has_one_of("limits", format!("{name} is {value}")).then_some(value)
        };
        LIMITS.with_borrow_mut(|all| *all.entry(name).or_insert_with(draw))
    }

    fn takes(&self, path: &'static str) -> bool {
        let draw = || {
            let mut stream = stream(&format!("how often {path}"));
            let is_on = has_one_of("rare paths", path.to_owned());
            (if is_on { stream.gen_range(0.01..0.25) } else { 0.0 }, stream)
        };
        RARE_PATHS.with_borrow_mut(|all| {
            let entry = all.as_mut().map(|all| all.entry(path).or_insert_with(draw));
            entry.is_some_and(|(probability, stream)| stream.gen_bool(*probability))
        })
    }
}

struct LeastLimits {
    module: &'static str,
}

impl Chooser for LeastLimits {
    fn limit(&self, name: &'static str, range: RangeInclusive<u32>) -> Option<u32> {
        name.starts_with(self.module).then_some(*range.start())
    }

    fn takes(&self, _: &'static str) -> bool {
        false
    }
}
