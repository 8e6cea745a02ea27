//! Faults of the object store. They overlap freely with each other and with all other faults, and need no budget.

use std::time::Duration;

use anyhow::Result;
use tiering::Kind;
use tokio::{
    task::JoinHandle,
    time::{sleep, sleep_until},
};

use super::{event_times, log_uniform, schedule::exponential};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    object_store::{Effect, Fault, Verb},
    schedule::{CurrentPeriod, Event},
    world::World,
};

const EFFECTS: [Effect; 15] = [
    Effect::Unavailable,
    Effect::Denied,
    Effect::Slow,
    Effect::Stalled,
    Effect::FailsAfterLanding,
    Effect::LandsLate,
    Effect::LandsTwice,
    Effect::ShortBody,
    Effect::FlippedBit,
    Effect::Missing,
    Effect::ShortPages,
    Effect::Foreign,
    Effect::ReadOnly,
    Effect::Full,
    Effect::Narrow,
];

/// The longest fault. It exceeds the timeout of a request.
const FAULT_TIME_MAX: Duration = Duration::from_secs(14);

fn name(effect: Effect) -> String {
    format!("ObjectStore{effect:?}")
}

/// The effect that has this name in a schedule.
pub(crate) fn named(action: &str) -> Option<Effect> {
    EFFECTS.into_iter().find(|effect| name(*effect) == action)
}

/// Draws the faults of a period, from a random subset of the effects. A cluster without a bucket draws nothing.
pub(super) fn draw(world: &World, duration: Duration) -> Vec<Event> {
    if world.bucket.is_none() {
        return Vec::new();
    }
    let effects: Vec<_> = EFFECTS.into_iter().filter(|_| task_rng().gen_bool(0.5)).collect();
    let gap_mean = log_uniform(Duration::from_millis(500), Duration::from_secs(10));
    let event = |at| Some(Event::new(at, name(*effects.choose(&mut task_rng())?)));
    event_times(duration, || exponential(gap_mean)).into_iter().filter_map(event).collect()
}

/// Starts a task for each of a period's faults. A fault ends when its task is aborted.
pub(super) fn spawn(world: &World, period: &CurrentPeriod) -> Vec<JoinHandle<Result<()>>> {
    let tasks = period.events(named).into_iter().map(|(effect, due)| {
        let world = world.clone();
        tokio::spawn(due.entity().run(async move {
            sleep_until(due.at).await;
            let fault = random_fault(&world, effect);
            due.mark_started(fault.broker);
            world.trace.note(format_args!("nemesis: {fault:?}"));
            let _injected = world.bucket()?.inject(fault);
            sleep(log_uniform(Duration::from_millis(200), FAULT_TIME_MAX)).await;
            Ok(())
        }))
    });
    tasks.collect()
}

fn random_fault(world: &World, effect: Effect) -> Fault {
    let mut rng = task_rng();
    let verb = [Verb::Put, Verb::Get, Verb::List, Verb::Delete][rng.gen_range(0..4)];
    let kind = [Kind::Manifest, Kind::Page, Kind::Data][rng.gen_range(0..3)];
    Fault {
        effect,
        broker: Some(world.any_broker().id()).filter(|_| rng.gen_bool(0.4)),
        verb: Some(verb).filter(|verb| effect.applies_to(*verb) && rng.gen_bool(0.4)),
        kind: Some(kind).filter(|_| effect != Effect::ShortPages && rng.gen_bool(0.3)),
        probability: if rng.gen_bool(0.5) { 1.0 } else { rng.gen_range(0.05..0.9) },
    }
}
