//! A fetcher's connection to its leader.
//!
//! Only a new connection can overtake a fetch that the leader holds. The old one is closed only
//! once its replacement is open, because new connections may fail while it still works.

use std::sync::Arc;

use base::cluster::client_ids;
use client::{Connection, ConnectionOptions};
use protocol::{
    BrokerId, Message as _,
    api::fetch::{FetchRequest, FetchResponse},
    bug,
};
use tokio::task::JoinHandle;

use super::FetcherContext;

/// The first Fetch version that has both topic ids and the follower's broker epoch (KIP-903). At an
/// older version, the leader would treat the request as a consumer's.
const FETCH_VERSION_MIN: i16 = 15;

pub(super) struct LeaderConnection {
    context: FetcherContext,
    leader: BrokerId,
    open: Option<Connection>,
    /// The attempt to open a replacement. It has its own task, so that the end of the fetch aborts no
    /// handshake, which the leader would log as a failure.
    opening: Option<JoinHandle<Result<Connection, String>>>,
}

impl LeaderConnection {
    pub(super) fn new(context: FetcherContext, leader: BrokerId) -> Self {
        Self { context, leader, open: None, opening: None }
    }

    /// Sends a request, over a new connection if the previous one has ended.
    ///
    /// Once `is_outdated` completes, a replacement is opened. If that succeeds before the response
    /// arrives, the request is cancelled and the result is `None`.
    pub(super) async fn call(
        &mut self,
        request: &FetchRequest,
        is_outdated: impl Future<Output = ()>,
    ) -> Option<Result<FetchResponse, String>> {
        let Self { context, leader, open, opening } = self;
        let (context, leader) = (&*context, *leader);
        // An unused replacement may have died silently by the time that it is needed.
        drop(opening.take_if(|task| task.is_finished()));

        if bug!(FetcherReconnectsByFreshLookup) {
            tokio::select! {
                biased;
                result = exchange(context, leader, open, request) => return Some(result),
                () = is_outdated => {}
            }
            *open = None;
            return None;
        }

        let replace = async {
            is_outdated.await;
            let task = opening.get_or_insert_with(|| {
                let context = context.clone();
                tokio::spawn(async move { connect(&context, leader).await })
            });
            let opened = task.await;
            *opening = None;
            opened.ok().and_then(Result::ok)
        };
        let replacement = tokio::select! {
            biased;
            result = exchange(context, leader, open, request) => return Some(result),
            Some(replacement) = replace => replacement,
        };

        *open = Some(replacement);
        None
    }

    pub(super) fn close(&mut self) {
        self.open = None;
        self.opening = None;
    }
}

async fn exchange(
    context: &FetcherContext,
    leader: BrokerId,
    open: &mut Option<Connection>,
    request: &FetchRequest,
) -> Result<FetchResponse, String> {
    let connection = match open.clone().filter(|connection| connection.ended().is_none()) {
        Some(connection) => connection,
        None => {
            let connection = connect(context, leader).await?;
            *open = Some(connection.clone());
            connection
        }
    };

    let versions = FETCH_VERSION_MIN..=*FetchRequest::VERSIONS.end();
    let response = async {
        let version = connection.version_within::<FetchRequest>(versions)?;
        connection.call_at(request, version).await
    };
    response.await.map_err(|error: client::Error| error.to_string())
}

async fn connect(context: &FetcherContext, leader: BrokerId) -> Result<Connection, String> {
    let FetcherContext { config, cluster, net, fetched_memory, .. } = context;
    let image = cluster.metadata.owned_image();
    let options = ConnectionOptions {
        client_id: Some(client_ids::of_broker(cluster.node_id, client_ids::FETCHER)),
        connect_timeout: config.connection_setup_timeout,
        request_timeout: config.replica_socket_timeout,
        in_flight_max: 1,
        ..ConnectionOptions::default()
    };

    let registration = image.brokers().get(leader);
    let endpoint =
        registration.and_then(|broker| broker.endpoint(&config.inter_broker_listener_name));
    let endpoint = endpoint.ok_or(
        "the leader is not registered, or has no inter-broker listener, in this broker's metadata",
    )?;

    let address = (endpoint.host.as_str(), endpoint.port);
    let opened = cluster.connect_to_broker(&**net, leader, address, &options).await;
    let connection = opened.map_err(|error| error.to_string())?;
    connection.count_responses_towards(Arc::clone(fetched_memory));
    Ok(connection)
}
