//! The parts of a heartbeat that no record holds.

use std::time::Duration;

use protocol::{GroupId, MemberId, api::streams_group_heartbeat::TaskOffset};

use super::StreamsGroup;

/// The sums of a member's changelog offsets, for each task.
#[derive(Clone, Debug, Default)]
pub(super) struct TaskOffsets {
    pub(super) offsets: Vec<TaskOffset>,
    pub(super) end_offsets: Vec<TaskOffset>,
}

/// A heartbeat's changes in memory. A new member's are applied with its records, since neither the
/// member nor its group may exist before.
#[derive(Clone, Debug)]
pub(crate) struct Report {
    pub(crate) group_id: GroupId,
    pub(super) member_id: MemberId,
    /// `None` = unchanged.
    pub(super) offsets: Option<Vec<TaskOffset>>,
    pub(super) end_offsets: Option<Vec<TaskOffset>>,
    pub(super) requests_shutdown: bool,
    /// The end of the initial rebalance delay, if the group was empty.
    pub(super) delays_until: Option<Duration>,
}

impl StreamsGroup {
    pub(crate) fn apply_report(&mut self, report: Report) {
        if let Some(time) = report.delays_until {
            self.delayed_until = time;
            // The new application may have other processors in the same topology.
            self.has_received_description = false;
        }
        if report.requests_shutdown {
            self.shutdown_by.get_or_insert_with(|| report.member_id.clone());
        }
        let known = self.task_offsets.entry(report.member_id).or_default();
        if let Some(offsets) = report.offsets {
            known.offsets = offsets;
        }
        if let Some(end_offsets) = report.end_offsets {
            known.end_offsets = end_offsets;
        }
    }
}
