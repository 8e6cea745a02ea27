//! Linearizability of any compare-and-set register, by a search with limits.
//!
//! As in [`linearizability`](crate::linearizability), calls are ordered only when a completion
//! requires it. Three properties of registers keep the search small:
//!
//! - A read takes effect as soon as the register has its value.
//! - Indeterminate calls with the same effect are interchangeable, and one takes effect only
//!   directly before a call that requires its value.
//! - Of two otherwise equal configurations, the one that used fewer indeterminate calls suffices.
//!
//! Cached reads are ignored.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Violation;
use super::call::{Call, Effect, State};

/// The steps that each call adds to the budget, so that a long history of low concurrency is
/// decided even after another register has used up the rest.
const STEPS_PER_CALL: u64 = 100;

/// The steps that storing a configuration costs, besides its comparisons.
const STEPS_PER_CONFIGURATION: usize = 8;

/// The limit on the configurations of one completion, counting each of their indeterminate calls
/// as a tenth. They take about 100 MiB.
const CONFIGURATIONS_MAX: usize = 400_000;

/// The limit on concurrent calls that complete: one bit each.
const OPEN_CALLS_MAX: usize = 128;

/// The number of possible states that a violation names.
const STATES_SHOWN_MAX: usize = 8;

/// The limit that ended a search.
#[derive(Debug, thiserror::Error)]
pub(super) enum Limit {
    #[error("the linearizability search reached its limit of {0} steps")]
    Steps(u64),
    #[error("the linearizability search reached its limit of {CONFIGURATIONS_MAX} configurations")]
    Configurations,
    #[error("the linearizability search reached its limit of {OPEN_CALLS_MAX} concurrent calls")]
    OpenCalls,
}

/// The steps that all searches may still take. Steps, unlike time, give the same verdict anywhere.
pub(super) struct Budget {
    steps_max: u64,
    left: u64,
}

impl Budget {
    pub(super) fn new(steps_max: u64) -> Self {
        Self { steps_max, left: steps_max }
    }

    fn spend(&mut self, steps: usize) -> Result<(), Limit> {
        self.left = self.left.checked_sub(steps as u64).ok_or(Limit::Steps(self.steps_max))?;
        Ok(())
    }
}

/// One possible linearization so far.
#[derive(Clone)]
struct Configuration {
    state: State,
    /// A bit for each slot of [`Search::open`] whose call has taken effect.
    done: u128,
    /// The indeterminate calls that have taken effect, sorted, by the ids of their [`Pending`].
    used: Vec<usize>,
}

/// Configurations of which none makes an earlier one redundant.
#[derive(Default)]
struct Configurations {
    used_by: BTreeMap<(State, u128), Vec<Vec<usize>>>,
    tenths: usize,
}

impl Configurations {
    /// Returns whether the configuration allows anything new.
    fn insert(&mut self, new: &Configuration, budget: &mut Budget) -> Result<bool, Limit> {
        let known = self.used_by.entry((new.state, new.done)).or_default();
        budget.spend(STEPS_PER_CONFIGURATION + (known.len() + 1) * (new.used.len() + 1))?;
        if known.iter().any(|used| is_subset(used, &new.used)) {
            return Ok(false);
        }
        known.retain(|used| !is_subset(&new.used, used));
        known.push(new.used.clone());
        self.tenths += 10 + new.used.len();
        if self.tenths > 10 * CONFIGURATIONS_MAX { Err(Limit::Configurations) } else { Ok(true) }
    }

    fn into_list(self) -> Vec<Configuration> {
        let expand = |((state, done), all): (_, Vec<_>)| {
            all.into_iter().map(move |used| Configuration { state, done, used })
        };
        self.used_by.into_iter().flat_map(expand).collect()
    }
}

/// Whether one sorted multiset is contained in another.
fn is_subset(part: &[usize], whole: &[usize]) -> bool {
    let mut whole = whole.iter();
    part.iter().all(|element| whole.any(|other| other == element))
}

/// The indeterminate calls that have begun and have the same effect.
struct Pending {
    id: usize,
    count: usize,
    /// The index after which no call requires their value.
    useful_until: usize,
}

struct Search<'c, 'h> {
    /// The calls that have begun and will complete. A call keeps its slot.
    open: Vec<Option<&'c Call<'h>>>,
    pending: BTreeMap<Effect, Pending>,
    configurations: Vec<Configuration>,
}

/// The first completion that no order of the calls explains.
pub(super) fn violation<'h>(
    calls: &[Call<'h>],
    budget: &mut Budget,
) -> Result<Option<Violation<'h>>, Limit> {
    budget.left = budget.left.saturating_add(STEPS_PER_CALL * calls.len() as u64);
    let mut required_until = BTreeMap::<State, usize>::new();
    let mut events = Vec::new();
    for call in calls.iter().filter(|call| !matches!(call.effect, Effect::CachedRead(_))) {
        events.extend([call.began].into_iter().chain(call.ended).map(|index| (index, call)));
        if let Some(state) = call.effect.required() {
            let until = required_until.entry(state).or_default();
            *until = call.ended.unwrap_or(usize::MAX).max(*until);
        }
    }
    events.sort_unstable_by_key(|(index, _)| *index);

    let initial = Configuration { state: State(None), done: 0, used: Vec::new() };
    let mut search =
        Search { open: Vec::new(), pending: BTreeMap::new(), configurations: vec![initial] };
    let mut last_write = None;
    for (index, call) in events {
        if call.ended.is_none() {
            let until = call.effect.written().and_then(|state| required_until.get(&state));
            if let Some(&useful_until) = until {
                let new = Pending { id: index, count: 0, useful_until };
                search.pending.entry(call.effect).or_insert(new).count += 1;
            }
        } else if index == call.began {
            search.begin(call)?;
        } else if search.complete(call, budget)? {
            search.forget_pending(index, budget)?;
            last_write = call.effect.written().map(|_| call).or(last_write);
        } else {
            return Ok(Some(search.violation(call, last_write)));
        }
    }
    Ok(None)
}

