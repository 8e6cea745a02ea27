//! ReportDiskUsage (an Ottla extension): a broker reports its free space and partition sizes.

use std::sync::Arc;

use protocol::api::report_disk_usage::{ReportDiskUsageRequest, ReportDiskUsageResponse};

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ReportDiskUsageRequest,
) -> ReportDiskUsageResponse {
    let result = controller_for_cluster_action(&broker, &context)
        .and_then(|controller| controller.report_disk_usage(&request));
    ReportDiskUsageResponse { error_code: result.err().unwrap_or_default() }
}
