//! UpdateMirror: applies the topics, partitions, configs and ACLs that a mirror's coordinator has
//! found in the source, or completes a promotion.
//!
//! Each kind of change is decided as its own admin request would be, on the result of the one before.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode, LeaderEpoch, Timestamp, TopicId, TopicName,
    api::{
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        describe_mirrors::MirrorComparison,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest, SET,
        },
        update_mirror::{
            PromotedTopic, RefusedTopic, SourceTopic, UpdateMirrorRequest, UpdateMirrorResponse,
        },
    },
};

use super::{as_mirror_topics, first_local_epoch, invalid, matching};
use crate::{
    ClusterImage, DecideContext, Decision, MetadataRecord, Refusal, ResourceType, Settings, Topic,
    decide::new_partitions::PARTITIONS_PER_REQUEST_MAX,
    record::{MirrorRecord, MirrorTopicRecord, PartitionChangeRecord},
};

/// `first_local_epoch` is raised once the source's leader epoch is closer than this.
const EPOCH_DISTANCE_MIN: i32 = 1000;

/// The maximum number of a mirror's topics. The records of their failover fit in one log entry.
const TOPICS_MAX: usize = 100_000;

/// A request raises the epochs of no further topic once it has this many records.
const RAISED_PER_REQUEST_MAX: usize = 10_000;

/// The most differences that are kept from the last check of a promotion.
const STORED_DIFFERENCES_MAX: usize = 100;

impl ClusterImage {
    /// Decides an UpdateMirror request. Each topic succeeds or fails on its own. The ACLs change all
    /// together or not at all; their error is that of the response, and the topics still change.
    pub fn update_mirror(
        &self,
        request: &UpdateMirrorRequest,
        now: Timestamp,
        context: &mut DecideContext<'_>,
    ) -> Decision<UpdateMirrorResponse> {
        let mut update = Update { image: self.clone(), records: Vec::new(), refused: Vec::new() };
        let result = self.running_mirror(request).and_then(|mirror| {
            if let Some(promoted) = &request.promoted {
                update.records = self.complete_promotion(mirror, promoted, &request.comparison)?;
                return Ok(());
            }
            update.add(self.store_findings(mirror, &request.findings)?);
            if let Some(differences) = &request.differences {
                update.add(Vec::from_iter(self.store_differences(mirror, differences)?));
            }
            update.copy_topics(mirror, &request.topics, now, context);
            if let Some(acls) = &request.acls {
                update.records.extend(update.image.copy_acls(mirror.id, acls)?);
            }
            Ok(())
        });
        let mut response = UpdateMirrorResponse { refused: update.refused, ..Default::default() };
        if let Err(Refusal { error, message }) = result {
            (response.error_code, response.error_message) = (error, Some(message));
        }
        Decision { records: update.records, response }
    }

    fn running_mirror(&self, request: &UpdateMirrorRequest) -> Result<&MirrorRecord, Refusal> {
        if request.promoted.is_some() && (!request.topics.is_empty() || request.acls.is_some()) {
            return Err(invalid("The completion of a promotion cannot have other changes."));
        }
        if request.topics.len() > TOPICS_MAX {
            return Err(too_many_topics());
        }
        let mirror = self.mirrors().get(&request.name);
        match mirror.filter(|it| (it.id, it.epoch) == (request.mirror_id, request.mirror_epoch)) {
            None => Err(outdated("The mirror has changed, or was deleted.")),
            Some(mirror) if mirror.is_paused => Err(outdated("The mirror is paused.")),
            Some(mirror) if mirror.is_stopped() => Err(outdated("The mirror has ended.")),
            Some(mirror) => Ok(mirror),
        }
    }

    /// The coordinator's checks count only if they covered every partition that becomes writable.
    fn complete_promotion(
        &self,
        mirror: &MirrorRecord,
        promoted: &[PromotedTopic],
        comparison: &MirrorComparison,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let pattern = mirror.promotion.as_deref();
        let pattern =
            pattern.ok_or_else(|| outdated("The mirror has no promotion in progress."))?;
        let topics = matching(self.mirror_topics(mirror.id, false), pattern)?;
        let checked: BTreeSet<_> =
            promoted.iter().map(|topic| (topic.topic_id, topic.partition_count)).collect();
        if checked != topics.iter().map(|topic| (topic.id, partition_count(topic))).collect() {
            return Err(outdated("The topics or partitions of the promotion have changed."));
        }
        let mut completed = MirrorRecord { promotion: None, ..mirror.clone() };
        completed.promoted = comparison.clone();
        completed.promoted.differences.truncate(STORED_DIFFERENCES_MAX);
        Ok(self.stop_topics(completed, pattern, &topics))
    }
}

