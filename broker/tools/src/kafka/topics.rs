//! `kafka-topics`.

use std::{collections::BTreeMap, num::ParseIntError, sync::Arc};

use clap::{ArgGroup, Args};
use client::{
    Admin, ConfigResource, NewTopic,
    admin::{NewPartitions, PartitionReassignment},
    metadata_cache::Topic,
};
use metadata::config::NamePattern;
use protocol::{
    BrokerId, ErrorCode, TopicPartition, Uuid,
    api::{
        describe_configs::SOURCE_DEFAULT,
        describe_topic_partitions::DescribeTopicPartitionsResponsePartition as Partition,
    },
};

use super::{
    connection::{Connection, properties},
    text::{join, message},
};
use crate::{Context, Error, printable};

type Assignment = Vec<Vec<BrokerId>>;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").required(true))]
pub struct Topics {
    #[command(flatten)]
    connection: Connection,
    /// List the topics.
    #[arg(long, group = "action")]
    list: bool,
    /// Create a topic.
    #[arg(long, group = "action", requires = "topic")]
    create: bool,
    /// Delete the topics.
    #[arg(long, group = "action", requires = "topic")]
    delete: bool,
    /// Add partitions. kafka-configs changes a configuration.
    #[arg(long, group = "action", requires_all = ["topic", "partitions"])]
    alter: bool,
    /// Describe the topics.
    #[arg(long, group = "action")]
    describe: bool,
    /// A name or, except for --create, a regular expression.
    #[arg(long)]
    topic: Option<String>,
    /// Describe the topic with this id, instead of --topic.
    #[arg(long, value_name = "ID", conflicts_with_all = ["list", "create", "delete", "alter"])]
    topic_id: Option<Uuid>,
    /// Has no effect: the brokers choose the size of each response.
    #[arg(long, value_name = "COUNT")]
    partition_size_limit_per_response: Option<u32>,
    /// Has no effect, as in Kafka. kafka-configs deletes a setting.
    #[arg(long, value_name = "KEY")]
    delete_config: Vec<String>,
    /// The number of partitions.
    // Tutorials write `--partition`, which is also the start of another flag.
    #[arg(alias = "partition")]
    #[arg(long, conflicts_with_all = ["list", "delete", "describe"], value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// The number of replicas.
    #[arg(long, conflicts_with_all = NOT_CREATE, value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// The brokers of each partition, such as 1:2,2:3.
    #[arg(long, conflicts_with_all = ["list", "delete", "describe", "replication_factor"], value_parser = assignment)]
    replica_assignment: Option<Assignment>,
    /// A setting of the new topic. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", conflicts_with_all = NOT_CREATE)]
    config: Vec<String>,
    /// Succeed if no topic matches.
    #[arg(long, conflicts_with = "create")]
    if_exists: bool,
    /// Succeed if the topic exists.
    #[arg(long, conflicts_with_all = NOT_CREATE)]
    if_not_exists: bool,
    /// Leave out the internal topics.
    #[arg(long)]
    exclude_internal: bool,
    #[command(flatten)]
    filters: Filters,
}

const NOT_CREATE: [&str; 4] = ["list", "delete", "alter", "describe"];

#[derive(Debug, Default, PartialEq, Args)]
#[group(conflicts_with_all = ["list", "create", "delete", "alter"])]
struct Filters {
    /// Describe only the partitions whose ISR lacks a replica.
    #[arg(long)]
    under_replicated_partitions: bool,
    /// Describe only the partitions without a leader.
    #[arg(long)]
    unavailable_partitions: bool,
    /// Describe only the partitions below min.insync.replicas.
    #[arg(long)]
    under_min_isr_partitions: bool,
    /// Describe only the partitions at min.insync.replicas.
    #[arg(long)]
    at_min_isr_partitions: bool,
    /// Describe only the topics with settings, without their partitions.
    #[arg(long)]
    topics_with_overrides: bool,
}

fn assignment(text: &str) -> Result<Assignment, ParseIntError> {
    text.split(',')
        .map(|ids| ids.split(':').map(|id| id.trim().parse().map(BrokerId)).collect())
        .collect()
}

/// Kafka's pattern for topics, in which a comma separates alternatives.
pub(super) fn pattern(text: &str) -> Result<NamePattern, Error> {
    NamePattern::new(text.replace(',', "|").replace(' ', "").trim_matches(['"', '\'']))
        .map_err(Error::Usage)
}

