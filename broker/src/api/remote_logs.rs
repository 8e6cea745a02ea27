//! ReportManifests and ManageRemoteLogs (Ottla extensions): the changes to the metadata of tiered storage.

use std::{sync::Arc, time::Duration};

use base::{
    network::ListenerKind,
    security::{Operation, Resource},
};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::{
        manage_remote_logs::{FORGET_STORE, ManageRemoteLogsRequest, ManageRemoteLogsResponse},
        report_manifests::{ReportManifestsRequest, ReportManifestsResponse},
    },
};
use tokio::time::{Instant, timeout};

use super::shared::active_controller::{controller_for_cluster_action, decide_or_forward};
use crate::api::{Broker, RequestContext};

/// How long a broker looks for a store that is said to be gone.
const STORE_CHECK_TIME_MAX: Duration = Duration::from_secs(5);

pub(super) async fn report_manifests(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ReportManifestsRequest,
) -> ReportManifestsResponse {
    let result =
        async { controller_for_cluster_action(&broker, &context)?.report_manifests(request).await };
    result.await.unwrap_or_else(|error_code| ReportManifestsResponse { error_code })
}

pub(super) async fn manage(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ManageRemoteLogsRequest,
) -> ManageRemoteLogsResponse {
    let is_forwarded = context.connection.kind == ListenerKind::Broker;
    let is_allowed = || context.allows(&broker, Operation::Alter, Resource::Cluster);
    if is_forwarded
        && request.action == FORGET_STORE
        && is_allowed()
        && reaches_store(&broker).await
    {
        let message = format!("The object store is not gone: broker {} can read it.", broker.id());
        return ManageRemoteLogsResponse {
            error_code: ErrorCode::InvalidRequest,
            error_message: Some(message),
        };
    }
    let decide = async |controller: &Controller, request| match is_allowed() {
        true => controller.manage_remote_logs(request).await,
        false => Err(ErrorCode::ClusterAuthorizationFailed),
    };
    let decided = decide_or_forward(&broker, &context, request, decide, |_, _| true).await;
    if is_forwarded && decided.is_ok() {
        let _is_current = broker.read_barrier.wait(Instant::now()).await;
    }
    decided
        .unwrap_or_else(|error_code| ManageRemoteLogsResponse { error_code, error_message: None })
}

async fn reaches_store(broker: &Broker) -> bool {
    let (Some(remote), expected @ Some(_)) =
        (&broker.replicas.remote, broker.cluster.store_identity())
    else {
        return false;
    };
    timeout(STORE_CHECK_TIME_MAX, remote.check_store(expected)).await == Ok(Ok(()))
}