/// The changes of one request so far, and the image that results from them.
struct Update {
    image: ClusterImage,
    records: Vec<MetadataRecord>,
    refused: Vec<RefusedTopic>,
}

impl Update {
    fn copy_topics(
        &mut self,
        mirror: &MirrorRecord,
        topics: &[SourceTopic],
        now: Timestamp,
        context: &mut DecideContext<'_>,
    ) {
        let (mut names, mut new, mut known) = (BTreeSet::new(), Vec::new(), Vec::new());
        for source in topics {
            let followed = match self.image.topics().get(source.name.as_str()) {
                _ if !names.insert(&source.name) => Err(invalid("Duplicate topic name.")),
                _ if source.partition_count < 1 => Err(invalid("The topic has no partitions.")),
                None => first_local_epoch(source.source_leader_epoch)
                    .map(|epoch| new.push((source, epoch))),
                Some(topic) => self.follow(mirror, topic, source).map(|records| {
                    self.add(records);
                    known.push(source);
                }),
            };
            if let Err(Refusal { error, message }) = followed {
                self.report(&source.name, error, Some(message));
            }
        }
        // A config that is refused must not keep the new partitions from being copied.
        self.add_partitions(&known);
        self.alter_configs(&known, context.settings);
        if !new.is_empty() {
            self.create_topics(mirror, new, now, context);
        }
    }

    /// Checks that a topic is the copy of `source`, and keeps its leader epochs above the source's.
    fn follow(
        &self,
        mirror: &MirrorRecord,
        topic: &Topic,
        source: &SourceTopic,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let name = &topic.name;
        let exists = |message| Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
        let state = match self.image.mirrors().topic(topic.id) {
            Some(state) if state.mirror_id == mirror.id && !state.is_stopped => state,
            Some(state) if state.mirror_id == mirror.id => return Err(stopped(name)),
            _ => return exists(format!("Topic '{name}' exists here, and is not this mirror's.")),
        };

        let ids = [state.source_topic_id, source.source_topic_id];
        let has_other_id = !ids.contains(&TopicId::ZERO) && ids[0] != ids[1];
        if has_other_id || source.partition_count < partition_count(topic) {
            return exists(format!("Topic '{name}' is the copy of an earlier topic of that name."));
        }

        let mut changed = MirrorTopicRecord::clone(state);
        if changed.source_topic_id == TopicId::ZERO {
            changed.source_topic_id = source.source_topic_id;
        }

        let mut records = Vec::new();
        if source.source_leader_epoch.0 >= state.first_local_epoch.0 - EPOCH_DISTANCE_MIN {
            if self.records.len() >= RAISED_PER_REQUEST_MAX {
                let message = "Too many leader epochs change at once. A later update raises these.";
                return Err(Refusal::new(ErrorCode::PolicyViolation, message));
            }
            changed.first_local_epoch = first_local_epoch(source.source_leader_epoch)?;
            records.extend(topic.partitions().map(|(partition, state)| {
                MetadataRecord::from(PartitionChangeRecord {
                    topic_id: topic.id,
                    partition,
                    leader: state.leader,
                    leader_epoch_min: Some(changed.first_local_epoch),
                    ..PartitionChangeRecord::default()
                })
            }));
        }

        records.extend((changed != **state).then(|| changed.into()));
        Ok(records)
    }

    fn add_partitions(&mut self, known: &[&SourceTopic]) {
        let grown = known.iter().filter_map(|source| {
            let current = partition_count(self.image.topics().get(source.name.as_str())?);
            let (name, count) = (source.name.clone(), next_count(current, source));
            (count > current).then_some(CreatePartitionsTopic { name, count, assignments: None })
        });
        let request = CreatePartitionsRequest { topics: grown.collect(), ..Default::default() };
        if !request.topics.is_empty() {
            let Decision { records, response } = self.image.grow_topics(&request, true);
            self.add(records);
            for result in response.results {
                self.report(&result.name, result.error_code, result.error_message);
            }
        }
    }

    fn alter_configs(&mut self, known: &[&SourceTopic], settings: &Settings) {
        let resource = |source: &&SourceTopic| {
            let configs = source.configs.iter().map(|entry| AlterableConfig {
                name: entry.name.clone(),
                config_operation: if entry.value.is_some() { SET } else { DELETE },
                value: entry.value.clone(),
            });
            AlterConfigsResource {
                resource_type: ResourceType::Topic.code(),
                resource_name: source.name.to_string(),
                configs: configs.collect(),
            }
        };
        let resources = known.iter().filter(|it| !it.configs.is_empty()).map(resource).collect();
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let Decision { records, response } = self.image.change_configs(&request, true, settings);
        self.add(records);
        for result in response.responses {
            let name = result.resource_name.as_str().into();
            self.report(&name, result.error_code, result.error_message);
        }
    }

