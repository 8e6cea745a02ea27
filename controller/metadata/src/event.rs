//! Cluster events for operators, derived from metadata records: broker state changes and leader
//! changes.
//!
//! Like a [`LeaderChange`], an event depends only on a record and the image before it, so every
//! node derives the same events from the same log. No decision depends on them.

use protocol::BrokerId;

use crate::{
    ClusterImage, LeaderChange, MetadataRecord, ReassignmentEvent,
    record::{BrokerRegistrationChangeRecord, FenceReason},
};

/// A cluster change that is of interest to an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A new incarnation of a broker registered. It is fenced until it catches up.
    Registered(BrokerId),
    /// A broker was unfenced, and may now lead partitions and join ISRs.
    Unfenced(BrokerId),
    /// A broker was fenced for this reason.
    Fenced(BrokerId, FenceReason),
    /// A broker started a controlled shutdown, and its leaderships move to other brokers.
    ControlledShutdown(BrokerId),
    /// A broker lost this number of log directories, and the replicas in them.
    LostDirectories(BrokerId, usize),
    /// The number of a broker's slow log directories changed.
    SlowDirectories {
        /// The broker.
        broker: BrokerId,
        /// The number before the change.
        before: usize,
        /// The number after the change.
        after: usize,
    },
    /// A broker was permanently removed.
    Unregistered(BrokerId),
    /// A partition got a new leader or became leaderless.
    LeaderChanged(LeaderChange),
    /// A reassignment started or ended. Only [`ClusterImage::events`] returns it.
    Reassignment(ReassignmentEvent),
    /// A replica reported damage, or its end. Only [`ClusterImage::events`] returns it.
    Damage(crate::DamageEvent),
    /// A mirror was created, changed, stopped or deleted.
    Mirror(crate::MirrorEvent),
    /// A topic was deleted, came back from the trash or from a backup, or was purged.
    Trash(crate::TrashEvent),
}

impl ClusterImage {
    /// The event that applying `record` to this image causes, if any.
    #[must_use]
    pub fn event(&self, record: &MetadataRecord) -> Option<Event> {
        match record {
            MetadataRecord::RegisterBroker(record) => {
                let known = self.brokers().get(record.broker_id);
                // The same incarnation registers again after a lost response or after being fenced.
                let is_new = known.is_none_or(|own| own.incarnation_id != record.incarnation_id);
                is_new.then_some(Event::Registered(record.broker_id))
            }
            MetadataRecord::UnregisterBroker(record) => Some(Event::Unregistered(record.broker_id)),
            MetadataRecord::BrokerRegistrationChange(record) => self.registration_event(record),
            MetadataRecord::PartitionChange(_) => {
                let change = self.leader_change(record)?;
                // Re-electing the same leader bumps the leader epoch, but is not a leader change.
                let moves = change.from != change.to.map(|(leader, _)| leader);
                moves.then_some(Event::LeaderChanged(change))
            }
            _ => {
                let mirror = self.mirror_event(record).map(Event::Mirror);
                mirror.or_else(|| self.trash_event(record).map(Event::Trash))
            }
        }
    }

    fn registration_event(&self, record: &BrokerRegistrationChangeRecord) -> Option<Event> {
        let id = record.broker_id;
        let before = self.brokers().get(id)?;
        if let Some(fenced) = record.fenced.filter(|fenced| *fenced != before.fenced) {
            return Some(match fenced {
                true => Event::Fenced(id, record.fence_reason),
                false => Event::Unfenced(id),
            });
        }
        if record.in_controlled_shutdown == Some(true) && !before.in_controlled_shutdown {
            return Some(Event::ControlledShutdown(id));
        }
        if let Some(slow) = record.slow_log_dirs.as_ref().filter(|it| **it != before.slow_log_dirs)
        {
            let (before, after) = (before.slow_log_dirs.len(), slow.len());
            return Some(Event::SlowDirectories { broker: id, before, after });
        }
        let online = record.log_dirs.as_ref()?;
        let lost = before.log_dirs.iter().filter(|dir| !online.contains(dir)).count();
        (lost > 0).then_some(Event::LostDirectories(id, lost))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ElectionKind, record::RegisterBrokerRecord, test_cluster::TestCluster};

