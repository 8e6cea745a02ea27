//! The APIs that change the remote logs of tiered storage.

use protocol::{
    ErrorCode,
    api::{
        manage_remote_logs::{ManageRemoteLogsRequest, ManageRemoteLogsResponse},
        report_manifests::{ReportManifestsRequest, ReportManifestsResponse},
    },
};

use super::Controller;

impl Controller {
    /// Handles ReportManifests.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn report_manifests(
        &self,
        request: ReportManifestsRequest,
    ) -> Result<ReportManifestsResponse, ErrorCode> {
        self.decide(move |image, _| image.report_manifests(&request)).await
    }

    /// Handles ManageRemoteLogs.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn manage_remote_logs(
        &self,
        request: ManageRemoteLogsRequest,
    ) -> Result<ManageRemoteLogsResponse, ErrorCode> {
        self.decide(move |image, context| image.manage_remote_logs(&request, context.cluster_id))
            .await
    }
}
