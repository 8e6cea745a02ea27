//! The admin port's HTTP/1.1 server: hyper on the injected network.
//!
//! Connections, request size and time are all bounded. Each connection gets one response and is then
//! closed, so that idle browsers hold no connection that a probe needs.

use std::{convert::Infallible, sync::Arc, time::Duration};

use client::net::{Listener, Stream};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};
use tracing::{debug, info, warn};

use super::{http::Request, routes::Routes};
use crate::{api::Broker, runtime::Shutdown};

/// The limit on concurrent connections. Further ones wait in the kernel's accept queue.
const CONNECTIONS_MAX: usize = 64;

/// The timeout for a whole connection: reading the request and writing the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The size limit of the request line and headers, with space for the cookies that a browser
/// holds for other ports of the host. A request body is never read.
const REQUEST_BYTES_MAX: usize = 32 << 10;

/// The limit on the number of request headers.
const HEADERS_MAX: usize = 64;

/// The backoff after a failed accept, which prevents a busy loop.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The admin port, bound but not yet serving.
pub(crate) struct AdminListener(pub(crate) Box<dyn Listener>);

impl AdminListener {
    /// Serves requests until shutdown is requested.
    pub(crate) async fn run(mut self, broker: Arc<Broker>, shutdown: Shutdown) {
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let routes = Arc::new(Routes::new(broker));
        info!("metrics are on http://{}/metrics", self.0.local_addr());
        loop {
            let permit = tokio::select! {
                biased;
                () = shutdown.requested() => return,
                permit = Arc::clone(&permits).acquire_owned() => permit.expect("the semaphore is never closed"),
            };
            let accepted = tokio::select! {
                biased;
                () = shutdown.requested() => return,
                accepted = self.0.accept() => accepted,
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    warn!(%error, "accept failed on the admin port");
                    sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            let (routes, shutdown) = (Arc::clone(&routes), shutdown.clone());
            tokio::spawn(async move {
                let serving = timeout(CONNECTION_TIMEOUT, serve(stream, &routes));
                tokio::select! {
                    biased;
                    () = shutdown.requested() => {}
                    served = serving => if !matches!(served, Ok(Ok(()))) {
                        debug!(%peer, "admin request failed or timed out");
                    },
                }
                drop(permit);
            });
        }
    }
}

async fn serve(stream: Stream, routes: &Routes) -> hyper::Result<()> {
    let service = service_fn(|request: hyper::Request<Incoming>| async move {
        let (head, _body) = request.into_parts();
        Ok::<_, Infallible>(routes.respond(Request { head }).await)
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
