//! The APIs of disaster recovery (Ottla extensions): QuorumGeneration, MetadataBackup, ReportLogs
//! and ManageRecovery.

use std::{sync::Arc, time::Duration};

use base::{
    network::ListenerKind,
    remote_storage::FormerLives,
    runtime::blocking,
    security::{Operation, Resource},
};
use controller::{
    Controller,
    disaster_recovery::{
        backup::{Backup, MetadataBackupRequest, MetadataBackupResponse},
        generation::{
            ManageRecoveryRequest, ManageRecoveryResponse, QuorumGenerationRequest,
            QuorumGenerationResponse, ReportLogsRequest, ReportLogsResponse,
        },
    },
};
use protocol::{ErrorCode, Uuid};
use tokio::time::{Instant, sleep, timeout};

use super::shared::active_controller::{controller_for_cluster_action, decide_or_forward};
use crate::api::{Broker, RequestContext};

/// How long a takeover waits for the former life's heartbeat to expire. A longer wait is the operator's.
const SILENCE_WAIT_MAX: Duration = Duration::from_secs(6);

/// The limit on that wait, together with its requests to the store.
const TAKEOVER_CHECK_TIME_MAX: Duration = Duration::from_secs(8);

pub(super) async fn generation(
    broker: Arc<Broker>,
    context: RequestContext,
    request: QuorumGenerationRequest,
) -> QuorumGenerationResponse {
    let result = match context.connection.kind {
        ListenerKind::Controller => {
            controller_for_cluster_action(&broker, &context).and_then(|controller| {
                controller.exchange_generations(&request, context.connection.peer.ip())
            })
        }
        ListenerKind::Broker if !is_cluster_action_allowed(&broker, &context) => {
            Err(ErrorCode::ClusterAuthorizationFailed)
        }
        ListenerKind::Broker if request.cluster_id != broker.cluster.cluster_id => {
            Err(ErrorCode::InconsistentClusterId)
        }
        ListenerKind::Broker => Ok(broker.cluster.generation.accepted()),
    };
    let mut response = QuorumGenerationResponse {
        error_code: result.err().unwrap_or(ErrorCode::None),
        generation: result.unwrap_or_default(),
        ..QuorumGenerationResponse::default()
    };
    if matches!(response.error_code, ErrorCode::None | ErrorCode::InconsistentClusterId) {
        response.cluster_id.clone_from(&broker.cluster.cluster_id);
        response.initial_voters =
            broker.controller.iter().flat_map(|it| it.quorum_identity()).collect();
    }

    if response.generation.supersedes(request.announced) {
        response.joined = match (context.connection.kind, &broker.controller) {
            (ListenerKind::Controller, Some(controller)) => controller.image().joined_brokers(),
            _ => broker.cluster.generation.joined(),
        };
    }
    response
}

/// A backup has every secret of the cluster, so it needs the permission of a broker.
pub(super) async fn backup(
    broker: Arc<Broker>,
    context: RequestContext,
    request: MetadataBackupRequest,
) -> MetadataBackupResponse {
    let refusal = |error_code| MetadataBackupResponse { error_code, ..Default::default() };
    if !is_cluster_action_allowed(&broker, &context) {
        return refusal(ErrorCode::ClusterAuthorizationFailed);
    }
    let (backup, is_current) = match (context.connection.kind, broker.controller()) {
        (ListenerKind::Controller, Err(error_code)) => return refusal(error_code),
        (ListenerKind::Controller, Ok(controller)) => {
            (controller.backup(broker.env.clock.now()), controller.is_active())
        }
        (ListenerKind::Broker, _) => {
            let is_current =
                request.catch_up && broker.read_barrier.wait(Instant::now()).await.is_ok();
            (published_image(&broker), is_current)
        }
    };
    match blocking::spawn(move || backup.encode()).await {
        Ok(file) => MetadataBackupResponse { error_code: ErrorCode::None, is_current, file },
        Err(_) => refusal(ErrorCode::UnknownServerError),
    }
}

fn published_image(broker: &Broker) -> Backup {
    let cluster = &broker.cluster;
    // The index is published after the image, so the image is at least this new.
    let index = cluster.metadata.index();
    Backup {
        cluster_id: cluster.cluster_id.clone(),
        node_id: cluster.node_id,
        taken_at: broker.env.clock.now(),
        index,
        committed_index: index,
        last_term: None,
        term: u64::try_from(cluster.active_controller.term()).unwrap_or(0),
        image: cluster.metadata.owned_image(),
        latest_generation: cluster.generation.accepted(),
    }
}

