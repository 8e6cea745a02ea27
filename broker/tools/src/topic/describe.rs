//! `ottla topic describe`.

use std::{collections::BTreeMap, sync::Arc};

use clap::Args;
use client::{
    Admin, Cluster,
    admin::{ConfigResource, PartitionReassignment},
    cluster::Pool,
    metadata_cache::{Partition, Topic as Described},
};
use futures_util::future::join;
use indicatif::BinaryBytes;
use protocol::{
    PartitionIndex, TopicName, TopicPartition,
    api::{
        describe_configs::SOURCE_TOPIC,
        list_offsets::{EARLIEST, LATEST},
    },
};
use serde::Serialize;
use tokio::time::Instant;

use super::tiering::{self, Tiering};
use crate::{
    Context, Error,
    advice::describe_topic,
    best_effort::{BestEffort, Leaders},
    config::change::TOPICS_PER_REQUEST,
    connect::Connect,
    mirror,
    output::{Output, Table, ids_cell, optional_cell},
    printable,
    reassignments::{Reassignments, numbers},
    topic_pattern::TopicPattern,
};

const EXAMPLES: &str = "\
Examples:
  ottla topic describe orders
  ottla topic describe --pattern 'orders-.*'
  ottla topic describe -o json

START and END are offsets, and SIZE is that of the leader's replica on its disk. A dash stands for
an unknown value: the leader did not respond or, for SIZE, the user lacks Describe on the cluster.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Describe {
    /// The topics [default: all].
    #[arg(value_name = "TOPIC", conflicts_with = "pattern")]
    topics: Vec<String>,
    /// The topics, as a comma-separated flag.
    #[arg(
        short = 't',
        long = "topic",
        value_name = "TOPIC",
        value_delimiter = ',',
        conflicts_with_all = ["topics", "pattern"]
    )]
    named: Vec<String>,
    #[command(flatten)]
    pattern: TopicPattern,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// A topic, as printed.
#[derive(Serialize)]
struct TopicView {
    topic: String,
    id: Option<String>,
    partitions: Vec<PartitionView>,
    /// The topic-level overrides. All other keys have the cluster's defaults.
    configs: BTreeMap<String, Option<String>>,
    /// The mirror that copies the topic, while it is read-only.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<String>,
}

#[derive(Serialize)]
struct PartitionView {
    partition: i32,
    leader: Option<i32>,
    leader_epoch: i32,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    offline_replicas: Vec<i32>,
    start_offset: Option<i64>,
    /// The high watermark.
    end_offset: Option<i64>,
    /// The size of the leader's replica on its disk.
    size_bytes: Option<u64>,
    /// Only during a reassignment.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    adding_replicas: Vec<i32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    removing_replicas: Vec<i32>,
    /// Only for a tiered partition whose leader has responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    tiering: Option<Tiering>,
}

impl Describe {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let described = self.describe_topics(&Admin::new(cluster.clone())).await?;
        let brokers = BestEffort::new(cluster.clone(), self.connect.timeout.limit());
        let leaders = Leaders::of(&described);
        let logs = async {
            let (ends, sizes) =
                (brokers.offsets(&leaders, LATEST).await, brokers.sizes(&leaders).await);
            // Last, because a tiered partition's start offset may wait for the object store.
            (brokers.offsets(&leaders, EARLIEST).await, ends, sizes)
        };
        let (view, (starts, ends, sizes)) =
            join(self.view(cluster, &described, &mut context), logs).await;
        let mut view = view?;
        for topic in &mut view {
            let name = TopicName::from(topic.topic.as_str());
            for it in &mut topic.partitions {
                let at =
                    TopicPartition { topic: name.clone(), partition: PartitionIndex(it.partition) };
                (it.start_offset, it.end_offset) =
                    (starts.get(&at).copied(), ends.get(&at).copied());
                it.size_bytes = sizes.get(&at).map(|size| size.cast_unsigned());
            }
        }
        self.output.print_text(&mut *context.output, view.as_slice(), text)
    }

    /// The topics, without their offsets and sizes.
    async fn view(
        &self,
        cluster: Cluster,
        described: &[Arc<Described>],
        context: &mut Context,
    ) -> Result<Vec<TopicView>, Error> {
        let (admin, leaders) = (Admin::new(cluster.clone()), Pool::new(cluster));
        let resource = |topic: &Arc<Described>| ConfigResource::Topic(topic.name.clone());
        let mut view = Vec::new();
        let mut overrides_by_topic: Vec<BTreeMap<String, Option<String>>> = Vec::new();
        let mut denied_count = 0_usize;
        for topics in described.chunks(TOPICS_PER_REQUEST) {
            let resources: Vec<_> = topics.iter().map(resource).collect();
            let configs = admin.describe_resources(&resources).await?;
            for topic in topics {
                let configs = match configs[&resource(topic)].clone() {
                    Err(error) if error.is_authorization_failure() => {
                        denied_count += 1;
                        Vec::new()
                    }
                    configs => configs?,
                };
                let overrides =
                    configs.into_iter().filter(|config| config.config_source == SOURCE_TOPIC);
                overrides_by_topic
                    .push(overrides.map(|config| (config.name, config.value)).collect());
            }
        }
        if denied_count > 0 {
            context.warn(format!(
                "configurations are left out: this user lacks DescribeConfigs on {denied_count} of \
                 the topics"
            ));
        }
        // Last, because without an active controller these requests occupy the connection.
        let limit = self.connect.timeout.limit();
        let moving = Reassignments::of(&admin, described, limit / 8);
        let (moving, mirrors) = join(moving, mirror::try_describe(&admin, limit / 4)).await;
        let mut mirror_by_topic = BTreeMap::new();
        for mirror in &mirrors {
            let read_only = mirror.topics.iter().filter(|topic| !topic.is_stopped);
            mirror_by_topic.extend(read_only.map(|topic| (&topic.name, &mirror.name)));
        }
        let deadline = Instant::now() + limit / 4;
        for (topic, configs) in described.iter().zip(overrides_by_topic) {
            let mut tiered = match tiering::is_enabled(
                configs.get(tiering::ENABLE_KEY).and_then(Option::as_ref),
            ) {
                true => Box::pin(tiering::describe(&leaders, topic, deadline)).await,
                false => BTreeMap::new(),
            };
            let partitions = topic.partitions.iter().map(|(index, partition)| {
                let moving = moving.get(&topic.name, *index, &partition.replicas);
                PartitionView::of(*index, partition, moving, tiered.remove(index))
            });
            view.push(TopicView {
                topic: topic.name.to_string(),
                id: topic.id.map(|id| id.to_string()),
                partitions: partitions.collect(),
                configs,
                mirror: mirror_by_topic.get(&topic.name).copied().cloned(),
            });
        }
        Ok(view)
    }

    async fn describe_topics(&self, admin: &Admin) -> Result<Vec<Arc<Described>>, Error> {
        let names = if self.topics.is_empty() { &self.named } else { &self.topics };
        if names.is_empty() {
            return self.pattern.select(admin.list_topics().await?);
        }
        let mut described = Vec::new();
        for name in names {
            let name = TopicName::from(name.as_str());
            described.push(describe_topic(admin, &name).await?);
        }
        Ok(described)
    }
}

