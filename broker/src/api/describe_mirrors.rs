//! DescribeMirrors (an Ottla extension): the mirrors, and the progress of their partitions.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode,
    api::describe_mirrors::{DescribeMirrorsRequest, DescribeMirrorsResponse},
};
use tokio::time::Instant;

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    DescribeMirrorsRequest { name, is_local, dry_run, accepted }: DescribeMirrorsRequest,
) -> DescribeMirrorsResponse {
    let refusal = |error_code, error_message| DescribeMirrorsResponse {
        error_code,
        error_message,
        mirrors: Vec::new(),
    };
    let operation = match (is_local, &dry_run) {
        (true, _) => Operation::ClusterAction,
        (false, Some(_)) => Operation::Alter,
        (false, None) => Operation::Describe,
    };
    if !context.allows(&broker, operation, Resource::Cluster) {
        return refusal(ErrorCode::ClusterAuthorizationFailed, None);
    }
    let mut mirrors = if is_local {
        broker.mirrors.describe_local(name.as_deref())
    } else {
        // The description includes every acknowledged change, unless the controllers are out of reach.
        let _stale = broker.read_barrier.wait_unless_quorum_is_down(Instant::now()).await;
        Box::pin(broker.mirrors.describe(name.as_deref())).await
    };
    if let (Some(_), Some(pattern), [mirror]) = (&name, dry_run, &mut mirrors[..]) {
        Box::pin(broker.mirrors.dry_run(mirror, &pattern, &accepted)).await;
    }
    match name.filter(|_| mirrors.is_empty()) {
        Some(name) => {
            let message = format!("There is no mirror named {name:?}.");
            refusal(ErrorCode::ResourceNotFound, Some(message))
        }
        None => DescribeMirrorsResponse { mirrors, ..DescribeMirrorsResponse::default() },
    }
}
