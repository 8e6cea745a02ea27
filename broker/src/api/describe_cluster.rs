//! DescribeCluster: lists the brokers, or on a controller listener the controllers (KIP-919).

use std::sync::Arc;

use ::metadata::BrokerRegistration;
use base::{
    network::ListenerKind,
    security::{Operation, Resource},
};
use protocol::{
    BrokerId, ErrorCode,
    api::describe_cluster::{
        DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
    },
};
use tokio::time::Instant;

use crate::api::{Broker, RequestContext, metadata::reported_controller_id};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let error_response = |error_code, message: &str| DescribeClusterResponse {
        error_code,
        error_message: Some(message.to_owned()),
        endpoint_type: request.endpoint_type,
        controller_id: BrokerId(-1),
        ..DescribeClusterResponse::default()
    };
    // Kafka's controllers require Alter. A node has ClusterAction, and knows the voters anyway.
    if context.connection.kind == ListenerKind::Controller
        && !context.may_see(&broker, Operation::ClusterAction, Resource::Cluster)
        && !context.allows(&broker, Operation::Alter, Resource::Cluster)
    {
        let message = "DescribeCluster on a controller listener needs Alter on the cluster";
        return error_response(ErrorCode::ClusterAuthorizationFailed, message);
    }
    let listener_type = match context.connection.kind {
        ListenerKind::Broker => BROKERS,
        ListenerKind::Controller => CONTROLLERS,
    };
    match request.endpoint_type {
        BROKERS | CONTROLLERS if request.endpoint_type != listener_type => {
            let message = "The request was sent to an endpoint of the wrong type";
            return error_response(ErrorCode::MismatchedEndpointType, message);
        }
        BROKERS | CONTROLLERS => {}
        _ => {
            return error_response(ErrorCode::UnsupportedEndpointType, "Unsupported endpoint type");
        }
    }
    let operations = match request.include_cluster_authorized_operations {
        false => i32::MIN,
        true if !context.may_see(&broker, Operation::Describe, Resource::Cluster) => 0,
        true => context.authorized_operations(&broker, Resource::Cluster),
    };
    let is_stale = request.catch_up
        && listener_type == BROKERS
        && broker.read_barrier.wait(Instant::now()).await.is_err();
    let (controller_id, brokers) = match context.connection.kind {
        ListenerKind::Broker => brokers(&broker, &context, request.include_fenced_brokers),
        ListenerKind::Controller => controllers(&broker),
    };
    DescribeClusterResponse {
        endpoint_type: request.endpoint_type,
        cluster_id: broker.cluster.cluster_id.clone(),
        controller_id,
        brokers,
        cluster_authorized_operations: operations,
        is_stale,
        ..DescribeClusterResponse::default()
    }
}

fn brokers(
    broker: &Broker,
    context: &RequestContext,
    include_fenced: bool,
) -> (BrokerId, Vec<DescribeClusterBroker>) {
    let image = broker.image();
    let describe = |registration: &BrokerRegistration| {
        let endpoint = registration.endpoint(&context.connection.listener)?;
        Some(DescribeClusterBroker {
            broker_id: registration.id,
            host: endpoint.host.clone(),
            port: i32::from(endpoint.port),
            rack: registration.rack.clone(),
            is_fenced: registration.fenced,
        })
    };
    let brokers: Vec<_> = image
        .brokers()
        .iter()
        .filter(|registration| include_fenced || !registration.fenced)
        .filter_map(describe)
        .collect();
    let live = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.broker_id);
    (reported_controller_id(broker, live), brokers)
}

fn controllers(broker: &Broker) -> (BrokerId, Vec<DescribeClusterBroker>) {
    let Ok(controller) = broker.controller() else { return (BrokerId(-1), Vec::new()) };
    let quorum = controller.quorum();
    // A leader that has removed itself is about to be replaced.
    let leader = quorum.leader.filter(|leader| quorum.voters.contains_key(leader));
    let voters = quorum.voters.iter().map(|(key, voter)| DescribeClusterBroker {
        broker_id: key.node_id,
        host: voter.endpoint.host.clone(),
        port: i32::from(voter.endpoint.port),
        ..DescribeClusterBroker::default()
    });
    (leader.map_or(BrokerId(-1), |leader| leader.node_id), voters.collect())
}
