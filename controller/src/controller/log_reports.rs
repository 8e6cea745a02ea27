//! The brokers' log reports: damaged replicas, and the elections that compare logs.
//!
//! Reports and time limits are kept in memory only. Brokers repeat their reports, and each one is also
//! the occasion to check the limits.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use metadata::{ClusterImage, generation::LogReports, log_comparison::ElectionWait};
use protocol::{
    ErrorCode,
    api::elect_leaders::{ELECTION_UNCLEAN, ElectLeadersRequest, ElectLeadersResponse},
};
use tokio::time::{Instant, sleep};

use super::Controller;
use crate::disaster_recovery::generation::ReportLogsRequest;

/// The key for how long an election waits for a replica that may hold more records.
const TIMEOUT_KEY: &str = "ottla.unclean.recovery.timeout.ms";
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);

/// How long an unclean election waits for the report of an available replica.
const UNCLEAN_WAIT_MAX: Duration = Duration::from_secs(2);

/// How often a requested unclean election checks for those reports.
const UNCLEAN_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The start of each election's time limit, and the Raft term in which they were taken.
#[derive(Debug, Default)]
pub(super) struct ElectionWaits {
    term: u64,
    since: BTreeMap<ElectionWait, Instant>,
}

impl ElectionWaits {
    fn overdue(&mut self, term: u64, timeout: Duration, now: Instant) -> BTreeSet<ElectionWait> {
        if std::mem::replace(&mut self.term, term) != term {
            self.since.clear();
        }
        let limit = |wait: &ElectionWait| if wait.is_unclean { UNCLEAN_WAIT_MAX } else { timeout };
        let overdue = self.since.iter().filter(|(wait, since)| now - **since >= limit(wait));
        overdue.map(|(wait, _)| *wait).collect()
    }

    fn update(&mut self, waits: &BTreeSet<ElectionWait>, now: Instant) {
        let since = |wait: &ElectionWait| (*wait, self.since.get(wait).copied().unwrap_or(now));
        self.since = waits.iter().map(since).collect();
    }
}

impl Controller {
    /// Handles ReportLogs.
    ///
    /// # Errors
    /// NOT_CONTROLLER, STALE_BROKER_EPOCH.
    pub async fn report_logs(&self, request: ReportLogsRequest) -> Result<(), ErrorCode> {
        let term = self.quorum.leading_term().ok_or(ErrorCode::NotController)?;
        let ReportLogsRequest { broker_id: id, broker_epoch: epoch, logs, damaged_logs } = request;
        let image = self.image();
        if image.brokers().get(id).is_none_or(|broker| broker.epoch != epoch) {
            return Err(ErrorCode::StaleBrokerEpoch);
        }
        let full = self.sessions.lock().full_log_dirs().clone();
        // The damage comes first, because elections take it into account.
        if !image.record_damage(id, epoch, &damaged_logs, &full, &self.settings).records.is_empty()
        {
            self.decide(move |image, context| {
                image.record_damage(id, epoch, &damaged_logs, &full, context.settings)
            })
            .await?;
        }
        self.log_reports.lock().insert(id, epoch, logs);
        let reports = self.log_reports();
        if !self.image().apply_log_reports(&reports, &self.settings).records.is_empty() {
            let reports = reports.clone();
            self.decide(move |image, context| image.apply_log_reports(&reports, context.settings))
                .await?;
        }
        self.elect_from_reports(term, reports).await
    }

    async fn elect_from_reports(&self, term: u64, reports: LogReports) -> Result<(), ErrorCode> {
        let (image, now) = (self.image(), Instant::now());
        let overdue = self.election_waits.lock().overdue(term, self.report_timeout(&image), now);
        let decision = image.elect_from_reports(&reports, &overdue, &self.settings);
        self.election_waits.lock().update(&decision.response, now);
        if !decision.records.is_empty() {
            self.decide(move |image, context| {
                image.elect_from_reports(&reports, &overdue, context.settings)
            })
            .await?;
        }
        Ok(())
    }

    fn report_timeout(&self, image: &ClusterImage) -> Duration {
        let dynamic = image.configs().broker_value(self.key.node_id, TIMEOUT_KEY);
        let value =
            dynamic.or_else(|| self.settings.static_config.get(TIMEOUT_KEY).map(String::as_str));
        value
            .and_then(|text| text.trim().parse().ok())
            .map_or(TIMEOUT_DEFAULT, Duration::from_millis)
    }

    /// Runs preferred or unclean leader elections.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn elect_leaders(
        &self,
        request: ElectLeadersRequest,
    ) -> Result<ElectLeadersResponse, ErrorCode> {
        let started_at = Instant::now();
        while request.election_type == ELECTION_UNCLEAN
            && self.is_active()
            && started_at.elapsed() < UNCLEAN_WAIT_MAX
            && self.image().lacks_reports_of_available_replicas(&self.log_reports())
        {
            sleep(UNCLEAN_POLL_INTERVAL).await;
        }
        let reports = self.log_reports();
        self.decide(move |image, context| image.elect_leaders(&request, &reports, context.settings))
            .await
    }

    fn log_reports(&self) -> LogReports {
        self.log_reports.lock().clone()
    }
}
