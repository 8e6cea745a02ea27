//! The disk usage that brokers have reported to this controller.

use std::{sync::Arc, time::Duration};

use metadata::{ClusterImage, DiskUsage};
use protocol::{ErrorCode, api::report_disk_usage::ReportDiskUsageRequest, sync::Mutex};
use tokio::time::Instant;

/// The interval at which the entries of deleted topics are dropped.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);

/// The reports of one term. Those of an earlier term may be arbitrarily old.
#[derive(Debug, Default)]
pub(crate) struct UsageReports {
    state: Mutex<Option<State>>,
}

#[derive(Debug)]
struct State {
    term: u64,
    /// Copied only if a report arrives while a reader holds it.
    usage: Arc<DiskUsage>,
    pruned_at: Instant,
}

impl UsageReports {
    pub(crate) fn record(
        &self,
        term: u64,
        image: &ClusterImage,
        report: &ReportDiskUsageRequest,
    ) -> Result<(), ErrorCode> {
        let mut state = self.state.lock();
        state.take_if(|state| state.term < term);
        let now = Instant::now();
        let state =
            state.get_or_insert_with(|| State { term, usage: Arc::default(), pruned_at: now });
        let usage = Arc::make_mut(&mut state.usage);
        if now - state.pruned_at >= PRUNE_INTERVAL {
            usage.prune(image);
            state.pruned_at = now;
        }
        usage.record(image, report)
    }

    /// The usage in `term`, which is `None` on a standby controller.
    pub(crate) fn current(&self, term: Option<u64>) -> Arc<DiskUsage> {
        let state = self.state.lock();
        let current = state.as_ref().filter(|state| Some(state.term) == term);
        current.map(|state| state.usage.clone()).unwrap_or_default()
    }
}
