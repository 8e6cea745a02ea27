//! A mirror between two clusters, and the requests of its operator.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, Cluster, ConfigResource, admin::ConfigChange};
use metadata::{SCHEMAS_TOPIC, config::DELETED_TOPIC_RETENTION_MS, record::MirrorRecord};
use protocol::{
    ErrorCode, TopicName, TopicPartition,
    api::{
        describe_mirrors::{BLOCKING, DescribedMirror},
        manage_mirror::{
            ALTER, CREATE, DELETE, FAIL_OVER, ManageMirrorRequest, MirrorConfigEntry, PAUSE,
            PROMOTE, REPLACE_SCHEMAS, RESUME,
        },
    },
};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    entity::{Rng, task_rng},
    net::NetworkPartition,
    world::World,
};

const NAME: &str = "standby";

/// The key of the topics to leave out.
pub(crate) const EXCLUDE: &str = "mirror.topics.exclude";

const THROTTLE: &str = "mirror.throttle.bytes.per.second";

/// The time limit of one request, with the client's retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The time limit of an action that is repeated until it has taken effect. It outlasts any period of faults.
const ACTION_TIME_MAX: Duration = Duration::from_secs(120);

/// The retention of deleted topics that the refusal of `replace-schemas` advises.
const ADVISED_RETENTION_MS: &str = "86400000";

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A mirror. Clones refer to the same one.
#[derive(Clone, Debug)]
pub(crate) struct Mirror {
    pub(crate) source: World,
    pub(crate) target: World,
    pub(crate) source_cluster: Cluster,
    pub(crate) target_cluster: Cluster,
}

impl Mirror {
    /// Creates a mirror of all topics between two running clusters, and waits until the topics exist. `configs`
    /// override the short intervals and small segments that the seed picks.
    pub(crate) async fn create(
        source: &World,
        target: &World,
        configs: &[(&str, &str)],
    ) -> Result<Self> {
        target.observer.copies_from(&source.observer);
        let mirror = Self {
            source: source.clone(),
            target: target.clone(),
            source_cluster: source.client().await?,
            target_cluster: target.client().await?,
        };
        let between = |range| task_rng().gen_range::<u32, _>(range).to_string();
        let defaults = [
            ("bootstrap.servers", source.bootstrap_servers()),
            ("mirror.metadata.refresh.interval.ms", between(300..2_000)),
            ("mirror.offsets.interval.ms", between(300..2_000)),
            ("mirror.promote.quiet.ms", between(500..2_000)),
            ("mirror.topic.config.internal.segment.bytes", between(1_500..6_000)),
            // The checks assume that the target loses no committed record.
            ("mirror.topic.config.unclean.leader.election.enable", "false".to_owned()),
        ];
        let defaults = defaults.iter().filter(|(key, _)| configs.iter().all(|it| it.0 != *key));
        let all =
            defaults.map(|(key, value)| (*key, value.as_str())).chain(configs.iter().copied());
        let configs = all.map(|(key, value)| entry(key, Some(value.to_owned()))).collect();
        let expected = mirror.source_partitions();
        mirror.send(&ManageMirrorRequest { configs, ..request(CREATE, None) }).await?;
        let exists = |at| {
            target.view.leader_epoch_of(at).is_some() || source.view.leader_epoch_of(at).is_none()
        };
        target.wait_for("the mirror topics", || expected.iter().all(exists)).await?;
        target.wait_for_metadata_propagation().await?;
        Ok(mirror)
    }

    /// The partitions of the source, except those of its internal topics.
    pub(crate) fn source_partitions(&self) -> Vec<TopicPartition> {
        let all = self.source.view.partitions().into_iter().map(|(at, _)| at);
        all.filter(|at| !at.topic.as_str().starts_with("__")).collect()
    }

