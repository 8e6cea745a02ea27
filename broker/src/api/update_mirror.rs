//! UpdateMirror (an Ottla extension): a mirror's coordinator sends the source's changes to the active
//! controller.

use std::sync::Arc;

use base::security::Audit;
use protocol::api::update_mirror::{UpdateMirrorRequest, UpdateMirrorResponse};

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: UpdateMirrorRequest,
) -> UpdateMirrorResponse {
    let result = async {
        let controller = controller_for_cluster_action(&broker, &context)?;
        controller.update_mirror(request, broker.env.clock.now()).await
    };
    match result.await {
        Ok((response, [created, deleted])) => {
            Audit::acls_changed(&context.principal, context.client_address, "created", &created);
            Audit::acls_changed(&context.principal, context.client_address, "deleted", &deleted);
            response
        }
        Err(error_code) => UpdateMirrorResponse { error_code, ..UpdateMirrorResponse::default() },
    }
}
