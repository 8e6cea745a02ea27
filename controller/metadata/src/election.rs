//! Partition leader election, with the ISR and ELR changes that follow broker state changes
//! (KIP-966).
//!
//! The leader is chosen in this order:
//! 1. An ISR member: the current leader if possible, otherwise in replica order.
//! 2. An eligible leader replica (ELR). It left the ISR while that was below `min.insync.replicas`,
//!    so nothing was committed without it.
//! 3. If ISR and ELR are both empty, the last known leader, once it is available.
//! 4. If unclean election is enabled, any available replica.
//!
//! In the last two cases records may be lost, so the leader starts in the recovering state. They
//! apply only if there is a single candidate. Otherwise the partition stays without a leader
//! until [`crate::log_comparison`] has the replicas' reports.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, DirectoryId, LeaderEpoch, PartitionIndex, TopicId, bug};

use crate::{
    Brokers, ClusterImage, ConfigResource, MetadataRecord, Partition, Topic,
    config::{Overrides, TopicConfig},
    decide::Settings,
    reassignment::Reassignment,
    record::{LeaderRecoveryState, PartitionChangeRecord},
};

/// An event that can change the leader, ISR or ELR of partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ElectionTrigger {
    /// The broker was fenced, is in controlled shutdown, or restarted cleanly. Its log is assumed
    /// to have all acknowledged records; its next registration reveals an unclean shutdown.
    BrokerInactive(BrokerId),
    /// The broker shut down uncleanly or was unregistered, so its log may lack acknowledged
    /// records.
    UncleanShutdown(BrokerId),
    /// The broker was unfenced.
    BrokerUnfenced(BrokerId),
    /// The broker lost these log directories and the replicas in them.
    DirectoriesLost(BrokerId, BTreeSet<DirectoryId>),
    /// No broker changed state, but the configuration or a replica's directory may have changed.
    Reevaluate,
}

impl ElectionTrigger {
    /// Whether this trigger can change the partition.
    fn affects(&self, partition: &Partition) -> bool {
        match self {
            Self::BrokerInactive(id) => partition.isr.contains(id),
            Self::BrokerUnfenced(id) => {
                partition.leader.is_none() && partition.replicas.contains(id)
            }
            Self::UncleanShutdown(id) => partition.isr.contains(id) || partition.elr.contains(id),
            Self::DirectoriesLost(id, lost) => {
                partition.directory(*id).is_some_and(|directory| lost.contains(&directory))
            }
            Self::Reevaluate => {
                partition.leader.is_none()
                    || !partition.elr.is_empty()
                    || !partition.former_elr.is_empty()
                    || partition.is_reassigning()
            }
        }
    }

    /// Whether broker `id` may lead the partition after this trigger.
    pub(crate) fn may_lead(&self, brokers: &Brokers, partition: &Partition, id: BrokerId) -> bool {
        let Some(broker) = brokers.get(id) else { return false };
        let directory = partition.directory(id).unwrap_or_default();

        // The image does not include the trigger yet, so the trigger overrides its broker's state.
        let is_active = match self {
            Self::BrokerInactive(leaving)
            | Self::UncleanShutdown(leaving)
            | Self::DirectoriesLost(leaving, _)
                if *leaving == id =>
            {
                false
            }
            Self::BrokerUnfenced(unfenced) if *unfenced == id => true,
            _ => broker.is_active(),
        };
        is_active && broker.has_online(directory)
    }

    /// The broker that leaves the ISR.
    fn removed_from_isr(&self) -> Option<BrokerId> {
        match self {
            Self::BrokerInactive(id) | Self::UncleanShutdown(id) | Self::DirectoriesLost(id, _) => {
                Some(*id)
            }
            Self::BrokerUnfenced(_) | Self::Reevaluate => None,
        }
    }

    /// The broker that is also excluded from the ELR.
    fn excluded_from_elr(&self) -> Option<BrokerId> {
        match self {
            Self::UncleanShutdown(id) | Self::DirectoriesLost(id, _) => Some(*id),
            Self::BrokerInactive(_) | Self::BrokerUnfenced(_) | Self::Reevaluate => None,
        }
    }
}

impl ClusterImage {
    /// The partition change records that a trigger causes.
    pub(crate) fn partition_changes(
        &self,
        trigger: &ElectionTrigger,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let mut configs = TopicConfigs::new(self, settings);
        self.topics()
            .iter()
            .flat_map(|topic| self.topic_changes(topic, trigger, &mut configs))
            .collect()
    }

