//! CreateTopics: validates new topics and places their replicas.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicId, TopicName, Uuid,
    api::create_topics::{
        CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfigs, CreatableTopicResult,
        CreateTopicsRequest, CreateTopicsResponse, RestoreSource,
    },
};

use super::{
    DecideContext, Decision, Refusal,
    new_partitions::{PARTITIONS_PER_REQUEST_MAX, reserve_partitions},
    remote_logs::Restorer,
};
use crate::{
    ClusterImage, ConfigResource, MetadataRecord,
    config::{ConfigEntry, Layers, Overrides, describe_topic, validate_topic},
    generation::reports::INTERNAL_TOPICS,
    placement::ReplicaPlacer,
    record::{ConfigRecord, PartitionRecord, TopicRecord},
    replication::describe_defaults,
    topic_name::{collision_key, validate_topic_name},
};

/// The name of Kafka's metadata log topic, which is reserved.
const METADATA_TOPIC: &str = "__cluster_metadata";

impl ClusterImage {
    /// Decides a CreateTopics request. Each topic succeeds or fails on its own.
    pub fn create_topics(
        &self,
        request: &CreateTopicsRequest,
        context: &mut DecideContext<'_>,
    ) -> Decision<CreateTopicsResponse> {
        let mut requested: BTreeMap<&TopicName, usize> = BTreeMap::new();
        for topic in &request.topics {
            *requested.entry(&topic.name).or_default() += 1;
        }

        let mut creator = TopicCreator {
            image: self,
            placer: ReplicaPlacer::new(self),
            by_collision_key: BTreeMap::new(),
            partitions_left: PARTITIONS_PER_REQUEST_MAX,
            ids: BTreeSet::new(),
            restorer: Restorer::new(self, context.cluster_id),
        };

        let mut decision = Decision::unchanged(CreateTopicsResponse::default());
        for topic in &request.topics {
            // A duplicated topic name gets a single result.
            let created = match requested.remove(&topic.name) {
                None => continue,
                Some(1) => creator.create(topic, context),
                Some(_) => Err(Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name.")),
            };
            let result = match created {
                Ok((records, result)) => {
                    if !request.validate_only {
                        decision.records.extend(records);
                    }
                    result
                }
                Err(refusal) => CreatableTopicResult {
                    name: topic.name.clone(),
                    error_code: refusal.error,
                    error_message: Some(refusal.message),
                    ..CreatableTopicResult::default()
                },
            };
            decision.response.topics.push(result);
        }
        decision
    }
}

/// The state shared by the topics of one request, which are created in order.
struct TopicCreator<'a> {
    image: &'a ClusterImage,
    placer: ReplicaPlacer,
    /// The request's earlier topics.
    by_collision_key: BTreeMap<String, TopicName>,
    partitions_left: usize,
    ids: BTreeSet<TopicId>,
    restorer: Restorer<'a>,
}

