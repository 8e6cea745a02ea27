//! The true metadata at the time of a rehearsal, and its comparison with the predictions and with later images.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::Result;
use metadata::{
    ClusterImage, Partition,
    rehearsal::{Outcome, PartitionState, Service},
};
use protocol::{BrokerId, TopicPartition};
use tokio::time::{Instant, sleep};

use super::{super::progress::time_max, prediction_of};
use crate::{
    property::{REHEARSAL_HOLDS, Violation},
    world::World,
};

/// Few metadata entries follow each other within this time.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The image that the controllers had applied when the rehearsal read the cluster.
pub(super) struct Reading {
    image: ClusterImage,
}

/// The images around the controller's reaction to the loss of one broker or disk.
pub(super) struct Reaction {
    broker: BrokerId,
    pub(super) before: ClusterImage,
    pub(super) after: ClusterImage,
    /// The number of log entries from `before` to `after`.
    entries: u64,
}

impl Reaction {
    /// Waits for the first image that shows the loss. `None` if there is none within [`time_max`].
    pub(super) async fn wait(
        world: &World,
        broker: BrokerId,
        shows_loss: impl Fn(&ClusterImage) -> bool,
    ) -> Option<Self> {
        let deadline = Instant::now() + time_max(world);
        let (mut index, mut before) = (world.view.applied(), world.view.image());

        while Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            let applied = world.view.applied();
            if applied == index {
                continue;
            }

            let after = world.view.image();
            if shows_loss(&after) {
                return Some(Self { broker, before, after, entries: applied - index });
            }
            (index, before) = (applied, after);
        }
        None
    }
}

impl Reading {
    /// Waits until all brokers have the metadata, since they get no more once the quorum is lost.
    pub(super) async fn take(world: &World) -> Result<Self> {
        let image = world.view.image();
        world.wait_for_metadata_propagation().await?;
        Ok(Self { image })
    }

    pub(super) fn image(&self) -> &ClusterImage {
        &self.image
    }

    /// Whether every ISR is full, and no partition is moving.
    pub(super) fn is_settled(&self) -> bool {
        partitions(&self.image).into_values().all(|partition| {
            partition.isr.len() == partition.replicas.len() && !partition.is_reassigning()
        })
    }

    /// Whether an image gives all elections the same inputs.
    pub(super) fn is_current(&self, image: &ClusterImage) -> bool {
        self.has_same_isrs(image, None)
            && self.has_same_placement(image, None)
            && self.all_match(image, |read, current| read.leader == current.leader)
    }

    /// Whether an image has the same settings, replicas and ISRs. The `leaving` broker may have left any ISR.
    pub(super) fn has_same_isrs(&self, image: &ClusterImage, leaving: Option<BrokerId>) -> bool {
        let staying = |partition: &Partition| -> BTreeSet<BrokerId> {
            partition.isr.iter().copied().filter(|id| Some(*id) != leaving).collect()
        };
        self.image.configs() == image.configs()
            && self.all_match(image, |read, current| {
                read.replicas == current.replicas && staying(read) == staying(current)
            })
    }

    /// Whether a reaction is one entry that starts from the leaders that were read, and changes nothing else.
    pub(super) fn is_start_of(&self, reaction: &Reaction) -> bool {
        let Reaction { broker, before, after, entries } = reaction;
        *entries == 1
            && self.all_match(before, |read, current| read.leader == current.leader)
            && self.has_same_placement(before, Some(*broker))
            && self.has_same_placement(after, Some(*broker))
    }

    /// Whether an image has the same replicas in the same state, and the same brokers apart from `ignored`.
    fn has_same_placement(&self, image: &ClusterImage, ignored: Option<BrokerId>) -> bool {
        let read_brokers = self.image.brokers().iter().filter(|read| Some(read.id) != ignored);
        read_brokers.eq(image.brokers().iter().filter(|current| Some(current.id) != ignored))
            && self.all_match(image, |read, current| {
                read.replicas == current.replicas
                    && read.directories == current.directories
                    && read.damage == current.damage
            })
    }