    /// The partition change records of several triggers. Each trigger sees the changes of the
    /// earlier ones.
    pub(crate) fn partition_changes_in_order(
        &self,
        triggers: &[ElectionTrigger],
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let mut image = self.clone();
        let mut records = Vec::new();
        for trigger in triggers {
            let changes = image.partition_changes(trigger, settings);
            for change in &changes {
                image.replay(change);
            }
            records.extend(changes);
        }
        records
    }

    fn topic_changes(
        &self,
        topic: &Topic,
        trigger: &ElectionTrigger,
        configs: &mut TopicConfigs<'_>,
    ) -> Vec<MetadataRecord> {
        // After a disaster recovery, only the brokers' log reports elect a partition's first
        // leader.
        let is_affected = |partition: &Partition| {
            trigger.affects(partition) && !self.awaits_log_reports(partition)
        };
        let mut affected =
            topic.partitions().filter(|(_, partition)| is_affected(partition)).peekable();
        if affected.peek().is_none() {
            return Vec::new();
        }

        let config = configs.of(topic);
        affected
            .flat_map(|(index, before)| self.changes_of(topic.id, index, before, config, trigger))
            .map(MetadataRecord::from)
            .collect()
    }

    /// The changes that a trigger causes to one partition.
    pub(crate) fn changes_of(
        &self,
        topic_id: TopicId,
        index: PartitionIndex,
        before: &Partition,
        config: &TopicConfig,
        trigger: &ElectionTrigger,
    ) -> Vec<PartitionChangeRecord> {
        let may_lead = |id| trigger.may_lead(self.brokers(), before, id);
        let is_electable =
            |id| may_lead(id) && !self.is_passed_over(trigger, (topic_id, index), before, id);

        let isr = without(&before.isr, trigger.removed_from_isr());
        let election = Election::new(before, config, &is_electable)
            .elect_leader(isr, trigger.excluded_from_elr())
            .into_record(topic_id, index, before);

        let mut after = before.clone();
        let mut records = Vec::new();
        if let Some(mut record) = election {
            self.mark_if_lossy(&mut record, before);
            after.change(&record);
            records.push(record);
        }

        // The new ISR may allow a reassignment to complete.
        let reassignment =
            Reassignment { topic_id, index, partition: &after, config, may_lead: &may_lead };
        records.extend(reassignment.complete());
        records
    }

    /// Sets `lossy_epoch` if the record elects a leader that may lack committed records of the
    /// partition `before` the election. Its followers then set aside the records that they truncate.
    ///
    /// A disaster recovery empties the ISR and the ELR, so each of its elections counts. That is
    /// intended: the recovered metadata may lack an earlier lossy election.
    pub(crate) fn mark_if_lossy(&self, record: &mut PartitionChangeRecord, before: &Partition) {
        let is_skipped = bug!(RecoveryElectionNotLossy) && self.awaits_log_reports(before);
        if before.is_lossy_election(record) && !is_skipped {
            record.lossy_epoch = Some(LeaderEpoch(before.leader_epoch.0 + 1));
        }
    }

    /// Resolves a topic's configuration on the controller, without per-broker overrides.
    pub(crate) fn topic_config(&self, topic: &Topic, settings: &Settings) -> TopicConfig {
        let layers = self.configs().layers(topic.name.as_str(), &settings.static_config);
        TopicConfig::resolve(&layers)
    }
}

/// Resolves the configurations of many topics, once for each distinct set of overrides. Resolving
/// takes longer than an election.
pub(crate) struct TopicConfigs<'a> {
    image: &'a ClusterImage,
    settings: &'a Settings,
    resolved: BTreeMap<&'a Overrides, TopicConfig>,
}

impl<'a> TopicConfigs<'a> {
    pub(crate) fn new(image: &'a ClusterImage, settings: &'a Settings) -> Self {
        Self { image, settings, resolved: BTreeMap::new() }
    }

    /// The result of [`ClusterImage::topic_config`].
    pub(crate) fn of(&mut self, topic: &Topic) -> &TopicConfig {
        let (image, settings) = (self.image, self.settings);
        let overrides = image.configs().of(&ConfigResource::topic(topic.name.as_str()));
        self.resolved.entry(overrides).or_insert_with(|| image.topic_config(topic, settings))
    }
}

/// The inputs of one partition's leader election.
pub(crate) struct Election<'a> {
    pub(crate) partition: &'a Partition,
    /// The effective minimum ISR size.
    pub(crate) min_insync_replicas: usize,
    /// Whether unclean leader election is allowed.
    pub(crate) unclean: bool,
    pub(crate) may_lead: &'a dyn Fn(BrokerId) -> bool,
}

