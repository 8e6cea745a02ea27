//! ElectLeaders (preferred and unclean elections on request), and automatic preferred leader
//! election.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, PartitionIndex, TopicId, TopicName,
    api::elect_leaders::{
        ELECTION_PREFERRED, ELECTION_UNCLEAN, ElectLeadersPartitionResult, ElectLeadersRequest,
        ElectLeadersResponse, ElectLeadersTopicResult,
    },
};

use super::{
    Decision, Refusal, Settings,
    full_log_dirs::{FullLogDirs, has_free_space},
};
use crate::{
    ClusterImage, MetadataRecord, Partition,
    config::TopicConfig,
    election::{Election, ElectionTrigger},
    generation::{LogReports, reports::Survey},
    log_comparison::Reports,
    record::{LogComparison, PartitionChangeRecord},
};

/// The maximum number of leader changes in one balancing round, as in Kafka. Each change makes the
/// partition's clients look up the new leader.
pub const ELECTIONS_PER_ROUND_MAX: usize = 1000;

/// The election type of an ElectLeaders request.
#[derive(Clone, Copy)]
enum ElectionType<'a> {
    /// Elect the first replica.
    Preferred,
    /// Elect the available replica with the most complete log, even if it lacks acknowledged
    /// records.
    Unclean(&'a Survey<'a>),
}

impl ClusterImage {
    /// Decides an ElectLeaders request. Each listed partition gets one result. A null list selects
    /// all partitions, and then only those that need an election get a result.
    pub fn elect_leaders(
        &self,
        request: &ElectLeadersRequest,
        reports: &LogReports,
        settings: &Settings,
    ) -> Decision<ElectLeadersResponse> {
        let survey = Survey::new(self, reports);
        let mut decision = Decision::unchanged(ElectLeadersResponse::default());
        let election_type = match request.election_type {
            ELECTION_PREFERRED => ElectionType::Preferred,
            ELECTION_UNCLEAN => ElectionType::Unclean(&survey),
            _ => {
                decision.response.error_code = ErrorCode::InvalidRequest;
                return decision;
            }
        };

        let is_for_all = request.topic_partitions.is_none();
        for (topic, partitions) in self.requested_partitions(request) {
            let mut partition_result = Vec::new();
            for index in partitions {
                let refusal = match self.elect_leader(&topic, index, election_type, settings) {
                    Ok(record) => {
                        // The election may allow a reassignment to complete.
                        let completion = self.completion_after(&record, settings);
                        decision.records.push(record.into());
                        decision.records.extend(completion.map(MetadataRecord::from));
                        None
                    }
                    Err(refusal) if is_for_all && refusal.error == ErrorCode::ElectionNotNeeded => {
                        continue;
                    }
                    Err(refusal) => Some(refusal),
                };
                partition_result.push(result(index, refusal));
            }

            if !partition_result.is_empty() {
                let results = &mut decision.response.replica_election_results;
                results.push(ElectLeadersTopicResult { topic, partition_result });
            }
        }
        decision
    }

    /// Re-evaluates the leader and ELR of every partition that is leaderless or has an ELR, using
    /// the current configuration.
    pub fn reevaluate_partitions(&self, settings: &Settings) -> Decision<()> {
        Decision {
            records: self.partition_changes(&ElectionTrigger::Reevaluate, settings),
            response: (),
        }
    }

    /// Moves leadership back to preferred replicas that are in the ISR and whose directory is
    /// neither full nor slow, for at most [`ELECTIONS_PER_ROUND_MAX`] partitions. The response is
    /// the number of partitions moved.
    pub fn balance_leaders(&self, settings: &Settings, full: &FullLogDirs) -> Decision<usize> {
        let preferred_has_space = |partition: &Partition| {
            partition.replicas.first().is_some_and(|id| has_free_space(partition, *id, full))
        };
        let partitions = self.topics().iter().flat_map(|topic| {
            topic.partitions().map(move |(index, partition)| (topic, index, partition))
        });

        // The election itself refuses a preferred replica that is slow, unreachable or outside the ISR.
        let records: Vec<MetadataRecord> = partitions
            .filter(|(.., partition)| {
                !partition.has_preferred_leader() && preferred_has_space(partition)
            })
            .filter_map(|(topic, index, _)| {
                let elected =
                    self.elect_leader(&topic.name, index, ElectionType::Preferred, settings);
                elected.ok().map(MetadataRecord::from)
            })
            .take(ELECTIONS_PER_ROUND_MAX)
            .collect();

        let response = records.len();
        Decision { records, response }
    }

