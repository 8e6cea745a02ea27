//! `ottla topic undelete`: brings a deleted topic back from the trash.
//!
//! It compares the replicas' logs first, goes on after a possible loss only with `--accept-loss`, and
//! then checks that the leaders serve what the comparison has promised.

mod comparison;
mod group_offsets;
mod replacement;
mod report;

use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use client::{Admin, Cluster, admin::TransactionFilter};
use protocol::{
    PartitionIndex, TopicId, TopicName,
    api::{
        describe_trash::DescribeTrashRequest,
        manage_trash::{DESCRIBE, DeletedTopicDescription, ManageTrashRequest, UNDELETE},
    },
};
use tokio::time::{Instant, sleep, timeout};

use self::{
    comparison::{Forecast, RunningTransactions},
    report::Report,
};
use crate::{
    Context, Error,
    cluster::counted,
    connect::{Connect, TopicArgument},
    output::{Output, ids_cell, ignore_broken_pipe},
    printable::{printable, shell_word},
    time::rfc3339,
    trash::{
        RETRY_PAUSE, access_gain, manage, parse_id, require_trash,
        survey::Survey,
        verification::{self, Verification},
    },
};

const EXAMPLES: &str = "\
Examples:
  ottla topic undelete orders --dry-run
  ottla topic undelete orders
  ottla topic undelete orders --as orders-old   if the name is in use again
  ottla topic undelete orders --replace         the present topic goes to the trash

The topic returns with its records, configuration and groups' offsets. `ottla trash list` shows
the topics that can be undeleted.";

/// How long a possible loss may take to pass: brokers are still moving the logs of a fresh deletion
/// to the trash.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(3);

