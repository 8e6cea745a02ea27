//! The part of `ottla restore` that is a client: its flags, the requests to the new cluster, and its report. The
//! binary reads the bucket, since that needs a node's configuration.

mod report;
mod target;

use std::collections::BTreeSet;

use clap::Args;
use futures_util::{StreamExt as _, stream};
use protocol::{TopicName, TopicPartition};
use tiering::restore::{DamagedTopic, Inventory, Plan};

use self::report::{GroupView, Report, TopicView};
pub use self::target::RestoreTarget;
use crate::{
    Context, Error,
    access::explain,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    printable,
};

/// The most topics or groups that are being restored at once.
const CONCURRENCY_MAX: usize = 16;

/// The flags of `ottla restore`, other than those of the node's configuration.
#[derive(Debug, Args)]
pub struct RestoreFlags {
    /// The id of the old cluster [default: the only other cluster in the bucket].
    #[arg(long, value_name = "CLUSTER_ID", allow_hyphen_values = true)]
    from: Option<String>,
    /// Restore only these topics, separated by commas. May be repeated.
    #[arg(long = "topic", short = 't', value_name = "TOPIC", value_delimiter = ',')]
    topics: Vec<String>,
    /// Only show up to which offset and time each partition returns. Needs no running cluster.
    #[arg(long)]
    dry_run: bool,
    /// Let retention and topic deletion remove the old cluster's objects. It must be gone for good.
    #[arg(long)]
    own_objects: bool,
    /// Replicas per partition [default: as in the old cluster, at most the number of brokers].
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl RestoreFlags {
    /// Connects to the new cluster, unless this is a dry run.
    ///
    /// # Errors
    /// The cluster is unreachable, or cannot read the bucket at `url`.
    pub async fn connect(&self, url: &str) -> Result<Option<RestoreTarget>, Error> {
        if self.dry_run {
            return Ok(None);
        }
        let connecting = RestoreTarget::connect(&self.connect, url);
        self.connect.within(connecting).await.map(Some).map_err(explain)
    }

    /// Chooses the old cluster among those that have objects at `url`.
    ///
    /// # Errors
    /// `--from` names none of them, or is needed.
    pub fn old_cluster(
        &self,
        url: &str,
        clusters: &[&str],
        target: Option<&RestoreTarget>,
    ) -> Result<String, Error> {
        let own = target.map(RestoreTarget::cluster_id);
        let others: Vec<_> = clusters.iter().filter(|id| Some(**id) != own).collect();
        let error = match (self.from.as_deref(), &others[..]) {
            _ if clusters.is_empty() => {
                let error = Error::NotFound(format!("no cluster has objects in {url}"));
                return Err(error.with_tip("the URL must be the old cluster's, with its prefix"));
            }
            (Some(id), _) if clusters.contains(&id) => return Ok(id.to_owned()),
            (Some(id), _) => Error::NotFound(format!("cluster {id} has no objects in {url}")),
            (None, [only]) => return Ok((**only).to_owned()),
            (None, []) => Error::Usage(format!("only the new cluster's id has objects in {url}")),
            (None, _) => Error::Usage(format!("several clusters have objects in {url}")),
        };
        Err(error.with_tip(format!("--from takes one of: {}", printable(&clusters.join(", ")))))
    }

    /// Restores the topics and then the group offsets, or without a `target` only shows them. `unread_uploads` has an
    /// error for each upload of group offsets that is missing from the inventory.
    ///
    /// # Errors
    /// The first failure. The others are printed as warnings, and none stops the rest of the restore.
    pub async fn run(
        &self,
        old_cluster_id: &str,
        inventory: &Inventory,
        unread_uploads: Vec<String>,
        target: Option<&RestoreTarget>,
        mut context: Context,
    ) -> Result<(), Error> {
        let is_wanted = |name: &TopicName| {
            self.topics.is_empty() || self.topics.iter().any(|wanted| wanted == name.as_str())
        };
        let plan = inventory.plan(self.own_objects, is_wanted);
        let mut report = Report::new(old_cluster_id, self.dry_run, self.own_objects);
        let mut failures = Vec::new();
        let restored = self.restore_topics(&plan, target, &mut report, &mut failures).await;
        let missing = self.missing_topics(&plan, old_cluster_id);
        for damaged in &plan.damaged {
            let error = damage(damaged);
            // A log without a name must not fail every restore of other topics.
            if damaged.name.is_none() && !self.topics.is_empty() && missing.is_empty() {
                context.warn(error);
            } else {
                report.topics.push(TopicView::damaged(damaged));
                failures.push(error);
            }
        }
        failures.extend(missing);
        self.restore_groups(&plan, &restored, target, &mut report, &mut failures).await;
        let unread = |error| Error::Cluster(format!("some groups are not restored: {error}"));
        failures.extend(unread_uploads.into_iter().map(unread));
        let printed = self.output.print_text(&mut *context.output, &report, ToString::to_string);
        ignore_broken_pipe(printed)?;
        report.warnings().for_each(|warning| context.warn(warning));
        context.report_failures(failures).map_err(explain)
    }

    /// Returns the topics that can take group offsets.
    async fn restore_topics<'a>(
        &self,
        plan: &'a Plan,
        target: Option<&RestoreTarget>,
        report: &mut Report,
        failures: &mut Vec<Error>,
    ) -> BTreeSet<&'a TopicName> {
        let restoring = plan.topics.iter().map(|topic| async move {
            let old = topic.replication_factor;
            let default = target.map_or(old, |target| old.min(target.broker_count()));
            let factor = self.replication_factor.unwrap_or(default);
            let mut view = TopicView::planned(topic, factor);
            let Some(target) = target else { return (topic, view, None) };
            let result = self.connect.within(target.restore_topic(topic, factor)).await;
            view.finish(topic, &result);
            (topic, view, result.err())
        });
        let mut restoring = stream::iter(restoring).buffered(CONCURRENCY_MAX);
        let mut restored = BTreeSet::new();
        while let Some((topic, view, failure)) = restoring.next().await {
            report.topics.push(view);
            restored.extend(failure.is_none().then_some(&topic.name));
            failures.extend(failure);
        }
        restored
    }

    async fn restore_groups(
        &self,
        plan: &Plan,
        topics: &BTreeSet<&TopicName>,
        target: Option<&RestoreTarget>,
        report: &mut Report,
        failures: &mut Vec<Error>,
    ) {
        let is_restored = |at: &TopicPartition| topics.contains(&at.topic);
        let groups = plan.groups.iter().filter(|(_, offsets)| offsets.keys().any(is_restored));
        let restoring = groups.map(|(group, offsets)| async move {
            let mut offsets = offsets.clone();
            offsets.retain(|at, _| is_restored(at));
            let mut view = GroupView::planned(group, &offsets);
            let Some(target) = target else { return (view, None) };
            let result = self.connect.within(target.restore_group(group, &offsets)).await;
            view.finish(&result);
            (view, result.err())
        });
        let mut restoring = stream::iter(restoring).buffered(CONCURRENCY_MAX);
        while let Some((view, failure)) = restoring.next().await {
            report.groups.push(view);
            failures.extend(failure);
        }
    }

    /// An error for each topic of `--topic` that the plan lacks, or for an empty plan.
    fn missing_topics(&self, plan: &Plan, cluster_id: &str) -> Vec<Error> {
        let damaged = plan.damaged.iter().filter_map(|topic| topic.name.as_ref());
        let names = plan.topics.iter().map(|topic| &topic.name).chain(damaged);
        let names: BTreeSet<_> = names.map(TopicName::as_str).collect();
        if self.topics.is_empty() && names.is_empty() && plan.damaged.is_empty() {
            return vec![Error::NotFound(format!("cluster {cluster_id} has no tiered topics"))];
        }
        let missing = |name| {
            Error::NotFound(format!("cluster {cluster_id} has no tiered topic {name}"))
                .with_tip("--dry-run without --topic lists its topics")
        };
        self.topics.iter().filter(|name| !names.contains(name.as_str())).map(missing).collect()
    }
}

fn damage(DamagedTopic { name, source, errors }: &DamagedTopic) -> Error {
    let topic = name.as_ref().map_or_else(|| format!("at {source}"), ToString::to_string);
    Error::Cluster(printable(&format!("topic {topic} cannot be restored: {}", errors.join("; "))))
        .with_tip("put back an intact copy of the object, and run the command again")
}
