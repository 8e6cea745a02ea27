//! `ottla cluster reassignments`: lists, awaits or cancels the reassignments in progress.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::BufWriter,
    time::Duration,
};

use clap::Args;
use client::{Admin, Cluster, admin::PartitionReassignment, metadata_cache::Broker};
use controller::join::join_all;
use protocol::{
    BrokerId, ErrorCode, TopicName, TopicPartition,
    api::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest},
};
use serde::Serialize;
use tokio::time::timeout;

use crate::{
    Context, Error,
    advice::describe_topic,
    connect::Connect,
    diagnosis::connect_to,
    outcomes::Outcomes,
    output::{Output, Table, ids_cell, ignore_broken_pipe, optional_cell},
    printable::printable,
    reassignments::{self, numbers, wait},
    topic::partition_list::PartitionList,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster reassignments
  ottla cluster reassignments --wait
  ottla cluster reassignments orders --partition 3 --cancel

A cancellation restores the original replicas, and deletes the new ones.";

/// How long a broker may take to report the sizes of its replicas.
const SIZES_TIME_MAX: Duration = Duration::from_secs(3);

type Moving = BTreeMap<TopicPartition, PartitionReassignment>;

/// The size of each replica whose broker reported it.
type Sizes = BTreeMap<(TopicPartition, BrokerId), i64>;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Reassignments {
    /// Only these topics [default: all].
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only these partitions, such as 3 or 0,4-7 [default: all].
    #[arg(long = "partition", short, value_name = "LIST", requires = "topics")]
    partitions: Vec<PartitionList>,
    /// Cancel the reassignments.
    #[arg(long, conflicts_with = "wait")]
    cancel: bool,
    /// Wait until the reassignments have ended. Only an explicit --timeout limits that.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct ReassignmentView {
    topic: String,
    partition: i32,
    /// All current replicas.
    replicas: Vec<i32>,
    target_replicas: Vec<i32>,
    adding_replicas: Vec<i32>,
    removing_replicas: Vec<i32>,
    leader: Option<i32>,
    isr: Vec<i32>,
    /// The size of the leader's log.
    size_bytes: Option<i64>,
    /// The size of the smallest adding replica.
    copied_bytes: Option<i64>,
    /// The target replicas outside the ISR.
    waiting_for: Vec<i32>,
}

impl Reassignments {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connecting = async {
            let cluster = self.connect.cluster(false).await?;
            let moving = self.list(&Admin::new(cluster.clone())).await?;
            Ok((cluster, moving))
        };
        let (cluster, mut moving) = self.connect.within(connecting).await?;
        let admin = Admin::new(cluster.clone());
        if self.cancel && !moving.is_empty() {
            let outcomes = self.connect.within(cancel(&admin, &moving)).await?;
            return outcomes.finish(context, &self.output);
        }
        while self.wait && !moving.is_empty() {
            let partitions: Vec<_> = moving.into_keys().collect();
            wait(&admin, &partitions, &self.connect, &mut context).await?;
            moving = self.connect.within(self.list(&admin)).await?;
        }
        let limit = SIZES_TIME_MAX.min(self.connect.timeout.limit() / 2);
        let views = self.connect.within(describe(&cluster, &moving, limit)).await?;
        let text = |views: &Vec<ReassignmentView>| match views.is_empty() {
            true => "no reassignment is in progress\n".to_owned(),
            false => table(views).to_string(),
        };
        let out = &mut BufWriter::new(&mut *context.output);
        ignore_broken_pipe(self.output.print_text(out, &views, text))
    }

    /// The reassignments of the selected partitions.
    async fn list(&self, admin: &Admin) -> Result<Moving, Error> {
        let topics: BTreeSet<TopicName> = self.topics.iter().map(|it| it.as_str().into()).collect();
        // A mistyped name must not look like a finished reassignment.
        for topic in &topics {
            describe_topic(admin, topic).await?;
        }
        let selected = PartitionList::union(&self.partitions);
        let mut moving = admin.list_partition_reassignments(None).await?;
        moving.retain(|at, _| {
            (topics.is_empty() || topics.contains(&at.topic))
                && selected.as_ref().is_none_or(|selected| selected.contains(at.partition.0))
        });
        Ok(moving)
    }
}

