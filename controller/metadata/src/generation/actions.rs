//! The operator's view of a recovery, and the decisions that only the operator can make.

use protocol::{
    BrokerId, DirectoryId, ErrorCode, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId,
    TopicName,
};

use super::{
    EPOCH_MARGIN,
    advance::{advanced_epoch, sorted},
    reports::{Holders, INTERNAL_TOPICS, LogReports, Obstacle, Survey},
};
use crate::{
    ClusterImage, DecideContext, Decision, DeletedTopic, LeaderRecoveryState, MetadataRecord,
    Partition, Refusal, ResourceType, Settings,
    record::{ConfigRecord, PartitionRecord, RecoveryRecord, TopicRecord},
    validate_topic_name,
};

/// The most partitions that an adopted topic may have.
const ADOPTED_PARTITIONS_MAX: i32 = 100_000;

/// The configuration of a topic whose records neither expire nor are compacted.
pub(crate) const KEEP_ALL_RECORDS: &[(&str, &str)] =
    &[("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")];

/// A decision of the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecoveryAction {
    /// Stop waiting for the reports of these brokers, and for logs that they cannot read or repair.
    GiveUpOn(Vec<BrokerId>),
    /// Add a topic to the metadata, with its kept logs as the replicas.
    Adopt {
        /// The topic's name, or its id.
        topic: String,
        /// Whether to delete an existing topic of that name.
        replace: bool,
    },
    /// Delete the kept logs of the topic with this name or id.
    Discard(String),
    /// Let the cluster write to the object store of its former life.
    TakeOver,
    /// Take the object store over, and resume retention, compaction and automatic balancing.
    Finish,
}

protocol::wire_struct! {
    /// A partition that has had no leader since the recovery.
    WaitingPartition {
        topic: TopicName { 0.. },
        partition: PartitionIndex { 0.. },
        reason: String { 0.. },
    }
}

protocol::wire_struct! {
    /// The kept logs of one topic.
    KeptTopic {
        name: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        /// The id of the topic that has this name in the metadata; zero if there is none.
        current_id: TopicId { 0.. },
        partitions: i32 { 0.. },
        brokers: Vec<BrokerId> { 0.. },
        /// The sum, over the partitions, of the highest log end offset.
        end_offsets: i64 { 0.. },
    }
}

impl ClusterImage {
    /// The partitions that await log reports, each with the reason.
    #[must_use]
    pub fn waiting_partitions(&self, reports: &LogReports) -> Vec<WaitingPartition> {
        let (survey, mut waiting) = (Survey::new(self, reports), Vec::new());
        let is_complete = self.awaited_brokers(reports).is_empty();
        for topic in self.topics().iter() {
            for (index, partition) in
                topic.partitions().filter(|(_, it)| self.awaits_log_reports(it))
            {
                let holders = survey.logs.get(&(topic.id, index));
                let best = holders.map(|holders| self.best_holders(partition, holders));
                let reason = match best.unwrap_or(Err(Obstacle::NoLog)) {
                    _ if !is_complete => "not all brokers have reported".to_owned(),
                    Ok(_) => "its election is due".to_owned(),
                    Err(Obstacle::NoLog) => "no broker has a log of it".to_owned(),
                    Err(Obstacle::Unreadable(id)) => format!("broker {id} cannot read its log"),
                    Err(Obstacle::Undecided(id)) => {
                        format!("broker {id} is asking the other replicas to repair a torn write")
                    }
                    Err(Obstacle::Inactive(id)) => {
                        format!("broker {id} has the most complete log, and is fenced")
                    }
                };
                waiting.push(WaitingPartition {
                    topic: topic.name.clone(),
                    partition: index,
                    reason,
                });
            }
        }
        waiting
    }

    /// The topics that have kept logs, by name.
    #[must_use]
    pub fn kept_topics(&self, reports: &LogReports) -> Vec<KeptTopic> {
        let survey = Survey::new(self, reports);
        let summary = |(topic_id, name): (TopicId, &TopicName)| {
            let current_id = self.topics().get(name.as_str()).map_or(TopicId::ZERO, |it| it.id);
            let mut kept =
                KeptTopic { name: name.clone(), topic_id, current_id, ..KeptTopic::default() };
            for (_, holders) in survey.partitions_of(topic_id) {
                let logs = || holders.iter().filter(|(_, log)| log.is_kept);
                let ends = logs().filter_map(|(_, log)| Some(log.position?.log_end_offset.0));
                kept.end_offsets = kept.end_offsets.saturating_add(ends.max().unwrap_or(0));
                kept.partitions += i32::from(logs().next().is_some());
                kept.brokers.extend(logs().map(|(id, _)| *id));
            }
            KeptTopic { brokers: sorted(kept.brokers.iter().copied()), ..kept }
        };
        let mut topics: Vec<_> = survey.kept_topics().into_iter().map(summary).collect();
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        topics
    }

