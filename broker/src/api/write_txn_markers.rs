//! WriteTxnMarkers: appends commit or abort markers, and responds once they are committed.

use std::sync::Arc;

use base::{
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    api::write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse},
};

use crate::{
    api::{Broker, RequestContext},
    coordinators::markers::MarkerWriter,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    // Alter lets an operator abort a hanging transaction (KIP-1037).
    let is_authorized = context.may_see(&broker, Operation::Alter, Resource::Cluster)
        || context.allows(&broker, Operation::ClusterAction, Resource::Cluster);
    let (deadline, mut budget) = (MarkerWriter::deadline(), YieldBudget::start());
    let mut markers = Vec::with_capacity(request.markers.len());
    for marker in &request.markers {
        budget.maybe_yield().await;
        markers.push(match is_authorized {
            true => broker.marker_writer.write(marker, deadline).await,
            false => MarkerWriter::result(marker, || ErrorCode::ClusterAuthorizationFailed),
        });
    }
    WriteTxnMarkersResponse { markers }
}
