//! Follows the metadata log: polls a controller for committed records, replays them, and publishes
//! the resulting image.
//!
//! Any controller serves polls, but a partitioned one serves stale metadata without noticing. The
//! follower therefore polls the active controller, and another only while the active one is unknown
//! or unreachable.
//!
//! No image is applied or published until it contains this process's own registration. Earlier
//! images describe a previous incarnation, whose leaderships this process must not assume.
//!
//! A new quorum generation has another metadata log, so the follower starts again from a snapshot. Within
//! a generation, it takes nothing from a controller that lacks metadata which it has applied.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use controller::{
    Controller, VoterEndpoint,
    metadata_poll::{MetadataPollRequest, MetadataPollResponse},
};
use metadata::{ClusterImage, MetadataRecord, RecordBatch};
use protocol::{DecodeError, ErrorCode, Stored, Uuid, bug, sometimes};
use tokio::time::{Instant, sleep};

use super::{ClusterView, ControllerChannel, KnownVoters, own_quorum::directories};
use crate::{
    error::Error,
    runtime::{Shutdown, log::debug},
};

/// How long the controller holds a poll without new records. The empty response shows that it is
/// alive.
const POLL_WAIT_MAX: Duration = Duration::from_secs(1);

/// The time allowed for a response beyond [`POLL_WAIT_MAX`], before another controller is tried.
const POLL_GRACE: Duration = Duration::from_secs(3);

/// How often [`POLL_GRACE`] doubles after consecutive timeouts. A large snapshot on a slow link
/// would otherwise time out on every attempt.
const GRACE_DOUBLINGS_MAX: u32 = 5;

/// How often the controller in this process is queried for the current leader.
const LOCAL_LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The backoff after a failed poll, or after an empty response that came early.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Applies a new image to the broker, and then publishes it in the metadata cache.
pub trait MetadataPublisher {
    fn publish(&self, image: Arc<ClusterImage>, index: i64) -> impl Future<Output = ()> + Send;
}

pub struct MetadataFollower {
    cluster: Arc<ClusterView>,
    /// The controller in this process, if the node has that role.
    controller: Option<Arc<Controller>>,
    channel: ControllerChannel,
    incarnation_id: Uuid,
    known_voters: KnownVoters,
    image: ClusterImage,
    index: i64,
    /// The number of consecutive polls that timed out.
    consecutive_timeouts: u32,
}

impl MetadataFollower {
    pub fn new(
        cluster: Arc<ClusterView>,
        controller: Option<Arc<Controller>>,
        incarnation_id: Uuid,
        known_voters: KnownVoters,
    ) -> Self {
        let channel = cluster.channels.open(POLL_WAIT_MAX + POLL_GRACE);
        Self {
            cluster,
            controller,
            channel,
            incarnation_id,
            known_voters,
            image: ClusterImage::default(),
            index: -1,
            consecutive_timeouts: 0,
        }
    }

    /// Polls and publishes until shutdown.
    ///
    /// # Errors
    /// [`Error::UnreadableMetadata`]. A broker that continued without metadata would look healthy,
    /// but miss every leader change.
    pub async fn run(
        mut self,
        publisher: &impl MetadataPublisher,
        shutdown: &Shutdown,
    ) -> Result<(), Error> {
        self.known_voters.addresses.load(&self.cluster.active_controller).await;
        loop {
            let generation = self.cluster.generation.accepted();
            if generation.supersedes(self.image.generation()) {
                (self.image, self.index) = (ClusterImage::default(), -1);
            }

            let sent_at = Instant::now();
            let polled = tokio::select! {
                biased;
                () = shutdown.requested() => return Ok(()),
                polled = self.poll() => polled,
                never = watch_local_controller(self.controller.as_deref(), &self.cluster) => never,
            };
            let response = match polled {
                Ok(response) => {
                    self.consecutive_timeouts = 0;
                    response
                }
                Err(reason) => {
                    debug!(reason, "metadata poll failed");
                    self.consecutive_timeouts +=
                        u32::from(sent_at.elapsed() >= self.poll_timeout());
                    sleep(RETRY_BACKOFF).await;
                    continue;
                }
            };

            self.cluster.clock.follow_poll(&response);
            if response.generation != generation {
                // The generation has changed since the request was built, or since the controller
                // connected without a log.
                if response.generation != self.cluster.generation.accepted() {
                    sleep(RETRY_BACKOFF).await;
                }
                if !bug!(BrokerAcceptsOlderGeneration) || response.generation.supersedes(generation)
                {
                    continue;
                }
            }
            if !generation.is_recovered() {
                self.known_voters.remember(&response.voters).await;
            }

            self.known_voters.addresses.update(&response, &self.cluster.active_controller).await;
            self.cluster.active_controller.refused_voters().set_count(
                match response.current_voters.len() {
                    0 => response.voters.len(),
                    changed => changed,
                },
            );

            let (is_active, latest) = (response.is_active, response.controller_index);
            // The controller has checked the position in the request, which may have advanced since.
            let position = self.cluster.position.get(generation);
            let is_behind = response.lacks_position || position.is_some_and(|it| it.index > latest);
            if is_active {
                self.cluster.position.set_controller_stale(is_behind);
            }
            if is_behind {
                sleep(if is_active { POLL_WAIT_MAX } else { RETRY_BACKOFF }).await;
                continue;
            }

            let has_changes = response.index != self.index;
            if has_changes {
                self.apply(response, publisher).await.map_err(Error::UnreadableMetadata)?;
            }
            // Check the published index: images from before this process's registration are
            // replayed, but not published.
            if is_active && self.cluster.metadata.index() >= latest {
                self.cluster.active_controller.mark_caught_up(sent_at);
            }

            // A controller with too many pending polls responds at once, so back off.
            if !has_changes && sent_at.elapsed() < POLL_WAIT_MAX {
                sleep(RETRY_BACKOFF).await;
            }
        }
    }