    fn create_topics(
        &mut self,
        mirror: &MirrorRecord,
        new: Vec<(&SourceTopic, LeaderEpoch)>,
        now: Timestamp,
        context: &mut DecideContext<'_>,
    ) {
        let config = mirror.config();
        let stopped_topics = mirror.stopped_patterns();
        let existing = self.image.mirrors().topics_of(mirror.id).count();

        let (mut request, mut sources) = (CreateTopicsRequest::default(), BTreeMap::new());
        for (source, epoch) in new {
            let name = &source.name;
            let refusal = if !config.selects_topic(name.as_str()) {
                invalid(format!("The mirror does not select topic '{name}'."))
            } else if stopped_topics.iter().any(|pattern| pattern.matches(name.as_str())) {
                stopped(name)
            } else if existing + sources.len() >= TOPICS_MAX {
                too_many_topics()
            } else {
                let factor = config.replication_factor.unwrap_or_else(|| self.kept_factor(source));
                request.topics.push(creatable(source, factor));
                sources.insert(name, (source, epoch));
                continue;
            };
            self.report(name, refusal.error, Some(refusal.message));
        }

        let Decision { mut records, response } = self.image.create_topics(&request, context);
        let mut states = BTreeMap::new();
        for result in response.topics {
            if result.error_code.is_none() {
                let (source, first_local_epoch) = sources[&result.name];

                // A copy that is short of brokers gets its further replicas when more join.
                if config.replication_factor.is_none()
                    && result.replication_factor < source.replication_factor
                {
                    let growth =
                        self.image.growth_record(result.name.as_str(), result.topic_id, true);
                    records.extend(growth.map(MetadataRecord::from));
                }

                let state = MirrorTopicRecord {
                    topic_id: result.topic_id,
                    mirror: mirror.name.clone(),
                    mirror_id: mirror.id,
                    source_topic_id: source.source_topic_id,
                    first_local_epoch,
                    created_at: now,
                    is_stopped: false,
                };
                states.insert(result.topic_id, state);
            }
            self.report(&result.name, result.error_code, result.error_message);
        }

        self.add(as_mirror_topics(records, states));
    }

    /// The source's replication factor, as far as there are brokers. -1 if it is unknown.
    fn kept_factor(&self, source: &SourceTopic) -> i16 {
        if source.replication_factor < 1 {
            return -1;
        }
        let brokers = i16::try_from(self.image.usable_brokers()).unwrap_or(i16::MAX);
        source.replication_factor.min(brokers.max(1))
    }

    fn add(&mut self, records: Vec<MetadataRecord>) {
        records.iter().for_each(|record| self.image.replay(record));
        self.records.extend(records);
    }

    /// Adds a topic's result to the response, if it is an error.
    fn report(&mut self, name: &TopicName, error_code: ErrorCode, message: Option<String>) {
        if !error_code.is_none() {
            let error_message = message.unwrap_or_default();
            self.refused.push(RefusedTopic { name: name.clone(), error_code, error_message });
        }
    }
}

fn creatable(source: &SourceTopic, replication_factor: i16) -> CreatableTopic {
    let set = source.configs.iter().filter(|entry| entry.value.is_some());
    let configs =
        set.map(|it| CreatableTopicConfig { name: it.name.clone(), value: it.value.clone() });
    CreatableTopic {
        name: source.name.clone(),
        num_partitions: next_count(0, source),
        replication_factor,
        configs: configs.collect(),
        ..CreatableTopic::default()
    }
}

/// The partition count after this request. A larger topic grows with the next ones.
fn next_count(current: i32, source: &SourceTopic) -> i32 {
    let step = i32::try_from(PARTITIONS_PER_REQUEST_MAX).expect("the limit is small");
    source.partition_count.min(current + step)
}

fn partition_count(topic: &Topic) -> i32 {
    i32::try_from(topic.partition_count()).expect("the partition count fits in an i32")
}

fn stopped(name: &TopicName) -> Refusal {
    invalid(format!("A promotion or a failover has ended the copying of topic '{name}'."))
}

fn too_many_topics() -> Refusal {
    let message = format!("A mirror can have at most {TOPICS_MAX} topics.");
    Refusal::new(ErrorCode::PolicyViolation, message)
}

pub(super) fn outdated(message: &str) -> Refusal {
    Refusal::new(ErrorCode::InvalidUpdateVersion, message)
}
