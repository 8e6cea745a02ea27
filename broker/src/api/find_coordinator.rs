//! FindCoordinator: the broker that coordinates a group or a transactional id.
//!
//! A group's coordinator is the leader of its `__consumer_offsets` partition. The first request
//! creates that topic, with exactly `offsets.topic.replication.factor` replicas: with fewer brokers
//! there is no coordinator. There is no transaction coordinator yet.

use std::{collections::BTreeSet, sync::Arc};

use protocol::{
    BrokerId, ErrorCode, GroupId,
    api::find_coordinator::{
        Coordinator, FindCoordinatorRequest, FindCoordinatorResponse, KEY_GROUP, KEY_TRANSACTION,
    },
};

use crate::{
    api::{Broker, RequestContext, auto_creation},
    coordinators::group::{OFFSETS_TOPIC, partition_for},
    security::{Operation, Resource},
};

/// The first version that takes several keys (KIP-699).
const KEYS_FROM: i16 = 4;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let keys = match context.api_version >= KEYS_FROM {
        true => request.coordinator_keys,
        false => vec![request.key],
    };
    let has_offsets_topic = || broker.image().topics().get(OFFSETS_TOPIC).is_some();
    if request.key_type == KEY_GROUP && !has_offsets_topic() {
        auto_creation::create_offsets_topic(&broker, &context).await;
    }
    let (mut seen, mut coordinators) = (BTreeSet::new(), Vec::new());
    for key in keys {
        // Duplicates are skipped.
        if seen.insert(key.clone()) {
            coordinators.push(find(&broker, &context, request.key_type, key));
        }
    }
    if context.api_version >= KEYS_FROM {
        return FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() };
    }
    let only = coordinators.remove(0);
    FindCoordinatorResponse {
        error_code: only.error_code,
        error_message: only.error_message,
        node_id: only.node_id,
        host: only.host,
        port: only.port,
        ..FindCoordinatorResponse::default()
    }
}

fn find(broker: &Broker, context: &RequestContext, key_type: i8, key: String) -> Coordinator {
    let found = match key_type {
        KEY_GROUP => coordinator_of(broker, context, &key),
        KEY_TRANSACTION => {
            let is_authorized =
                broker.authorize(context, Operation::Describe, Resource::TransactionalId(&key));
            let denied = ErrorCode::TransactionalIdAuthorizationFailed;
            // Not COORDINATOR_NOT_AVAILABLE, which clients would retry until they time out.
            Err(if is_authorized { ErrorCode::InvalidRequest } else { denied })
        }
        _ => Err(ErrorCode::InvalidRequest),
    };
    match found {
        Ok((node_id, host, port)) => {
            Coordinator { key, node_id, host, port, ..Coordinator::default() }
        }
        Err(error_code) => Coordinator {
            key,
            node_id: BrokerId(-1),
            port: -1,
            error_code,
            error_message: Some(error_message(broker, key_type, error_code)),
            ..Coordinator::default()
        },
    }
}

/// The error message. It names the cause if the cluster has too few brokers for
/// `__consumer_offsets`, since clients would otherwise retry forever without a clue.
fn error_message(broker: &Broker, key_type: i8, error_code: ErrorCode) -> String {
    let image = broker.image();
    let needed = usize::from(broker.config.offsets_topic.replication_factor.unsigned_abs());
    let unfenced = image.brokers().unfenced().count();
    let is_too_small = unfenced < needed && image.topics().get(OFFSETS_TOPIC).is_none();
    match error_code {
        ErrorCode::InvalidRequest if key_type == KEY_TRANSACTION => {
            "Ottla has no transactions yet: use an idempotent producer without transactional.id"
                .to_owned()
        }
        ErrorCode::CoordinatorNotAvailable if key_type == KEY_GROUP && is_too_small => format!(
            "{OFFSETS_TOPIC} needs {needed} brokers (offsets.topic.replication.factor), but the \
             number of unfenced brokers is {unfenced}"
        ),
        _ => error_code.to_string(),
    }
}

fn coordinator_of(
    broker: &Broker,
    context: &RequestContext,
    group: &str,
) -> Result<(BrokerId, String, i32), ErrorCode> {
    if !broker.authorize(context, Operation::Describe, Resource::Group(group)) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    let image = broker.image();
    let found = partition_for(&image, &GroupId::from(group)).and_then(|at| {
        let partition = image.topics().get(OFFSETS_TOPIC)?.partition(at.partition)?;
        let leader = image.brokers().get(partition.leader?).filter(|leader| !leader.fenced)?;
        let endpoint = leader.endpoint(&context.connection.listener)?;
        Some((leader.id, endpoint.host.clone(), i32::from(endpoint.port)))
    });
    found.ok_or(ErrorCode::CoordinatorNotAvailable)
}
