//! The facts about an image on which the balancer's policy depends.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerEpoch, BrokerId, TopicPartition};

use crate::{ClusterImage, Partition};

/// The result of one pass over an image.
#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    /// The brokers that are neither fenced nor shutting down.
    pub active: BTreeMap<BrokerId, BrokerEpoch>,
    /// The other brokers that have replicas, registered or not. An empty one is no loss.
    pub down: BTreeSet<BrokerId>,
    pub reassigning: BTreeMap<TopicPartition, Partition>,
    /// Whether some preferred replica is in the ISR, and does not lead.
    pub has_displaced_leader: bool,
    /// Why no replica may move, if that is so.
    pub pause: Option<String>,
}

impl Health {
    pub(super) fn of(image: &ClusterImage) -> Self {
        let active = image.brokers().iter().filter(|broker| broker.is_active());
        let active = active.map(|broker| (broker.id, broker.epoch)).collect();
        let mut health = Self { active, ..Self::default() };
        for topic in image.topics().iter() {
            for (index, partition) in topic.partitions() {
                // An ISR member is active.
                let lagging = partition.replicas.iter().filter(|id| !partition.isr.contains(id));
                health.down.extend(lagging.filter(|id| !health.active.contains_key(id)));
                health.has_displaced_leader |= !partition.has_preferred_leader()
                    && partition.replicas.first().is_some_and(|id| partition.isr.contains(id));
                if partition.is_reassigning() {
                    let name = TopicPartition { topic: topic.name.clone(), partition: index };
                    health.reassigning.insert(name, partition.clone());
                }
            }
        }

        health.pause = if image.recovery().is_open {
            // The replica lists may be older than the logs, and a move would delete one.
            Some("a disaster recovery is open: see `ottla cluster recovery`".to_owned())
        } else {
            health.outage(image)
        };
        health
    }

    /// An outage of this size probably has one cause, and ends for all brokers at once. Copying
    /// their data meanwhile would overload the others. An unregistered broker does not count: the
    /// operator has declared it gone.
    fn outage(&self, image: &ClusterImage) -> Option<String> {
        let down: Vec<_> = self.down.iter().filter_map(|id| image.brokers().get(*id)).collect();
        let count = down.len() + self.active.len();
        if 3 * down.len() > count {
            return Some(format!("{} of {count} brokers are down", down.len()));
        }
        let active = image.brokers().iter().filter(|broker| broker.is_active());
        let racks_up: BTreeSet<_> = active.filter_map(|broker| broker.rack.as_ref()).collect();
        let mut racks = down.iter().filter_map(|broker| broker.rack.as_ref());
        racks.find(|rack| !racks_up.contains(rack)).map(|rack| format!("rack {rack:?} is down"))
    }
}
