//! `ottla cluster recovery`: the state of a disaster recovery, and the steps that complete it.

use std::time::Duration;

use clap::{Args, Subcommand};
use client::{Admin, Cluster};
use controller::disaster_recovery::generation::{ManageRecoveryRequest, ManageRecoveryResponse};
use metadata::generation::KeptTopic;
use protocol::{BrokerId, ErrorCode, TopicId};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::counted;
use crate::{
    Context, Error,
    best_effort::BestEffort,
    connect::Connect,
    output::{Output, Table, ids_cell, ignore_broken_pipe},
    printable::printable,
    record_count::{RecordCount, count_all},
    time::rfc3339,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster recovery
  ottla cluster recovery give-up 2 3
  ottla cluster recovery take-over
  ottla cluster recovery adopt orders
  ottla cluster recovery discard scratch
  ottla cluster recovery finish";

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How long `adopt` waits for the brokers to take the kept logs into service.
const ADOPTION_WAIT_MAX: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub(super) struct Recovery {
    #[command(subcommand)]
    step: Option<Step>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Common {
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Subcommand)]
enum Step {
    /// Elect leaders without these brokers. Records that only they have are lost.
    #[command(after_help = "Examples:\n  ottla cluster recovery give-up 2 3")]
    GiveUp {
        /// The `node.id` of each broker.
        #[arg(value_name = "ID", required = true)]
        ids: Vec<i32>,
        /// Only say what would be lost.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        common: Common,
    },
    /// Resume tiering before `finish`. The original cluster must be gone for good.
    #[command(after_help = "Examples:\n  ottla cluster recovery take-over")]
    TakeOver {
        #[command(flatten)]
        common: Common,
    },
    /// Add a topic that the recovered metadata lacks, from its kept logs.
    #[command(after_help = "Examples:\n  ottla cluster recovery adopt orders")]
    Adopt {
        /// The topic's name or id.
        #[arg(value_name = "TOPIC")]
        topic: String,
        /// Delete the topic that has this name now, with its records.
        #[arg(long)]
        replace: bool,
        /// Only count the records that --replace would delete.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        common: Common,
    },
    /// Delete the kept logs of a topic.
    #[command(after_help = "Examples:\n  ottla cluster recovery discard scratch")]
    Discard {
        /// The topic's name or id.
        #[arg(value_name = "TOPIC")]
        topic: String,
        /// Only count the records that would be deleted.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        common: Common,
    },
    /// Resume tiering, retention, compaction and automatic balancing. Check the topics' settings first.
    #[command(after_help = "Examples:\n  ottla cluster recovery finish")]
    Finish {
        #[command(flatten)]
        common: Common,
    },
}

#[derive(Serialize)]
struct RecoveryView {
    generation: i32,
    generation_id: Option<String>,
    recovered_at: Option<String>,
    /// Whether retention, compaction and automatic balancing are suspended.
    open: bool,
    /// Whether the cluster writes nothing to its object store, if it has one.
    awaits_takeover: bool,
    awaited_brokers: Vec<i32>,
    lost_brokers: Vec<i32>,
    waiting_partition_count: i32,
    waiting_partitions: Vec<WaitingView>,
    kept_topics: Vec<KeptView>,
    /// The names that no new topic may take.
    reserved_names: Vec<String>,
    /// The records that the subcommand gives up, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    records: Option<RecordCount>,
}

/// The records that a step gives up.
struct Loss {
    records: RecordCount,
    /// Where they are, worded to follow their number.
    place: String,
}

#[derive(Serialize)]
struct WaitingView {
    topic: String,
    partition: i32,
    reason: String,
}

#[derive(Serialize)]
struct KeptView {
    topic: String,
    topic_id: String,
    state: &'static str,
    partitions: i32,
    brokers: Vec<i32>,
    end_offsets: i64,
}

impl Recovery {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let mut request = ManageRecoveryRequest::default();
        let (Common { connect, output }, is_dry_run) = match self.step {
            None => (self.common, false),
            Some(Step::GiveUp { ids, dry_run, common }) => {
                request.lost_brokers = ids.into_iter().map(BrokerId).collect();
                (common, dry_run)
            }
            Some(Step::Adopt { topic, replace, dry_run, common }) => {
                (request.adopt, request.replace) = (Some(topic), replace);
                (common, dry_run)
            }
            Some(Step::Discard { topic, dry_run, common }) => {
                request.discard = Some(topic);
                (common, dry_run)
            }
            Some(Step::TakeOver { common }) => {
                request.take_over = true;
                (common, false)
            }
            Some(Step::Finish { common }) => {
                request.finish = true;
                (common, false)
            }
        };

        connect.announce(&mut context);
        let step = Box::pin(take_step(&connect, &request, is_dry_run));
        let (response, loss) = connect.within(step).await?;

        if let Some(Loss { records, place }) = &loss {
            let verb = if is_dry_run { "would lose" } else { "loses" };
            context.warn(format!("the cluster {verb} {records} {place}"));
        }
        if is_dry_run {
            context.note("this is a dry run; nothing was changed");
        }

        let adopted = request.adopt.as_deref().filter(|_| !is_dry_run);
        let view = RecoveryView::of(&response, adopted, loss.map(|loss| loss.records));
        ignore_broken_pipe(output.print_text(&mut *context.output, &view, RecoveryView::text))
    }
}

