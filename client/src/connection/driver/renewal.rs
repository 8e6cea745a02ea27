//! Re-authenticates a connection between two of its requests.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::ApiKey;
use tokio::{io::AsyncWrite, time::Instant};

use super::InFlight;
use crate::{
    connection::{
        ConnectionState, PendingRequest,
        login::{Exchange, Session},
    },
    error::{Disconnect, Error},
    frame::write_frame,
};

/// Renews the session within the deadline of `next`, the request that waits for it. After a failure,
/// `next` stays in `in_flight`, and fails with the connection.
pub(super) async fn renew<S: AsyncWrite + Send + Unpin>(
    stream: &mut S,
    in_flight: &InFlight<'_>,
    state: &ConnectionState,
    session: &Session,
    next: PendingRequest,
) -> Result<PendingRequest, Disconnect> {
    let (api, after, deadline) = (next.api, next.timeout, next.deadline);
    *in_flight.oneway.lock() = Some(next);
    let mut exchange = Direct { stream, in_flight, state, deadline, timeout: after };
    match state.throttle.limit(deadline, after, session.authenticate(state, &mut exchange)).await {
        Some(Ok(())) => Ok(in_flight.oneway.lock().take().expect("only the writer takes it")),
        Some(Err(error)) => Err(Disconnect::Reauthentication(Arc::new(error))),
        None => Err(Disconnect::TimedOut { api, after }),
    }
}

/// Writes the requests of a login ahead of the queue.
struct Direct<'a, S> {
    stream: &'a mut S,
    in_flight: &'a InFlight<'a>,
    state: &'a ConnectionState,
    deadline: Instant,
    timeout: Duration,
}

impl<S: AsyncWrite + Send + Unpin> Exchange for Direct<'_, S> {
    fn call(&mut self, api: ApiKey, chunks: Vec<Bytes>) -> BoxFuture<'_, Result<Bytes, Error>> {
        let (pending, response) = PendingRequest::of_login(api, self.deadline, self.timeout);
        self.in_flight.push(pending);
        async move {
            let written = write_frame(&mut *self.stream, &chunks).await;
            written.map_err(|error| self.state.disconnected(error.into()))?;
            response.await.unwrap_or_else(|_| Err(self.state.error()))
        }
        .boxed()
    }
}