fn text(topics: &[TopicView]) -> String {
    let tiered = topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.filter_map(|it| Some((topic.topic.as_str(), it.partition, it.tiering.as_ref()?)))
    });
    let tiered = tiering::table(tiered).map(|table| format!("\n{table}"));
    let mirrored = topics.iter().filter_map(|it| {
        let mirror = printable(it.mirror.as_ref()?);
        Some(format!("{} is read-only: mirror {mirror} copies it\n", it.topic))
    });
    let mirrored: String = mirrored.collect();
    let gap = if mirrored.is_empty() { "" } else { "\n" };
    format!("{}{}{gap}{mirrored}", table(topics), tiered.unwrap_or_default())
}

fn table(topics: &[TopicView]) -> Table {
    let headings = [
        "TOPIC",
        "PARTITION",
        "LEADER",
        "EPOCH",
        "REPLICAS",
        "ISR",
        "OFFLINE",
        "START",
        "END",
        "SIZE",
        "CONFIGS",
    ];
    let mut table = Table::new(headings);
    for topic in topics {
        for (index, partition) in topic.partitions.iter().enumerate() {
            let configs = if index == 0 { topic.configs() } else { String::new() };
            table.row(partition.cells(&topic.topic, configs));
        }
    }
    table
}

impl TopicView {
    fn configs(&self) -> String {
        let set = |(key, value): (&String, &Option<String>)| {
            format!("{key}={}", value.as_deref().unwrap_or("(hidden)"))
        };
        self.configs.iter().map(set).collect::<Vec<_>>().join(" ")
    }
}

impl PartitionView {
    fn of(
        index: PartitionIndex,
        partition: &Partition,
        moving: Option<&PartitionReassignment>,
        tiering: Option<Tiering>,
    ) -> Self {
        Self {
            partition: index.0,
            leader: partition.leader.map(|id| id.0),
            leader_epoch: partition.leader_epoch.0,
            replicas: numbers(&partition.replicas),
            isr: numbers(&partition.isr),
            offline_replicas: numbers(&partition.offline_replicas),
            start_offset: None,
            end_offset: None,
            size_bytes: None,
            adding_replicas: moving.map(|it| numbers(&it.adding_replicas)).unwrap_or_default(),
            removing_replicas: moving.map(|it| numbers(&it.removing_replicas)).unwrap_or_default(),
            tiering,
        }
    }

    /// The replicas, with `+` before an adding one and `-` before a removing one.
    fn replicas_cell(&self) -> String {
        let marked = self.replicas.iter().map(|id| match id {
            _ if self.removing_replicas.contains(id) => format!("-{id}"),
            _ if self.adding_replicas.contains(id) => format!("+{id}"),
            _ => id.to_string(),
        });
        marked.collect::<Vec<_>>().join(",")
    }

    fn cells(&self, topic: &str, configs: String) -> [String; 11] {
        [
            topic.to_owned(),
            self.partition.to_string(),
            self.leader.map_or_else(|| "none".to_owned(), |id| id.to_string()),
            self.leader_epoch.to_string(),
            self.replicas_cell(),
            ids_cell(&self.isr),
            ids_cell(&self.offline_replicas),
            optional_cell(self.start_offset),
            optional_cell(self.end_offset),
            optional_cell(self.size_bytes.map(BinaryBytes)),
            configs,
        ]
    }
}
