//! The part of `ottla restore` that is a client: its flags, the requests to the new cluster, and its report. The
//! binary reads the bucket, since that needs a node's configuration.

mod absent;
mod report;
mod schemas;
mod target;

use std::{collections::BTreeSet, pin::pin};

use clap::Args;
use client::env::{Clock as _, SystemClock};
use futures_util::{StreamExt as _, stream};
use protocol::{TopicName, TopicPartition};
use tiering::{
    SchemasUpload,
    restore::{DamagedTopic, Inventory, Plan, TopicPlan},
};

pub use self::target::{RestoreTarget, TargetLogs};
use self::{
    absent::AbsentTopics,
    report::{GroupView, Report, SchemasView, TopicView},
};
use crate::{
    Context, Error,
    access::explain,
    connect::Connect,
    offset_lookup::Offsets,
    output::{Output, ignore_broken_pipe},
    printable,
    setting::{Setting, setting},
};

/// The most topics or groups that are being restored at once.
const CONCURRENCY_MAX: usize = 16;

/// The replication factor of `_schemas` and of a single node's topics, if there are enough brokers.
const DEFAULT_REPLICAS: i16 = 3;

/// The flags of `ottla restore`, other than those of the node's configuration.
#[derive(Debug, Args)]
pub struct RestoreFlags {
    /// The id of the old cluster [default: the only other cluster in the bucket].
    #[arg(long, value_name = "CLUSTER_ID", allow_hyphen_values = true)]
    from: Option<String>,
    /// Restore only these topics, separated by commas. A log's prefix in the bucket selects one of several
    /// topics of the same name. May be repeated.
    #[arg(long = "topic", short = 't', value_name = "TOPIC", value_delimiter = ',')]
    topics: Vec<String>,
    /// Also restore these topics, which were deleted but still in the trash, in place of any later topic of
    /// the same name. Separated by commas. May be repeated.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    deleted: Vec<String>,
    /// Only show up to which offset and time each partition returns. Needs no running cluster.
    #[arg(long)]
    dry_run: bool,
    /// Let retention and topic deletion remove the old cluster's objects. It must be gone for good.
    #[arg(long)]
    own_objects: bool,
    /// Replace a config of the restored topics, such as retention.ms=-1 for an old backup. May be repeated.
    #[arg(long = "topic-config", value_name = "KEY=VALUE", value_parser = setting)]
    topic_configs: Vec<Setting>,
    /// Replicas per partition [default: as in the old cluster, at most the number of brokers].
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Restore the offsets of these groups although their Kafka Streams state does not return. Separated by
    /// commas. May be repeated.
    #[arg(long = "resume-group", value_name = "GROUP", value_delimiter = ',')]
    resumed_groups: Vec<String>,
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

    /// The value of `--from`.
    #[must_use]
    pub fn named_cluster(&self) -> Option<&str> {
        self.from.as_deref()
    }

    /// The value of `--own-objects`.
    #[must_use]
    pub fn owns_objects(&self) -> bool {
        self.own_objects
    }

    /// The values of `--deleted`.
    pub fn deleted_topics(&self) -> impl Iterator<Item = TopicName> {
        self.deleted.iter().map(|name| TopicName::from(name.as_str()))
    }

    /// Whether `--topic` or `--deleted` selects a topic.
    #[must_use]
    pub fn is_wanted(&self, name: &TopicName) -> bool {
        self.topics.is_empty() || self.named_topics().any(|wanted| wanted == name.as_str())
    }

    /// The values of `--topic` and `--deleted` that are the prefixes of logs. No topic's name has a slash.
    pub fn named_logs(&self) -> impl Iterator<Item = &str> {
        self.named_topics().map(String::as_str).filter(|value| value.contains('/'))
    }

    fn named_topics(&self) -> impl Iterator<Item = &String> {
        self.topics.iter().chain(&self.deleted)
    }

    /// Chooses the old cluster among those that have objects at `url`.
    ///
    /// # Errors
    /// `--from` names none of them, or is needed.
    pub fn old_cluster(&self, url: &str, clusters: &[&str]) -> Result<String, Error> {
        let error = match (self.from.as_deref(), clusters) {
            _ if clusters.is_empty() => {
                let error = Error::NotFound(format!("no earlier cluster has objects in {url}"));
                return Err(error.with_tip("the URL must be the old cluster's, with its prefix"));
            }
            (Some(id), _) if clusters.contains(&id) => return Ok(id.to_owned()),
            (Some(id), _) => Error::NotFound(format!("cluster {id} has no objects in {url}")),
            (None, [only]) => return Ok((*only).to_owned()),

            (None, _) => Error::Usage(format!("several clusters have objects in {url}")),
        };
        Err(error.with_tip(format!("--from takes one of: {}", printable(&clusters.join(", ")))))
    }

