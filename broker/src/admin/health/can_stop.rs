//! Gathers the cluster's current state for [`StopCheck`], which decides whether this node can stop.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use base::{config::topic_config, runtime::blocking};
use client::{Connection, ConnectionOptions};
use controller::join::join_all;
use futures_util::future::join;
use metadata::{
    BrokerRegistration, ClusterImage,
    can_stop::{Replicas, Report, StopCheck, VoterWatch},
};
use protocol::{BrokerId, Offset};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

use super::{ActiveQuorum, is_online};
use crate::api::Broker;

/// How long the active controller may take to be found and to respond. An election takes less.
const CONTROLLER_WAIT_MAX: Duration = Duration::from_secs(3);

/// The limit of a whole check, including the wait for an earlier one. It is below the admin port's
/// connection timeout.
const CHECK_TIME_MAX: Duration = Duration::from_secs(8);

/// Runs one check at a time, since each connects to all brokers.
#[derive(Default)]
pub(super) struct StopChecker {
    /// The last report, and when its check began.
    last: Mutex<Option<(Instant, Report)>>,
}

impl StopChecker {
    /// A report on the cluster's state after the time of the call.
    pub(super) async fn check(&self, broker: &Arc<Broker>, quorum: &ActiveQuorum) -> Report {
        let called_at = Instant::now();
        let unknown = |reason| Report::unknown(broker.id(), reason);
        let checking = async {
            let mut last = self.last.lock().await;
            if let Some((_, report)) = last.as_ref().filter(|(began, _)| *began > called_at) {
                return report.clone();
            }
            let began = Instant::now();
            let report = check(broker, quorum).await.unwrap_or_else(unknown);
            *last = Some((began, report.clone()));
            report
        };
        timeout(CHECK_TIME_MAX, checking).await.unwrap_or_else(|_| unknown("the check timed out"))
    }
}

async fn check(broker: &Arc<Broker>, quorum: &ActiveQuorum) -> Result<Report, &'static str> {
    let (watched, responding) =
        join(watch_voters(broker, quorum), responding_brokers(broker)).await;
    let (voters, committed) = watched.ok_or("no active controller responds")?;
    let image = timeout(CONTROLLER_WAIT_MAX, image_with(broker, committed)).await;
    let image = image.map_err(|_| "the node's metadata is behind the active controller's")?;
    let is_live = |it: &BrokerRegistration| {
        it.is_active() && responding.as_ref().is_none_or(|ids| ids.contains(&it.id))
    };
    let brokers = image.brokers().iter().map(|it| (it.id, is_live(it))).collect();
    let mut check = StopCheck::new(broker.id(), brokers);
    check.quorum(&voters);
    // Resolving the configurations of thousands of topics would hold up an async worker.
    let broker = Arc::clone(broker);
    let checked = blocking::spawn(move || {
        check_partitions(&broker, &image, &mut check);
        check.finish()
    });
    checked.await.map_err(|_| "the check panicked")
}

fn check_partitions(broker: &Broker, image: &ClusterImage, check: &mut StopCheck) {
    for topic in image.topics().iter() {
        let name = topic.name.as_str();
        let mut configured = None;
        let own = topic.partitions().filter(|(_, it)| it.replicas.contains(&broker.id()));
        for (index, partition) in own {
            let configured = *configured.get_or_insert_with(|| {
                topic_config::resolve(&broker.config, image, name).min_insync_replicas
            });
            let factor = partition.replication_factor();
            let min_isr = metadata::replication::min_insync_replicas(configured, factor);
            let replicas = Replicas::new(&partition.replicas, &partition.isr, min_isr)
                .adding(&partition.adding_replicas)
                .offline_on_node(!is_online(broker, image, topic.id, index));
            check.partition(name, index, replicas);
        }
    }
}

/// The state of the voters, and the latest high watermark of the metadata log.
async fn watch_voters(broker: &Broker, quorum: &ActiveQuorum) -> Option<(VoterWatch, Offset)> {
    let (mut watch, mut first_at) = (VoterWatch::default(), None);
    loop {
        let described = timeout(CONTROLLER_WAIT_MAX, quorum.describe(broker)).await.ok()?;
        let (leader, committed) = (described.leader_id, described.high_watermark);
        watch.observe(leader, described.leader_epoch, committed, &described.current_voters);
        let waited = first_at.get_or_insert_with(Instant::now).elapsed();
        if watch.is_settled(broker.id()) || waited >= VoterWatch::WAIT_MAX {
            return Some((watch, committed));
        }
        sleep(VoterWatch::POLL_INTERVAL).await;
    }
}

/// The brokers that complete a handshake. One whose machine has failed is not fenced until its
/// session expires. `None` on a controller-only node, which has no inter-broker listener to use.
async fn responding_brokers(broker: &Broker) -> Option<BTreeSet<BrokerId>> {
    if !broker.config.roles.broker {
        return None;
    }
    let options =
        ConnectionOptions { connect_timeout: VoterWatch::WAIT_MAX, ..ConnectionOptions::default() };
    let (image, options) = (broker.cluster.metadata.owned_image(), &options);
    let mut handshakes = Vec::new();
    for other in image.brokers().unfenced().filter(|other| other.id != broker.id()) {
        handshakes.push(async move {
            let at = other.endpoint(&broker.config.inter_broker_listener_name)?;
            let opened = Connection::open(&*broker.peers.brokers, &at.host, at.port, options).await;
            opened.is_ok().then_some(other.id)
        });
    }
    Some(join_all(handshakes).await.into_iter().flatten().chain([broker.id()]).collect())
}

/// Waits for an image with all entries below `committed`.
async fn image_with(broker: &Broker, committed: Offset) -> Arc<ClusterImage> {
    let last = committed.0 - 1;
    if let Some(controller) = broker.controller.as_ref().filter(|_| !broker.config.roles.broker) {
        while controller.applied_index() < last {
            sleep(VoterWatch::POLL_INTERVAL).await;
        }
        return controller.image();
    }
    broker.cluster.metadata.wait_beyond(last - 1).await;
    broker.cluster.metadata.owned_image()
}
