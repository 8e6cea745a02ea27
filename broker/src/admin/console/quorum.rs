//! Finds the controllers, and queries the active one.

use std::collections::{BTreeMap, BTreeSet};

use client::Endpoint;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, Request,
    api::describe_quorum::{
        DescribeQuorumPartition, DescribeQuorumPartitionResult, DescribeQuorumRequest,
        DescribeQuorumTopic, METADATA_TOPIC,
    },
    sync::Mutex,
};

use super::source::Source;

pub(super) type Voters = BTreeMap<BrokerId, Endpoint>;

/// The voters, as far as this node knows them without an active controller.
pub(super) fn known_voters(source: &Source<'_>, last: &Mutex<Voters>) -> Voters {
    let mut voters = last.lock().clone();
    if let Some(controller) = &source.broker.controller {
        for (key, voter) in controller.quorum().voters {
            let endpoint = Endpoint { host: voter.endpoint.host, port: voter.endpoint.port };
            voters.insert(key.node_id, endpoint);
        }
    }
    if voters.is_empty() {
        for voter in source.broker.config.listed_voters() {
            let endpoint = Endpoint { host: voter.address.host.clone(), port: voter.address.port };
            voters.insert(voter.id, endpoint);
        }
    }
    voters
}

/// Sends a request to all controllers at once, and returns the first response without an error.
/// Only the active controller gives one, and a controller that is down delays nothing.
pub(super) async fn call_active<R: Request>(
    source: &Source<'_>,
    last: &Mutex<Voters>,
    request: &R,
    error_of: fn(&R::Response) -> ErrorCode,
) -> Option<R::Response> {
    let mut endpoints: BTreeSet<_> = known_voters(source, last).into_values().collect();
    let (active, _) = source.broker.cluster.active_controller.address();
    for (host, port) in source.broker.config.controllers().into_iter().chain(active) {
        endpoints.insert(Endpoint { host, port });
    }
    let mut calls = FuturesUnordered::new();
    for endpoint in &endpoints {
        calls.push(source.peers.call(base::network::ListenerKind::Controller, endpoint, request));
    }
    while let Some(result) = calls.next().await {
        if let Some(response) = result.ok().filter(|response| error_of(response).is_none()) {
            return Some(response);
        }
    }
    None
}

/// The active controller's description of the quorum. Records its voters in `last`.
pub(super) async fn describe(
    source: &Source<'_>,
    last: &Mutex<Voters>,
) -> Option<DescribeQuorumPartitionResult> {
    let partitions = vec![DescribeQuorumPartition { partition_index: PartitionIndex(0) }];
    let topics = vec![DescribeQuorumTopic { topic_name: METADATA_TOPIC.into(), partitions }];
    let request = DescribeQuorumRequest { topics };
    let response = call_active(source, last, &request, |it| it.error_code).await?;
    let described = response.topics.into_iter().next()?.partitions.into_iter().next()?;
    // The nodes include the observing controllers.
    let is_voter = |id| described.current_voters.iter().any(|voter| voter.replica_id == id);
    let voters = response.nodes.into_iter().filter(|node| is_voter(node.node_id));
    let voters = voters.filter_map(|node| {
        let listener = node.listeners.into_iter().next()?;
        Some((node.node_id, Endpoint { host: listener.host, port: listener.port }))
    });
    *last.lock() = voters.collect();
    described.error_code.is_none().then_some(described)
}