    /// Restores the schemas, the topics and the group offsets, or without a `target` only shows them. `unread_uploads` has an
    /// error for each upload of group offsets that is missing from the inventory. `check_source_is_gone` precedes the
    /// effect of `--own-objects`.
    ///
    /// # Errors
    /// The first failure. The others are printed as warnings, and none stops the rest of the restore.
    pub async fn run(
        &self,
        old_cluster_id: &str,
        inventory: &Inventory,
        unread_uploads: Vec<String>,
        schemas: Option<Result<SchemasUpload, String>>,
        target: Option<&RestoreTarget>,
        check_source_is_gone: impl Future<Output = Result<(), String>>,
        mut context: Context,
    ) -> Result<(), Error> {
        let mut plan = inventory.plan(self.own_objects, |name| self.is_wanted(name));
        for topic in &mut plan.topics {
            topic
                .configs
                .extend(self.topic_configs.iter().map(|it| (it.key.clone(), it.value.clone())));
        }

        let mut report = Report::new(old_cluster_id, self.dry_run, self.own_objects);
        report.absent = AbsentTopics::of(&plan);
        let mut failures = Vec::new();
        match schemas {
            Some(Ok(upload)) => {
                report.schemas =
                    Some(Box::pin(self.restore_schemas(upload, target, &mut failures)).await)
            }
            Some(Err(error)) => {
                failures.push(Error::Cluster(format!("the schemas are not restored: {error}")))
            }
            None => {}
        }

        let restored = self.restore_topics(&plan, target, &mut report, &mut failures).await;
        let missing = self.missing_topics(&plan, report.schemas.is_some(), old_cluster_id);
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
        if self.own_objects {
            let source = check_source_is_gone.await;
            for topic in plan.topics.iter().filter(|it| restored.contains(&it.name)) {
                let result = self.own_objects(topic, target, &source).await;
                report.set_owned(topic, result.is_ok() && target.is_some());
                failures.extend(result.err());
            }
        }

        let printed = self.output.print_text(&mut *context.output, &report, ToString::to_string);
        ignore_broken_pipe(printed)?;
        report.warnings().for_each(|warning| context.warn(warning));
        for name in plan.deleted.iter().filter(|_| self.topics.is_empty()) {
            context.warn(printable(&format!(
                "topic {name} was deleted, and is not restored; --deleted {name} restores it"
            )));
        }
        for prefix in plan.without_manifests.iter().filter(|_| self.topics.is_empty()) {
            context.warn(printable(&format!(
                "{prefix} has segments but no manifest, and is not restored"
            )));
        }

        context.report_failures(failures).map_err(explain)
    }

    async fn restore_schemas(
        &self,
        upload: SchemasUpload,
        target: Option<&RestoreTarget>,
        failures: &mut Vec<Error>,
    ) -> SchemasView {
        let records: Vec<_> = upload.records.into_iter().map(|it| (it.key, it.value)).collect();
        let snapshot = registry::Registry::from_records((0..).zip(&records));
        let mut view = SchemasView::planned(
            snapshot.version_count(),
            upload.uploaded_at.0,
            SystemClock.now().0,
        );
        if let Some(target) = target {
            let factor = self
                .replication_factor
                .unwrap_or_else(|| target.broker_count().min(DEFAULT_REPLICAS));
            let result =
                self.connect.within(target.restore_schemas(&records, &snapshot, factor)).await;
            view.finish(&result);
            failures.extend(result.err());
        }
        view
    }

    /// Lets a restored topic delete the old objects, unless a second restore could get more out of them.
    async fn own_objects(
        &self,
        topic: &TopicPlan,
        target: Option<&RestoreTarget>,
        source: &Result<(), String>,
    ) -> Result<(), Error> {
        let expiry = is_expired(topic).then_some("its retention would delete all of them");
        if let Some(reason) =
            source.as_ref().err().or_else(|| topic.losses.first()).map(String::as_str).or(expiry)
        {
            let message = format!("topic {} does not own the old objects: {reason}", topic.name);
            return Err(Error::Cluster(printable(&message))
                .with_tip("the topic deletes none of them; use it as it is, or delete it and restore it again"));
        }
        let Some(target) = target else { return Ok(()) };
        self.connect.within(target.own_objects(topic)).await
    }