    fn poll_timeout(&self) -> Duration {
        POLL_WAIT_MAX + POLL_GRACE * (1 << self.consecutive_timeouts.min(GRACE_DOUBLINGS_MAX))
    }

    async fn poll(&self) -> Result<MetadataPollResponse, String> {
        let generation = self.cluster.generation.accepted();
        let mut request = MetadataPollRequest {
            cluster_id: self.cluster.cluster_id.clone(),
            broker_id: self.cluster.node_id,
            applied_index: self.index,
            max_wait_ms: i32::try_from(POLL_WAIT_MAX.as_millis())
                .expect("a few seconds fit in an i32"),
            known_voters: (!generation.is_recovered()).then(|| self.known_voters.voters()),
            position: self.cluster.position.get(generation),
            ..MetadataPollRequest::default()
        };
        let controller = self.channel.connection().await.map_err(|error| error.to_string())?;

        // Read after the wait for a connection, which would make the time too early.
        request.steady_time = self.cluster.clock.steady_time();
        let polling = self.channel.poll(&controller, &request, self.poll_timeout());
        let response = polling.await.map_err(|error| error.to_string())?;

        // The controller may have had no log when the connection was opened.
        let gate = &self.cluster.generation;
        let checked = match response.error_code {
            ErrorCode::None if response.generation.supersedes(gate.accepted()) => {
                gate.check_generation(response.generation)
            }
            ErrorCode::None => {
                gate.check_quorum(response.generation, &directories(&response.voters))
            }
            ErrorCode::InconsistentClusterId => Err("it belongs to another cluster".to_owned()),
            error => return Err(error.to_string()),
        };
        if let Err(reason) = checked {
            gate.report_refusal(controller.connection.address(), &reason);
            self.channel.give_up_on(&controller);
            return Err(reason);
        }
        if !response.generation.is_recovered() {
            gate.quorum.adopt(&response.voters);
        }
        self.cluster.metadata.set_controller_index(response.controller_index);
        if let Some(VoterEndpoint { host, port }) = &response.active_endpoint {
            let (term, leader) = (response.term, response.active_controller);
            self.cluster.active_controller.hint(term, leader, &(host.clone(), *port));
        }
        Ok(response)
    }

    async fn apply(
        &mut self,
        response: MetadataPollResponse,
        publisher: &impl MetadataPublisher,
    ) -> Result<(), DecodeError> {
        let is_snapshot = response.snapshot.is_some();
        let batches = response.entries.into_iter().map(|entry| entry.batch);
        let mut records = decode(response.snapshot.into_iter().chain(batches))?;
        if is_snapshot {
            sometimes!("a running broker installs a snapshot", self.index >= 0);
            if bug!(SnapshotKeepsRevokedAcls) {
                records.extend(self.image.acl_records());
            }
            self.image = ClusterImage::default();
        }
        for record in &records {
            self.image.replay(record);
        }
        self.index = response.index;
        let registration = self.image.brokers().get(self.cluster.node_id);
        if registration
            .is_some_and(|registration| registration.incarnation_id == self.incarnation_id)
        {
            self.cluster.position.advance(self.image.generation(), self.image.position(self.index));
            self.cluster.metadata.begin_applying();
            publisher.publish(Arc::new(self.image.clone()), self.index).await;
        }
        Ok(())
    }
}

/// Feeds the local controller's view of the leader into the hints. It learns of an election before
/// a poll to an unresponsive controller times out. Never returns.
async fn watch_local_controller<T>(controller: Option<&Controller>, cluster: &ClusterView) -> T {
    let Some(controller) = controller else { return std::future::pending().await };
    loop {
        if let Some((term, leader, VoterEndpoint { host, port })) = controller.leader_info() {
            cluster.active_controller.hint(term, leader, &(host, port));
        }
        sleep(LOCAL_LEADER_CHECK_INTERVAL).await;
    }
}

fn decode(batches: impl Iterator<Item = Bytes>) -> Result<Vec<MetadataRecord>, DecodeError> {
    let mut records = Vec::new();
    for batch in batches {
        records.extend(RecordBatch::from_bytes(batch)?.unpack()?);
    }
    Ok(records)
}
