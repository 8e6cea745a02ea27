//! `ottla topic reassign`: moves partitions to other brokers, or changes their replication factor.

pub(crate) mod file;
pub(crate) mod replication_factor;

use std::{collections::BTreeMap, io::BufWriter, path::PathBuf, sync::Arc};

use clap::{ArgGroup, Args};
use client::{
    Admin,
    admin::{PartitionReassignment, ReassignmentOptions, ReassignmentTargets},
    metadata_cache::Topic,
};
use metadata::{ClusterImage, MetadataRecord};
use protocol::{BrokerId, ErrorCode, TopicName, TopicPartition};
use serde::Serialize;

use self::replication_factor::{Candidate, Chooser};
use super::partition_list::PartitionList;
use crate::{
    Context, Error,
    advice::describe_topic,
    cluster::MetadataSource,
    connect::Connect,
    output::{Output, Table, ids_cell, ignore_broken_pipe},
    printable::printable,
    reassignments::{self, PARTITIONS_PER_REQUEST_MAX, numbers},
};

const EXAMPLES: &str = "\
Examples:
  ottla topic reassign orders --partition 3 --replicas 4,2,3 --wait
  ottla topic reassign orders --replication-factor 3 --dry-run
  ottla topic reassign --file reassignment.json

If one partition is refused, none moves. `ottla cluster reassignments` shows the progress, and
cancels. `ottla cluster rebalance` chooses the brokers for you.";

/// How many refused partitions an error names.
const REFUSALS_SHOWN_MAX: usize = 5;

/// The replicas of each partition, with the preferred leader first.
pub(crate) type Targets = BTreeMap<TopicPartition, Vec<BrokerId>>;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group(ArgGroup::new("target").required(true).args(["replicas", "replication_factor", "file"])))]
pub(super) struct Reassign {
    /// The topic.
    #[arg(value_name = "TOPIC", required_unless_present_any = ["named", "file"])]
    #[arg(conflicts_with_all = ["named", "file"])]
    topic: Option<String>,
    /// The topic, as a flag.
    #[arg(short = 't', long = "topic", value_name = "TOPIC", conflicts_with = "file")]
    named: Option<String>,
    /// Only these partitions, such as 3 or 0,4-7 [default: all].
    #[arg(long = "partition", short, value_name = "LIST", conflicts_with = "file")]
    partitions: Vec<PartitionList>,
    /// The new replicas, with the preferred leader first.
    #[arg(long, value_name = "ID,..", value_delimiter = ',')]
    replicas: Vec<i32>,
    /// Add or remove replicas to reach this number, spread over the racks.
    #[arg(long, short = 'r', value_name = "COUNT")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// A JSON file in the format of kafka-reassign-partitions.sh.
    #[arg(long, value_name = "FILE", alias = "reassignment-json-file")]
    file: Option<PathBuf>,
    /// Show the new replicas, and change nothing.
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Wait until the partitions have moved. Only an explicit --timeout limits that.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Move {
    #[serde(skip)]
    at: TopicPartition,
    topic: String,
    partition: i32,
    /// The replicas before the command, or the target of the reassignment that was in progress.
    from: Vec<i32>,
    to: Vec<i32>,
    state: &'static str,
}

const UNCHANGED: &str = "unchanged";
const PLANNED: &str = "planned";
const MOVING: &str = "moving";
const COMPLETED: &str = "completed";
/// The reassignment was cancelled, got another target, or lost its topic.
const SUPERSEDED: &str = "superseded";

/// The state of the cluster that the targets are checked against.
struct Snapshot {
    topics: BTreeMap<TopicName, Arc<Topic>>,
    moving: BTreeMap<TopicPartition, PartitionReassignment>,
}

impl Snapshot {
    async fn read(admin: &Admin) -> Result<Self, Error> {
        let moving = admin.list_partition_reassignments(None).await?;
        let topics = admin.list_topics().await?;
        Ok(Self { topics: topics.into_iter().map(|it| (it.name.clone(), it)).collect(), moving })
    }

    /// A partition's replicas, or their target if it is moving.
    fn replicas(&self, at: &TopicPartition) -> Option<Vec<BrokerId>> {
        let partition = self.topics.get(&at.topic)?.partitions.get(&at.partition)?;
        let target = self.moving.get(at).map(|moving| moving.target_replicas().collect());
        Some(target.unwrap_or_else(|| partition.replicas.clone()))
    }
}

impl Reassign {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let from_file = self.file.as_deref().map(file::read).transpose()?;
        let (admin, mut moves) = self.connect.within(self.start(from_file, &mut context)).await?;
        let started = moves.iter().filter(|it| it.state == MOVING).map(|it| it.at.clone());
        let started: Vec<_> = started.collect();
        if !started.is_empty() {
            if self.wait {
                reassignments::wait(&admin, &started, &self.connect, &mut context).await?;
            }
            self.connect.within(update_states(&admin, &mut moves, self.wait)).await?;
        }
        let out = &mut BufWriter::new(&mut *context.output);
        ignore_broken_pipe(self.output.print(out, &moves, |moves| table(moves)))?;
        match moves.iter().filter(|it| it.state == SUPERSEDED).count() {
            0 => Ok(()),
            count => Err(Error::Cluster(format!(
                "{count} of the reassignments were cancelled or given another target meanwhile"
            ))),
        }
    }

