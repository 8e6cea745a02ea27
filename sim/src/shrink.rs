//! Reduces the schedule of a failed run to one that fails in the same way with as little as possible.
//!
//! It is delta debugging: remove a part, replay, and keep the result if it still fails. Any removal
//! also changes the order of tasks from that time on, and a race may then be missed. So a round
//! that removes nothing is repeated with other task orders, before the schedule counts as minimal.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use crate::{run::Failure, schedule::Schedule};

/// The search ends after this many rounds in a row that remove nothing.
const FRUITLESS_ROUNDS_MAX: u64 = 3;

/// The time before a period's first event and after its last one that a shortened period keeps.
const LEAD_IN_MS: u32 = 1_000;
const LEAD_OUT_MS: u32 = 5_000;

/// Identifies a failure across runs: the violated property, or else the message without numbers.
#[must_use]
pub(crate) fn signature(failure: &Failure) -> String {
    let message = || failure.error.to_string().replace(|c: char| c.is_ascii_digit(), "");
    failure.property().map_or_else(message, str::to_owned)
}

/// The result of a search.
#[derive(Debug)]
pub(crate) struct Shrunk {
    /// The smallest schedule that was seen to fail.
    pub(crate) schedule: Schedule,
    /// The number of replays.
    pub(crate) runs: usize,
    /// False if the time ran out first.
    pub(crate) is_minimal: bool,
}

/// Shrinks the recorded schedule of a failed run, with up to `jobs` replays at a time.
///
/// `fails` replays a schedule, and returns its recorded form if it fails in the same way.
pub(crate) fn shrink(
    schedule: Schedule,
    time_max: Duration,
    jobs: usize,
    fails: impl Fn(&Schedule) -> Option<Schedule> + Sync,
) -> Shrunk {
    let deadline = Instant::now() + time_max;
    let mut search = Search {
        best: schedule,
        fails: &fails,
        jobs: jobs.max(1),
        deadline,
        runs: 0,
        fruitless: 0,
    };
    while search.fruitless < FRUITLESS_ROUNDS_MAX && Instant::now() < deadline {
        let before = size(&search.best);
        search.round();
        search.fruitless = if size(&search.best) < before { 0 } else { search.fruitless + 1 };
    }
    let is_minimal = Instant::now() < deadline;
    search.accept_first(&shorter_periods(&search.best));
    Shrunk { schedule: search.best, runs: search.runs, is_minimal }
}

/// The numbers of started events, and of clients and choices. No accepted candidate raises either.
fn size(schedule: &Schedule) -> (usize, usize) {
    (schedule.started().count(), schedule.clients.len() + schedule.choices.len())
}

struct Search<'a> {
    best: Schedule,
    fails: &'a (dyn Fn(&Schedule) -> Option<Schedule> + Sync),
    jobs: usize,
    deadline: Instant,
    runs: usize,
    fruitless: u64,
}

impl Search<'_> {
    fn round(&mut self) {
        self.remove_chunks(|schedule| size(schedule).0, without_events);
        self.remove_chunks(|schedule| size(schedule).1, without_clients_and_choices);
    }

    /// Tries to remove a whole list, then its halves, and so on.
    fn remove_chunks(
        &mut self,
        length: fn(&Schedule) -> usize,
        without: fn(&Schedule, Range<usize>) -> Schedule,
    ) {
        let mut chunk = length(&self.best);
        while chunk > 0 {
            self.remove(chunk, length, without);
            chunk = if chunk == 1 { 0 } else { chunk.div_ceil(2) };
        }
    }

    /// Tries to remove each chunk of a list once.
    fn remove(
        &mut self,
        chunk: usize,
        length: fn(&Schedule) -> usize,
        without: fn(&Schedule, Range<usize>) -> Schedule,
    ) {
        let mut from = 0;
        while from < length(&self.best) && Instant::now() < self.deadline {
            let starts = (from..length(&self.best)).step_by(chunk).take(self.jobs);
            let candidate = |start| self.vary(without(&self.best, start..start + chunk));
            let candidates: Vec<_> = starts.map(candidate).collect();
            from += chunk * self.accept_first(&candidates).unwrap_or(candidates.len());
        }
    }

    /// Gives a candidate of a repeated round another task order. In every other such round the
    /// faults also pick their targets again, since a role may have moved to another node.
    fn vary(&self, mut candidate: Schedule) -> Schedule {
        candidate.task_order = candidate.task_order.wrapping_add(self.fruitless);
        if self.fruitless % 2 == 1 {
            let events = candidate.periods.iter_mut().flat_map(|period| &mut period.events);
            events.for_each(|event| event.node = None);
        }
        candidate
    }

    /// Replays the candidates in parallel. The first that fails becomes the best; returns its index.
    fn accept_first(&mut self, candidates: &[Schedule]) -> Option<usize> {
        self.runs += candidates.len();
        let fails = self.fails;
        let results: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> =
                candidates.iter().map(|it| scope.spawn(move || fails(it))).collect();
            threads.into_iter().map(|thread| thread.join().ok().flatten()).collect()
        });
        let (index, failed) =
            results.into_iter().enumerate().find_map(|(at, it)| Some((at, it?)))?;
        self.best = failed;
        Some(index)
    }
}

