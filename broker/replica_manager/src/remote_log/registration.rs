//! Has the controller record that a partition has a manifest, and in which store. The leaders of a broker share
//! requests, because a new topic's partitions all report at once.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    iter,
    sync::Arc,
    time::Duration,
};

use client::env::Entropy;
use metadata::ClusterImage;
use protocol::{
    LeaderEpoch, Offset, TopicId, TopicPartition, Uuid,
    api::report_manifests::{ManifestReport, ReportManifestsRequest},
    limit,
    sync::Mutex,
    variation::Limit,
};
use tiering::{StoreErrorKind, StoreIdentity, restore::Survey};
use tokio::time::sleep;

use super::{Context, Failure, RemoteLogManager, loading::no_store_id};
use crate::Key;

const REPORTS_PER_REQUEST_MAX: Limit = limit!(1000, 1..=4);

/// The pause before a leader reports again that it serves without a comparison.
const UNCOMPARED_RETRY_PAUSE: Duration = Duration::from_millis(500);

type PendingReports = Mutex<BTreeMap<Key, ManifestReport>>;

#[derive(Debug)]
pub(super) struct Registrar {
    pub(super) entropy: Arc<dyn Entropy>,
    pending: PendingReports,
    /// It is locked during a request.
    proposal: tokio::sync::Mutex<Option<Proposal>>,
    /// The reports of leaders that serve without a comparison. They cannot queue behind the others, which wait for the store.
    uncompared: PendingReports,
    /// Locked during a request with those.
    uncompared_turn: tokio::sync::Mutex<()>,
}

/// The id that this broker proposes for a store without one, and the remote log whose report first needed it.
#[derive(Clone, Copy, Debug)]
struct Proposal {
    store_id: Uuid,
    topic_id: TopicId,
    generation: i32,
}

impl Proposal {
    /// Whether a retry may repeat the id. The controller may have recorded it although the request has failed,
    /// and the successor of a forgotten store must get another.
    fn is_open(&self, image: &ClusterImage) -> bool {
        let log = image.remote_logs().active(self.topic_id);
        log.is_some_and(|log| log.generation == self.generation && log.store_id == Uuid::ZERO)
    }
}

impl Registrar {
    pub(super) fn new(entropy: Arc<dyn Entropy>) -> Self {
        Self {
            entropy,
            pending: Mutex::default(),
            proposal: tokio::sync::Mutex::default(),
            uncompared: Mutex::default(),
            uncompared_turn: tokio::sync::Mutex::default(),
        }
    }
}

/// Takes a partition's report, and others for the same request. `None` if an earlier request has taken it.
fn take_reports(pending: &PendingReports, key: Key) -> Option<Vec<ManifestReport>> {
    let mut pending = pending.lock();
    let own = pending.remove(&key)?;
    let others = iter::from_fn(|| Some(pending.pop_first()?.1));
    Some(iter::once(own).chain(others).take(REPORTS_PER_REQUEST_MAX.get()).collect())
}

impl Context {
    /// See [`ClusterImage::recorded_log_start`].
    pub(super) fn recorded_start(&self) -> Option<Offset> {
        self.manager.cluster.metadata.image().recorded_log_start(self.partition.key())
    }

    /// A report without a log start offset also has to record the store.
    pub(super) fn needs_registration(&self, start: Offset) -> bool {
        let image = self.manager.cluster.metadata.image();
        let lacks_store = image
            .remote_logs()
            .active(self.term.log.topic_id)
            .is_some_and(|it| it.store_id == Uuid::ZERO);
        self.recorded_start() < Some(start) || (lacks_store && start == Offset(0))
    }

    /// Returns once the metadata shows that the partition has a manifest, and starts at `log_start_offset` or later.
    pub(super) async fn register(&self, log_start_offset: Offset) -> Result<(), Failure> {
        if self.needs_registration(log_start_offset) {
            self.send(ManifestReport { log_start_offset, ..self.report() }).await?;
        }
        (!self.needs_registration(log_start_offset)).then_some(()).ok_or(Failure::TRANSIENT)
    }