pub(super) async fn report_logs(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ReportLogsRequest,
) -> ReportLogsResponse {
    let result =
        async { controller_for_cluster_action(&broker, &context)?.report_logs(request).await };
    ReportLogsResponse { error_code: result.await.err().unwrap_or(ErrorCode::None) }
}

pub(super) async fn manage(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: ManageRecoveryRequest,
) -> ManageRecoveryResponse {
    if (request.take_over || request.finish)
        && context.allows(&broker, Operation::Alter, Resource::Cluster)
    {
        match Box::pin(check_takeover(&broker, &context, &request)).await {
            Ok(former_lives) => request.former_lives = former_lives,
            Err(message) => {
                return ManageRecoveryResponse {
                    error_code: ErrorCode::InvalidRequest,
                    error_message: Some(message),
                    ..Default::default()
                };
            }
        }
    }

    let decide = async |controller: &Controller, request: ManageRecoveryRequest| {
        let operation = match request.actions().is_empty() {
            true => Operation::Describe,
            false => Operation::Alter,
        };
        if !context.allows(&broker, operation, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.manage_recovery(&request).await
    };
    let is_visible = |image: &::metadata::ClusterImage, response: &ManageRecoveryResponse| {
        !response.error_code.is_none() || *image.recovery() == response.recovery
    };
    let result = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    result.unwrap_or_else(|error_code| ManageRecoveryResponse { error_code, ..Default::default() })
}

/// Returns the lives whose objects the takeover covers, or why it is refused. A controller may have no access to the
/// store, so it leaves the check to the broker that forwards the request.
async fn check_takeover(
    broker: &Broker,
    context: &RequestContext,
    request: &ManageRecoveryRequest,
) -> Result<Vec<Uuid>, String> {
    let is_forwarded = context.misdirected.is_some();
    match context.connection.kind {
        ListenerKind::Broker => stopped_former_lives(broker).await,
        ListenerKind::Controller if is_forwarded => Ok(request.former_lives.clone()),
        ListenerKind::Controller => {
            let needs_check = broker.controller().is_ok_and(|controller| {
                let image = controller.image();
                !image.may_write_store() && image.remote_logs().store_id().is_some()
            });
            if needs_check {
                return Err(
                    "Only a broker can tell whether the original cluster still uses the object store. Send the \
                     request to a broker."
                        .to_owned(),
                );
            }
            Ok(Vec::new())
        }
    }
}

/// This life writes no heartbeat before its takeover, so any recent one is from the cluster that it was copied from, or
/// from another copy.
async fn stopped_former_lives(broker: &Broker) -> Result<Vec<Uuid>, String> {
    let remote = broker.replicas.remote.as_ref().filter(|_| !broker.image().may_write_store());
    let Some(remote) = remote else { return Ok(Vec::new()) };
    let ancestors = broker.image().life().map(|life| life.ancestors.clone()).unwrap_or_default();
    let (cluster_id, store) = (&broker.cluster.cluster_id, broker.cluster.store_identity());

    let check = async {
        let former = remote.former_lives(cluster_id, store, &ancestors).await?;
        let wait = former.time_until_silent;
        if wait.is_zero() || wait > SILENCE_WAIT_MAX {
            return Ok(former);
        }
        sleep(wait).await;
        remote.former_lives(cluster_id, store, &ancestors).await
    };

    let error = match timeout(TAKEOVER_CHECK_TIME_MAX, check).await {
        Ok(Ok(FormerLives { ids, time_until_silent })) if time_until_silent.is_zero() => {
            return Ok(ids);
        }
        Ok(Ok(FormerLives { time_until_silent, .. })) => {
            return Err(format!(
                "The original cluster may still run: the object store has a recent heartbeat of it. If all its \
                 brokers are stopped or have joined this quorum, try again in {} s. A rehearsal needs \
                 `ottla recover --drill`.",
                time_until_silent.as_secs() + 1
            ));
        }
        Ok(Err(error)) => error.message,
        Err(elapsed) => elapsed.to_string(),
    };
    Err(format!(
        "Broker {} cannot tell whether the original cluster still uses the object store: {error}. Try again when the \
         cluster's store responds. If it is lost, start the brokers with the URL of a new one.",
        broker.id()
    ))
}

fn is_cluster_action_allowed(broker: &Broker, context: &RequestContext) -> bool {
    context.allows(broker, Operation::ClusterAction, Resource::Cluster)
}
