//! Sends a transaction's marker to the leaders of its partitions, until all have acknowledged it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use base::{
    cluster::{BrokerChannel, ClusterView, ReadBarrier},
    config::BrokerConfig,
    runtime::Env,
};
use client::{backoff::Backoff, env::Entropy};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, TopicPartition,
    api::write_txn_markers::{
        WritableTxnMarker, WritableTxnMarkerResult, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
    },
    bug, sometimes,
};
use replica_manager::partition::TransactionMarker;
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use super::MarkerWriter;

/// The pause before a retry. New metadata ends it early.
const RETRY_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(10), max: Duration::from_secs(1) };

/// A marker that keeps failing is logged as a warning once in this many attempts.
const ATTEMPTS_PER_WARNING: u32 = 60;

/// Partitions with their leader epochs.
type Targets = BTreeMap<TopicPartition, LeaderEpoch>;

/// Where a partition's marker goes, according to this broker's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Destination {
    Leader(BrokerId),
    Offline,
    Deleted,
}

/// The partitions that need another attempt, and the number of attempts so far.
struct Unacknowledged {
    partitions: BTreeSet<TopicPartition>,
    attempts: u32,
}

#[derive(Debug)]
pub(crate) struct MarkerSender {
    cluster: Arc<ClusterView>,
    local: Arc<MarkerWriter>,
    channel: BrokerChannel,
    entropy: Arc<dyn Entropy>,
    next_sequence: AtomicI64,
}

impl MarkerSender {
    pub(crate) fn new(
        config: &BrokerConfig,
        env: &Env,
        cluster: Arc<ClusterView>,
        local: Arc<MarkerWriter>,
    ) -> Self {
        let net = Arc::clone(&env.net);
        Self {
            channel: BrokerChannel::new(config, Arc::clone(&cluster), net, "txn-marker-sender"),
            cluster,
            local,
            entropy: Arc::clone(&env.entropy),
            next_sequence: AtomicI64::new(0),
        }
    }

    /// Retries without end: the outcome is decided, and a partition without its marker blocks
    /// `read_committed` consumers. Each leader's partitions are retried independently.
    ///
    /// # Errors
    /// TRANSACTION_COORDINATOR_FENCED or INVALID_PRODUCER_EPOCH, if a partition has seen a later
    /// coordinator or producer epoch.
    pub(crate) async fn send(
        &self,
        marker: TransactionMarker,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), ErrorCode> {
        let sequence = self.next_sequence.fetch_add(1, Ordering::Relaxed);
        let mut running = FuturesUnordered::new();
        let mut left = Unacknowledged { partitions, attempts: 0 };
        loop {
            let index = self.cluster.metadata.index();
            for (to, targets) in self.route(left.partitions) {
                running.push(self.attempt(marker, sequence, to, targets, left.attempts + 1, index));
            }
            match running.next().await {
                Some(result) => left = result?,
                None => return Ok(()),
            }
        }
    }

    fn route(&self, partitions: BTreeSet<TopicPartition>) -> BTreeMap<Destination, Targets> {
        let image = self.cluster.metadata.image();
        let mut routes = BTreeMap::<_, Targets>::new();
        for name in partitions {
            let topic = image.topics().get(name.topic.as_str());
            let (to, leader_epoch) = match topic.and_then(|it| it.partition(name.partition)) {
                Some(it) => {
                    (it.leader.map_or(Destination::Offline, Destination::Leader), it.leader_epoch)
                }
                None => (Destination::Deleted, LeaderEpoch::default()),
            };
            routes.entry(to).or_default().insert(name, leader_epoch);
        }
        routes
    }

