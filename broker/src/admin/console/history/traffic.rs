//! Samples the traffic counters of the broker and of its partitions.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

use base::{
    metrics::history::{Amounts, STEP_BACK_MAX, TICK_MS, TrafficSample},
    runtime::blocking,
};
use protocol::TopicId;
use tokio::time::Instant;

use super::next_tick;
use crate::api::Broker;

const TICK: Duration = Duration::from_millis(TICK_MS.unsigned_abs());

/// The shortest time over which a rate is measured. In a shorter one, a batch would be a spike.
const ELAPSED_MIN: Duration = Duration::from_secs(1);

/// The limit on the ticks that get the average rate of a stall. Earlier ones are a gap.
const FILLED_MAX: i64 = 15;

pub(super) async fn run(broker: &Arc<Broker>) {
    let clock = &*broker.env.clock;
    let (mut last_tick, mut read_at) = (clock.now().0.div_euclid(TICK_MS), Instant::now());
    loop {
        let tick = next_tick(clock).await;
        let elapsed = read_at.elapsed();
        let Some(ticks) = covered_ticks(last_tick, tick, elapsed) else { continue };
        (last_tick, read_at) = (tick, Instant::now());
        let total = broker.metrics.traffic.take_growth();
        let broker = Arc::clone(broker);
        let record = move || record(&broker, ticks, total, elapsed);
        if total == [0; 3] {
            record();
        } else {
            // Reading 50,000 partitions would hold up an async worker.
            let _cancelled = blocking::spawn(record).await;
        }
    }
}

/// The ticks that a reading stands for, or `None` if it is too early for one.
fn covered_ticks(last_tick: i64, tick: i64, elapsed: Duration) -> Option<RangeInclusive<i64>> {
    if elapsed < ELAPSED_MIN || (0..=STEP_BACK_MAX).contains(&(last_tick - tick)) {
        return None;
    }
    // The ticks that a forward step of the clock has skipped never happened.
    let passed = i64::try_from(elapsed.as_millis().div_ceil(TICK.as_millis())).ok()?;
    Some(tick - (tick - last_tick).min(passed).clamp(1, FILLED_MAX) + 1..=tick)
}

/// Scales the growth of counters to one tick. `elapsed` is monotonic, so a clock step changes no rate.
fn per_tick(growth: [u64; 3], elapsed: Duration) -> Amounts {
    growth.map(|it| it as f32 * TICK.div_duration_f32(elapsed))
}

fn record(broker: &Broker, ticks: RangeInclusive<i64>, total: [u64; 3], elapsed: Duration) {
    let image = broker.cluster.metadata.owned_image();
    let topics = if total == [0; 3] { Vec::new() } else { growth_by_topic(broker) };
    let sample = TrafficSample {
        brokers: image.brokers().unfenced().filter(|it| it.id != broker.id()).count() + 1,
        total: per_tick(total, elapsed),
        topics: topics.into_iter().map(|(id, growth)| (id, per_tick(growth, elapsed))).collect(),
    };
    broker.metrics.history.record_traffic(ticks, &sample, |id| image.topics().by_id(id).is_some());
}

/// The topics that had traffic since the last call, busiest first.
fn growth_by_topic(broker: &Broker) -> Vec<(TopicId, [u64; 3])> {
    let mut topics = BTreeMap::<_, [u64; 3]>::new();
    for partition in broker.replicas.partitions.all() {
        let growth = partition.traffic().take_growth();
        if growth != [0; 3] {
            let sums = topics.entry(partition.key().0).or_default();
            sums.iter_mut().zip(growth).for_each(|(sum, amount)| *sum += amount);
        }
    }
    let mut topics = Vec::from_iter(topics);
    topics.sort_by_key(|(_, [bytes_in, bytes_out, _])| std::cmp::Reverse(bytes_in + bytes_out));
    topics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_and_clock_steps_make_no_spike() {
        let covered = |tick, ms| covered_ticks(100, tick, Duration::from_millis(ms));
        assert_eq!(covered(101, 2003), Some(101..=101));
        assert_eq!(covered(101, 300), None);
        // Stalls.
        assert_eq!(covered(104, 8000), Some(101..=104));
        assert_eq!(covered(400, 600_000), Some(386..=400));
        assert_eq!(per_tick([400, 0, 4], Duration::from_secs(8)), [100.0, 0.0, 1.0]);
        // Steps of the clock.
        assert_eq!(covered(400, 2000), Some(400..=400));
        assert_eq!(covered(95, 2000), None);
        assert_eq!(covered(20, 2000), Some(20..=20));
    }
}
