//! Leader failover after `kill -9`: the gap in acknowledgements, and the time for the restarted
//! node to rejoin every ISR.

use super::{layout, start};
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::{Cell, CellResults};
use crate::cluster::{Cluster, NODES};
use crate::failover::{Load, measure_gap};
use crate::measure::{Aim, Measure, Quantity};
use crate::topics::{active_controller, elect_preferred_leaders, leaders, wait_for_full_isr};
use anyhow::Result;
use protocol::{BrokerId, TopicName};
use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

const PER_SECOND: u32 = 5_000;

/// The pause between a node's recovery and the next kill.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// The role of the node to kill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    BrokerOnly,
    ActiveController,
}

const IN_SYNC: Quantity = Quantity::new("restarted, in every ISR again after", "s");

pub(super) fn cells() -> Vec<Cell> {
    vec![
        Cell::new("kill -9 of a leader, 1 partition at 5000 records/s", |bench| {
            failover(bench, 1, 1.5)
        }),
        Cell::new("kill -9 of a leader, 1000 partitions at 5000 records/s", |bench| {
            failover(bench, 1000, 3.0)
        }),
    ]
}

fn failover(bench: &Bench, partitions: i32, aim: f64) -> Result<CellResults> {
    let gap = |name| Quantity::new(name, "s").aim(Aim::AtMost(aim));
    let [mut leader, mut leader_worst, mut active, mut active_worst] = [
        "no acknowledgement for",
        "the same at worst",
        "the active controller too: no acknowledgement for",
        "the same at worst",
    ]
    .map(|name| Measure::new(gap(name)));
    let mut in_sync = Measure::new(IN_SYNC);
    // With at least three partitions every node is a leader, so any node can be the victim.
    let topic_partitions = partitions.max(NODES.into());
    let mut cluster = start(bench, Side::Ottla, topic_partitions)?;
    let repeats = match (bench.quick, partitions) {
        (true, _) => 2,
        (false, 1) => 5,
        (false, _) => 4,
    };
    for _ in 0..repeats {
        let sides = [(Victim::BrokerOnly, &mut leader), (Victim::ActiveController, &mut active)];
        for (victim, measure) in sides {
            let (gap, rejoin_time) =
                kill_and_restart(&mut cluster, victim, partitions, topic_partitions)?;
            measure.add(Side::Ottla, gap.as_secs_f64());
            in_sync.add(Side::Ottla, rejoin_time.as_secs_f64());
        }
    }
    for (all, worst) in [(&leader, &mut leader_worst), (&active, &mut active_worst)] {
        worst.add(Side::Ottla, all.ottla.iter().copied().fold(0.0, f64::max));
    }
    Ok(vec![leader, leader_worst, active, active_worst, in_sync].into())
}

/// Kills a node, restarts it and restores the preferred leaders. Returns the gap in
/// acknowledgements, and the time from the restart until every ISR is full.
fn kill_and_restart(
    cluster: &mut Cluster,
    victim: Victim,
    partitions: i32,
    topic_partitions: i32,
) -> Result<(Duration, Duration)> {
    let topic = TopicName::from(TOPIC);
    let mut connection = cluster.connect()?;
    let active = active_controller(&mut connection)?;
    let victim = match victim {
        Victim::ActiveController => active,
        Victim::BrokerOnly => BrokerId(active.0 % i32::from(NODES) + 1),
    };
    let led = leaders(&mut connection, &topic)?;
    let loaded: BTreeSet<i32> = match partitions {
        1 => led.iter().filter(|(_, leader)| *leader == victim).map(|(index, _)| *index).collect(),
        _ => led.iter().map(|(index, _)| *index).collect(),
    };
    drop(connection);
    let load = Load { topic: topic.clone(), partitions: loaded, per_second: PER_SECOND };
    let gap = measure_gap(cluster, &load, victim)?;
    let started_at = Instant::now();
    cluster.node(victim)?.restart()?;
    let topics = [topic];
    let mut connection = cluster.connect()?;
    wait_for_full_isr(&mut connection, &topics, layout(topic_partitions))?;
    let rejoin_time = started_at.elapsed();
    elect_preferred_leaders(&mut connection, &topics, layout(topic_partitions))?;
    thread::sleep(SETTLE_TIME);
    Ok((gap, rejoin_time))
}