    /// Commits the records in order, and returns their events.
    fn commit_and_collect(cluster: &mut TestCluster, records: &[MetadataRecord]) -> Vec<Event> {
        let mut image = cluster.image.clone();
        let mut events = Vec::new();
        for record in records {
            events.extend(image.event(record));
            image.replay(record);
        }
        cluster.commit(records.to_vec());
        events
    }

    fn fence(cluster: &mut TestCluster, id: i32, reason: FenceReason) -> Vec<Event> {
        let (id, epoch) = (BrokerId(id), cluster.epoch(id));
        let records = cluster.image.fence_broker(id, epoch, reason, &cluster.settings).records;
        commit_and_collect(cluster, &records)
    }

    #[test]
    fn fencing_emits_fenced_and_leader_changed_events() {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_on("t", &[&[1, 2, 3], &[2, 3, 1]]);
        let events = fence(&mut cluster, 1, FenceReason::Gone);
        let [Event::Fenced(BrokerId(1), FenceReason::Gone), Event::LeaderChanged(change)] =
            &events[..]
        else {
            panic!("{events:?}")
        };
        assert_eq!((change.partition.0, change.from), (0, Some(BrokerId(1))));
        assert_eq!(change.to, Some((BrokerId(2), ElectionKind::InSync)));
        assert_eq!(fence(&mut cluster, 1, FenceReason::Gone), []);
    }

    #[test]
    fn restart_emits_registered_and_unfenced_events() {
        let mut cluster = TestCluster::with_brokers(2);
        fence(&mut cluster, 2, FenceReason::Silent);
        let request = cluster.registration(2);
        let mut registered = Vec::new();
        cluster.decide(|image, context| {
            let decision = image.register_broker(&request, false, context);
            registered.extend(decision.records.iter().filter_map(|record| image.event(record)));
            decision
        });
        assert_eq!(registered, [Event::Registered(BrokerId(2))]);
        let again = cluster.image.brokers().get(BrokerId(2)).unwrap().incarnation_id;
        let again = RegisterBrokerRecord {
            broker_id: BrokerId(2),
            incarnation_id: again,
            ..RegisterBrokerRecord::default()
        };
        assert_eq!(cluster.image.event(&again.into()), None);
        let heartbeat = protocol::api::broker_heartbeat::BrokerHeartbeatRequest {
            broker_id: BrokerId(2),
            broker_epoch: cluster.epoch(2),
            current_metadata_offset: protocol::Offset(cluster.applied),
            ..Default::default()
        };
        let records = cluster.image.heartbeat(&heartbeat, &cluster.settings).records;
        assert_eq!(commit_and_collect(&mut cluster, &records), [Event::Unfenced(BrokerId(2))]);
    }

    #[test]
    fn controlled_shutdown_and_directory_failure_emit_events() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_on("t", &[&[1, 2]]);
        let mut heartbeat = protocol::api::broker_heartbeat::BrokerHeartbeatRequest {
            broker_id: BrokerId(1),
            broker_epoch: cluster.epoch(1),
            current_metadata_offset: protocol::Offset(cluster.applied),
            want_shut_down: true,
            ..Default::default()
        };
        let records = cluster.image.heartbeat(&heartbeat, &cluster.settings).records;
        let events = commit_and_collect(&mut cluster, &records);
        assert_eq!(events[0], Event::ControlledShutdown(BrokerId(1)));
        assert!(matches!(events[1], Event::LeaderChanged(_)), "{events:?}");

        heartbeat.broker_id = BrokerId(2);
        heartbeat.broker_epoch = cluster.epoch(2);
        heartbeat.want_shut_down = false;
        let dirs = &cluster.image.brokers().get(BrokerId(2)).unwrap().log_dirs;
        heartbeat.offline_log_dirs = dirs[..1].to_vec();
        let records = cluster.image.heartbeat(&heartbeat, &cluster.settings).records;
        assert_eq!(
            commit_and_collect(&mut cluster, &records)[0],
            Event::LostDirectories(BrokerId(2), 1)
        );
    }
}