    /// Has the metadata show whether the bucket keeps an unsettled other history. A controller of 0.4.0 then refuses a
    /// safe downgrade.
    pub(super) async fn register_other_history(
        &self,
        has_other_history: bool,
    ) -> Result<(), Failure> {
        let is_recorded = || self.recorded_other_history() == has_other_history;
        if !is_recorded() {
            self.send(ManifestReport { has_other_history, ..self.report() }).await?;
        }
        is_recorded().then_some(()).ok_or(Failure::TRANSIENT)
    }

    fn recorded_other_history(&self) -> bool {
        self.manager.cluster.metadata.image().has_other_history(self.partition.key())
    }

    /// See [`ClusterImage::uncompared_from`].
    pub(super) fn recorded_uncompared_from(&self) -> Option<LeaderEpoch> {
        self.manager.cluster.metadata.image().uncompared_from(self.partition.key())
    }

    /// Has the metadata show that this replica serves without a comparison, once it does. After a restart or a
    /// failover, nothing else may tell its records from those of the snapshot. Runs until the manifest is loaded.
    pub(super) async fn register_uncompared(&self) -> Infallible {
        self.first_look_ended.notified().await;

        // The replica has its term before the image is published.
        while self.writer().is_err() {
            sleep(UNCOMPARED_RETRY_PAUSE).await;
        }
        let is_due =
            || self.recorded_start().is_some() && self.recorded_uncompared_from().is_none();

        while is_due() {
            let report = ManifestReport { is_uncompared: true, ..self.report() };
            let _retried = self.manager.send_uncompared(self.partition.key(), report).await;
            sleep(UNCOMPARED_RETRY_PAUSE).await;
        }
        std::future::pending().await
    }

    /// Ends what [`Self::register_uncompared`] has recorded. The leader must have confirmed a manifest.
    pub(super) async fn register_compared(&self) -> Result<(), Failure> {
        if self.recorded_uncompared_from().is_some() {
            self.send(ManifestReport { is_compared: true, ..self.report() }).await?;
        }
        self.recorded_uncompared_from().is_none().then_some(()).ok_or(Failure::TRANSIENT)
    }

    /// Requests a new leader epoch, above `epoch`. Returns once the metadata shows the result.
    pub(super) async fn raise_leader_epoch(&self, epoch: LeaderEpoch) -> Result<(), Failure> {
        let leader_epoch_min = LeaderEpoch(epoch.max(self.term.leader_epoch).0.saturating_add(1));
        self.send(ManifestReport { leader_epoch_min, ..self.report() }).await?;
        self.manager.catch_up_with_controller().await
    }

    /// Has the controller raise the topic's retention. See [`ManifestReport::retention_ms_min`].
    pub(super) async fn raise_retention(&self, ms: i64, bytes: i64) -> Result<(), Failure> {
        let report =
            ManifestReport { retention_ms_min: ms, retention_bytes_min: bytes, ..self.report() };
        self.send(report).await?;
        self.manager.catch_up_with_controller().await
    }

    fn report(&self) -> ManifestReport {
        let (topic_id, partition_index) = self.partition.key();
        ManifestReport {
            topic_id,
            generation: self.term.log.generation,
            partition_index,
            leader_epoch: self.term.leader_epoch,
            log_start_offset: Offset(0),
            has_other_history: self.recorded_other_history(),
            ..ManifestReport::default()
        }
    }

    async fn send(&self, report: ManifestReport) -> Result<(), Failure> {
        let key = self.partition.key();
        self.manager.registrar.pending.lock().insert(key, report);
        Box::pin(self.manager.send_reports(key)).await
    }
}