/// The partition state that an election produces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ElectionResult {
    isr: Vec<BrokerId>,
    elr: Vec<BrokerId>,
    last_known_elr: Vec<BrokerId>,
    former_elr: Vec<BrokerId>,
    pub(crate) leader: Option<BrokerId>,
    pub(crate) leader_recovery_state: LeaderRecoveryState,
}

impl<'a> Election<'a> {
    /// Creates an election with the topic's configuration.
    pub(crate) fn new(
        partition: &'a Partition,
        config: &TopicConfig,
        may_lead: &'a dyn Fn(BrokerId) -> bool,
    ) -> Self {
        Self {
            partition,
            min_insync_replicas: partition.effective_min_insync_replicas(config),
            unclean: config.unclean_leader_election_enable,
            may_lead,
        }
    }

    /// Elects the preferred (first) replica, if it is in the ISR and may lead.
    pub(crate) fn elect_preferred(&self) -> Option<ElectionResult> {
        let partition = self.partition;
        let preferred = *partition.replicas.first()?;
        if !partition.isr.contains(&preferred) || !(self.may_lead)(preferred) {
            return None;
        }

        Some(ElectionResult {
            isr: partition.isr.clone(),
            elr: partition.elr.clone(),
            last_known_elr: partition.last_known_elr.clone(),
            former_elr: partition.former_elr.clone(),
            leader: Some(preferred),
            leader_recovery_state: partition.leader_recovery_state,
        })
    }

    /// Elects a leader, given the new ISR and the broker to exclude from the ELR, if any.
    pub(crate) fn elect_leader(
        &self,
        isr: Vec<BrokerId>,
        excluded_from_elr: Option<BrokerId>,
    ) -> ElectionResult {
        let partition = self.partition;
        let mut outcome = ElectionResult {
            elr: self.compute_elr(&isr, excluded_from_elr),
            isr,
            last_known_elr: partition.last_known_elr.clone(),
            former_elr: partition.former_elr.clone(),
            leader: None,
            leader_recovery_state: partition.leader_recovery_state,
        };

        // The excluded replica had all committed records until now. A later comparison of the logs
        // uses that to recognise uncommitted records in the others.
        if let Some(excluded) = excluded_from_elr
            && partition.is_electable(excluded)
        {
            outcome.former_elr.push(excluded);
        }

        if let Some(leader) = self.pick_leader(&outcome.isr) {
            outcome.leader = Some(leader);
        } else if let Some(leader) = self.pick_leader(&outcome.elr) {
            // An ELR member has all committed records, but may lack the uncommitted ones of the ISR
            // members, so they move to the ELR.
            outcome.elr.append(&mut outcome.isr);
            outcome.elr.retain(|replica| *replica != leader);
            outcome.isr = vec![leader];
            outcome.leader = Some(leader);
        } else if let Some(leader) = self.pick_unclean_leader()
            && !self.has_choice()
        {
            // This log becomes the reference, so no other replica counts as complete any more.
            outcome.isr = vec![leader];
            outcome.elr.clear();
            outcome.former_elr.clear();
            outcome.leader = Some(leader);
            outcome.leader_recovery_state = LeaderRecoveryState::Recovering;
        }

        self.finish(&mut outcome);
        outcome
    }

    /// Picks the current leader if it is a candidate and may lead, and otherwise the first such
    /// replica in preference order.
    fn pick_leader(&self, candidates: &[BrokerId]) -> Option<BrokerId> {
        let may_lead = |id: &BrokerId| candidates.contains(id) && (self.may_lead)(*id);
        let leader = self.partition.leader.filter(may_lead);
        leader.or_else(|| self.partition.replicas.iter().copied().find(may_lead))
    }

    /// Whether an election that may lose records has several candidates, and so waits for their log
    /// reports. An unclean election chooses among the available replicas, and any other among all.
    fn has_choice(&self) -> bool {
        let replicas = self.partition.replicas.iter();
        let is_unclean = self.unclean || bug!(UncleanElectionWhileDisabled);
        let candidates = replicas.filter(|id| !is_unclean || (self.may_lead)(**id)).count();
        candidates > 1
    }

