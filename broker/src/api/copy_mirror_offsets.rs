//! CopyMirrorOffsets (an Ottla extension): the last copy of group offsets before a promotion.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode,
    api::copy_mirror_offsets::{CopyMirrorOffsetsRequest, CopyMirrorOffsetsResponse},
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: CopyMirrorOffsetsRequest,
) -> CopyMirrorOffsetsResponse {
    if !context.allows(&broker, Operation::ClusterAction, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        return CopyMirrorOffsetsResponse { error_code, ..CopyMirrorOffsetsResponse::default() };
    }
    Box::pin(broker.mirrors.copy_offsets(&request)).await
}