/// How many other deleted topics of the same name a note lists.
const NAMESAKES_SHOWN_MAX: usize = 5;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Undelete {
    #[command(flatten)]
    topic: TopicArgument,
    /// The topic's id, if several deleted topics had this name [default: the one deleted last].
    #[arg(long, value_name = "ID", value_parser = parse_id)]
    id: Option<TopicId>,
    /// Bring it back under this name.
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    /// Delete the topic that has the name now. It goes to the trash.
    #[arg(long)]
    replace: bool,
    /// Go on although records may be missing, or a transaction may be aborted wrongly.
    #[arg(long)]
    accept_loss: bool,
    /// Check and show what would come back, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// One comparison, with the facts that it rests on.
struct Comparison {
    topic: DeletedTopicDescription,
    survey: Survey,
    forecast: Forecast,
}

impl Comparison {
    /// Says what the comparison lacks, and which brokers the elections will wait for.
    fn warn(&self, context: &mut Context, name: &TopicName) {
        let Self { survey, forecast, .. } = self;
        survey.warn_of_gaps(context);
        if survey.entries.iter().any(|entry| entry.is_deleted_log() && !entry.is_verified()) {
            context
                .note("a broker has not read all of the topic's logs yet: try again to see more");
        }

        let awaited = forecast.awaited_brokers();
        if !awaited.is_empty() {
            context.warn(format_args!(
                "even with --accept-loss, partitions may stay offline until broker {} returns, or \
                 until `ottla topic elect {} --unclean` goes on without its logs",
                ids_cell(&awaited),
                shell_word(name.as_str())
            ));
        }
    }
}

impl Undelete {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let deadline = verification::deadline(&self.connect);
        let name = self.new_name.as_deref().map_or_else(|| self.topic.name(), TopicName::from);
        let start = async {
            let cluster = self.connect.cluster(false).await?;
            let topic_id = self.choose(&mut context, &cluster).await?;
            let report = self.undelete(&mut context, &cluster, topic_id, &name).await?;
            Ok::<_, Error>((cluster, topic_id, report))
        };
        let (cluster, topic_id, mut report) = self.connect.within(Box::pin(start)).await?;

        if report.executed {
            let expected_ends: BTreeMap<_, _> = (report.forecast.partitions.iter())
                .map(|it| (PartitionIndex(it.partition), it.end_offset.unwrap_or(0)))
                .collect();
            let wait = Verification::wait(
                &mut context,
                &cluster,
                &name,
                topic_id,
                &expected_ends,
                deadline,
            );
            report.verification = Some(Box::pin(wait).await);
            Box::pin(group_offsets::lower(&mut context, &cluster, &name, &report)).await;
        }

        ignore_broken_pipe(self.output.print_text(&mut *context.output, &report, Report::text))?;
        match &report.verification {
            Some(verification) => verification.result(&name),
            None if report.lossless || self.accept_loss => Ok(()),
            None => Err(refusal(&report.forecast)),
        }
    }

    /// The id of the deleted topic that the command line means.
    async fn choose(&self, context: &mut Context, cluster: &Cluster) -> Result<TopicId, Error> {
        require_trash(cluster).await?;
        let name = self.topic.name();
        let request =
            ManageTrashRequest { action: DESCRIBE, name: Some(name.clone()), ..Default::default() };
        let topics = manage(cluster, &request).await?.topics;

        let chosen = topics.iter().find(|topic| self.id.is_none_or(|id| id == topic.topic_id));
        let Some(chosen) = chosen else {
            let with_id = self.id.map(|id| format!(" with id {id}")).unwrap_or_default();
            return Err(not_in_trash(&format!("{}{with_id}", printable(name.as_str()))));
        };

        if self.id.is_none() {
            for other in topics.iter().skip(1).take(NAMESAKES_SHOWN_MAX) {
                context.note(format_args!(
                    "an earlier topic of this name was deleted at {}: --id {} selects that one",
                    rfc3339(other.deleted_at.0),
                    other.topic_id
                ));
            }
        }
        Ok(chosen.topic_id)
    }

    /// Makes the dry run's checks, and then undeletes the topic if the flags allow it.
    async fn undelete(
        &self,
        context: &mut Context,
        cluster: &Cluster,
        topic_id: TopicId,
        name: &TopicName,
    ) -> Result<Report, Error> {
        let mut request = ManageTrashRequest {
            action: UNDELETE,
            validate_only: true,
            topic_ids: vec![topic_id],
            name: Some(name.clone()),
            replace: self.replace,
            ..Default::default()
        };
        let mut response = manage(cluster, &request).await?;

        let admin = Admin::new(cluster.clone());
        let access_gains = access_gain::fetch(&admin, &[self.topic.name()], name).await?;
        let comparison = self.compare(cluster, topic_id).await?;
        comparison.warn(context, name);
        if response.replaced_topic_id != TopicId::ZERO {
            let limit = self.connect.timeout.limit() / 4;
            Box::pin(replacement::check_topic(cluster, name, &comparison, limit)).await?;
            replacement::check_groups(context, cluster, name, self.accept_loss, limit).await?;
        }

        let Comparison { topic, survey, forecast } = comparison;
        let lossless = forecast.is_lossless();
        let executed = !self.dry_run && (lossless || self.accept_loss);
        if executed {
            request.validate_only = false;
            response = manage(cluster, &request).await?;
        }

        let replaced = Some(response.replaced_topic_id).filter(|id| *id != TopicId::ZERO);
        Ok(Report {
            topic: name.to_string(),
            deleted_name: topic.name.to_string(),
            topic_id: topic_id.to_string(),
            deleted_at_ms: topic.deleted_at.0,
            executed,
            lossless,
            replaced_topic_id: replaced.map(|id| id.to_string()),
            tiered: topic.is_tiered,
            mirror: topic.mirror,
            configs: topic.configs.into_iter().map(|config| (config.name, config.value)).collect(),
            forecast,
            left_out: survey.gaps,
            access_gains,
            verification: None,
        })
    }

    /// Compares the logs, and again for a short time while the result shows a possible loss.
    async fn compare(&self, cluster: &Cluster, topic_id: TopicId) -> Result<Comparison, Error> {
        let limit = self.connect.timeout.limit() / 4;
        let settled_at = Instant::now() + SETTLE_TIME_MAX.min(limit);
        loop {
            let selection =
                DescribeTrashRequest { topic_ids: Some(vec![topic_id]), ..Default::default() };
            let survey = Survey::scan(cluster, selection, limit).await?;

            // If the coordinators do not respond, a running transaction counts as unknown.
            let mut running = RunningTransactions::new();
            if survey.entries.iter().any(|entry| !entry.log.open_transactions.is_empty()) {
                let name = self.topic.name();
                let listed = timeout(limit, Box::pin(running_transactions(cluster, &name))).await;
                running = listed.ok().and_then(Result::ok).unwrap_or_default();
            }

            let request = ManageTrashRequest {
                action: DESCRIBE,
                topic_ids: vec![topic_id],
                include_details: true,
                ..Default::default()
            };
            let topic = manage(cluster, &request).await?.topics.pop();
            let topic = topic.ok_or_else(|| not_in_trash(&format!("with id {topic_id}")))?;

            let forecast = Forecast::of(&topic, &survey, &running);
            if forecast.is_lossless() || Instant::now() >= settled_at {
                return Ok(Comparison { topic, survey, forecast });
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn running_transactions(
    cluster: &Cluster,
    topic: &TopicName,
) -> Result<RunningTransactions, client::Error> {
    let admin = Admin::new(cluster.clone());
    let mut filter = TransactionFilter::default();
    filter.states = ["Ongoing", "PrepareCommit", "PrepareAbort"].map(str::to_owned).into();
    let listed = admin.list_transactions(&filter).await?;
    let ids: Vec<_> = listed.into_iter().map(|listing| listing.transactional_id).collect();

    let mut running = RunningTransactions::new();
    for (id, description) in admin.describe_transactions(&ids).await {
        let Ok(description) = description else { continue };
        for at in description.partitions.iter().filter(|at| at.topic == *topic) {
            running.insert((at.partition, description.producer_id), id.to_string());
        }
    }
    Ok(running)
}

fn not_in_trash(topic: &str) -> Error {
    Error::NotFound(format!("no deleted topic {topic} is in the trash")).with_tip(
        "`ottla trash list` shows the topics that can be undeleted, and other entries for \
         `ottla trash restore`",
    )
}

/// The error of an undelete that needs `--accept-loss`.
fn refusal(forecast: &Forecast) -> Error {
    let risks = [
        (forecast.partitions_at_risk(), "partition", "that may lack records"),
        (forecast.unknown_outcomes(), "transaction", "with an unknown outcome"),
    ];
    let risks: Vec<_> = (risks.into_iter())
        .filter(|(count, ..)| *count > 0)
        .map(|(count, noun, state)| format!("{} {state}", counted(count, noun)))
        .collect();

    let has_unknown_replicas = forecast.partitions.iter().any(|it| !it.unknown_replicas.is_empty());
    let tip = if has_unknown_replicas && forecast.partitions_at_risk() > 0 {
        "bring back the brokers or log directories that are offline, or add --accept-loss"
    } else {
        "--accept-loss brings back what is left"
    };
    Error::Cluster(format!("the topic is still deleted: it has {}", risks.join(", "))).with_tip(tip)
}
