//! An operator who takes the riskiest step that `ottla topic explain` advises, without waiting for any broker. Such a
//! step may lose records, but must not make a node delete their last copy.

use std::time::Duration;

use client::ConfigResource;
use metadata::Partition;
use protocol::TopicPartition;
use tokio::time::sleep;

use super::{
    Operator,
    slips::{elect_uncleanly, exposed_partitions, reassign},
};
use crate::{
    entity::{seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::log_uniform,
};

const MIN_ISR: &str = "min.insync.replicas";

/// The range of the time for which `min.insync.replicas` stays lowered.
const LOWERED_MIN: Duration = Duration::from_millis(500);
const LOWERED_MAX: Duration = Duration::from_secs(5);

/// Treats one partition that is offline, or below its minimum ISR.
pub(super) async fn follow(operator: &Operator<'_>) {
    let world = operator.world;
    let mut partitions = exposed_partitions(world);
    partitions.retain(|(at, state)| {
        let min_isr = state.effective_min_insync_replicas(&world.topic_config(&at.topic));
        state.leader.is_none() || state.isr.len() < min_isr
    });
    let Some((at, state)) = partitions.choose(&mut task_rng()) else { return };

    if state.leader.is_none() {
        bring_online(operator, at, state).await;
    } else {
        lower_min_isr(operator, at, state).await;
    }
}

/// Holds an unclean election. If no replica's broker is registered, a running one first becomes the replica.
async fn bring_online(operator: &Operator<'_>, at: &TopicPartition, state: &Partition) {
    let world = operator.world;
    let image = world.view.image();

    if state.replicas.iter().all(|id| image.brokers().get(*id).is_none()) {
        let mut running: Vec<_> = world.brokers().map(Machine::id).collect();
        running.retain(|id| image.brokers().is_active(*id));
        let Some(target) = running.choose(&mut task_rng()).copied() else { return };
        reassign(operator, at, Some(vec![target])).await;
    }
    elect_uncleanly(operator, std::slice::from_ref(at)).await;
}

/// Lowers the topic's minimum to the size of the ISR, and later sets it back.
async fn lower_min_isr(operator: &Operator<'_>, at: &TopicPartition, state: &Partition) {
    let topic = ConfigResource::Topic(at.topic.clone());
    let before = operator.world.topic_config(&at.topic).min_insync_replicas;
    let before = before.map(|count| count.to_string());

    operator.configure(topic.clone(), MIN_ISR, Some(&state.isr.len().to_string())).await;
    sleep(log_uniform(LOWERED_MIN, LOWERED_MAX)).await;
    operator.configure(topic, MIN_ISR, before.as_deref()).await;
}