    /// Picks a leader that may lack acknowledged records: the last known leader if ISR and ELR are
    /// empty, or any available replica if unclean election is allowed.
    fn pick_unclean_leader(&self) -> Option<BrokerId> {
        // Use the state before this change. A single record that both elects a leader and clears
        // the ELR would be classified as an unclean election by `ElectionKind`.
        if self.partition.has_no_complete_replica()
            && let Some(&last_known) = self.partition.last_known_elr.first()
            && (self.may_lead)(last_known)
        {
            return Some(last_known);
        }

        let is_unclean = self.unclean || bug!(UncleanElectionWhileDisabled);
        if !is_unclean {
            return None;
        }

        // Both lists rank a replica with an empty log last.
        let last_known = self.partition.last_known_elr.iter().copied();
        last_known.chain(self.partition.replicas_with_empty_last()).find(|id| (self.may_lead)(*id))
    }

    /// Computes the new ELR: the former ISR and ELR members outside the new ISR. They have all
    /// committed records as long as the ISR is below the minimum, because nothing is committed
    /// then.
    fn compute_elr(&self, isr: &[BrokerId], excluded_from_elr: Option<BrokerId>) -> Vec<BrokerId> {
        if isr.len() >= self.min_insync_replicas
            || (bug!(LastReplicaCommitsAlone) && !isr.is_empty())
        {
            return Vec::new();
        }

        let candidates = self.partition.elr.iter().chain(&self.partition.isr);
        let mut eligible: Vec<_> = candidates
            .filter(|id| !isr.contains(id) && Some(**id) != excluded_from_elr)
            .copied()
            .collect();
        eligible.sort();
        eligible.dedup();
        eligible
    }

    /// Clears the ELR and `last_known_elr` if the ISR meets the minimum, and records the last known
    /// leader if the ISR is empty.
    fn finish(&self, outcome: &mut ElectionResult) {
        if outcome.isr.len() >= self.min_insync_replicas {
            outcome.elr.clear();
            outcome.last_known_elr.clear();
            outcome.former_elr.clear();
        }
        outcome.elr.sort();
        outcome.former_elr.retain(|id| !outcome.isr.contains(id));

        // The last known leader is recorded when the partition loses its leader. If it was already
        // leaderless and none is recorded, use the last ISR or ELR member, which had all committed
        // records until now.
        if outcome.isr.is_empty() {
            let Partition { leader, isr, elr, .. } = self.partition;
            if let Some(leader) = leader {
                outcome.last_known_elr = vec![*leader];
            } else if outcome.last_known_elr.is_empty()
                && let Some(last_member) = isr.first().or_else(|| elr.first())
            {
                outcome.last_known_elr = vec![*last_member];
            }
        }
    }
}

impl Partition {
    /// The replica that an unclean ElectLeaders request elects, among those that `may_lead`, if none
    /// has reported its log.
    #[must_use]
    pub fn unclean_election_winner(&self, may_lead: &dyn Fn(BrokerId) -> bool) -> Option<BrokerId> {
        // The minimum ISR size affects only the resulting ELR, not the leader.
        let election =
            Election { partition: self, min_insync_replicas: 1, unclean: true, may_lead };

        let complete = if self.isr.is_empty() { &self.elr } else { &self.isr };
        election.pick_leader(complete).or_else(|| election.pick_unclean_leader())
    }
}

impl ElectionResult {
    /// Converts the result to a change record, or `None` if nothing changes.
    pub(crate) fn into_record(
        self,
        topic_id: TopicId,
        index: PartitionIndex,
        before: &Partition,
    ) -> Option<PartitionChangeRecord> {
        let record = PartitionChangeRecord {
            topic_id,
            partition: index,
            // In a record, broker id -1 means that the partition has no leader.
            leader: if_changed(self.leader, &before.leader).map(Option::unwrap_or_default),
            isr: if_changed(self.isr, &before.isr),
            elr: if_changed(self.elr, &before.elr),
            last_known_elr: if_changed(self.last_known_elr, &before.last_known_elr),
            former_elr: if_changed(self.former_elr, &before.former_elr),
            leader_recovery_state: if_changed(
                self.leader_recovery_state,
                &before.leader_recovery_state,
            ),
            ..PartitionChangeRecord::default()
        };
        if record.is_empty() { None } else { Some(record) }
    }
}

/// The field of a change record: the new value, or `None` if it is the same as before.
fn if_changed<T: PartialEq>(after: T, before: &T) -> Option<T> {
    if after == *before { None } else { Some(after) }
}

fn without(ids: &[BrokerId], removed: Option<BrokerId>) -> Vec<BrokerId> {
    ids.iter().copied().filter(|id| Some(*id) != removed).collect()
}

#[cfg(test)]
mod tests;