    /// Decides an action of the operator.
    pub fn act_on_recovery(
        &self,
        action: &RecoveryAction,
        reports: &LogReports,
        context: &DecideContext<'_>,
    ) -> Decision<Result<(), Refusal>> {
        let records = match action {
            _ if !self.generation().is_recovered() => {
                Err(refusal("The quorum was never recovered."))
            }
            RecoveryAction::GiveUpOn(brokers) => {
                self.give_up_on(brokers, reports, context.settings)
            }
            RecoveryAction::Adopt { topic, replace } => {
                self.adopt(topic, *replace, reports, context)
            }
            RecoveryAction::Discard(topic) => self.discard(topic, reports),
            RecoveryAction::TakeOver => {
                Ok(vec![RecoveryRecord { has_store: true, ..self.recovery().clone() }.into()])
            }
            RecoveryAction::Finish if self.recovery().is_collecting => {
                Err(self.incomplete(reports))
            }
            RecoveryAction::Finish => {
                Ok(vec![RecoveryRecord { is_open: false, ..self.recovery().clone() }.into()])
            }
        };

        match records {
            Ok(records) => Decision { records, response: Ok(()) },
            Err(refusal) => Decision::unchanged(Err(refusal)),
        }
    }

    fn give_up_on(
        &self,
        brokers: &[BrokerId],
        reports: &LogReports,
        settings: &Settings,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let recovery = self.recovery();
        let is_known = |id: &BrokerId| {
            self.brokers().get(*id).is_some()
                || recovery.expected_brokers.contains(id)
                || recovery.lost_brokers.contains(id)
        };
        if let Some(id) = brokers.iter().find(|id| !is_known(id)) {
            let message = format!("Broker {id} is neither registered nor expected.");
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
        }
        let lost_brokers = sorted(recovery.lost_brokers.iter().chain(brokers).copied());
        let record = MetadataRecord::from(RecoveryRecord { lost_brokers, ..recovery.clone() });
        let mut image = self.clone();
        image.replay(&record);
        Ok([record].into_iter().chain(image.apply_log_reports(reports, settings).records).collect())
    }

    fn adopt(
        &self,
        topic: &str,
        replace: bool,
        reports: &LogReports,
        context: &DecideContext<'_>,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        if !self.awaited_brokers(reports).is_empty() {
            return Err(self.incomplete(reports));
        }
        let survey = Survey::new(self, reports);
        let (id, name) = find_kept(&survey, topic)?.ok_or_else(|| no_kept_logs(topic))?;

        let mut records = Vec::new();
        match self.topics().get(name.as_str()) {
            Some(existing) if existing.id == id => {
                return Err(refusal(format!(
                    "Topic '{name}' is in the metadata. Its kept logs are on brokers that are not \
                     among its replicas, and can only be discarded."
                )));
            }
            Some(existing) if replace => {
                records.extend(self.topic_removal(existing, context));
            }
            Some(existing) => {
                let message = format!(
                    "Another topic, with id {}, has the name '{name}'. Delete it, or replace it.",
                    existing.id
                );
                return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
            }
            None => {}
        }

