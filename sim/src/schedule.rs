//! A run's schedule: its faults, operations, optional clients and choices, as data.
//!
//! A run of a seed draws its schedule and then follows it. A replay follows a stored one, which may
//! have been shrunk or edited. All else, such as the cluster and its latencies, comes from the seed.

use std::{
    collections::BTreeMap,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use protocol::{BrokerId, sync::Mutex};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::entity::{Entity, Stream, draw_seed};

/// Everything that determines a run of a given build.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Schedule {
    /// The name of the scenario.
    pub(crate) scenario: String,
    /// The seed of all streams but those of the events.
    pub(crate) seed: u64,
    /// The seed of the order in which tasks run. A run of a seed uses that seed.
    pub(crate) task_order: u64,
    /// The name of the planted bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bug: Option<String>,
    /// Whether only the client history is checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) blind: bool,
    /// The user's own cluster, in place of one that the seed draws.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<UserCluster>,
    /// The optional clients that run.
    pub(crate) clients: Vec<String>,
    /// A swarm's drawn features, settings, limits and rare paths.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) choices: Vec<String>,
    /// The scenario's periods of random faults, in order. A directed scenario has none.
    pub(crate) periods: Vec<Period>,
}

/// The nodes and settings that a user's `server.properties` stands for. A schedule holds them, so
/// that a replay needs no file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct UserCluster {
    pub(crate) brokers: u8,
    pub(crate) controllers: u8,
    /// Otherwise the first brokers are the controllers.
    pub(crate) has_dedicated_controllers: bool,
    /// Whether `controller.quorum.voters` lists the controllers.
    pub(crate) has_static_voters: bool,
    /// 0 if the nodes have no `broker.rack`.
    pub(crate) racks: u8,
    /// The features of the swarm that the file turns on.
    pub(crate) features: Vec<String>,
    /// The fixed keys, with their values.
    pub(crate) settings: BTreeMap<String, String>,
}

/// A period of random faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Period {
    /// Its length.
    pub(crate) duration_ms: u32,
    /// Its faults and operations.
    pub(crate) events: Vec<Event>,
}

/// A fault or an operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Event {
    /// When it is due, from the start of its period.
    pub(crate) at_ms: u32,
    /// The name of the fault or the operation.
    pub(crate) action: String,
    /// The target of a fault. Without one, the stream picks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<i32>,
    /// A coverage marker. The fault waits for it, and hits the node that reaches it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) when: Option<String>,
    /// The seed of the event's own choices, such as its duration.
    pub(crate) stream: u64,
    /// Whether it started in the recorded run. The fault budget refuses some. A replay ignores this.
    #[serde(default)]
    pub(crate) started: bool,
}

impl Event {
    /// An event with a fresh stream.
    pub(crate) fn new(at: Duration, action: impl Into<String>) -> Self {
        Self { at_ms: millis(at), action: action.into(), stream: draw_seed(), ..Self::default() }
    }
}

impl Schedule {
    /// The events that started in the recorded run.
    pub(crate) fn started(&self) -> impl Iterator<Item = &Event> {
        self.periods.iter().flat_map(|period| &period.events).filter(|event| event.started)
    }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

/// The schedule of the run in progress. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scheduler(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The schedule to follow, in a replay.
    stored: Option<Schedule>,
    /// The schedule as it has run so far.
    recorded: Schedule,
}

impl Scheduler {
    /// Draws a schedule. `header` has no clients or periods yet.
    pub(crate) fn drawing(header: Schedule) -> Self {
        Self(Arc::new(Mutex::new(State { stored: None, recorded: header })))
    }

    /// Follows a stored schedule.
    pub(crate) fn replaying(stored: &Schedule) -> Self {
        let recorded = Schedule {
            clients: Vec::new(),
            choices: Vec::new(),
            periods: Vec::new(),
            ..stored.clone()
        };
        Self(Arc::new(Mutex::new(State { stored: Some(stored.clone()), recorded })))
    }

