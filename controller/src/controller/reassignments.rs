//! The reassignment APIs, which brokers forward to the active controller.

use metadata::Decision;
use protocol::{
    ErrorCode,
    api::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
        },
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        },
    },
};

use super::Controller;

impl Controller {
    /// Starts, changes or cancels reassignments.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn alter_partition_reassignments(
        &self,
        request: AlterPartitionReassignmentsRequest,
    ) -> Result<AlterPartitionReassignmentsResponse, ErrorCode> {
        let usage = self.disk_usage();
        let full = self.sessions.lock().full_log_dirs().clone();
        self.decide(move |image, context| {
            image.alter_partition_reassignments(&request, &usage, &full, context.settings)
        })
        .await
    }

    /// Lists the reassignments in progress. It reads as a decision does, so that a deposed
    /// controller cannot report a running reassignment as finished.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn list_partition_reassignments(
        &self,
        request: ListPartitionReassignmentsRequest,
    ) -> Result<ListPartitionReassignmentsResponse, ErrorCode> {
        self.decide(move |image, _| {
            Decision::unchanged(image.list_partition_reassignments(&request))
        })
        .await
    }
}