        let mut image = self.clone();
        records.iter().for_each(|record| image.replay(record));
        let adoption = image.adoption(&survey, id, name)?;
        adoption.iter().for_each(|record| image.replay(record));
        records.extend(adoption);
        records.extend(image.resume_remote_logs(reports, context.settings));
        records.extend(image.elections(&survey, context.settings));
        records.push(self.releasing_kept(&survey, id, name).into());
        Ok(records)
    }

    fn discard(&self, topic: &str, reports: &LogReports) -> Result<Vec<MetadataRecord>, Refusal> {
        // A new active controller starts without reports, and a missing one may have kept logs for
        // which the name must stay reserved.
        if self.recovery().is_collecting || !self.awaited_brokers(reports).is_empty() {
            return Err(self.incomplete(reports));
        }
        let survey = Survey::new(self, reports);
        let Some((id, name)) = find_kept(&survey, topic)? else {
            return self.discard_name(topic, &survey);
        };

        let mut partitions = self.topics().by_id(id).into_iter().flat_map(|it| it.partitions());
        if let Some((index, _)) = partitions.find(|(_, it)| self.awaits_log_reports(it)) {
            return Err(refusal(format!(
                "Partition {name}-{index} has no leader yet, and may need a kept log."
            )));
        }
        let mut record = self.releasing_kept(&survey, id, name);
        record.discarded_topics.push(id);
        Ok(vec![record.into()])
    }

    /// Releases a reserved name that no kept log has, because the logs were removed by hand or their
    /// brokers are gone.
    fn discard_name(
        &self,
        topic: &str,
        survey: &Survey<'_>,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let reserved = self.recovery().reserved_names.iter().find(|name| name.as_str() == topic);
        let name = reserved.ok_or_else(|| no_kept_logs(topic))?;

        // The lost history may have undeleted the topic under another name. It would expire once released.
        for (id, kept_name) in survey.kept_topics() {
            if self.restorable_name(id) == Some(name) {
                return Err(refusal(format!(
                    "The deleted topic {name} has kept logs under the name {kept_name}. Adopt or discard those."
                )));
            }
        }
        Ok(vec![self.releasing(name).into()])
    }

    /// The records that add the reported partitions of a topic, and the topic if it is unknown.
    pub(super) fn adoption(
        &self,
        survey: &Survey<'_>,
        topic_id: TopicId,
        name: &TopicName,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        validate_topic_name(name.as_str())?;
        let last = survey.partitions_of(topic_id).next_back();
        let (last, mut holders) = last.ok_or_else(|| no_kept_logs(name.as_str()))?;
        let known = self.topics().by_id(topic_id);
        if topic_id == TopicId::ZERO
            || last.0 >= ADOPTED_PARTITIONS_MAX
            || known.is_some_and(|topic| topic.name != *name)
        {
            return Err(refusal(format!("The kept logs of '{name}' do not form a valid topic.")));
        }
        // The lost history may have undeleted a topic that this image has in the trash.
        let trashed = self.deleted_topics().by_id(topic_id).and_then(DeletedTopic::state);
        let leader_recovery_state = match self.remote_logs().trashed(topic_id) {
            Some(_) => LeaderRecoveryState::Recovering,
            None => LeaderRecoveryState::Recovered,
        };

        let mut records = Vec::new();
        if known.is_none() {
            match trashed {
                Some(state) => records.extend(self.topic_revival(state, name)),
                None => records.push(TopicRecord { name: name.clone(), topic_id }.into()),
            }
            records.extend(adopted_configs(name));
        }

        let deleted_partitions = trashed.into_iter().flat_map(|state| state.topic.partitions());
        let last = deleted_partitions.map(|(index, _)| index.0).fold(last.0, i32::max);
        for index in (0..=last).skip(known.map_or(0, |topic| topic.partition_count())) {
            let key = (topic_id, PartitionIndex(index));
            let own = survey.logs.get(&key);
            let deleted = trashed.and_then(|state| state.topic.partition(PartitionIndex(index)));
            if let Some(deleted) = deleted
                && trash_may_have_more(deleted, own)
            {
                records.push(self.undeleted_partition(key, deleted).into());
                continue;
            }

            // A partition whose logs are all lost starts empty, on the brokers of another one.
            holders = own.unwrap_or(holders);
            let epoch = self.adopted_epoch(topic_id, own).ok_or_else(|| {
                refusal(format!("The leader epoch of {name}-{index} would overflow."))
            })?;
            let directory = |log_directory| own.map_or(DirectoryId::ZERO, |_| log_directory);
            let epoch = epoch.max(deleted.map_or(0, |partition| partition.leader_epoch.0 + 1));
            let partition = PartitionRecord {
                topic_id,
                partition: PartitionIndex(index),
                replicas: holders.iter().map(|(id, _)| *id).collect(),
                directories: holders.iter().map(|(_, log)| directory(log.directory)).collect(),
                leader_epoch: LeaderEpoch(epoch),
                partition_epoch: PartitionEpoch(epoch),
                leader_recovery_state,
                manifest: deleted.and_then(|partition| partition.manifest.as_deref().copied()),
                ..PartitionRecord::default()
            };
            records.push(partition.into());
        }

        if let Some(state) = trashed {
            records.push(self.adopted_restoration(state, name)?.into());
        } else if known.is_none() {
            // The topic's replication factor is lost, and so may be some of its replicas.
            let growth = self.growth_record(name.as_str(), topic_id, true);
            records.extend(growth.map(MetadataRecord::from));
        }
        Ok(records)
    }

    /// An epoch beyond any that the partition had in an earlier generation.
    fn adopted_epoch(&self, topic_id: TopicId, holders: Option<&Holders<'_>>) -> Option<i32> {
        let epochs = holders.into_iter().flatten().filter_map(|(_, log)| log.position);
        let last = epochs.map(|position| position.last_epoch.0).max().unwrap_or(0);
        // The batches of a mirror topic have the source's epochs, which are below its own.
        let first = self.mirrors().topic(topic_id).map_or(0, |topic| topic.first_local_epoch.0);
        Some(advanced_epoch(last, 1)?.max(advanced_epoch(first, self.generation().number)?))
    }

    /// The name under which the trash has a deleted topic that can still be restored.
    fn restorable_name(&self, id: TopicId) -> Option<&TopicName> {
        let deleted = self.deleted_topics().by_id(id)?;
        deleted.is_restorable().then_some(&deleted.name)
    }

    fn releasing(&self, name: &TopicName) -> RecoveryRecord {
        let mut record = self.recovery().clone();
        record.reserved_names.retain(|reserved| reserved != name);
        record
    }

    /// Also releases the name under which the trash has the topic. A name stays reserved for another
    /// deleted topic with kept logs, which could otherwise be purged before the next report.
    fn releasing_kept(&self, survey: &Survey<'_>, id: TopicId, name: &TopicName) -> RecoveryRecord {
        let mut record = self.releasing(name);
        if let Some(deleted) = self.deleted_topics().by_id(id) {
            record.reserved_names.retain(|reserved| *reserved != deleted.name);
        }

        let others = survey.kept_topics().into_keys().filter(|other| *other != id);
        let undecided = others.filter_map(|other| self.restorable_name(other)).cloned();
        record.reserved_names = sorted(record.reserved_names.iter().cloned().chain(undecided));
        record
    }

    fn incomplete(&self, reports: &LogReports) -> Refusal {
        let awaited: Vec<_> = self.awaited_brokers(reports).iter().map(|id| id.0).collect();
        refusal(format!(
            "Brokers {awaited:?} have not reported their logs. Start them, or declare them lost."
        ))
    }
}