impl RemoteLogManager {
    /// A store from before the upgrade gains an id only if it has every partition's manifest. One proves nothing: under a
    /// wrong URL, a leader that had deleted no local record has written its own there.
    async fn check_has_all_manifests(&self) -> Result<(), Failure> {
        let (image, cluster_id) = (self.cluster.metadata.owned_image(), &self.cluster.cluster_id);
        if !image.remote_logs().has_unidentified_store() {
            return Ok(());
        }
        let found = self.storage.bucket.survey(Survey::of_cluster(cluster_id)).await?;
        let found = BTreeSet::from_iter(found.manifests().map(|(it, _)| (it.prefix, it.partition)));
        let missing = image
            .remote_logs()
            .all_active()
            .filter(|it| !it.has_recorded_manifests)
            .find_map(|log| {
                let (topic, prefix) = (image.topics().by_id(log.topic_id)?, log.prefix(cluster_id));
                let (partition, _) = topic
                    .partitions()
                    .find(|(index, _)| !found.contains(&(prefix.as_str(), *index)))?;
                Some(TopicPartition { topic: topic.name.clone(), partition })
            });
        missing.map_or(Ok(()), |it| Err(no_store_id(&it)))
    }

    /// Sends a partition's report with the other pending ones, unless an earlier caller has.
    async fn send_reports(&self, key: Key) -> Result<(), Failure> {
        let Self { cluster, storage, registrar, .. } = self;
        let mut proposal = registrar.proposal.lock().await;
        let Some(partitions) = take_reports(&registrar.pending, key) else { return Ok(()) };

        let recorded = cluster.store_identity();
        proposal.take_if(|earlier| !earlier.is_open(&cluster.metadata.image()));

        // Each broker proposes its own id, so that one with another URL does not mark that store as the cluster's.
        let propose = || Proposal {
            store_id: registrar.entropy.uuid(),
            topic_id: partitions[0].topic_id,
            generation: partitions[0].generation,
        };
        let identity = recorded.unwrap_or_else(|| StoreIdentity {
            cluster_id: &cluster.cluster_id,
            store_id: proposal.get_or_insert_with(propose).store_id,
        });

        let may_write = cluster.metadata.image().may_write_store();
        let mut identity = (recorded.is_some() || may_write).then_some(identity);
        if let (None, Some(proposed)) = (recorded, identity) {
            self.check_has_all_manifests().await?;
            let content =
                "This object identifies the store of an Ottla cluster. Do not delete it.\n";
            match storage.bucket.put(&proposed.key(), vec![content.into()]).await {
                // Retention has to free space first.
                Err(error)
                    if error.kind == StoreErrorKind::Full
                        && partitions[0].log_start_offset > Offset(0) =>
                {
                    identity = None
                }
                written => written?,
            }
        }

        storage.check_store(identity).await?;
        self.call_controller(identity.map_or(Uuid::ZERO, |it| it.store_id), partitions).await
    }

    /// Like [`Self::send_reports`], for the leaders that cannot reach the store.
    async fn send_uncompared(&self, key: Key, report: ManifestReport) -> Result<(), Failure> {
        let Registrar { uncompared, uncompared_turn, .. } = &self.registrar;
        uncompared.lock().insert(key, report);
        let _turn = uncompared_turn.lock().await;
        let Some(partitions) = take_reports(uncompared, key) else { return Ok(()) };

        let store_id = self.cluster.store_identity().map_or(Uuid::ZERO, |store| store.store_id);
        self.call_controller(store_id, partitions).await
    }

    /// Returns once the metadata shows the result of the reports.
    async fn call_controller(
        &self,
        store_id: Uuid,
        partitions: Vec<ManifestReport>,
    ) -> Result<(), Failure> {
        let cluster = &self.cluster;
        let request = ReportManifestsRequest {
            broker_id: cluster.node_id,
            broker_epoch: cluster.broker_epoch(),
            store_id,
            partitions,
        };
        let response = cluster.channel.call(&request, |it| it.error_code).await;
        response.ok().filter(|it| it.error_code.is_none()).ok_or_else(Failure::no_controller)?;
        self.catch_up_with_controller().await
    }
}
