//! Reports this broker's logs to the active controller: the damaged ones, and those that an election or
//! a disaster recovery compares.
//!
//! The controller keeps the reports in memory, and acts when one arrives. They are therefore repeated
//! while there is something to report: soon after each change, and otherwise at an interval.

use std::{sync::Arc, time::Duration};

use controller::disaster_recovery::generation::ReportLogsRequest;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use super::{BrokerMetadataPublisher, remote_log_search::RemoteLogSearch};

/// The shortest and the longest time between two reports.
const INTERVAL_MIN: Duration = Duration::from_millis(50);
const INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The interval of the reminder that a recovery is not finished.
const REMINDER_INTERVAL: Duration = Duration::from_mins(10);

impl BrokerMetadataPublisher {
    /// Never returns.
    pub(in crate::node) async fn report_logs(self: Arc<Self>) {
        let search = RemoteLogSearch::default();
        let reports = Box::pin(self.send_reports(&search));
        futures_util::future::join(Box::pin(search.run(&self.broker)), reports).await;
    }

    async fn send_reports(&self, search: &RemoteLogSearch) {
        let (cluster, signals) = (&self.broker.cluster, &self.broker.replicas.log_dirs.signals);
        // A short timeout, because elections wait for the report, and an idle connection may be dead.
        let channel = cluster.channels.open(self.broker.config.broker_session_timeout / 2);
        let (mut remind_at, mut was_empty) = (Instant::now(), true);

        loop {
            let (index, image) = (cluster.metadata.index(), cluster.metadata.owned_image());
            if image.recovery().is_open && Instant::now() >= remind_at {
                remind_at = Instant::now() + REMINDER_INTERVAL;
                warn!(
                    "retention and compaction are suspended until `ottla cluster recovery finish`"
                );
            }

            let Some(request) = self.log_report(search).await else {
                sleep(INTERVAL_MIN).await;
                continue;
            };
            let is_empty = request.logs.is_empty() && request.damaged_logs.is_empty();
            // Any operation of a recovery needs the reports of all brokers. An empty report clears
            // the damage that the metadata lists.
            let is_due = !is_empty
                || !was_empty
                || image.generation().is_recovered()
                || image.topics().counts().has_damage_of(self.broker.id());
            drop(image);
            if is_due {
                let result = channel.call(&request, |response| response.error_code).await;
                match result.map(|response| response.error_code).map_err(|it| it.to_string()) {
                    Ok(error) if error.is_none() => was_empty = is_empty,
                    failure => {
                        debug!(?failure, "ReportLogs request failed; retrying");
                        sleep(INTERVAL_MIN).await;
                        continue;
                    }
                }
            }

            sleep(INTERVAL_MIN).await;
            let changed = async {
                tokio::select! {
                    biased;
                    () = cluster.metadata.wait_beyond(index) => {}
                    () = signals.wait_for_damage_change() => {}
                }
            };
            match is_due {
                true => drop(timeout(INTERVAL_MAX, changed).await),
                false => changed.await,
            }
        }
    }

    /// `None` while the report waits for the search.
    async fn log_report(&self, search: &RemoteLogSearch) -> Option<ReportLogsRequest> {
        // No image is half applied under this lock.
        let _changing = self.changing.lock().await;
        let (kept, image) =
            (self.kept_logs.lock().await, self.broker.cluster.metadata.owned_image());
        let (broker_id, replicas) = (self.broker.id(), &self.broker.replicas);
        let remote_logs = search.report(&self.broker, &image)?;
        // Before the first image, the report would have no broker epoch.
        let has_metadata = self.broker.cluster.metadata.index() >= 0;
        Some(ReportLogsRequest {
            broker_id,
            broker_epoch: image.brokers().get(broker_id).map(|own| own.epoch).unwrap_or_default(),
            logs: replicas.log_report(&kept, &image),
            damaged_logs: if has_metadata { replicas.damage_report() } else { Vec::new() },
            remote_logs,
        })
    }
}