/// Whether the kept logs of a deleted partition may only be those of brokers that missed the deletion.
/// The other replicas then have their logs in the trash, and an undelete compares them all.
fn trash_may_have_more(deleted: &Partition, holders: Option<&Holders<'_>>) -> bool {
    let holders = holders.map_or(&[][..], Vec::as_slice);

    // The recovery has advanced the partition's epoch.
    let deleted_in = deleted.leader_epoch.0 - EPOCH_MARGIN;
    holders.len() < deleted.replicas.len()
        && holders.iter().all(|(id, log)| {
            deleted.replicas.contains(id)
                && log.position.is_some_and(|position| position.last_epoch.0 <= deleted_in)
        })
}

/// The topic's configuration is lost, so it gets one that deletes nothing. An internal topic gets
/// the settings of its automatic creation that its correctness depends on.
fn adopted_configs(name: &TopicName) -> impl Iterator<Item = MetadataRecord> {
    let configs: &[(&str, &str)] = match INTERNAL_TOPICS.contains(&name.as_str()) {
        true => &[
            ("cleanup.policy", "compact"),
            ("compression.type", "producer"),
            ("segment.bytes", "104857600"),
            ("unclean.leader.election.enable", "false"),
        ],
        false => KEEP_ALL_RECORDS,
    };
    configs.iter().map(move |(key, value)| {
        MetadataRecord::from(ConfigRecord {
            resource_type: ResourceType::Topic.code(),
            resource_name: name.to_string(),
            name: (*key).to_owned(),
            value: Some((*value).to_owned()),
        })
    })
}

/// The topic with kept logs that has this name or id.
fn find_kept<'a>(
    survey: &Survey<'a>,
    topic: &str,
) -> Result<Option<(TopicId, &'a TopicName)>, Refusal> {
    let kept = survey.kept_topics().into_iter();
    let mut found = kept.filter(|(id, name)| name.as_str() == topic || id.to_string() == topic);
    match (found.next(), found.next()) {
        (Some((one, _)), Some((other, _))) => Err(refusal(format!(
            "Several topics named '{topic}' have kept logs. Give an id, such as {one} or {other}."
        ))),
        (found, _) => Ok(found),
    }
}

fn no_kept_logs(topic: &str) -> Refusal {
    let message = format!("No broker has reported kept logs of topic '{topic}'.");
    Refusal::new(ErrorCode::UnknownTopicOrPartition, message)
}

fn refusal(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