/// Counts the loss by the request and, unless this is a dry run, sends it. Returns the resulting state.
async fn take_step(
    connect: &Connect,
    request: &ManageRecoveryRequest,
    is_dry_run: bool,
) -> Result<(ManageRecoveryResponse, Option<Loss>), Error> {
    let cluster = connect.cluster(false).await?;
    let describe = ManageRecoveryRequest::default();

    let mut loss = None;
    if is_dry_run
        || request.replace
        || request.discard.is_some()
        || !request.lost_brokers.is_empty()
    {
        let before = send(&cluster, &describe).await?;
        loss = count_loss(&cluster, request, &before, connect.timeout.limit()).await?;
        if is_dry_run {
            check_dry_run(request, &before)?;
            return Ok((before, loss));
        }
    }

    // The brokers report the adopted logs as kept until they have seen the adoption.
    let mut response = send(&cluster, request).await?;
    let deadline = Instant::now() + ADOPTION_WAIT_MAX;
    while let Some(topic) = &request.adopt
        && response.kept_topics.iter().any(|kept| is_being_adopted(kept, topic))
        && Instant::now() < deadline
    {
        sleep(RETRY_PAUSE).await;
        // The adoption has succeeded, whatever becomes of this request.
        let Ok(later) = send(&cluster, &describe).await else { break };
        response = later;
    }
    Ok((response, loss))
}

/// Whether `topic` is the name or the id of the kept logs' topic.
fn is_named(kept: &KeptTopic, topic: &str) -> bool {
    kept.name.as_str() == topic || kept.topic_id.to_string() == topic
}

fn is_being_adopted(kept: &KeptTopic, adopted: &str) -> bool {
    is_named(kept, adopted) && kept.current_id == kept.topic_id
}

/// Fails if the request names a topic that the recovery does not know.
fn check_dry_run(
    request: &ManageRecoveryRequest,
    state: &ManageRecoveryResponse,
) -> Result<(), Error> {
    let Some(topic) = request.adopt.as_ref().or(request.discard.as_ref()) else { return Ok(()) };
    let is_reserved = state.recovery.reserved_names.iter().any(|name| name.as_str() == topic);
    if state.kept_topics.iter().any(|kept| is_named(kept, topic))
        || (is_reserved && request.discard.is_some())
    {
        return Ok(());
    }

    let message = format!("no broker has reported kept logs of topic {}", printable(topic));
    Err(Error::NotFound(message).with_tip("`ottla cluster recovery` lists the kept logs"))
}

/// The records that the request gives up in this state. `limit` is the command's timeout.
async fn count_loss(
    cluster: &Cluster,
    request: &ManageRecoveryRequest,
    state: &ManageRecoveryResponse,
    limit: Duration,
) -> Result<Option<Loss>, Error> {
    let find = |topic: Option<&str>| {
        let topic = topic?;
        state.kept_topics.iter().find(|kept| is_named(kept, topic))
    };

    if let Some(kept) = find(request.discard.as_deref()) {
        // The reports have the logs' ends, but not their starts.
        let records = RecordCount::exact(kept.end_offsets).at_most();
        let place = format!("in the kept logs of topic {}", printable(kept.name.as_str()));
        return Ok(Some(Loss { records, place }));
    }

    if let Some(kept) = find(request.adopt.as_deref())
        && request.replace
        && ![TopicId::ZERO, kept.topic_id].contains(&kept.current_id)
    {
        let replaced = Admin::new(cluster.clone()).describe_topic(&kept.name).await?;
        let counts = count_all(&BestEffort::new(cluster.clone(), limit), &[replaced]).await;
        let place = format!("of the replaced topic {}", printable(kept.name.as_str()));
        return Ok(Some(Loss { records: counts.into_values().sum(), place }));
    }

    // A lost broker's logs cannot be read.
    let waiting = usize::try_from(state.waiting_partition_count).unwrap_or(0);
    let is_loss_possible = !request.lost_brokers.is_empty() && waiting > 0;
    Ok(is_loss_possible.then(|| Loss {
        records: RecordCount::unknown(waiting),
        place: format!(
            "that only the lost brokers have, in up to {}",
            counted(waiting, "partition")
        ),
    }))
}