    /// One attempt, and after a failure the pause before the next. `index` is that of the metadata
    /// which chose the destination.
    async fn attempt(
        &self,
        marker: TransactionMarker,
        sequence: i64,
        to: Destination,
        mut targets: Targets,
        attempts: u32,
        index: i64,
    ) -> Result<Unacknowledged, ErrorCode> {
        let cause = match to {
            Destination::Leader(leader) => {
                match self.call(leader, request(marker, sequence, &targets)).await {
                    Ok(results) => remove_acknowledged(&mut targets, results)?.to_string(),
                    Err(cause) => cause,
                }
            }
            Destination::Offline => "the partition has no leader".to_owned(),
            Destination::Deleted => {
                let _retried = self.remove_deleted(&mut targets).await;
                "the partition is not in this broker's metadata".to_owned()
            }
        };
        if let Some(partition) = targets.keys().next() {
            let producer_id = marker.producer_id;
            sometimes!("a marker is retried");
            if attempts.is_multiple_of(ATTEMPTS_PER_WARNING) {
                warn!(%producer_id, %partition, attempts, cause, "transaction marker keeps failing");
            } else {
                debug!(%producer_id, %partition, attempts, cause, "transaction marker failed");
            }
            let pause = RETRY_BACKOFF.after(attempts, &*self.entropy);
            let _elapsed = timeout(pause, self.cluster.metadata.wait_beyond(index)).await;
        }
        Ok(Unacknowledged { partitions: targets.into_keys().collect(), attempts })
    }

    async fn call(
        &self,
        leader: BrokerId,
        marker: WritableTxnMarker,
    ) -> Result<Vec<WritableTxnMarkerResult>, String> {
        if leader == self.cluster.node_id {
            return Ok(vec![self.local.write(&marker, MarkerWriter::deadline()).await]);
        }
        let request = WriteTxnMarkersRequest { markers: vec![marker] };
        let response = self.channel.call(leader, &request).await;
        response.map(|response| response.markers).map_err(|error| error.to_string())
    }

    /// A topic that the metadata lacks counts as deleted only once the metadata is known to be
    /// current. A broker becomes the coordinator before it publishes the image that elects it, and the
    /// previous coordinator may have known a topic of that image.
    async fn remove_deleted(&self, targets: &mut Targets) -> Result<(), ErrorCode> {
        ReadBarrier::new(Arc::clone(&self.cluster)).wait(Instant::now()).await?;
        let mut routes = self.route(targets.keys().cloned().collect());
        let deleted = routes.remove(&Destination::Deleted).unwrap_or_default();
        targets.retain(|name, _| !deleted.contains_key(name));
        Ok(())
    }
}

fn request(marker: TransactionMarker, sequence: i64, targets: &Targets) -> WritableTxnMarker {
    // In protocol 2 the producer epoch tells a late marker from a current one.
    let is_numbered = !marker.protocol.is_v2();
    let mut topics = Vec::<WritableTxnMarkerTopic>::new();
    for (name, &leader_epoch) in targets {
        if topics.last().is_none_or(|last| last.name != name.topic) {
            topics.push(WritableTxnMarkerTopic { name: name.topic.clone(), ..Default::default() });
        }
        let topic = topics.last_mut().expect("a topic was just added");
        topic.partition_indexes.push(name.partition);
        topic.leader_epochs.extend(is_numbered.then_some(leader_epoch));
    }
    WritableTxnMarker {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        transaction_result: marker.committed,
        topics,
        coordinator_epoch: marker.coordinator_epoch,
        transaction_version: marker.protocol.level(),
        sequence: if is_numbered { sequence } else { -1 },
    }
}

/// Returns the last error that calls for a retry. A partition without a result is retried too.
fn remove_acknowledged(
    targets: &mut Targets,
    results: Vec<WritableTxnMarkerResult>,
) -> Result<ErrorCode, ErrorCode> {
    let mut last_error = ErrorCode::None;
    for topic in results.into_iter().flat_map(|result| result.topics) {
        for result in topic.partitions {
            match result.error_code {
                error @ (ErrorCode::TransactionCoordinatorFenced
                | ErrorCode::InvalidProducerEpoch) => return Err(error),
                error if !error.is_none() && !bug!(MarkerSenderGivesUp) => last_error = error,
                _ => {
                    let (topic, partition) = (topic.name.clone(), result.partition_index);
                    targets.remove(&TopicPartition { topic, partition });
                }
            }
        }
    }
    Ok(last_error)
}
