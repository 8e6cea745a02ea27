//! ManageMirror (an Ottla extension): creates, changes, stops or deletes a mirror. A broker first asks
//! a new source address for its cluster id, and then forwards the request to the active controller.
//!
//! Alter on the cluster is the only right, also to create and delete the mirror's topics: its holder
//! can give itself any ACL.

use std::sync::Arc;

use ::metadata::config::{MirrorConfig, is_mirror_connection_key};
use base::{
    network::ListenerKind,
    security::{Operation, Resource},
};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::manage_mirror::{
        ALTER, CREATE, ManageMirrorRequest, ManageMirrorResponse, REPLACE_SCHEMAS,
    },
};
use tokio::time::Instant;

use super::{alter_acls::NO_AUTHORIZER, shared::active_controller::decide_or_forward};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: ManageMirrorRequest,
) -> ManageMirrorResponse {
    let is_forwarded = context.connection.kind == ListenerKind::Broker;
    let is_allowed = || context.allows(&broker, Operation::Alter, Resource::Cluster);

    if is_forwarded {
        request.source_cluster_id = None;
        let reconnects = request.configs.iter().any(|entry| is_mirror_connection_key(&entry.name));
        if request.action == CREATE || request.action == ALTER && reconnects {
            // Without this check, any client could have the broker connect to any address.
            if !is_allowed() {
                return failure(ErrorCode::ClusterAuthorizationFailed, None);
            }
            match source_cluster_id(&broker, &request).await {
                Ok(id) => request.source_cluster_id = Some(id),
                Err(message) => return failure(ErrorCode::InvalidConfig, Some(message)),
            }
        }
        if request.action == REPLACE_SCHEMAS {
            if !is_allowed() {
                return failure(ErrorCode::ClusterAuthorizationFailed, None);
            }
            let checked = Box::pin(broker.mirrors.check_source_schemas(&request.name)).await;
            if let Err((error_code, message)) = checked {
                return failure(error_code, Some(message));
            }
        }
    }

    let (name, action, validate_only) =
        (request.name.clone(), request.action, request.validate_only);
    let stored = || broker.cluster.metadata.image().mirrors().get(&name).cloned();
    let before = stored().filter(|_| action == ALTER);
    let decide = async |controller: &Controller, request: ManageMirrorRequest| {
        if !is_allowed() {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        // As with CreateAcls, ACLs that protect nothing would mislead.
        if MirrorConfig::enables_acls(&request.configs) && !context.authorizer(&broker).is_enabled()
        {
            let message = format!("The mirror cannot copy ACLs. {NO_AUTHORIZER}");
            return Ok(failure(ErrorCode::SecurityDisabled, Some(message)));
        }
        controller.manage_mirror(request).await
    };

    let decided = decide_or_forward(&broker, &context, request, decide, |_, _| true).await;
    let mut response = decided.unwrap_or_else(|error_code| failure(error_code, None));
    // The image cannot show the change: it may still have an earlier mirror of that name, or none yet.
    if is_forwarded && response.error_code.is_none() && !validate_only {
        let _is_current = broker.read_barrier.wait(Instant::now()).await;
        if let Some(after) = stored().filter(|_| [CREATE, ALTER].contains(&action)) {
            response.warnings =
                Box::pin(broker.mirrors.selection_warnings(before.as_deref(), &after)).await;
        }
    }
    response
}

/// The request has all connection keys, because they replace the stored ones.
async fn source_cluster_id(
    broker: &Broker,
    request: &ManageMirrorRequest,
) -> Result<String, String> {
    broker.mirrors.probe(&MirrorConfig::parse(&request.configs)?).await
}

fn failure(error_code: ErrorCode, error_message: Option<String>) -> ManageMirrorResponse {
    ManageMirrorResponse { error_code, error_message, ..ManageMirrorResponse::default() }
}
