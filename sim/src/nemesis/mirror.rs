//! Faults between a mirror and its source, and an operator who pauses and throttles the mirror. They lose no data,
//! and need no budget.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{event_times, log_uniform, schedule::exponential};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    net::{NetworkPartition, SLOWNESS_MAX},
    schedule::Event,
    workload::mirror::Mirror,
};

/// The range of a fault's duration.
const DURATION_MIN: Duration = Duration::from_millis(300);
const DURATION_MAX: Duration = Duration::from_secs(12);

/// A fault or an operation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Cut,
    Reset,
    Silence,
    Slowness,
    Pause,
    Throttle,
}

impl Action {
    const ALL: [Self; 6] =
        [Self::Cut, Self::Reset, Self::Silence, Self::Slowness, Self::Pause, Self::Throttle];

    /// The action that has this name in a schedule.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }

    fn name(self) -> String {
        format!("Mirror{self:?}")
    }

    async fn inject(self, mirror: &Mirror) {
        let (network, mut links, mut rng) = (&mirror.target.network, mirror.links(), task_rng());
        if rng.gen_bool(0.5) {
            links.retain(|_| rng.gen_bool(0.5));
        }
        mirror.target.trace.note(format_args!("nemesis: {}", self.name()));
        let back = links.iter().map(|(own, other)| (*other, *own));
        let both_ways = links.iter().copied().chain(back);
        let lasting = sleep(log_uniform(DURATION_MIN, DURATION_MAX));
        match self {
            Self::Cut => {
                let share = if rng.gen_bool(0.7) { 1.0 } else { 0.5 };
                let blocked = both_ways.filter(|_| rng.gen_bool(share)).collect();
                let _cut = NetworkPartition::of_links(network, blocked);
                lasting.await;
            }
            Self::Reset => links.iter().for_each(|(own, other)| network.reset(*own, *other)),
            Self::Silence => links.iter().for_each(|(own, other)| network.silence(*own, *other)),
            Self::Slowness => {
                for (from, to) in both_ways.clone() {
                    network.slow_down(from, to, rng.gen_range(Duration::ZERO..SLOWNESS_MAX));
                }
                lasting.await;
                both_ways.for_each(|(from, to)| network.speed_up(from, to));
            }
            // A mirror refuses a pause during a promotion.
            Self::Pause => {
                _ = mirror.pause().await;
                lasting.await;
                _ = mirror.resume().await;
            }
            Self::Throttle => _ = mirror.throttle(Some(1 << rng.gen_range(10..18))).await,
        }
    }
}

/// Injects a random subset of the actions for `duration`. The caller heals the network and releases the mirror.
pub(crate) async fn run(mirror: &Mirror, duration: Duration) {
    let period = mirror.target.scheduler.begin_period(duration, || {
        let actions: Vec<_> =
            Action::ALL.into_iter().filter(|_| task_rng().gen_bool(0.5)).collect();
        let gap_mean = log_uniform(Duration::from_secs(1), Duration::from_secs(8));
        let event = |at| Some(Event::new(at, actions.choose(&mut task_rng())?.name()));
        event_times(duration, || exponential(gap_mean)).into_iter().filter_map(event).collect()
    });
    let events = period.events(Action::named).into_iter().map(|(action, due)| {
        due.entity().run(async move {
            sleep_until(due.at).await;
            due.mark_started(None);
            action.inject(mirror).await;
        })
    });
    _ = timeout(period.end().duration_since(Instant::now()), join_all(events)).await;
    sleep_until(period.end()).await;
}
