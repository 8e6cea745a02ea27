//! Whether a node that has started is ready.
//!
//! A node catches up once after its start: its voter with the metadata log, and its replicas with
//! their leaders. From then on it is unready only while it is fenced, its metadata or a coordinator's
//! view lags, it refuses the controller's metadata, or it is cut off from the quorum and its followers.
//! So the failure of another node or of the quorum
//! takes no further node out of service. A probe reads the result, at a cost
//! that does not depend on the number of partitions.

use std::time::Duration;

use base::{cluster::STALE_CONTROLLER, config::Roles, security::acl_fence};
use metadata::IsrRejoin;
use protocol::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::{ActiveQuorum, is_online};
use crate::{admin::login::listener_kind, api::Broker};

/// How often a voter that is catching up checks its progress.
const VOTER_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// How often a controller that is not a voter asks whether it has become one.
const OBSERVER_CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
const OBSERVER_CHECK_INTERVAL_MAX: Duration = Duration::from_secs(15);

pub(super) struct Readiness {
    voter: Obstacle,
    replicas: Obstacle,
}

/// The reason why a part of the node has not caught up yet, if any.
struct Obstacle(Mutex<Option<String>>);

impl Obstacle {
    fn new(reason: Option<&str>) -> Self {
        Self(Mutex::new(reason.map(str::to_owned)))
    }

    fn set(&self, reason: Option<String>) {
        *self.0.lock() = reason;
    }

    fn get(&self) -> Option<String> {
        self.0.lock().clone()
    }
}

impl Readiness {
    pub(super) fn new(roles: Roles) -> Self {
        let voter = roles.controller.then_some("the controller has not reached an active one yet");
        let replicas = roles.broker.then_some("the broker has not checked its ISRs yet");
        Self { voter: Obstacle::new(voter), replicas: Obstacle::new(replicas) }
    }

    /// The reasons why the node is not ready.
    pub(super) fn reasons(&self, broker: &Broker) -> Vec<String> {
        let is_fenced =
            broker.config.roles.broker && !broker.image().brokers().is_active(broker.id());
        let fenced = is_fenced.then(|| "the broker is fenced".to_owned());
        let is_stale =
            broker.cluster.position.is_controller_stale().then(|| STALE_CONTROLLER.to_owned());
        let is_lagging =
            broker.cluster.metadata.is_lagging().then(|| "the broker's metadata lags".to_owned());
        let views = match broker.replicas.log_dirs.signals.loading_views().len() {
            0 => None,
            count => Some(format!(
                "the views of {count} of its coordinator partitions are being rebuilt"
            )),
        };
        let is_cut_off = (broker.replicas.cut_off.count() > 0)
            .then(|| "the broker is cut off from the quorum and from its followers".to_owned());
        let ignores_acls =
            broker.refuses_clients(listener_kind(broker)).then(|| acl_fence::REASON.to_owned());

        let (voter, replicas) = (self.voter.get(), self.replicas.get());
        [fenced, ignores_acls, is_cut_off, is_stale, is_lagging, views, voter, replicas]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Follows the node's progress, and returns when it has caught up.
    pub(super) async fn follow(&self, broker: &Broker, quorum: &ActiveQuorum) {
        let voter = async {
            self.follow_voter(broker, quorum).await;
            self.voter.set(None);
        };
        let replicas = async {
            self.follow_replicas(broker).await;
            self.replicas.set(None);
        };
        futures_util::future::join(voter, replicas).await;
    }

    async fn follow_voter(&self, broker: &Broker, quorum: &ActiveQuorum) {
        let Some(controller) = &broker.controller else { return };
        let mut described = quorum.describe(broker).await;
        // With a new disk, the node is not the voter that has its id.
        let key = (broker.id(), controller.directory_id());
        while !described
            .current_voters
            .iter()
            .any(|it| (it.replica_id, it.replica_directory_id) == key)
        {
            if broker.config.roles.broker {
                // The broker is of use without its controller.
                return;
            }
            self.voter.set(Some("the controller is not a voter of the quorum".to_owned()));
            // Its addition would be an entry of the metadata log.
            let (applied, deadline) =
                (controller.applied_index(), Instant::now() + OBSERVER_CHECK_INTERVAL_MAX);
            while controller.applied_index() == applied && Instant::now() < deadline {
                sleep(OBSERVER_CHECK_INTERVAL_MIN).await;
            }
            // On a new connection: a stale address may have led to another quorum.
            described = ActiveQuorum::new(broker).describe(broker).await;
        }
        let committed = described.high_watermark.0;
        loop {
            let applied = controller.applied_index() + 1;
            if applied >= committed {
                return;
            }
            self.voter.set(Some(format!(
                "the controller has applied {applied} of {committed} committed metadata entries"
            )));
            sleep(VOTER_CHECK_INTERVAL).await;
        }
    }

    /// An image in which the broker is unfenced also shows that its metadata has caught up.
    async fn follow_replicas(&self, broker: &Broker) {
        if !broker.config.roles.broker {
            return;
        }
        let (metadata, mut rejoin) = (&broker.cluster.metadata, None);
        loop {
            // The index is read first, so that no later image is missed.
            let (index, image) = (metadata.index(), metadata.owned_image());
            if image.brokers().is_active(broker.id()) {
                let rejoin = rejoin.get_or_insert_with(|| IsrRejoin::new(&image, broker.id()));
                let awaited = rejoin.update(&image, |id, at| is_online(broker, &image, id, at));
                let reason = match awaited.count() {
                    0 => return,
                    1 => format!("1 replica is not back in its ISR: {awaited}"),
                    count => format!("{count} replicas are not back in their ISRs: {awaited}"),
                };
                self.replicas.set(Some(reason));
            }
            metadata.wait_beyond(index).await;
        }
    }
}
