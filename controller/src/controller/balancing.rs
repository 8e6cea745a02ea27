//! The APIs of balancing: disk usage reports from brokers, and the balancer's state for operators.

use std::sync::Arc;

use metadata::{DiskUsage, balance::BalancerStatus};
use protocol::{
    ErrorCode,
    api::{
        describe_balancer::{
            BalancerBroker, DescribeBalancerRequest, DescribeBalancerResponse, WantedFactor,
        },
        report_disk_usage::ReportDiskUsageRequest,
    },
};

use super::Controller;

impl Controller {
    /// Handles ReportDiskUsage.
    ///
    /// # Errors
    /// NOT_CONTROLLER, STALE_BROKER_EPOCH.
    pub fn report_disk_usage(&self, request: &ReportDiskUsageRequest) -> Result<(), ErrorCode> {
        let term = self.quorum.leading_term().ok_or(ErrorCode::NotController)?;
        self.balancing.reports.record(term, &self.image(), request)
    }

    /// The sizes and free space that brokers have reported since this controller became active.
    #[must_use]
    pub fn disk_usage(&self) -> Arc<DiskUsage> {
        self.balancing.reports.current(self.quorum.leading_term())
    }

    /// The state of automatic balancing. It is off on a standby controller.
    #[must_use]
    pub fn balancer_status(&self) -> BalancerStatus {
        self.balancing.status.lock().clone()
    }

    /// The number of reassignments that this node's balancer has started.
    #[must_use]
    pub fn balancer_moves_started(&self) -> u64 {
        *self.balancing.moves_started.lock()
    }

    /// Handles DescribeBalancer.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn describe_balancer(
        &self,
        request: &DescribeBalancerRequest,
    ) -> Result<DescribeBalancerResponse, ErrorCode> {
        self.quorum.confirm_leadership().await.ok_or(ErrorCode::NotController)?;
        let (image, usage, status) = (self.image(), self.disk_usage(), self.balancer_status());
        let brokers = image.brokers().iter().filter(|_| request.include_brokers).map(|broker| {
            let free_bytes = usage.free_bytes.get(&broker.id);
            BalancerBroker {
                broker_id: broker.id,
                is_active: broker.is_active(),
                is_cordoned: image.is_cordoned(broker.id),
                is_slow: !broker.slow_log_dirs.is_empty(),
                free_bytes: free_bytes.map_or(-1, |it| i64::try_from(*it).unwrap_or(i64::MAX)),
            }
        });
        let wanted = |(topic, factor): (_, usize)| WantedFactor {
            topic,
            replication_factor: factor.try_into().unwrap_or(i16::MAX),
        };
        let count = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
        Ok(DescribeBalancerResponse {
            error_code: ErrorCode::None,
            state: status.state.name().to_owned(),
            reason: status.reason,
            moves_in_progress: count(status.moves_in_progress),
            moves_queued: count(status.moves_queued),
            brokers: brokers.collect(),
            topics_to_grow: image.topics_to_grow().into_iter().map(wanted).collect(),
        })
    }
}
