//! Reports this broker's logs to the active controller after a disaster recovery.
//!
//! The controller keeps the reports in memory, and acts when one arrives. They are therefore
//! repeated: soon after each metadata change while there is something to report, and otherwise at an
//! interval.

use std::{sync::Arc, time::Duration};

use controller::generation::ReportLogsRequest;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use super::BrokerMetadataPublisher;

/// The shortest and the longest time between two reports.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
const INTERVAL_MAX: Duration = Duration::from_secs(3);

/// The interval of the reminder that a recovery is not finished.
const REMINDER_INTERVAL: Duration = Duration::from_mins(10);

impl BrokerMetadataPublisher {
    /// Never returns.
    pub(in crate::node) async fn report_logs(self: Arc<Self>) {
        let cluster = &self.broker.cluster;
        // Until the first recovery, this task wakes only for metadata changes.
        loop {
            let index = cluster.metadata.index();
            if cluster.metadata.image().generation().is_recovered() {
                break;
            }
            cluster.metadata.wait_beyond(index).await;
        }
        let channel = cluster.channels.open(self.broker.config.request_timeout);
        let mut remind_at = Instant::now();
        loop {
            let index = cluster.metadata.index();
            let is_open = cluster.metadata.image().recovery().is_open;
            if is_open && Instant::now() >= remind_at {
                remind_at = Instant::now() + REMINDER_INTERVAL;
                warn!(
                    "retention and compaction are suspended until `ottla cluster recovery finish`"
                );
            }
            let request = self.log_report().await;
            let result = channel.call(&request, |response| response.error_code).await;
            let result = result.map(|response| response.error_code).map_err(|it| it.to_string());
            sleep(INTERVAL_MIN).await;
            match result {
                Ok(error) if error.is_none() && (is_open || !request.logs.is_empty()) => {
                    let _changed = timeout(INTERVAL_MAX, cluster.metadata.wait_beyond(index)).await;
                }
                Ok(error) if error.is_none() => sleep(INTERVAL_MAX).await,
                failure => debug!(?failure, "ReportLogs request failed; retrying"),
            }
        }
    }

    async fn log_report(&self) -> ReportLogsRequest {
        // No image is half applied under this lock.
        let _changing = self.changing.lock().await;
        let (kept, image) =
            (self.kept_logs.lock().await, self.broker.cluster.metadata.owned_image());
        let broker_id = self.broker.id();
        ReportLogsRequest {
            broker_id,
            broker_epoch: image.brokers().get(broker_id).map(|own| own.epoch).unwrap_or_default(),
            logs: self.broker.replicas.log_report(&kept, &image),
        }
    }
}