    /// Finds the targets and, unless this is a dry run, sends them.
    async fn start(
        &self,
        from_file: Option<file::Plan>,
        context: &mut Context,
    ) -> Result<(Admin, Vec<Move>), Error> {
        let source = MetadataSource::find(&self.connect, self.connect.timeout.limit() / 2).await?;
        let admin = Admin::new(source.cluster.clone());
        let snapshot = Snapshot::read(&admin).await?;
        let brokers = candidates(&source).await;
        let targets = match &from_file {
            Some(plan) => plan.targets.clone(),
            None => self.targets(&admin, &snapshot, &brokers).await?,
        };

        let (mut moves, mut changes, mut on_fewer_racks) =
            (Vec::new(), ReassignmentTargets::new(), 0);
        for (at, to) in targets {
            let name = printable(&at.to_string());
            let from = snapshot.replicas(&at);
            let from =
                from.ok_or_else(|| Error::NotFound(format!("there is no partition {name}")))?;
            if let Some(reason) = obstacle(&to, &from, snapshot.moving.get(&at), &brokers) {
                return Err(Error::Usage(format!("nothing was moved: {name}: {reason}")));
            }
            let racks = |ids: &[BrokerId]| replication_factor::rack_count(&brokers, ids);
            on_fewer_racks += usize::from(racks(&to) < racks(&from).min(to.len()));
            let state = match from == to && !snapshot.moving.contains_key(&at) {
                true => UNCHANGED,
                false if self.dry_run => PLANNED,
                false => MOVING,
            };
            let (topic, partition) = (at.topic.to_string(), at.partition.0);
            moves.push(Move {
                at: at.clone(),
                topic,
                partition,
                from: numbers(&from),
                to: numbers(&to),
                state,
            });
            changes.extend((state == MOVING).then_some((at, Some(to))));
        }
        if let Some(plan) = &from_file
            && let count @ 1.. = plan.check_log_dirs(&admin).await?
        {
            context.warn(format!(
                "the brokers choose the log directories of {count} new replicas, although the file \
                 names them; `ottla cluster log-dirs move` moves a replica afterwards"
            ));
        }
        if on_fewer_racks > 0 {
            context.warn(format!(
                "{on_fewer_racks} of the targets span fewer racks than their partitions do now"
            ));
        }
        if !changes.is_empty() {
            send(&admin, &changes, ReassignmentOptions::default()).await?;
        }
        Ok((admin, moves))
    }

    /// The targets of the selected partitions, from `--replicas` or `--replication-factor`.
    async fn targets(
        &self,
        admin: &Admin,
        snapshot: &Snapshot,
        brokers: &BTreeMap<BrokerId, Candidate>,
    ) -> Result<Targets, Error> {
        let name = self.topic.as_ref().or(self.named.as_ref()).expect("clap requires a topic");
        let topic = describe_topic(admin, &name.as_str().into()).await?;
        let selected = PartitionList::union(&self.partitions);
        let last = topic.partitions.keys().last().map_or(0, |index| index.0);
        if let Some(missing) =
            selected.as_ref().and_then(PartitionList::last).filter(|it| *it > last)
        {
            return Err(Error::NotFound(format!(
                "topic {} has no partition {missing}",
                topic.name
            ))
            .with_tip(format!("its partitions are 0 to {last}")));
        }
        let all = snapshot.topics.values().flat_map(|topic| topic.partitions.values());
        let mut chooser = Chooser::new(brokers, all.flat_map(|it| it.replicas.iter().copied()));
        let mut targets = Targets::new();
        for (index, partition) in &topic.partitions {
            if selected.as_ref().is_some_and(|selected| !selected.contains(index.0)) {
                continue;
            }
            let at = TopicPartition { topic: topic.name.clone(), partition: *index };
            let target = match self.replication_factor {
                None => self.replicas.iter().copied().map(BrokerId).collect(),
                Some(count) => {
                    let current =
                        snapshot.replicas(&at).unwrap_or_else(|| partition.replicas.clone());
                    chooser.resize(current, &partition.isr, count.into()).map_err(|possible| {
                        Error::Usage(format!(
                            "nothing was moved: {at} cannot have {count} replicas: only {possible} \
                             brokers have it or are up and not cordoned"
                        ))
                    })?
                }
            };
            targets.insert(at, target);
        }
        Ok(targets)
    }
}