impl TopicCreator<'_> {
    fn create(
        &mut self,
        topic: &CreatableTopic,
        context: &mut DecideContext<'_>,
    ) -> Result<(Vec<MetadataRecord>, CreatableTopicResult), Refusal> {
        self.check_name(&topic.name)?;
        let configs = self.configs(topic, &context.settings.static_config)?;
        self.image.check_schema_configs(&topic.name, &configs)?;
        let topic_id = self.new_id(context);
        let mut remote_log =
            self.image.remote_log_change((&topic.name, topic_id), &configs, context.settings)?;
        let mut partitions = if topic.assignments.is_empty() {
            self.place(topic, topic_id, context)?
        } else {
            self.assign(topic, topic_id)?
        };
        let producer_ids = match topic.restore == RestoreSource::default() {
            true => None,
            false => self.restorer.restore(&topic.restore, remote_log.as_mut(), &mut partitions)?,
        };
        // Later topics of the request must see this one in placement and collision checks.
        partitions.iter().for_each(|partition| self.placer.record_placement(&partition.replicas));
        if let Some(key) = collision_key(topic.name.as_str()) {
            self.by_collision_key.insert(key, topic.name.clone());
        }

        let result = CreatableTopicResult {
            name: topic.name.clone(),
            topic_id,
            num_partitions: i32::try_from(partitions.len())
                .expect("bounded by PARTITIONS_PER_REQUEST_MAX"),
            replication_factor: i16::try_from(partitions[0].replicas.len())
                .map_err(|_| replication_factor_invalid())?,
            configs: Some(self.effective_configs(&configs, partitions[0].replicas.len(), context)),
            ..CreatableTopicResult::default()
        };
        let mut records = vec![TopicRecord { name: topic.name.clone(), topic_id }.into()];
        let resource = ConfigResource::topic(topic.name.as_str());
        records.extend(configs.into_iter().map(|(name, value)| {
            MetadataRecord::from(ConfigRecord {
                resource_type: resource.kind.code(),
                resource_name: resource.name.clone(),
                name,
                value: Some(value),
            })
        }));
        records.extend(remote_log.map(MetadataRecord::from));
        records.extend(partitions.into_iter().map(MetadataRecord::from));
        records.extend(self.growth_record(topic, topic_id, context));
        records.extend(producer_ids);
        Ok((records, result))
    }

    /// A topic grows with the cluster unless its factor is stated, by the request or by a key. A
    /// coordinator's topic follows its key, even if that changes later.
    fn growth_record(
        &self,
        topic: &CreatableTopic,
        topic_id: TopicId,
        context: &DecideContext<'_>,
    ) -> Option<MetadataRecord> {
        let name = topic.name.as_str();
        let is_requested = topic.replication_factor != -1 || !topic.assignments.is_empty();
        let configured =
            self.image.configured_replication_factor(name, &context.settings.static_config);

        let grows = !is_requested && (configured.is_none() || INTERNAL_TOPICS.contains(&name));
        self.image.growth_record(name, topic_id, grows).map(MetadataRecord::from)
    }

    fn check_name(&self, name: &TopicName) -> Result<(), Refusal> {
        validate_topic_name(name.as_str())?;
        if name.as_str() == METADATA_TOPIC {
            return Err(Refusal::new(
                ErrorCode::InvalidRequest,
                format!("Creation of internal topic {METADATA_TOPIC} is prohibited."),
            ));
        }
        if self.image.topics().get(name.as_str()).is_some() {
            return Err(Refusal::new(
                ErrorCode::TopicAlreadyExists,
                format!("Topic '{name}' already exists."),
            ));
        }
        self.image.check_no_kept_logs(name)?;

        let Some(key) = collision_key(name.as_str()) else { return Ok(()) };
        let existing = self.image.topics().with_collision_key(&key);
        match existing.or_else(|| self.by_collision_key.get(&key)) {
            None => Ok(()),
            Some(other) => Err(Refusal::new(
                ErrorCode::InvalidTopicException,
                format!("Topic '{name}' collides with existing topic: {other}"),
            )),
        }
    }

    /// Validates the requested overrides together with the inherited defaults.
    fn configs(
        &self,
        topic: &CreatableTopic,
        static_config: &Overrides,
    ) -> Result<Overrides, Refusal> {
        let mut configs = Overrides::new();
        let mut nulls = Vec::new();
        for config in &topic.configs {
            match &config.value {
                Some(value) => drop(configs.insert(config.name.clone(), value.clone())),
                None => nulls.push(config.name.as_str()),
            }
        }
        if !nulls.is_empty() {
            let message =
                format!("Null value not supported for topic configs: {}", nulls.join(","));
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        let layers = self.image.configs().layers(topic.name.as_str(), static_config);
        validate_topic(&Layers { topic: &configs, ..layers })?;
        Ok(configs)
    }

    fn effective_configs(
        &self,
        configs: &Overrides,
        replication_factor: usize,
        context: &DecideContext<'_>,
    ) -> Vec<CreatableTopicConfigs> {
        let layers = self.image.configs().layers("", &context.settings.static_config);
        let to_result = |entry: ConfigEntry| CreatableTopicConfigs {
            name: entry.name,
            value: entry.value,
            read_only: entry.is_read_only,
            config_source: entry.source.id(),
            is_sensitive: entry.is_sensitive,
        };

        let mut entries = describe_topic(&Layers { topic: configs, ..layers });
        describe_defaults(&mut entries, replication_factor);
        entries.into_iter().map(to_result).collect()
    }

    /// Generates a non-zero topic id that is not in use. A random collision is unlikely, but is
    /// checked anyway.
    fn new_id(&mut self, context: &mut DecideContext<'_>) -> TopicId {
        loop {
            let id = (context.new_id)();
            let is_free = id != Uuid::ZERO
                && self.image.topics().by_id(id).is_none()
                && self.image.remote_logs().last(id).is_none();
            if is_free && self.ids.insert(id) {
                return id;
            }
        }
    }

    /// Creates the partitions with automatic replica placement.
    fn place(
        &mut self,
        topic: &CreatableTopic,
        topic_id: TopicId,
        context: &mut DecideContext<'_>,
    ) -> Result<Vec<PartitionRecord>, Refusal> {
        let own = &context.settings.static_config;
        let replication_factor = match topic.replication_factor {
            -1 => Some(self.image.new_replication_factor(topic.name.as_str(), own)),
            given => usize::try_from(given).ok(),
        };
        let replication_factor = replication_factor
            .filter(|factor| *factor > 0)
            .ok_or_else(replication_factor_invalid)?;
        let count = match topic.num_partitions {
            -1 => {
                let configured = self.image.configs().static_value("num.partitions", own);
                configured.and_then(|text| text.parse().ok()).unwrap_or(1)
            }
            given => given,
        };
        let partitions =
            usize::try_from(count).ok().filter(|count| *count > 0).ok_or_else(|| {
                Refusal::new(
                    ErrorCode::InvalidPartitions,
                    "Number of partitions was set to an invalid non-positive value.",
                )
            })?;
        reserve_partitions(&mut self.partitions_left, partitions)?;
        self.placer.check(replication_factor)?;
        (0..count)
            .zip(self.placer.start()..)
            .map(|(index, position)| {
                let replicas = self.placer.replicas(position, replication_factor);
                self.image.new_partition(topic_id, PartitionIndex(index), replicas)
            })
            .collect()
    }

    /// Creates the partitions from the request's manual assignment.
    fn assign(
        &mut self,
        topic: &CreatableTopic,
        topic_id: TopicId,
    ) -> Result<Vec<PartitionRecord>, Refusal> {
        let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
        if topic.replication_factor != -1 {
            return invalid(
                "A manual partition assignment was specified, but replication factor was not set \
                 to -1.",
            );
        }
        if topic.num_partitions != -1 {
            return invalid(
                "A manual partition assignment was specified, but numPartitions was not set to -1.",
            );
        }
        reserve_partitions(&mut self.partitions_left, topic.assignments.len())?;
        let assignments = sort_assignments(&topic.assignments)?;
        let mut replication_factor = None;
        let mut records = Vec::with_capacity(assignments.len());
        for (index, replicas) in assignments {
            self.image.check_assignment(replicas, replication_factor)?;
            replication_factor = Some(replicas.len());
            records.push(self.image.new_partition(topic_id, index, replicas.to_vec())?);
        }
        Ok(records)
    }
}

/// Sorts the assignments by partition, and checks that they are consecutive from 0.
fn sort_assignments(
    assignments: &[CreatableReplicaAssignment],
) -> Result<BTreeMap<PartitionIndex, &[BrokerId]>, Refusal> {
    let invalid = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    let mut by_partition = BTreeMap::new();
    for assignment in assignments {
        let index = assignment.partition_index;
        if by_partition.insert(index, assignment.broker_ids.as_slice()).is_some() {
            return invalid(format!(
                "Found multiple manual partition assignments for partition {index}"
            ));
        }
    }
    if !by_partition.keys().map(|index| index.0).eq((0..).take(by_partition.len())) {
        return invalid("partitions should be a consecutive 0-based integer sequence".to_owned());
    }
    Ok(by_partition)
}

fn replication_factor_invalid() -> Refusal {
    Refusal::new(
        ErrorCode::InvalidReplicationFactor,
        "Replication factor must be larger than 0, or -1 to use the default value.",
    )
}

#[cfg(test)]
mod tests;
