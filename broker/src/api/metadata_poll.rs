//! MetadataPoll (an Ottla extension): a long poll for the committed metadata records after an
//! index, or for a snapshot.

use std::sync::Arc;

use controller::metadata_poll::{MetadataPollRequest, MetadataPollResponse};
use protocol::ErrorCode;

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: MetadataPollRequest,
) -> MetadataPollResponse {
    let result = async {
        let controller = controller_for_cluster_action(&broker, &context)?;
        tokio::select! {
            biased;
            // End the long poll at shutdown, so that the broker moves to another controller at
            // once.
            () = broker.shutdown.draining.requested() => Err(ErrorCode::NotController),
            result = controller.metadata_poll(request) => result,
        }
    };
    result.await.unwrap_or_else(|error_code| MetadataPollResponse {
        error_code,
        ..MetadataPollResponse::default()
    })
}