async fn cancel(admin: &Admin, moving: &Moving) -> Result<Outcomes, Error> {
    let mut outcomes = Outcomes::new("partition");
    for (at, result) in reassignments::cancel(admin, moving).await? {
        let name = printable(&at.to_string());
        match result {
            Ok(()) => outcomes.success(&at, format!("{name}: cancelled"), "cancelled"),
            Err(error) if error.code() == Some(ErrorCode::NoReassignmentInProgress) => {
                outcomes.success(&at, format!("{name}: had already ended"), "ended");
            }
            Err(error) => outcomes.failure(&at, error.into()),
        }
    }
    Ok(outcomes)
}

async fn describe(
    cluster: &Cluster,
    moving: &Moving,
    limit: Duration,
) -> Result<Vec<ReassignmentView>, Error> {
    if moving.is_empty() {
        return Ok(Vec::new());
    }
    let topics = Admin::new(cluster.clone()).list_topics().await?;
    let topics: BTreeMap<_, _> = topics.iter().map(|topic| (&topic.name, topic)).collect();
    let brokers = cluster.brokers();
    let reports = join_all(
        brokers.iter().map(|broker| timeout(limit, sizes(cluster.env(), broker, moving, limit))),
    );
    let sizes: Sizes = reports.await.into_iter().flatten().flatten().flatten().collect();
    let view = |(at, it): (&TopicPartition, &PartitionReassignment)| {
        let partition = topics.get(&at.topic).and_then(|topic| topic.partitions.get(&at.partition));
        let leader = partition.and_then(|partition| partition.leader);
        let isr = partition.map(|partition| partition.isr.as_slice()).unwrap_or_default();
        let size = |id: &BrokerId| sizes.get(&(at.clone(), *id)).copied();
        let target: Vec<_> = it.target_replicas().collect();
        let added = it.adding_replicas.iter().filter(|id| target.contains(id));
        ReassignmentView {
            topic: at.topic.to_string(),
            partition: at.partition.0,
            replicas: numbers(&it.replicas),
            target_replicas: numbers(&target),
            adding_replicas: numbers(&it.adding_replicas),
            removing_replicas: numbers(&it.removing_replicas),
            leader: leader.map(|id| id.0),
            isr: numbers(isr),
            size_bytes: leader.as_ref().and_then(size),
            // An unknown size sorts first.
            copied_bytes: added.map(size).min().flatten(),
            waiting_for: target.iter().filter(|id| !isr.contains(id)).map(|id| id.0).collect(),
        }
    };
    Ok(moving.iter().map(view).collect())
}

/// The sizes of a broker's replicas among `moving`. `None` if it has none, or does not respond.
async fn sizes(
    env: &client::Env,
    broker: &Broker,
    moving: &Moving,
    limit: Duration,
) -> Option<Sizes> {
    let mut topics: BTreeMap<TopicName, Vec<_>> = BTreeMap::new();
    for (at, _) in moving.iter().filter(|(_, it)| it.replicas.contains(&broker.id)) {
        topics.entry(at.topic.clone()).or_default().push(at.partition);
    }
    topics.first_key_value()?;
    let topics =
        topics.into_iter().map(|(topic, partitions)| DescribableLogDirTopic { topic, partitions });
    let request = DescribeLogDirsRequest { topics: Some(topics.collect()) };
    let cluster = connect_to(env, &broker.endpoint, limit).await.ok()?;
    let response = cluster.any().await.ok()?.call(&request).await.ok()?;
    let mut sizes = Sizes::new();
    for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
        for log in topic.partitions.iter().filter(|log| !log.is_future_key) {
            let at = TopicPartition { topic: topic.name.clone(), partition: log.partition_index };
            sizes.insert((at, broker.id), log.partition_size);
        }
    }
    Some(sizes)
}

fn table(views: &[ReassignmentView]) -> Table {
    let mut table =
        Table::new(["PARTITION", "TARGET", "ADDING", "REMOVING", "ISR", "COPIED", "WAITING FOR"]);
    for view in views {
        let copied = view.copied_bytes.zip(view.size_bytes).map(|(copied, size)| {
            let percent =
                copied.saturating_mul(100).checked_div(size).map_or(100, |it| it.min(100));
            format!("{percent}% of {}", indicatif::HumanBytes(size.unsigned_abs()))
        });
        table.row([
            printable(&format!("{}-{}", view.topic, view.partition)),
            ids_cell(&view.target_replicas),
            ids_cell(&view.adding_replicas),
            ids_cell(&view.removing_replicas),
            ids_cell(&view.isr),
            optional_cell(copied),
            view.leader.map_or_else(|| "a leader".to_owned(), |_| ids_cell(&view.waiting_for)),
        ]);
    }
    table
}