impl<'c, 'h> Search<'c, 'h> {
    fn begin(&mut self, call: &'c Call<'h>) -> Result<(), Limit> {
        match self.open.iter().position(Option::is_none) {
            Some(slot) => self.open[slot] = Some(call),
            None if self.open.len() < OPEN_CALLS_MAX => self.open.push(Some(call)),
            None => return Err(Limit::OpenCalls),
        }
        Ok(())
    }

    /// The open calls that have not taken effect, each with its bit.
    fn waiting(&self, done: u128) -> impl Iterator<Item = (u128, Effect)> {
        let slots = self.open.iter().enumerate();
        let open = slots.filter_map(|(slot, call)| Some((1_u128 << slot, call.as_ref()?.effect)));
        open.filter(move |(bit, _)| done & bit == 0)
    }

    /// Extends each configuration until `call` has taken effect. Returns whether any allows that.
    fn complete(&mut self, call: &Call<'h>, budget: &mut Budget) -> Result<bool, Limit> {
        let slot = self.open.iter().position(|open| open.is_some_and(|o| o.began == call.began));
        let slot = slot.expect("a call begins before it completes");
        let swapped_from = self.pending.keys().filter_map(|effect| effect.required()).collect();
        let (mut seen, mut reached) = (Configurations::default(), Configurations::default());
        let mut queue = VecDeque::new();
        let mut candidates = self.configurations.clone();
        loop {
            for mut next in candidates.drain(..) {
                budget.spend(self.open.len())?;
                for (bit, effect) in self.waiting(next.done) {
                    if effect == Effect::Read(next.state) {
                        next.done |= bit;
                    }
                }
                if next.done & (1 << slot) != 0 {
                    next.done &= !(1 << slot);
                    reached.insert(&next, budget)?;
                } else if seen.insert(&next, budget)? {
                    queue.push_back(next);
                }
            }
            let Some(configuration) = queue.pop_front() else { break };
            let per_pending = 1 + self.open.len() + configuration.used.len();
            budget.spend(self.pending.len() * per_pending)?;
            self.successors(&configuration, &swapped_from, &mut candidates);
        }
        if reached.used_by.is_empty() {
            return Ok(false);
        }
        self.configurations = reached.into_list();
        self.open[slot] = None;
        Ok(true)
    }

    /// Adds the configurations after one more write.
    fn successors(
        &self,
        before: &Configuration,
        swapped_from: &BTreeSet<State>,
        after: &mut Vec<Configuration>,
    ) {
        let apply = |effect: Effect| {
            effect.written().filter(|_| effect.required().is_none_or(|from| from == before.state))
        };
        for (bit, effect) in self.waiting(before.done) {
            if let Some(state) = apply(effect) {
                after.push(Configuration { state, done: before.done | bit, ..before.clone() });
            }
        }
        for (effect, pending) in &self.pending {
            let Some(state) = apply(*effect).filter(|state| *state != before.state) else {
                continue;
            };
            let is_required = swapped_from.contains(&state)
                || self.waiting(before.done).any(|(_, open)| open.required() == Some(state));
            if is_required && uses(before, pending) < pending.count {
                let mut used = before.used.clone();
                used.insert(used.partition_point(|id| *id < pending.id), pending.id);
                after.push(Configuration { state, done: before.done, used });
            }
        }
    }

    /// Drops the indeterminate calls that every configuration has used, or that none can use.
    fn forget_pending(&mut self, now: usize, budget: &mut Budget) -> Result<(), Limit> {
        budget.spend(self.pending.len() * self.configurations.len())?;
        self.pending.retain(|_, pending| {
            let in_all = self.configurations.iter().map(|each| uses(each, pending)).min();
            let is_useful = now < pending.useful_until;
            let dropped = if is_useful { in_all.unwrap_or(0) } else { pending.count };
            for each in self.configurations.iter_mut().filter(|_| dropped > 0) {
                let start = each.used.partition_point(|id| *id < pending.id);
                let end = start + dropped.min(uses(each, pending));
                each.used.drain(start..end);
            }
            pending.count -= dropped;
            pending.count > 0
        });
        Ok(())
    }

    fn violation(&self, call: &Call<'h>, last_write: Option<&Call<'h>>) -> Violation<'h> {
        let states: BTreeSet<_> = self.configurations.iter().map(|each| each.state).collect();
        let shown: Vec<_> = states.iter().take(STATES_SHOWN_MAX).map(State::to_string).collect();
        let required = call.effect.required().unwrap_or(State(None));
        let description = format!(
            "an operation observed {required}, but the value was {}{}, and no concurrent or \
             indeterminate write explains the difference",
            shown.join(" or "),
            if states.len() > shown.len() { " or another" } else { "" },
        );
        let concurrent = self.open.iter().flatten().copied();
        let ops = [call].into_iter().chain(last_write).chain(concurrent);
        Violation { description, ops: ops.map(|call| call.op).collect() }
    }
}

/// The number of these indeterminate calls that have taken effect.
fn uses(configuration: &Configuration, pending: &Pending) -> usize {
    let used = &configuration.used;
    used.partition_point(|id| *id <= pending.id) - used.partition_point(|id| *id < pending.id)
}