/// The registered brokers. Only Ottla's own API shows which are cordoned or shutting down.
async fn candidates(source: &MetadataSource) -> BTreeMap<BrokerId, Candidate> {
    let described = source.describe_metadata(Some(Vec::new())).await;
    let mut image = ClusterImage::default();
    for record in described.map(|described| described.records).unwrap_or_default() {
        if matches!(record, MetadataRecord::RegisterBroker(_) | MetadataRecord::Config(_)) {
            image.replay(&record);
        }
    }
    let candidates = source.described.brokers.iter().map(|broker| {
        let id = broker.broker_id;
        let obstacle = match image.brokers().get(id) {
            _ if broker.is_fenced => Some("is fenced"),
            Some(registered) if registered.in_controlled_shutdown => Some("is shutting down"),
            _ => image.is_cordoned(id).then_some("is cordoned"),
        };
        (id, Candidate { rack: broker.rack.clone(), obstacle })
    });
    candidates.collect()
}

/// Why a target is invalid. The controller checks this too, but not in a dry run, and Apache Kafka
/// would move the other partitions.
fn obstacle(
    target: &[BrokerId],
    current: &[BrokerId],
    moving: Option<&PartitionReassignment>,
    brokers: &BTreeMap<BrokerId, Candidate>,
) -> Option<String> {
    if target.is_empty() {
        return Some("the list of replicas is empty".to_owned());
    }
    let current = moving.map_or(current, |moving| &moving.replicas);
    target.iter().enumerate().find_map(|(position, id)| {
        let reason = match brokers.get(id) {
            _ if target[..position].contains(id) => "is listed more than once",
            _ if current.contains(id) => return None,
            None => "is not registered",
            Some(broker) => broker.obstacle?,
        };
        Some(format!("broker {id} {reason}"))
    })
}

/// Starts all the reassignments, or none if one is refused.
pub(crate) async fn send(
    admin: &Admin,
    changes: &ReassignmentTargets,
    options: ReassignmentOptions,
) -> Result<(), Error> {
    if changes.len() > PARTITIONS_PER_REQUEST_MAX {
        let message =
            format!("at most {PARTITIONS_PER_REQUEST_MAX} partitions move with one command");
        return Err(
            Error::Usage(message).with_tip("select fewer with --partition, or split the file")
        );
    }

    let options = options.atomic(true);
    let results = admin.alter_partition_reassignments(changes, options).await?;
    let errors = results.values().filter_map(|result| result.as_ref().err());
    let refusals: Vec<_> =
        errors.filter(|error| error.code() != Some(ErrorCode::OperationNotAttempted)).collect();
    if refusals.is_empty() {
        return Ok(());
    }
    let shown = refusals.iter().take(REFUSALS_SHOWN_MAX).map(|error| printable(&error.to_string()));
    let mut reasons = shown.collect::<Vec<_>>().join("; ");
    if let Some(more @ 1..) = refusals.len().checked_sub(REFUSALS_SHOWN_MAX) {
        reasons.push_str(&format!("; and {more} more"));
    }
    Err(Error::Cluster(match results.values().filter(|result| result.is_ok()).count() {
        0 => format!("nothing was moved: {reasons}"),
        started => {
            format!("{started} partitions are moving, and the others were refused: {reasons}")
        }
    }))
}

/// Finds the started moves that have ended. A broker's metadata may show the end later than the
/// controller, so a move counts as superseded only after a wait, and after a few more readings.
async fn update_states(admin: &Admin, moves: &mut [Move], has_waited: bool) -> Result<(), Error> {
    const READINGS_MAX: usize = 10;
    const READING_PAUSE: std::time::Duration = std::time::Duration::from_millis(200);
    for _ in 0..READINGS_MAX {
        let snapshot = Snapshot::read(admin).await?;
        for it in moves.iter_mut().filter(|it| [MOVING, SUPERSEDED].contains(&it.state)) {
            let has_target = snapshot.replicas(&it.at).is_some_and(|now| numbers(&now) == it.to);
            it.state = match has_target && !snapshot.moving.contains_key(&it.at) {
                true => COMPLETED,
                false if has_waited => SUPERSEDED,
                false => MOVING,
            };
        }
        if moves.iter().all(|it| it.state != SUPERSEDED) {
            break;
        }
        tokio::time::sleep(READING_PAUSE).await;
    }
    Ok(())
}

fn table(moves: &[Move]) -> Table {
    let mut table = Table::new(["PARTITION", "FROM", "TO", "STATE"]);
    for it in moves {
        let name = printable(&it.at.to_string());
        table.row([name, ids_cell(&it.from), ids_cell(&it.to), it.state.to_owned()]);
    }
    table
}
