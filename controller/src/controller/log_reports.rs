//! The brokers' log reports: damaged replicas, and the elections that compare logs.
//!
//! Reports and time limits are kept in memory only. Brokers repeat their reports, and each one is also
//! the occasion to check the limits.

use std::{collections::BTreeSet, time::Duration};

use metadata::{
    generation::LogReports,
    log_comparison::{ElectionTimers, ElectionWait},
};
use protocol::{
    ErrorCode,
    api::elect_leaders::{ELECTION_UNCLEAN, ElectLeadersRequest, ElectLeadersResponse},
};
use tokio::time::{Instant, sleep};

use super::Controller;
use crate::disaster_recovery::generation::ReportLogsRequest;

/// How often a requested unclean election checks for the reports of the available replicas.
const UNCLEAN_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time limits of the unclean elections in one Raft term.
#[derive(Debug)]
pub(super) struct TermTimers {
    term: u64,
    /// The time of the term's first report.
    started_at: Instant,
    timers: ElectionTimers,
}

impl TermTimers {
    fn new(term: u64, started_at: Instant) -> Self {
        Self { term, started_at, timers: ElectionTimers::default() }
    }
}

impl Controller {
    /// Handles ReportLogs.
    ///
    /// # Errors
    /// NOT_CONTROLLER, STALE_BROKER_EPOCH.
    pub async fn report_logs(&self, request: ReportLogsRequest) -> Result<(), ErrorCode> {
        let term = self.quorum.leading_term().ok_or(ErrorCode::NotController)?;
        let ReportLogsRequest {
            broker_id: id,
            broker_epoch: epoch,
            logs,
            damaged_logs,
            remote_logs,
        } = request;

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

        // These come first, because the logs may complete the reports that an election awaits.
        self.log_reports.lock().insert_remote_logs(id, remote_logs);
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
        let image = self.image();
        let mut decision = image.elect_from_reports(&reports, &BTreeSet::new(), &self.settings);
        let overdue = self.overdue_elections(term, &decision.response);
        if !overdue.is_empty() {
            decision = image.elect_from_reports(&reports, &overdue, &self.settings);
        }

        if !decision.records.is_empty() {
            self.decide(move |image, context| {
                image.elect_from_reports(&reports, &overdue, context.settings)
            })
            .await?;
        }
        Ok(())
    }

    /// Updates the time limits, and returns the unclean elections that wait no longer.
    fn overdue_elections(
        &self,
        term: u64,
        waits: &BTreeSet<ElectionWait>,
    ) -> BTreeSet<ElectionWait> {
        let now = Instant::now();
        let mut guard = self.election_timers.lock();
        guard.take_if(|timers| timers.term != term);

        let current = guard.get_or_insert_with(|| TermTimers::new(term, now));
        current.timers.update(waits, now.saturating_duration_since(current.started_at))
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
            && started_at.elapsed() < ElectionTimers::UNCLEAN_WAIT_MAX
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
