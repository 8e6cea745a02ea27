//! BrokerHeartbeat, and the changes that the state of a broker and its disks calls for.

use metadata::{ClusterImage, Settings, record::BrokerLag};
use protocol::{
    BrokerId, ErrorCode,
    api::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse, UnconfirmedPeer},
};
use tokio::time::Instant;

use super::Controller;
use crate::failure_detection::{FailoverConfig, HUNG_AFTER, STALLED_AFTER};

impl Controller {
    /// Handles BrokerHeartbeat.
    ///
    /// Only a heartbeat that changes metadata waits for the quorum loop, so that a slow controller
    /// disk cannot make brokers look dead.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn broker_heartbeat(
        &self,
        request: BrokerHeartbeatRequest,
    ) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let image = self.image();
        self.broker_builds.lock().record_heartbeat(&image, &request);

        let term = self.quorum.leading_term().ok_or(ErrorCode::NotController)?;
        let (id, epoch) = (request.broker_id, request.broker_epoch);
        let peers = self.unconfirmed_peers(&image, &request);
        if let Some(broker) = image.brokers().get(id).filter(|broker| broker.epoch == epoch) {
            let now = Instant::now();
            let mut sessions = self.sessions.lock();
            sessions.update_term(Some(term), &image, now);
            sessions.touch(id, epoch, now);
            sessions.slow_disks.record_report(broker, &request.log_dir_latencies, now);
            sessions.record_progress(id, request.current_metadata_offset.0, self.applied_index());
            sessions.set_full_log_dirs(id, &request.full_log_dirs);
            sessions.set_unconfirmed_peers(id, &peers);
        }

        self.quorum.confirm_leadership().await.ok_or(ErrorCode::NotController)?;
        let image = self.image();
        let is_full = !request.full_log_dirs.is_empty();
        let lag = BrokerLag {
            metadata: self.sessions.lock().has_lagging_metadata(id),
            views: request.loading_partitions.clone(),
        };
        let decision = image.heartbeat(&request, &self.settings);
        let response = match decision.records.is_empty() {
            true => decision.response,
            false => {
                self.decide(move |image, context| image.heartbeat(&request, context.settings))
                    .await?
            }
        };

        if is_full {
            self.move_leaders_off_full_dirs(id).await?;
        }
        self.leave_hung_log_dirs(id).await?;
        if !self.image().set_broker_lag(id, epoch, lag.clone()).records.is_empty() {
            self.decide(move |image, _| image.set_broker_lag(id, epoch, lag)).await?;
        }
        if response.error_code.is_none() {
            self.record_reachability(id, peers).await?;
            self.move_leaders_off_unreachable_broker(id).await?;
        }
        Ok(response)
    }

    /// The peers that a broker has not reached. Empty while the detection is off.
    fn unconfirmed_peers(
        &self,
        image: &ClusterImage,
        request: &BrokerHeartbeatRequest,
    ) -> Vec<UnconfirmedPeer> {
        let config = FailoverConfig::resolve(image, self.key.node_id, &self.settings.static_config);
        if config.probe_timeout.is_some() { request.unconfirmed_peers.clone() } else { Vec::new() }
    }

    /// Records the brokers that `reporter` cannot connect to, and moves leadership off them.
    async fn record_reachability(
        &self,
        reporter: BrokerId,
        peers: Vec<UnconfirmedPeer>,
    ) -> Result<(), ErrorCode> {
        if self.image().record_reachability(reporter, &peers).records.is_empty() {
            return Ok(());
        }

        let unreachable =
            self.decide(move |image, _| image.record_reachability(reporter, &peers)).await?;
        for id in unreachable {
            tracing::info!(broker = %id, from = %reporter, "broker is unreachable for another broker");
            self.move_leaders_off_unreachable_broker(id).await?;
        }
        Ok(())
    }

    /// Moves the broker's leaderships that no follower can fetch from. Each of its heartbeats repeats
    /// this, because a new partition may have it as the leader.
    async fn move_leaders_off_unreachable_broker(&self, id: BrokerId) -> Result<(), ErrorCode> {
        let image = self.image();
        if image.brokers().get(id).is_none_or(|broker| broker.unreachable_from.is_empty()) {
            return Ok(());
        }

        let full = self.sessions.lock().full_log_dirs().clone();
        if image.move_leaders_off_unreachable_broker(id, &full, &self.settings).response > 0 {
            let partitions = self
                .decide(move |image, context| {
                    image.move_leaders_off_unreachable_broker(id, &full, context.settings)
                })
                .await?;
            tracing::warn!(
                broker = %id, partitions,
                "moving leadership off the broker: its followers cannot connect to it"
            );
        }
        Ok(())
    }

    /// Removes the broker from the ISRs of its replicas on file systems that hang.
    async fn leave_hung_log_dirs(&self, id: BrokerId) -> Result<(), ErrorCode> {
        let (hung, stalled) = {
            let slow_disks = &self.sessions.lock().slow_disks;
            (
                slow_disks.slower_than(HUNG_AFTER, Some(id)),
                slow_disks.slower_than(STALLED_AFTER, None),
            )
        };
        if hung.is_empty() {
            return Ok(());
        }
        let leave = move |image: &ClusterImage, settings: &Settings| {
            image.leave_hung_log_dirs(id, &hung, &|dir| stalled.contains(&dir), settings)
        };
        if leave(&self.image(), &self.settings).response > 0 {
            let partitions =
                self.decide(move |image, context| leave(image, context.settings)).await?;
            tracing::warn!(broker = %id, partitions, "removed the broker from ISRs: its file system hangs");
        }
        Ok(())
    }

    /// Moves leadership off the broker's full log directories.
    async fn move_leaders_off_full_dirs(&self, id: BrokerId) -> Result<(), ErrorCode> {
        let full = self.sessions.lock().full_log_dirs().clone();
        if self.image().move_leaders_off_full_dirs(id, &full).response > 0 {
            let partitions =
                self.decide(move |image, _| image.move_leaders_off_full_dirs(id, &full)).await?;
            tracing::warn!(broker = %id, partitions, "moving leadership off the broker: disk almost full");
        }
        Ok(())
    }
}
