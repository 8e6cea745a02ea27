//! Requests to other brokers, over a pool of connections to their inter-broker listeners.
//!
//! A connection carries one request at a time. Responses arrive in request order, so on a shared
//! connection a request that waits for one slow partition would delay all others.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::{Connection, ConnectionOptions, connection::ResponseMemory, net::Net};
use protocol::{BrokerEpoch, BrokerId, Request, sync::Mutex};
use tokio::{sync::Semaphore, time::sleep};

use super::{ClusterView, client_ids};
use crate::config::BrokerConfig;

/// The limit on requests in flight to one broker. Further requests wait.
const CONNECTIONS_MAX: usize = 32;

/// A request that got no response. The other broker may still perform it.
#[derive(Debug, thiserror::Error)]
pub enum BrokerChannelError {
    #[error("broker {0} is fenced, has restarted, or has no inter-broker listener")]
    Unavailable(BrokerId),
    #[error("broker {0} did not respond within {1:?}")]
    Timeout(BrokerId, Duration),
    #[error(transparent)]
    Connection(#[from] client::Error),
}

/// The connections to all other brokers, for one purpose.
#[derive(Debug)]
pub struct BrokerChannel {
    cluster: Arc<ClusterView>,
    net: Arc<dyn Net>,
    listener: String,
    options: ConnectionOptions,
    response_memory: Option<Arc<dyn ResponseMemory>>,
    pools: Mutex<BTreeMap<BrokerId, Arc<Pool>>>,
}

/// The connections to one registration of a broker.
#[derive(Debug)]
struct Pool {
    broker_epoch: BrokerEpoch,
    host: String,
    port: u16,
    permits: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

impl BrokerChannel {
    /// `purpose` becomes part of the client id.
    pub fn new(
        config: &BrokerConfig,
        cluster: Arc<ClusterView>,
        net: Arc<dyn Net>,
        purpose: &str,
    ) -> Self {
        let options = ConnectionOptions {
            client_id: Some(client_ids::of_broker(cluster.node_id, purpose)),
            connect_timeout: config.connection_setup_timeout,
            request_timeout: config.request_timeout,
            in_flight_max: 1,
            ..ConnectionOptions::default()
        };
        let listener = config.inter_broker_listener_name.clone();
        Self { cluster, net, listener, options, response_memory: None, pools: Mutex::default() }
    }

    /// Makes large responses wait for `memory`.
    #[must_use]
    pub fn with_response_memory(self, memory: Arc<dyn ResponseMemory>) -> Self {
        Self { response_memory: Some(memory), ..self }
    }

    /// Sends a request once, at the highest common version. Gives up after `request.timeout.ms`, or
    /// as soon as the broker is fenced: its partitions then have other leaders.
    pub async fn call<R: Request>(
        &self,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, BrokerChannelError> {
        let pool = self.pool(broker).ok_or(BrokerChannelError::Unavailable(broker))?;
        let timeout = self.options.request_timeout;
        let result = tokio::select! {
            biased;
            response = self.exchange(broker, &pool, request) => response.map_err(Into::into),
            () = self.fenced(broker, pool.broker_epoch) => Err(BrokerChannelError::Unavailable(broker)),
            () = sleep(timeout) => Err(BrokerChannelError::Timeout(broker, timeout)),
        };
        if result.is_err() {
            // The idle connections may be half-open too, and each would cost another timeout.
            pool.idle.lock().clear();
        }
        result
    }

    async fn exchange<R: Request>(
        &self,
        broker: BrokerId,
        pool: &Pool,
        request: &R,
    ) -> Result<R::Response, client::Error> {
        let _permit = pool.permits.acquire().await.expect("the semaphore is never closed");
        let idle = std::iter::from_fn(|| pool.idle.lock().pop()).find(|it| it.ended().is_none());
        let connection = match idle {
            Some(connection) => connection,
            None => {
                let at = (pool.host.as_str(), pool.port);
                self.cluster.connect_to_broker(&*self.net, broker, at, &self.options).await?
            }
        };
        if let Some(memory) = &self.response_memory {
            connection.count_responses_towards(Arc::clone(memory));
        }

        let response = connection.call(request).await?;
        pool.idle.lock().push(connection);
        Ok(response)
    }

    /// Completes when the broker's registration is fenced or replaced.
    async fn fenced(&self, broker: BrokerId, epoch: BrokerEpoch) {
        let metadata = &self.cluster.metadata;
        loop {
            let index = metadata.index();
            if metadata
                .image()
                .brokers()
                .get(broker)
                .is_none_or(|it| it.fenced || it.epoch != epoch)
            {
                return;
            }
            metadata.wait_beyond(index).await;
        }
    }

    fn pool(&self, broker: BrokerId) -> Option<Arc<Pool>> {
        let image = self.cluster.metadata.image();
        let mut pools = self.pools.lock();
        pools.retain(|id, pool| {
            image.brokers().get(*id).is_some_and(|it| it.epoch == pool.broker_epoch)
        });
        let registration = image.brokers().get(broker).filter(|it| !it.fenced)?;
        let endpoint = registration.endpoint(&self.listener)?;
        let pool = pools.entry(broker).or_insert_with(|| {
            Arc::new(Pool {
                broker_epoch: registration.epoch,
                host: endpoint.host.clone(),
                port: endpoint.port,
                permits: Semaphore::new(CONNECTIONS_MAX),
                idle: Mutex::default(),
            })
        });
        Some(Arc::clone(pool))
    }
}