/// Sends ManageRecovery, and retries while no controller is active.
async fn send(
    cluster: &Cluster,
    request: &ManageRecoveryRequest,
) -> Result<ManageRecoveryResponse, Error> {
    let deadline = Instant::now() + cluster.options().retry_for;
    loop {
        let response = cluster.any().await?.call(request).await.map_err(explain)?;
        match response.error_code {
            ErrorCode::None => return Ok(response),
            ErrorCode::NotController if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            code => {
                let message = response.error_message.map(|text| printable(&text).into());
                return Err(
                    client::Error::Answer { subject: "recovery".into(), code, message }.into()
                );
            }
        }
    }
}

/// Adds a tip to the error of a server without the APIs of disaster recovery.
pub(super) fn explain(error: client::Error) -> Error {
    match error {
        client::Error::UnsupportedVersion { .. } => Error::from(error)
            .with_tip("this may be another Kafka implementation, or an older version of Ottla"),
        error => error.into(),
    }
}

impl RecoveryView {
    /// `adopted` is the topic that this command has adopted.
    fn of(
        response: &ManageRecoveryResponse,
        adopted: Option<&str>,
        records: Option<RecordCount>,
    ) -> Self {
        let recovery = &response.recovery;
        let is_recovered = recovery.generation.is_recovered();
        let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();

        let kept = |kept: &KeptTopic| KeptView {
            topic: kept.name.to_string(),
            topic_id: kept.topic_id.to_string(),
            state: match kept.current_id {
                TopicId::ZERO => "unknown topic",
                _ if adopted.is_some_and(|topic| is_being_adopted(kept, topic)) => "being adopted",
                id if id == kept.topic_id => "not a replica",
                _ => "name in use",
            },
            partitions: kept.partitions,
            brokers: ids(&kept.brokers),
            end_offsets: kept.end_offsets,
        };
        let waiting = response.waiting_partitions.iter().map(|waiting| WaitingView {
            topic: waiting.topic.to_string(),
            partition: waiting.partition.0,
            reason: waiting.reason.clone(),
        });

        Self {
            generation: recovery.generation.number,
            generation_id: is_recovered.then(|| recovery.generation.id.to_string()),
            recovered_at: is_recovered.then(|| rfc3339(recovery.recovered_at.0)),
            open: recovery.is_open,
            awaits_takeover: recovery.is_open && !recovery.has_store,
            awaited_brokers: ids(&response.awaited_brokers),
            lost_brokers: ids(&recovery.lost_brokers),
            waiting_partition_count: response.waiting_partition_count,
            waiting_partitions: waiting.collect(),
            kept_topics: response.kept_topics.iter().map(kept).collect(),
            reserved_names: recovery.reserved_names.iter().map(ToString::to_string).collect(),
            records,
        }
    }

    fn text(&self) -> String {
        let Some(at) = &self.recovered_at else {
            return "quorum generation 0: the quorum was never recovered\n".to_owned();
        };
        let mut text = format!("quorum generation {}, recovered at {at}\n", self.generation);
        text += match self.open {
            true => "retention, compaction and automatic balancing are suspended until `finish`\n",
            false => "the recovery is finished\n",
        };
        if self.awaits_takeover {
            text += "writes to remote storage are suspended until `take-over` or `finish`\n";
        }
        text += &format!(
            "brokers that have not reported their logs: {}\nbrokers declared lost: {}\n\
             partitions that wait for a leader: {}\n",
            ids_cell(&self.awaited_brokers),
            ids_cell(&self.lost_brokers),
            self.waiting_partition_count
        );

        if !self.waiting_partitions.is_empty() && self.awaited_brokers.is_empty() {
            let mut table = Table::new(["PARTITION", "REASON"]);
            for WaitingView { topic, partition, reason } in &self.waiting_partitions {
                table.row([format!("{}-{partition}", printable(topic)), printable(reason)]);
            }
            text += &format!("\n{table}");
        }

        if !self.kept_topics.is_empty() {
            let mut table = Table::new([
                "KEPT LOGS OF",
                "TOPIC ID",
                "STATE",
                "PARTITIONS",
                "END OFFSETS",
                "BROKERS",
            ]);
            for kept in &self.kept_topics {
                table.row([
                    printable(&kept.topic),
                    kept.topic_id.clone(),
                    kept.state.to_owned(),
                    kept.partitions.to_string(),
                    kept.end_offsets.to_string(),
                    ids_cell(&kept.brokers),
                ]);
            }
            text += &format!("\n{table}");
        }

        let is_listed = |name: &&String| self.kept_topics.iter().any(|kept| kept.topic == **name);
        for name in self.reserved_names.iter().filter(|name| !is_listed(name)) {
            text += &format!(
                "the name {} is reserved, but no broker reports its logs\n",
                printable(name)
            );
        }
        text
    }
}
