//! ResumeDeadLetters (an Ottla extension): loads share-partitions that no consumer fetches from.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode,
    api::resume_dead_letters::{ResumeDeadLettersRequest, ResumeDeadLettersResponse},
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ResumeDeadLettersRequest,
) -> ResumeDeadLettersResponse {
    if !context.allows(&broker, Operation::ClusterAction, Resource::Cluster) {
        return ResumeDeadLettersResponse { error_code: ErrorCode::ClusterAuthorizationFailed };
    }
    broker.shares.resume_dead_letters(&request.partitions);
    ResumeDeadLettersResponse::default()
}
