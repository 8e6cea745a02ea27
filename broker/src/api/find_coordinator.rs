//! FindCoordinator: the broker that coordinates a group, a transactional id or a share-partition.
//!
//! A key's coordinator is the leader of its partition of `__consumer_offsets`,
//! `__transaction_state` or `__share_group_state`. The first request creates that topic, with exactly the
//! configured replication factor: with fewer brokers there is no coordinator.

use std::{collections::BTreeSet, sync::Arc};

use base::security::{Operation, Resource};
use protocol::{
    BrokerId, ErrorCode,
    api::find_coordinator::{
        Coordinator, FindCoordinatorRequest, FindCoordinatorResponse, KEY_GROUP, KEY_SHARE,
        KEY_TRANSACTION,
    },
};
use tokio::time::Instant;

use super::shared::{auto_creation, group_access, transaction_access};
use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::{self, OFFSETS_TOPIC},
        internal_topics::TRANSACTIONS_TOPIC,
        share::{self, SHARE_STATE_TOPIC},
        transaction,
    },
};

/// The first version that takes several keys (KIP-699).
const KEYS_FROM: i16 = 4;

/// The first version that takes share-partitions (KIP-932).
const SHARE_FROM: i16 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyType {
    Group,
    Transaction,
    Share,
}

impl KeyType {
    fn topic(self) -> &'static str {
        match self {
            Self::Group => OFFSETS_TOPIC,
            Self::Transaction => TRANSACTIONS_TOPIC,
            Self::Share => SHARE_STATE_TOPIC,
        }
    }

    fn replication_factor_key(self) -> &'static str {
        match self {
            Self::Group => "offsets.topic.replication.factor",
            Self::Transaction => "transaction.state.log.replication.factor",
            Self::Share => "share.coordinator.state.topic.replication.factor",
        }
    }
}

/// An error code and its message.
type Refusal = (ErrorCode, String);

fn refusal(error: ErrorCode) -> Refusal {
    (error, error.to_string())
}

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let keys = match context.api_version >= KEYS_FROM {
        true => request.coordinator_keys,
        false => vec![request.key],
    };
    let key_type = match request.key_type {
        KEY_GROUP => Ok(KeyType::Group),
        KEY_TRANSACTION => Ok(KeyType::Transaction),
        KEY_SHARE
            if context.api_version >= SHARE_FROM && share::share_version(&broker.image()) > 0 =>
        {
            Ok(KeyType::Share)
        }
        _ => Err(refusal(ErrorCode::InvalidRequest)),
    };
    let (mut seen, mut coordinators) = (BTreeSet::new(), Vec::new());
    let mut prepared: Option<Result<(), Refusal>> = None;
    // Duplicates are skipped.
    for key in keys.into_iter().filter(|key| seen.insert(key.clone())) {
        let authorized = key_type.clone().and_then(|it| authorize(&broker, &context, it, &key));
        let found = match authorized {
            Ok(key_type) => {
                // Only an authorized key has the coordinator's topic created.
                let ready = match prepared.take() {
                    Some(ready) => ready,
                    None => prepare(&broker, key_type).await,
                };
                prepared = Some(ready.clone());
                ready.and_then(|()| coordinator_of(&broker, &context, key_type, &key))
            }
            Err(refusal) => Err(refusal),
        };
        coordinators.push(match found {
            Ok(coordinator) => Coordinator { key, ..coordinator },
            Err((error_code, message)) => Coordinator {
                key,
                node_id: BrokerId(-1),
                port: -1,
                error_code,
                error_message: Some(message),
                ..Coordinator::default()
            },
        });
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

fn authorize(
    broker: &Broker,
    context: &RequestContext,
    key_type: KeyType,
    key: &str,
) -> Result<KeyType, Refusal> {
    let authorized = match key_type {
        KeyType::Group => group_access::authorize(broker, context, Operation::Describe, key),
        KeyType::Transaction => {
            transaction_access::authorize(broker, context, Operation::Describe, key)
        }
        KeyType::Share if !context.allows(broker, Operation::ClusterAction, Resource::Cluster) => {
            Err(ErrorCode::ClusterAuthorizationFailed)
        }
        KeyType::Share if !share::is_coordinator_key(key) => Err(ErrorCode::InvalidRequest),
        KeyType::Share => Ok(()),
    };
    authorized.map(|()| key_type).map_err(refusal)
}

/// Creates the coordinator's topic if it is missing.
async fn prepare(broker: &Broker, key_type: KeyType) -> Result<(), Refusal> {
    if key_type == KeyType::Transaction {
        require_transactions(broker).await?;
    }
    auto_creation::create_internal(broker, key_type.topic()).await;
    Ok(())
}

/// INVALID_REQUEST is fatal to a producer, so it is returned only on current metadata. Clients would
/// retry COORDINATOR_NOT_AVAILABLE until they time out, and never show the reason.
async fn require_transactions(broker: &Broker) -> Result<(), Refusal> {
    if transaction_access::is_enabled(broker) {
        return Ok(());
    }
    let caught_up = broker.read_barrier.wait(Instant::now()).await;
    caught_up.map_err(|_| refusal(ErrorCode::CoordinatorNotAvailable))?;
    match transaction_access::is_enabled(broker) {
        true => Ok(()),
        false => Err((ErrorCode::InvalidRequest, transaction_access::DISABLED.to_owned())),
    }
}

fn coordinator_of(
    broker: &Broker,
    context: &RequestContext,
    key_type: KeyType,
    key: &str,
) -> Result<Coordinator, Refusal> {
    let image = broker.image();
    let partition = match key_type {
        KeyType::Group => group::partition_for(&image, &key.into()),
        KeyType::Transaction => transaction::partition_for(&image, &key.into()),
        KeyType::Share => share::partition_for(&image, key),
    };
    let partition = partition.ok_or_else(|| missing_topic(broker, key_type))?.partition;
    let found = image.topics().get(key_type.topic()).and_then(|topic| {
        let leader = topic.partition(partition)?.leader?;
        let leader = image.brokers().get(leader).filter(|leader| !leader.fenced)?;
        let endpoint = leader.endpoint(&context.connection.listener)?;
        let (host, port) = (endpoint.host.clone(), i32::from(endpoint.port));
        Some(Coordinator { node_id: leader.id, host, port, ..Coordinator::default() })
    });
    found.ok_or_else(|| refusal(ErrorCode::CoordinatorNotAvailable))
}

fn missing_topic(broker: &Broker, key_type: KeyType) -> Refusal {
    let error = ErrorCode::CoordinatorNotAvailable;
    let cause =
        auto_creation::lack_of_brokers(broker, key_type.topic(), key_type.replication_factor_key());
    cause.map_or_else(|| refusal(error), |message| (error, message))
}