    pub(crate) fn recorded(&self) -> Schedule {
        self.state().recorded.clone()
    }

    pub(crate) fn look<T>(&self, look: impl FnOnce(&Schedule) -> T) -> T {
        look(&self.state().recorded)
    }

    /// Whether an optional client runs. `is_drawn` is the seed's choice, which a replay overrides.
    pub(crate) fn has_client(&self, name: &str, is_drawn: bool) -> bool {
        let mut state = self.state();
        let is_listed = |stored: &Schedule| stored.clients.iter().any(|client| client == name);
        let runs = state.stored.as_ref().map_or(is_drawn, is_listed);
        state.recorded.clients.extend(runs.then(|| name.to_owned()));
        runs
    }

    /// Like [`Self::has_client`], for a choice. It may be asked for again.
    pub(crate) fn has_choice(&self, name: String, is_drawn: bool) -> bool {
        let State { stored, recorded } = &mut *self.state();
        let is_on = stored.as_ref().map_or(is_drawn, |stored| stored.choices.contains(&name));
        if is_on && !recorded.choices.contains(&name) {
            recorded.choices.push(name);
        }
        is_on
    }

    /// Starts the next period now. Unless this is a replay, `draw` gives its events.
    pub(crate) fn begin_period(
        &self,
        duration: Duration,
        draw: impl FnOnce() -> Vec<Event>,
    ) -> CurrentPeriod {
        let duration_ms = millis(duration);
        let index = self.look(|recorded| recorded.periods.len());
        let stored = self.state().stored.as_ref().map(|stored| stored.periods.get(index).cloned());

        // The state is unlocked, because `draw` reads the run's choices.
        let mut period = match stored {
            None => Period { duration_ms, events: Entity::named("schedule").enter(draw) },
            Some(Some(period)) => period,
            Some(None) => Period { duration_ms, events: Vec::new() },
        };

        period.events.sort_by_key(|event| event.at_ms);
        period.events.iter_mut().for_each(|event| event.started = false);
        self.state().recorded.periods.push(period.clone());
        CurrentPeriod { scheduler: self.clone(), index, start: Instant::now(), period }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

/// A period that has started.
#[derive(Debug)]
pub(crate) struct CurrentPeriod {
    scheduler: Scheduler,
    index: usize,
    start: Instant,
    period: Period,
}

impl CurrentPeriod {
    pub(crate) fn end(&self) -> Instant {
        self.after(self.period.duration_ms)
    }

    /// The events whose action `parse` accepts, in order.
    pub(crate) fn events<A>(&self, parse: impl Fn(&str) -> Option<A>) -> Vec<(A, DueEvent)> {
        let due = |(position, event): (usize, &Event)| {
            let due = DueEvent {
                at: self.after(event.at_ms),
                event: event.clone(),
                scheduler: self.scheduler.clone(),
                position: (self.index, position),
            };
            Some((parse(&event.action)?, due))
        };
        self.period.events.iter().enumerate().filter_map(due).collect()
    }

    fn after(&self, millis: u32) -> Instant {
        self.start + Duration::from_millis(millis.into())
    }
}

/// An event of the current period.
#[derive(Clone, Debug)]
pub(crate) struct DueEvent {
    pub(crate) at: Instant,
    pub(crate) event: Event,
    scheduler: Scheduler,
    /// The index of its period, and its index there.
    position: (usize, usize),
}

impl DueEvent {
    /// The entity to run the event as.
    pub(crate) fn entity(&self) -> Entity {
        Entity::new("operator", Stream::new(self.event.stream))
    }

    /// Records that the event has started, with this target.
    pub(crate) fn mark_started(&self, node: Option<BrokerId>) {
        let (period, position) = self.position;
        let mut state = self.scheduler.state();
        let event = &mut state.recorded.periods[period].events[position];
        (event.started, event.node) = (true, node.map(|node| node.0));
    }
}