    /// The partitions of the target that are or were mirrored.
    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        let image = self.target.view.image();
        let is_mirror = |at: &TopicPartition| {
            let topic = image.topics().get(at.topic.as_str());
            topic.is_some_and(|topic| image.mirrors().topic(topic.id).is_some())
        };
        self.target.view.partitions().into_iter().map(|(at, _)| at).filter(is_mirror).collect()
    }

    pub(crate) fn record(&self) -> Arc<MirrorRecord> {
        Arc::clone(self.target.view.image().mirrors().get(NAME).expect("the mirror exists"))
    }

    pub(crate) async fn describe(&self) -> Result<DescribedMirror> {
        let admin = Admin::new(self.target_cluster.clone());
        admin.describe_mirrors(Some(NAME)).await?.pop().context("the response has no mirror")
    }

    /// Pauses the mirror, and waits until every broker knows it.
    pub(crate) async fn pause(&self) -> Result<()> {
        self.repeat(request(PAUSE, None), |record| record.is_paused).await?;
        self.target.wait_for_metadata_propagation().await
    }

    pub(crate) async fn resume(&self) -> Result<()> {
        self.repeat(request(RESUME, None), |record| !record.is_paused).await
    }

    /// Sets or removes the throttle.
    pub(crate) async fn throttle(&self, bytes_per_second: Option<u64>) -> Result<()> {
        let configs = vec![entry(THROTTLE, bytes_per_second.map(|rate| rate.to_string()))];
        let is_set =
            |record: &MirrorRecord| record.config().bytes_per_second_max == bytes_per_second;
        self.repeat(ManageMirrorRequest { configs, ..request(ALTER, None) }, is_set).await
    }

    /// Ends a pause and a throttle. A request that timed out may set either again later.
    pub(crate) async fn release(&self) -> Result<()> {
        self.resume().await?;
        self.throttle(None).await
    }

    /// Starts the promotion of the topics that match, or of all.
    pub(crate) async fn promote(&self, topics: Option<&str>) -> Result<()> {
        let has_begun = |it: &MirrorRecord| it.promotion.is_some() || !it.stopped_topics.is_empty();

        // A secured target's own workload grants rights on topics that the source lacks.
        let accepted = Vec::from_iter(self.target.spec().is_secured().then(|| "local-acls".into()));
        self.repeat(ManageMirrorRequest { accepted, ..request(PROMOTE, topics) }, has_begun).await
    }

    /// The names of the differences that stop a promotion.
    pub(crate) async fn blocking_differences(&self) -> Result<Vec<String>> {
        let differences = self.describe().await?.comparison.differences.into_iter();
        Ok(differences.filter(|it| it.severity == BLOCKING).map(|it| it.name).collect())
    }

    /// Makes all topics writable.
    pub(crate) async fn fail_over(&self) -> Result<()> {
        self.repeat(request(FAIL_OVER, None), MirrorRecord::is_stopped).await
    }

    /// Resets the exclusions, so that the mirror selects `_schemas`.
    pub(crate) async fn select_schemas(&self) -> Result<()> {
        let configs = vec![entry(EXCLUDE, None)];
        let is_selected = |record: &MirrorRecord| record.config().selects_topic(SCHEMAS_TOPIC);
        self.repeat(ManageMirrorRequest { configs, ..request(ALTER, None) }, is_selected).await
    }

    /// Deletes the target's own `_schemas`, in whose place the mirror copies the source's.
    pub(crate) async fn replace_schemas(&self) -> Result<()> {
        let id_of = || self.target.view.image().topics().get(SCHEMAS_TOPIC).map(|topic| topic.id);
        let own = id_of();
        let replace = request(REPLACE_SCHEMAS, None);

        if self.target.spec().number(DELETED_TOPIC_RETENTION_MS) == 0 && !self.has_set_retention() {
            let result = self.send(&replace).await;
            ensure!(id_of() == own, "the schemas are replaced while the trash is off: {result:?}");
            self.turn_trash_on().await?;
        }
        self.repeat(replace, |_| id_of() != own).await
    }

    /// Whether a dynamic value overrides the target's static retention of deleted topics.
    fn has_set_retention(&self) -> bool {
        let every_broker = metadata::ConfigResource::every_broker();
        self.target.view.image().configs().get(&every_broker, DELETED_TOPIC_RETENTION_MS).is_some()
    }

    async fn turn_trash_on(&self) -> Result<()> {
        self.target.trace.note("operator: turns the trash on");
        let change = ConfigChange::set(DELETED_TOPIC_RETENTION_MS, ADVISED_RETENTION_MS.to_owned());
        let changes = BTreeMap::from([(ConfigResource::EveryBroker, vec![change])]);

        let admin = Admin::new(self.target_cluster.clone());
        let results = admin.incremental_alter_configs(&changes, false).await?;
        results.into_values().collect::<Result<(), _>>()?;
        self.target.wait_for_metadata_propagation().await
    }

    /// Deletes the mirror of a healed cluster, once all its topics are writable.
    pub(crate) async fn delete(&self) -> Result<()> {
        self.send(&request(DELETE, None)).await?;
        self.target.wait_for_metadata_propagation().await
    }

    /// Deletes a mirror topic, which the mirror then creates again.
    pub(crate) async fn copy_again(&self, name: &TopicName) -> Result<()> {
        let id_of = || self.target.view.image().topics().get(name.as_str()).map(|topic| topic.id);
        let old = id_of().context("no such mirror topic")?;
        let deleted = Admin::new(self.target_cluster.clone()).delete_topics_by_id(&[old]).await?;
        for error in deleted.into_values().filter_map(Result::err) {
            // A retry finds that the first attempt has succeeded.
            ensure!(error.code() == Some(ErrorCode::UnknownTopicId), error);
        }
        self.target.wait_for("a new mirror topic", || id_of().is_some_and(|id| id != old)).await
    }

    /// Each broker of the target, with each of the source.
    pub(crate) fn links(&self) -> Vec<(IpAddr, IpAddr)> {
        let links = self.target.brokers().flat_map(|own| {
            self.source.brokers().map(move |other| (own.address(), other.address()))
        });
        links.collect()
    }

    /// Blocks all traffic between the clusters, until the result is dropped.
    #[must_use]
    pub(crate) fn cut(&self) -> NetworkPartition {
        self.target.trace.note("the clusters are cut off from each other");
        let links = self.links().into_iter().flat_map(|(own, other)| [(own, other), (other, own)]);
        NetworkPartition::of_links(&self.target.network, links.collect())
    }

    /// Sends a request until the committed metadata shows its effect, or the mirror has stopped.
    async fn repeat(
        &self,
        request: ManageMirrorRequest,
        is_done: impl Fn(&MirrorRecord) -> bool,
    ) -> Result<()> {
        let deadline = Instant::now() + ACTION_TIME_MAX;
        let is_done = || is_done(&self.record()) || self.record().is_stopped();
        while !is_done() {
            let result = self.send(&request).await;
            if !is_done() {
                ensure!(Instant::now() < deadline, "{request:?} has no effect: {result:?}");
                sleep(RETRY_PAUSE).await;
            }
        }
        Ok(())
    }

    async fn send(&self, request: &ManageMirrorRequest) -> Result<()> {
        let ManageMirrorRequest { action, topics, .. } = request;
        self.target.trace.note(format_args!("operator: mirror action {action}, topics {topics:?}"));
        let admin = Admin::new(self.target_cluster.clone());
        timeout(REQUEST_TIMEOUT, admin.manage_mirror(request)).await??;
        Ok(())
    }
}

fn request(action: i8, topics: Option<&str>) -> ManageMirrorRequest {
    let (name, topics) = (NAME.to_owned(), topics.map(str::to_owned));
    ManageMirrorRequest { name, action, topics, ..Default::default() }
}

fn entry(key: &str, value: Option<String>) -> MirrorConfigEntry {
    MirrorConfigEntry { name: key.to_owned(), value }
}