    /// The partitions listed in the request, or all partitions if the list is null.
    fn requested_partitions(
        &self,
        request: &ElectLeadersRequest,
    ) -> BTreeMap<TopicName, BTreeSet<PartitionIndex>> {
        let mut candidates: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        if let Some(requested) = &request.topic_partitions {
            for named in requested {
                candidates.entry(named.topic.clone()).or_default().extend(&named.partitions);
            }
        } else {
            for topic in self.topics().iter() {
                let partitions = topic.partitions().map(|(index, _)| index);
                candidates.insert(topic.name.clone(), partitions.collect());
            }
        }
        candidates
    }

    /// Holds one partition's election, or returns the error for its result.
    fn elect_leader(
        &self,
        name: &TopicName,
        index: PartitionIndex,
        election_type: ElectionType<'_>,
        settings: &Settings,
    ) -> Result<PartitionChangeRecord, Refusal> {
        let unknown = |message| Refusal::new(ErrorCode::UnknownTopicOrPartition, message);
        let topic = self.topics().get(name.as_str());
        let topic = topic.ok_or_else(|| unknown(format!("No such topic as {name}")))?;
        let partition = topic.partition(index);
        let partition =
            partition.ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;

        let is_needed = match election_type {
            ElectionType::Preferred => !partition.has_preferred_leader(),
            ElectionType::Unclean(_) => partition.leader.is_none(),
        };
        if !is_needed {
            return Err(Refusal::new(
                ErrorCode::ElectionNotNeeded,
                "Leader election not needed for topic partition.",
            ));
        }

        let key = (topic.id, index);
        let config = self.topic_config(topic, settings);
        let record = match election_type {
            ElectionType::Preferred => self.elect_preferred(key, partition, &config)?,
            ElectionType::Unclean(survey) => self.elect_uncleanly(key, partition, &config, survey),
        };
        record.ok_or_else(|| not_available(election_type))
    }

    /// Elects the preferred replica. `None` if it is outside the ISR or may not lead, and an error
    /// if another ISR member would serve clients better.
    fn elect_preferred(
        &self,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        config: &TopicConfig,
    ) -> Result<Option<PartitionChangeRecord>, Refusal> {
        if let Some(&preferred) = partition.replicas.first()
            && partition.isr.contains(&preferred)
            && !self.is_reachable(partition, preferred)
        {
            let message = "Another in-sync replica cannot connect to the preferred leader. \
                           `ottla cluster status` shows the cause.";
            return Err(Refusal::new(ErrorCode::PreferredLeaderNotAvailable, message));
        }

        let trigger = ElectionTrigger::Reevaluate;
        if let Some(&preferred) = partition.replicas.first()
            && self.is_passed_over(&trigger, key, partition, preferred)
        {
            let message = if self.is_in_slow_dir(partition, preferred) {
                "The preferred leader's log directory is slow."
            } else if partition.impairment(preferred).fails_requests() {
                "The preferred leader's log is damaged, or cannot be written."
            } else {
                "The preferred leader is catching up with the metadata or a coordinator's view."
            };
            return Err(Refusal::new(ErrorCode::PreferredLeaderNotAvailable, message));
        }

        let (topic_id, index) = key;
        let may_lead = |id| trigger.may_lead(self.brokers(), partition, id);
        let outcome = Election::new(partition, config, &may_lead).elect_preferred();
        Ok(outcome.and_then(|outcome| outcome.into_record(topic_id, index, partition)))
    }

    /// Elects the available replica with the most complete log. If no available replica has
    /// reported its log, this falls back on [`Partition::unclean_election_winner`].
    fn elect_uncleanly(
        &self,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        config: &TopicConfig,
        survey: &Survey<'_>,
    ) -> Option<PartitionChangeRecord> {
        let may_lead = |id| ElectionTrigger::Reevaluate.may_lead(self.brokers(), partition, id);
        let reported = Reports::of(survey, key, partition).best_available(self, partition);
        let leader = reported.or_else(|| partition.unclean_election_winner(&may_lead))?;
        self.elect_incomplete(key, partition, config, leader, LogComparison::None)
    }
}

fn not_available(election_type: ElectionType<'_>) -> Refusal {
    match election_type {
        ElectionType::Preferred => Refusal::new(
            ErrorCode::PreferredLeaderNotAvailable,
            "The preferred leader was not available.",
        ),
        ElectionType::Unclean(_) => Refusal::new(
            ErrorCode::EligibleLeadersNotAvailable,
            "Eligible topic partition leaders are not available.",
        ),
    }
}

fn result(partition_id: PartitionIndex, refusal: Option<Refusal>) -> ElectLeadersPartitionResult {
    let (error_code, error_message) = match refusal {
        None => (ErrorCode::None, None),
        Some(refusal) => (refusal.error, Some(refusal.message)),
    };
    ElectLeadersPartitionResult { partition_id, error_code, error_message }
}

#[cfg(test)]
mod tests;
