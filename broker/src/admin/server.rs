//! The HTTP/1.1 server of the admin port and the schema registry: hyper on the injected network, with or without TLS.
//!
//! Connections, request size and time are all bounded. Each connection gets one response and is then
//! closed, so that idle browsers hold no connection that a probe needs. While the port is crowded,
//! the time limits are shorter, so that slow clients delay a probe only briefly.

use std::{
    convert::Infallible,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::{
    runtime::{Shutdown, offload, watchdog},
    security::ListenerTls,
};
use client::net::{Listener, Stream};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{Instant, sleep},
};
use tracing::{debug, error, info, warn};

use super::{
    health::{NodePhase, Probes},
    http::{Body, Request, Response},
};
use crate::api::Broker;

/// The routes and the limits of a port. It is crowded while half of its connections are in use.
pub(super) trait Service: Send + Sync + 'static {
    /// The limit on concurrent connections. Further ones wait in the kernel's accept queue.
    const CONNECTIONS_MAX: usize;
    /// The timeout for a whole connection: reading the request and writing the response.
    const CONNECTION_TIMEOUT: Duration;
    /// The same while the port is crowded.
    const CROWDED_CONNECTION_TIMEOUT: Duration;
    /// The timeout for the request while the port is crowded, and the interval at which each connection
    /// checks its timeouts. A client sends its request right after it has connected.
    const CROWDED_REQUEST_TIMEOUT: Duration;

    fn respond(&self, request: Request) -> impl Future<Output = Response> + Send;
}

impl Service for Probes {
    const CONNECTIONS_MAX: usize = 64;
    const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
    const CROWDED_CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);
    const CROWDED_REQUEST_TIMEOUT: Duration = Duration::from_millis(50);

    fn respond(&self, request: Request) -> impl Future<Output = Response> + Send {
        Self::respond(self, request)
    }
}

/// The least [`Service::CROWDED_REQUEST_TIMEOUT`] with TLS, whose handshake takes up to two more round trips.
const CROWDED_TLS_REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

/// The size limit of the request line and headers, with space for the cookies that a browser
/// holds for other ports of the host.
const REQUEST_BYTES_MAX: usize = 32 << 10;

/// The limit on the number of request headers.
const HEADERS_MAX: usize = 64;

/// The backoff after a failed accept, which prevents a busy loop.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The admin port. It serves the probes from before the node's components exist until after they
/// have stopped, and its other routes in between.
pub(crate) struct AdminPort {
    address: SocketAddr,
    probes: Arc<Probes>,
    closing: Shutdown,
    accepting: JoinHandle<()>,
}

impl AdminPort {
    pub(crate) fn serve(
        listener: Box<dyn Listener>,
        tls: Option<Arc<ListenerTls>>,
        phase: NodePhase,
    ) -> Self {
        let address = listener.local_addr();
        let scheme = if tls.is_some() { "https" } else { "http" };
        info!("metrics are on {scheme}://{address}/metrics");
        if let Some(tls) = &tls {
            tls.begin_serving();
        }
        let (probes, closing) = (Arc::new(Probes::new(phase)), Shutdown::default());
        let accepting = tokio::spawn(accept(listener, tls, Arc::clone(&probes), closing.clone()));
        Self { address, probes, closing, accepting }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves the routes that need the node's components. The task ends when these close.
    pub(crate) fn attach(&self, broker: Arc<Broker>) -> JoinHandle<()> {
        tokio::spawn(Arc::clone(&self.probes).attach(broker))
    }

    /// Closes all connections, and frees the port.
    pub(crate) async fn close(self) {
        self.closing.request();
        if self.accepting.await.is_err() {
            error!("the admin port's task panicked");
        }
    }
}

impl std::fmt::Debug for AdminPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AdminPort").field("address", &self.address).finish_non_exhaustive()
    }
}

pub(super) async fn accept<S: Service>(
    mut listener: Box<dyn Listener>,
    tls: Option<Arc<ListenerTls>>,
    routes: Arc<S>,
    closing: Shutdown,
) {
    let permits = Arc::new(Semaphore::new(S::CONNECTIONS_MAX));
    loop {
        let next = async {
            let permit = Arc::clone(&permits).acquire_owned().await;
            (permit.expect("the semaphore is never closed"), listener.accept().await)
        };
        let (permit, accepted) = tokio::select! {
            biased;
            () = closing.requested() => return,
            next = next => next,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(%error, "accept failed on an HTTP port");
                sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };

        let (routes, permits, closing) =
            (Arc::clone(&routes), Arc::clone(&permits), closing.clone());
        let tls = tls.clone();
        let serving = offload::movable(Box::pin(async move {
            let has_request = AtomicBool::new(false);
            tokio::select! {
                biased;
                () = closing.requested() => {}
                served = Box::pin(serve(stream, peer, tls.as_deref(), &*routes, &has_request)) => {
                    if let Err(error) = served {
                        debug!(%peer, %error, "HTTP request failed");
                    }
                }
                () = wait_for_timeout::<S>(&permits, &has_request, tls.is_some()) => {
                    debug!(%peer, "HTTP request timed out");
                }
            }
            drop(permit);
        }));
        tokio::spawn(watchdog::watched("HTTP request", Box::pin(serving)));
    }
}

/// Returns when a connection that was accepted just now has had its time.
async fn wait_for_timeout<S: Service>(permits: &Semaphore, has_request: &AtomicBool, is_tls: bool) {
    let accepted_at = Instant::now();
    loop {
        sleep(S::CROWDED_REQUEST_TIMEOUT).await;
        let is_crowded = S::CONNECTIONS_MAX - permits.available_permits() > S::CONNECTIONS_MAX / 2;
        let time_max = match (is_crowded, has_request.load(Ordering::Relaxed)) {
            (false, _) => S::CONNECTION_TIMEOUT,
            (true, true) => S::CROWDED_CONNECTION_TIMEOUT,
            (true, false) if is_tls => CROWDED_TLS_REQUEST_TIMEOUT.max(S::CROWDED_REQUEST_TIMEOUT),
            (true, false) => S::CROWDED_REQUEST_TIMEOUT,
        };
        if accepted_at.elapsed() >= time_max {
            return;
        }
    }
}

async fn serve(
    stream: Stream,
    peer: SocketAddr,
    tls: Option<&ListenerTls>,
    routes: &impl Service,
    has_request: &AtomicBool,
) -> hyper::Result<()> {
    let accepted = match tls {
        Some(tls) => tls.accept(stream, peer.ip()).await,
        None => Some((stream, None)),
    };
    let Some((stream, principal)) = accepted else { return Ok(()) };
    let (principal, is_tls) = (&principal, tls.is_some());
    let service = service_fn(|request: hyper::Request<Incoming>| async move {
        has_request.store(true, Ordering::Relaxed);
        let (head, body) = request.into_parts();
        let request =
            Request { head, peer, principal: principal.clone(), is_tls, body: Body::new(body) };
        Ok::<_, Infallible>(routes.respond(request).await)
    });
    http1::Builder::new()
        .keep_alive(false)
        // A client such as `nc` closes its side as soon as it has sent the request.
        .half_close(true)
        // The Date header would read the system's clock.
        .auto_date_header(false)
        .title_case_headers(true)
        .max_buf_size(REQUEST_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .serve_connection(TokioIo::new(stream), service)
        .await
}
