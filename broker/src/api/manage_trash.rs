//! ManageTrash and RecordTxnOutcomes (Ottla extensions): the controller's side of deleted topics.
//!
//! Alter on the cluster is the only right for a change, also for the topics that it creates and
//! replaces: its holder can give itself any ACL.

use std::sync::Arc;

use base::{
    network::ListenerKind,
    security::{Audit, Operation, Resource},
};
use controller::Controller;
use protocol::{
    ErrorCode, TopicId, TopicName,
    api::{
        manage_trash::{
            DESCRIBE, ManageTrashRequest, ManageTrashResponse, PURGE, RESTORE_ENTRIES, UNDELETE,
        },
        record_txn_outcomes::{RecordTxnOutcomesRequest, RecordTxnOutcomesResponse},
    },
};
use tokio::time::Instant;

use super::shared::active_controller::{controller_for_cluster_action, decide_or_forward};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ManageTrashRequest,
) -> ManageTrashResponse {
    let is_change = request.action != DESCRIBE && !request.validate_only;
    let operation = if request.action == DESCRIBE { Operation::Describe } else { Operation::Alter };

    let decide = async |controller: &Controller, request: ManageTrashRequest| {
        if !context.allows(&broker, operation, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }

        let response = controller.manage_trash(request.clone()).await?;
        if is_change && response.error_code.is_none() {
            audit(&context, &request, &response);
        }
        Ok(response)
    };
    let decided = decide_or_forward(&broker, &context, request, decide, |_, _| true).await;
    let response = decided
        .unwrap_or_else(|error_code| ManageTrashResponse { error_code, ..Default::default() });

    // The image cannot show the change: it may still have the topic from before its deletion.
    let is_forwarded = context.connection.kind == ListenerKind::Broker;
    if is_forwarded && is_change && response.error_code.is_none() {
        let _is_current = broker.read_barrier.wait(Instant::now()).await;
    }
    response
}

fn audit(context: &RequestContext, request: &ManageTrashRequest, response: &ManageTrashResponse) {
    let (principal, host) = (&context.principal, context.client_address);
    let topics = response.topics.iter().map(|topic| (topic.name.as_str(), topic.topic_id));
    let new_name = request.name.as_ref().map(TopicName::as_str);

    match request.action {
        UNDELETE => {
            let name =
                new_name.or_else(|| response.topics.first().map(|topic| topic.name.as_str()));
            if response.replaced_topic_id != TopicId::ZERO {
                let replaced = [(name.unwrap_or_default(), response.replaced_topic_id)];
                Audit::trash_changed(principal, host, "topic replaced", replaced.into_iter(), None);
            }
            Audit::trash_changed(principal, host, "topic undeleted", topics, name);
        }
        RESTORE_ENTRIES => {
            let entries = request.entries.iter().map(|entry| ("", entry.entry_id));
            Audit::trash_changed(principal, host, "trash entry restored", entries, new_name);
        }
        PURGE => Audit::trash_changed(principal, host, "deleted topic purged", topics, None),
        _ => {}
    }
}

pub(super) async fn record_txn_outcomes(
    broker: Arc<Broker>,
    context: RequestContext,
    request: RecordTxnOutcomesRequest,
) -> RecordTxnOutcomesResponse {
    let recorded = async {
        controller_for_cluster_action(&broker, &context)?.record_txn_outcomes(request).await
    };
    recorded.await.unwrap_or_else(|error_code| RecordTxnOutcomesResponse { error_code })
}