    /// Restores a topic. `--timeout` starts again whenever further partitions have loaded their manifests.
    async fn restore_topic(
        &self,
        target: &RestoreTarget,
        topic: &TopicPlan,
        factor: i16,
    ) -> Result<Offsets, Error> {
        if topic.is_restored && !self.topic_configs.is_empty() {
            self.connect.within(target.check_configs(&topic.name, &self.topic_configs)).await?;
        }
        let (mut restoring, mut serving) =
            (pin!(target.restore_topic(topic, factor)), target.serving_at_start);
        loop {
            let timeout = match self.connect.within(async { Ok((&mut restoring).await) }).await {
                Ok(result) => return result,
                Err(timeout) => timeout,
            };
            match target.remote_logs().await.map(|logs| logs.serving) {
                Ok(now) if now > serving => serving = now,
                Ok(_) => {
                    let error = Error::Cluster(format!(
                        "timed out waiting for the leaders of topic {}",
                        topic.name
                    ));
                    return Err(error.with_tip(format!("`ottla topic explain {}` shows the cause; remove it, and run the command again", topic.name)));
                }
                Err(_) => return Err(timeout),
            }
        }
    }

    /// Returns the topics that can take group offsets.
    async fn restore_topics<'a>(
        &self,
        plan: &'a Plan,
        target: Option<&RestoreTarget>,
        report: &mut Report,
        failures: &mut Vec<Error>,
    ) -> BTreeSet<&'a TopicName> {
        // A bucket without any replicated topic is taken for a single node's, which had no choice.
        let was_replicated = plan.topics.iter().any(|topic| topic.replication_factor > 1);

        let restoring = plan.topics.iter().map(|topic| async move {
            let old = topic.replication_factor;
            let wanted = if was_replicated { old } else { DEFAULT_REPLICAS };
            let default = target.map_or(old, |target| wanted.min(target.broker_count()));
            let factor = self.replication_factor.unwrap_or(default);

            let mut view = TopicView::planned(topic, factor);
            let Some(target) = target else { return (topic, view, None) };
            let result = Box::pin(self.restore_topic(target, topic, factor)).await;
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
            let lacking = plan.lacking_state.get(group).map_or(&[][..], Vec::as_slice);
            let mut view = GroupView::planned(group, &offsets, lacking);
            if !lacking.is_empty() && !self.resumed_groups.iter().any(|id| id == group.as_str()) {
                view.withhold();
                return (view, None);
            }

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

        for group in &self.resumed_groups {
            if !plan.groups.keys().any(|known| known.as_str() == group) {
                let message = format!("group {group} has no offsets in the restored topics");
                failures.push(Error::NotFound(message).with_tip("--dry-run lists the groups"));
            }
        }
    }

    /// An error for each topic of `--topic` or `--deleted` that the plan lacks, or for an empty plan.
    fn missing_topics(&self, plan: &Plan, has_schemas: bool, cluster_id: &str) -> Vec<Error> {
        let damaged = plan.damaged.iter().filter_map(|topic| topic.name.as_ref());
        let names = plan.topics.iter().map(|topic| &topic.name).chain(damaged);
        let names: BTreeSet<_> = names
            .map(TopicName::as_str)
            .chain(has_schemas.then_some(metadata::SCHEMAS_TOPIC))
            .collect();
        if self.topics.is_empty() && names.is_empty() && plan.damaged.is_empty() {
            return vec![Error::NotFound(format!("cluster {cluster_id} has no tiered topics"))];
        }

        let damaged_sources = plan.damaged.iter().map(|topic| &topic.source);
        let sources: BTreeSet<_> =
            plan.topics.iter().map(|topic| &topic.source).chain(damaged_sources).collect();
        let missing = |name: &String| {
            if let Some(topic) = plan.topics.iter().find(|topic| topic.superseded.contains(name)) {
                let (topic, source) = (&topic.name, &topic.source);
                return Error::Usage(format!("{name} and {source} are both logs of topic {topic}"))
                    .with_tip(
                        "a cluster takes one of them; restore the other into another cluster",
                    );
            }
            if plan.deleted.iter().any(|deleted| deleted.as_str() == name) {
                return Error::NotFound(format!(
                    "topic {name} was deleted in cluster {cluster_id}"
                ))
                .with_tip(format!("--deleted {name} restores it"));
            }
            Error::NotFound(format!("cluster {cluster_id} has no tiered topic {name}"))
                .with_tip("--dry-run without --topic lists its topics")
        };
        self.named_topics()
            .filter(|name| !names.contains(name.as_str()) && !sources.contains(name))
            .map(missing)
            .collect()
    }
}

fn is_expired(topic: &TopicPlan) -> bool {
    topic.is_expired(SystemClock.now())
}

fn damage(DamagedTopic { name, source, errors }: &DamagedTopic) -> Error {
    let topic = name.as_ref().map_or_else(|| format!("at {source}"), ToString::to_string);
    Error::Cluster(printable(&format!("topic {topic} cannot be restored: {}", errors.join("; "))))
        .with_tip("put back an intact copy of the object, and run the command again")
}