impl Topics {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let result = Box::pin(self.execute(&mut context)).await;
        if let Err(error) = &result {
            let reason = if let Error::Client(error) = error {
                message(error)
            } else {
                printable(&error.to_string())
            };
            context.line(format_args!("Error while executing topic command : {reason}"))?;
        }
        result
    }

    async fn execute(&self, context: &mut Context) -> Result<(), Error> {
        if !self.delete_config.is_empty() {
            context
                .warn("--delete-config has no effect; use kafka-configs --alter --delete-config");
        }
        // As in Kafka, the zero id stands for none.
        let id = self.topic_id.filter(|id| *id != Uuid::ZERO);
        context.warn_of_ignored(&[
            (
                "--partition-size-limit-per-response",
                self.partition_size_limit_per_response.is_some(),
            ),
            ("--topic beside --topic-id", id.is_some() && self.topic.is_some()),
        ]);

        let admin = Admin::new(self.connection.open(context).await?);
        if let Some(name) = self.topic.as_deref().filter(|_| self.create) {
            return self.create(&admin, name, context).await;
        }
        let pattern = self.topic.as_deref().map(pattern).transpose()?;
        let mut topics = admin.list_topics().await?;
        topics.retain(|topic| {
            let is_selected = match id {
                Some(_) => topic.id == id,
                None => pattern.as_ref().is_none_or(|own| own.matches(topic.name.as_str())),
            };
            is_selected && !(self.exclude_internal && topic.is_internal)
        });
        if let Some(id) = id.filter(|_| topics.is_empty() && !self.if_exists) {
            return Err(Error::NotFound(format!("TopicId '{id}' does not exist as expected")));
        }

        topics.sort_by(|a, b| a.name.cmp(&b.name));
        let names: Vec<_> = topics.iter().map(|it| it.name.clone()).collect();
        let results = match (&self.topic, self.partitions) {
            _ if self.list => return context.line(join(names, "\n")),
            (Some(name), _) if names.is_empty() && !self.if_exists => {
                return Err(Error::NotFound(format!("Topic '{name}' does not exist as expected")));
            }
            _ if names.is_empty() => return Ok(()),
            _ if self.delete => admin.delete_topics(&names).await?,
            (_, Some(count)) => {
                let added = |topic: &Arc<Topic>| {
                    let assignments = self
                        .replica_assignment
                        .as_ref()
                        .map(|all| all.iter().skip(topic.partitions.len()).cloned().collect());
                    (topic.name.clone(), NewPartitions { count, assignments })
                };
                admin.create_partitions(&topics.iter().map(added).collect(), false).await?
            }
            _ => return self.filters.describe(&admin, &topics, context).await,
        };
        Ok(results.into_values().collect::<Result<(), _>>()?)
    }

    async fn create(&self, admin: &Admin, name: &str, context: &mut Context) -> Result<(), Error> {
        if self.partitions.is_some() && self.replica_assignment.is_some() {
            return Err(Error::Usage(
                "--partitions cannot be used with --replica-assignment".to_owned(),
            ));
        }
        if name.contains(['.', '_']) {
            context.line("WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') \
                 could collide. To avoid issues it is best to use either, but not both.")?;
        }
        let mut topic = NewTopic::new(name)
            .partitions(self.partitions)
            .replication_factor(self.replication_factor);
        (topic.assignments, topic.configs) =
            (self.replica_assignment.clone(), properties(None, &self.config)?);
        match admin.create_topics(&[topic], false).await?.into_values().collect::<Result<(), _>>() {
            Ok(()) => context.line(format_args!("Created topic {name}.")),
            Err(error)
                if self.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) =>
            {
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }
}

impl Filters {
    async fn describe(
        &self,
        admin: &Admin,
        topics: &[Arc<Topic>],
        context: &mut Context,
    ) -> Result<(), Error> {
        let moves = match admin.list_partition_reassignments(None).await {
            Err(error) if error.is_authorization_failure() => BTreeMap::new(),
            moves => moves?,
        };
        for name in topics.iter().map(|it| &it.name) {
            let mut configs = admin.describe_configs(&ConfigResource::Topic(name.clone())).await?;
            let min_isr = configs
                .iter()
                .find(|it| it.name == "min.insync.replicas")
                .and_then(|it| it.value.as_ref()?.parse().ok());
            configs.retain(|it| it.config_source != SOURCE_DEFAULT);
            configs.sort_by(|a, b| a.name.cmp(&b.name));
            let topic = admin.describe_topic_partitions(name).await?;
            let move_of = |it: &Partition| {
                moves.get(&TopicPartition { topic: name.clone(), partition: it.partition_index })
            };
            let factor = |it: &Partition| {
                move_of(it).map_or(it.replica_nodes.len(), |own| own.original_replicas().count())
            };
            if *self == Self::default() || self.topics_with_overrides && !configs.is_empty() {
                let configs = configs
                    .iter()
                    .map(|it| format!("{}={}", it.name, it.value.as_deref().unwrap_or("null")));
                context.line(format_args!(
                    "Topic: {name}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}",
                    topic.topic_id, topic.partitions.len(), topic.partitions.first().map_or(0, factor), printable(&join(configs, ","))))?;
            }
            for partition in topic
                .partitions
                .iter()
                .filter(|it| self.shows(it, factor(it), min_isr.unwrap_or(1)))
            {
                context.line(format_args!(
                    "\tTopic: {name}\t{}",
                    partition_fields(partition, move_of(partition))
                ))?;
            }
        }
        Ok(())
    }

    fn shows(&self, partition: &Partition, replication_factor: usize, min_isr: usize) -> bool {
        let (isr, is_offline) = (partition.isr_nodes.len(), partition.leader_id.0 < 0);
        *self == Self::default()
            || self.under_replicated_partitions && isr < replication_factor
            || self.unavailable_partitions && is_offline
            || self.under_min_isr_partitions && (is_offline || isr < min_isr)
            || self.at_min_isr_partitions && isr == min_isr
    }
}

fn partition_fields(partition: &Partition, moving: Option<&PartitionReassignment>) -> String {
    let leader =
        if partition.leader_id.0 < 0 { "none".to_owned() } else { partition.leader_id.to_string() };
    let lists = [
        ("Replicas", Some(&partition.replica_nodes)),
        ("Isr", Some(&partition.isr_nodes)),
        ("Adding Replicas", moving.map(|it| &it.adding_replicas)),
        ("Removing Replicas", moving.map(|it| &it.removing_replicas)),
        ("Elr", partition.eligible_leader_replicas.as_ref()),
        ("LastKnownElr", partition.last_known_elr.as_ref()),
    ];
    let lists =
        lists.into_iter().filter_map(|(name, ids)| Some(format!("{name}: {}", join(ids?, ","))));
    format!("Partition: {}\tLeader: {leader}\t{}", partition.partition_index, join(lists, "\t"))
}
