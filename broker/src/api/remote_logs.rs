//! ReportManifests and ManageRemoteLogs (Ottla extensions): the changes to the metadata of tiered storage.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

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
use tiering::{StoreErrorKind, restore::Survey};
use tokio::time::{Instant, timeout};

use super::shared::active_controller::{controller_for_cluster_action, decide_or_forward};
use crate::api::{Broker, RequestContext};

/// How long a broker looks for a store that is said to be gone.
const STORE_CHECK_TIME_MAX: Duration = Duration::from_secs(10);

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
        && let Some(message) = doubt_that_store_is_gone(&broker).await
    {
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

/// Only another store at the broker's URL shows that the cluster's is gone. An outage does not.
async fn doubt_that_store_is_gone(broker: &Broker) -> Option<String> {
    let (remote, cluster, id) = (broker.replicas.remote.as_ref()?, &broker.cluster, broker.id());
    let check = async {
        if let expected @ Some(_) = cluster.store_identity() {
            match remote.check_store(expected).await {
                Err(error) if error.kind == StoreErrorKind::NotFound => {}
                checked => {
                    return checked.map(|()| {
                        Some(format!("The object store is not gone: broker {id} can read it."))
                    });
                }
            }
        }
        let found = remote.bucket.survey(Survey::of_cluster(&cluster.cluster_id)).await?;
        let active = BTreeSet::from_iter(
            broker.image().remote_logs().all_active().map(|it| it.prefix(&cluster.cluster_id)),
        );
        let prefix = found.manifests().map(|(it, _)| it.prefix).find(|it| active.contains(*it));
        Ok(prefix.map(|prefix| format!(
                "The store of broker {id} has manifests under {prefix}, so it may be the cluster's and only lack its id. \
                 If so, create the object that `ottla cluster status` names. Otherwise use an empty store.")))
    };
    let unreachable = |error: String| {
        Some(format!(
            "Broker {id} cannot tell a lost store from an outage: {error}. Start it with the URL of a new store."
        ))
    };
    match timeout(STORE_CHECK_TIME_MAX, Box::pin(check)).await {
        Ok(checked) => checked.unwrap_or_else(|error| unreachable(error.message)),
        Err(elapsed) => unreachable(elapsed.to_string()),
    }
}