/// The schedule without the events that did not start, and without this range of the others.
fn without_events(schedule: &Schedule, removed: Range<usize>) -> Schedule {
    let (mut smaller, mut indexes) = (schedule.clone(), 0..);
    for period in &mut smaller.periods {
        period.events.retain(|event| {
            event.started && indexes.next().is_some_and(|at| !removed.contains(&at))
        });
    }
    smaller
}

fn without_clients_and_choices(schedule: &Schedule, removed: Range<usize>) -> Schedule {
    let (mut smaller, mut indexes) = (without_events(schedule, 0..0), 0..);
    for list in [&mut smaller.clients, &mut smaller.choices] {
        list.retain(|_| indexes.next().is_some_and(|at| !removed.contains(&at)));
    }
    smaller
}

/// The schedule without the idle time around its events, and without only that after them.
fn shorter_periods(schedule: &Schedule) -> [Schedule; 2] {
    [true, false].map(|moves_events| {
        let mut shorter = without_events(schedule, 0..0);
        for period in &mut shorter.periods {
            let first = period.events.first().map_or(0, |event| event.at_ms);
            let idle = if moves_events { first.saturating_sub(LEAD_IN_MS) } else { 0 };
            period.events.iter_mut().for_each(|event| event.at_ms -= idle);
            let last = period.events.last().map_or(0, |event| event.at_ms);
            period.duration_ms = period.duration_ms.min(last.saturating_add(LEAD_OUT_MS));
        }
        shorter
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::{Event, Period};

    const LONG: Duration = Duration::from_secs(3_600);

    /// Forty events, of which every fourth was refused, and two clients.
    fn schedule() -> Schedule {
        let event = |n: u32| Event {
            at_ms: n * 1_000,
            action: n.to_string(),
            started: !n.is_multiple_of(4),
            ..Event::default()
        };
        Schedule {
            clients: vec!["idle".to_owned(), "writer".to_owned()],
            choices: ["Security", "Tiering", "Journal"].map(String::from).into(),
            periods: vec![Period { duration_ms: 60_000, events: (0..40).map(event).collect() }],
            ..Schedule::default()
        }
    }

    fn actions(schedule: &Schedule) -> Vec<&str> {
        schedule.periods[0].events.iter().map(|event| event.action.as_str()).collect()
    }

    fn has_the_cause(schedule: &Schedule) -> bool {
        ["7", "22", "23"].iter().all(|action| actions(schedule).contains(action))
            && schedule.clients.iter().any(|client| client == "writer")
            && schedule.choices.iter().any(|choice| choice == "Tiering")
    }

    #[test]
    fn keeps_exactly_the_events_and_clients_that_the_failure_needs() {
        for jobs in [1, 3] {
            let shrunk = shrink(schedule(), LONG, jobs, |it| has_the_cause(it).then(|| it.clone()));
            assert_eq!(actions(&shrunk.schedule), ["7", "22", "23"]);
            assert_eq!(shrunk.schedule.clients, ["writer"]);
            assert_eq!(shrunk.schedule.periods[0].duration_ms, LEAD_IN_MS + 16_000 + LEAD_OUT_MS);
            assert_eq!(shrunk.schedule.choices, ["Tiering"]);
            assert!(shrunk.is_minimal);
        }
    }

    #[test]
    fn tries_other_task_orders_when_a_removal_hides_the_race() {
        let fails = |it: &Schedule| (has_the_cause(it) && it.task_order == 2).then(|| it.clone());
        assert_eq!(actions(&shrink(schedule(), LONG, 2, fails).schedule), ["7", "22", "23"]);
    }

    #[test]
    fn returns_the_original_when_the_time_is_up() {
        let shrunk = shrink(schedule(), Duration::ZERO, 1, |_| None);
        assert_eq!((shrunk.schedule, shrunk.is_minimal), (schedule(), false));
    }
}