    fn all_match(
        &self,
        image: &ClusterImage,
        is_match: impl Fn(&Partition, &Partition) -> bool,
    ) -> bool {
        let (read, current) = (partitions(&self.image), partitions(image));
        read.keys().eq(current.keys())
            && read.into_values().zip(current.into_values()).all(|(old, new)| is_match(old, new))
    }

    /// Whether a partition is still on the replicas that were read. The balancer may have replaced a lost one.
    pub(super) fn has_same_replicas(&self, image: &ClusterImage, at: &TopicPartition) -> bool {
        let replicas = |image: &ClusterImage| {
            let topic = image.topics().get(at.topic.as_str())?;
            topic.partition(at.partition).map(|partition| partition.replicas.clone())
        };
        replicas(&self.image) == replicas(image)
    }

    /// Requires a predicted loss of records for exactly the partitions that lose all their replicas. One with a
    /// damaged replica may lose records sooner.
    pub(super) fn check_record_loss(
        &self,
        outcome: &Outcome,
        is_lost: impl Fn(&Partition, BrokerId) -> bool,
    ) -> Result<(), Violation> {
        for (at, partition) in partitions(&self.image) {
            let predicted = prediction_of(outcome, &at).and_then(|found| found.records_lost);
            let loses_all = partition.replicas.iter().all(|id| is_lost(partition, *id));
            let is_damaged = !partition.damage.is_empty();

            if predicted.is_some() != loses_all && (loses_all || !is_damaged) {
                let details = format!(
                    "losing {} is predicted to lose {predicted:?} of the records on {:?}",
                    outcome.loss, partition.replicas
                );
                return Err(Violation { property: REHEARSAL_HOLDS, partition: Some(at), details });
            }
        }
        Ok(())
    }

    /// Requires the predicted leader, ISR and ELR of every partition. With full ISRs, no election is unclean.
    pub(super) fn check_decision(
        &self,
        outcome: &Outcome,
        decided: &ClusterImage,
    ) -> Result<(), Violation> {
        let states = partitions(&self.image).into_iter().zip(partitions(decided).into_values());
        for ((at, read), decided) in states {
            let (actual, prediction) = (Roles::of(decided), prediction_of(outcome, &at));
            let is_exact = match prediction {
                Some(prediction) => {
                    actual == Roles::predicted(&prediction.after)
                        && actual.leader.is_none() == (prediction.after.service == Service::Offline)
                        && !prediction.is_unclean_election
                }
                None => actual == Roles::of(read),
            };

            if !is_exact {
                let loss = &outcome.loss;
                let details = format!("losing {loss} gives {actual:?}, against {prediction:?}");
                return Err(Violation { property: REHEARSAL_HOLDS, partition: Some(at), details });
            }
        }
        Ok(())
    }
}

/// The part of a partition's state that a rehearsal predicts.
#[derive(Debug, PartialEq, Eq)]
struct Roles {
    leader: Option<i32>,
    isr: BTreeSet<i32>,
    elr: BTreeSet<i32>,
}

impl Roles {
    fn of(partition: &Partition) -> Self {
        Self {
            leader: partition.leader.map(|id| id.0),
            isr: partition.isr.iter().map(|id| id.0).collect(),
            elr: partition.elr.iter().map(|id| id.0).collect(),
        }
    }

    fn predicted(state: &PartitionState) -> Self {
        Self {
            leader: state.leader,
            isr: state.isr.iter().copied().collect(),
            elr: state.elr.iter().copied().collect(),
        }
    }
}

fn partitions(image: &ClusterImage) -> BTreeMap<TopicPartition, &Partition> {
    let mut all = BTreeMap::new();
    for topic in image.topics().iter() {
        for (partition, state) in topic.partitions() {
            all.insert(TopicPartition { topic: topic.name.clone(), partition }, state);
        }
    }
    all
}
