//! Asks the running nodes for their copies of the metadata, and whether the quorum still works.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use base::{cluster::PeerNets, config::BrokerConfig, runtime::Env};
use client::{Connection, ConnectionOptions, net::Net};
use controller::join::join_all;
use controller::{
    disaster_recovery::{
        backup::{Backup, MetadataBackupRequest},
        generation::QuorumGenerationRequest,
    },
    metadata_poll::MetadataPollRequest,
};
use futures_util::{StreamExt, stream};
use metadata::record::QuorumGeneration;
use protocol::{BrokerId, ErrorCode};

use super::{Origin, RecoverError, Source};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The most nodes that are asked at a time. Each response holds a whole image.
const ASKED_AT_ONCE_MAX: usize = 16;

type Address = (String, u16);

/// A node that gave no copy of the metadata.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Unreachable {
    /// Its `host:port`.
    pub address: String,
    /// Whether it is a controller's address.
    pub is_controller: bool,
    /// Its id, if it is a registered broker.
    pub broker: Option<BrokerId>,
    /// Why it gave none.
    pub reason: String,
}

#[derive(Clone, Debug)]
struct Node {
    address: Address,
    is_controller: bool,
    broker: Option<BrokerId>,
}

/// A reply that rules a recovery out.
enum Obstacle {
    /// The node knows of an active controller.
    Active,
    /// A controller is running, and refuses to tell this node whether it is active.
    Refused(String),
}

/// Adds the copies of the controllers, of `brokers`, and of every broker in any copy.
///
/// # Errors
/// [`RecoverError::QuorumIsActive`], and the errors of this node's credentials.
pub(super) async fn collect(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
    voters: &[Address],
    brokers: &[Address],
    sources: &mut Vec<Source>,
) -> Result<Vec<Unreachable>, RecoverError> {
    let peers = &peer_nets(config, env).await?;
    let node = |is_controller| move |address| Node { address, is_controller, broker: None };
    let controllers = config.controllers().into_iter().chain(voters.iter().cloned());
    let mut nodes: Vec<_> = controllers.map(node(true)).collect();
    nodes.extend(registered_brokers(config, sources));
    nodes.extend(brokers.iter().cloned().map(node(false)));
    // This node is stopped.
    let mut asked: BTreeSet<Address> = config.own_controller_address().into_iter().collect();
    let mut unreachable = Vec::new();
    loop {
        nodes.retain(|it| it.broker != Some(config.node_id) && asked.insert(it.address.clone()));
        if nodes.is_empty() {
            return Ok(unreachable);
        }
        let requests = stream::iter(nodes).map(|node| async move {
            let reply = ask(peers, cluster_id, &node).await;
            (node, reply)
        });
        let mut replies = requests.buffered(ASKED_AT_ONCE_MAX);
        while let Some((Node { address: (host, port), is_controller, broker }, reply)) =
            replies.next().await
        {
            let address = format!("{host}:{port}");
            match reply {
                Ok(Err(Obstacle::Active)) => return Err(RecoverError::QuorumIsActive(address)),
                Ok(Err(Obstacle::Refused(reason))) => {
                    return Err(RecoverError::Refused { address, reason });
                }
                Ok(Ok(backup)) if is_controller => {
                    add(sources, Origin::Controller(address), backup);
                }
                Ok(Ok(backup)) => add(sources, Origin::Broker(address), backup),
                Err(reason) => {
                    unreachable.push(Unreachable { address, is_controller, broker, reason });
                }
            }
        }
        nodes = registered_brokers(config, sources);
    }
}

/// Adds a copy. Equal images share their memory.
fn add(sources: &mut Vec<Source>, origin: Origin, mut backup: Backup) {
    if let Some(equal) = sources.iter().find(|known| known.backup.image == backup.image) {
        backup.image = Arc::clone(&equal.backup.image);
    }
    sources.push(Source::new(origin, backup));
}

fn registered_brokers(config: &BrokerConfig, sources: &[Source]) -> Vec<Node> {
    let brokers = sources.iter().flat_map(|source| source.backup.image.brokers().iter());
    let node = |broker: &metadata::BrokerRegistration| {
        let at = broker
            .endpoint(&config.inter_broker_listener_name)
            .or_else(|| broker.endpoints.first())?;
        Some(Node {
            address: (at.host.clone(), at.port),
            is_controller: false,
            broker: Some(broker.id),
        })
    };
    brokers.filter_map(node).collect()
}

/// The error is the reason why the node gave no copy.
async fn ask(
    peers: &PeerNets,
    cluster_id: &str,
    node: &Node,
) -> Result<Result<Backup, Obstacle>, String> {
    let net = if node.is_controller { &peers.controllers } else { &peers.brokers };
    let connection = match connect(&**net, &node.address).await {
        Err(error) if node.is_controller && error.is_security_failure() => {
            return Ok(Err(Obstacle::Refused(error.to_string())));
        }
        connected => connected.map_err(|error| error.to_string())?,
    };
    if node.is_controller {
        // Controllers of every version serve this request.
        let cluster_id = cluster_id.to_owned();
        let poll = MetadataPollRequest { cluster_id, max_bytes: 0, ..Default::default() };
        match connection.call(&poll).await {
            Ok(response) if response.is_active => return Ok(Err(Obstacle::Active)),
            Ok(response) if response.error_code == ErrorCode::ClusterAuthorizationFailed => {
                return Ok(Err(Obstacle::Refused(response.error_code.to_string())));
            }
            _ => {}
        }
    }
    let response = connection.call(&MetadataBackupRequest { catch_up: true }).await;
    let response = response.map_err(|error| error.to_string())?;
    if !response.error_code.is_none() {
        return Err(response.error_code.to_string());
    }
    let backup =
        Backup::decode(&response.file).map_err(|error| format!("its copy is unusable: {error}"))?;
    if backup.cluster_id != cluster_id {
        return Err(format!("it belongs to cluster {}", backup.cluster_id));
    }
    Ok(if response.is_current { Err(Obstacle::Active) } else { Ok(backup) })
}

/// The newest generation among the configured controllers that respond.
pub(super) async fn newest_generation(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
) -> Result<QuorumGeneration, RecoverError> {
    let peers = peer_nets(config, env).await?;
    let net = &*peers.controllers;
    let request =
        &QuorumGenerationRequest { cluster_id: cluster_id.to_owned(), ..Default::default() };
    let ask = |address: Address| async move { connect(net, &address).await?.call(request).await };
    let responses = join_all(config.controllers().into_iter().map(ask)).await;
    let generations = responses.into_iter().flatten().map(|response| response.generation);
    Ok(generations.max_by_key(|generation| generation.number).unwrap_or_default())
}

async fn peer_nets(config: &BrokerConfig, env: &Env) -> Result<PeerNets, RecoverError> {
    let loaded = Box::pin(PeerNets::for_command(config, &env.for_client())).await;
    loaded.map_err(|error| RecoverError::Credentials(error.to_string()))
}

async fn connect(net: &dyn Net, (host, port): &Address) -> Result<Connection, client::Error> {
    let options = ConnectionOptions { connect_timeout: CONNECT_TIMEOUT, ..Default::default() };
    Connection::open(net, host, *port, &options).await
}
