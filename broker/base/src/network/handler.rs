//! The interface between a connection and the layer that serves its requests.

use std::{fmt::Display, net::SocketAddr};

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::{EncodedResponse, ErrorCounts, Frame};
use crate::{
    metrics::{CompletedRequest, RequestSummary, Waits},
    security::Principal,
};

/// Serves the requests of one connection.
pub trait Handler: Send + Sync + 'static {
    /// Starts a request whose last byte was read at `received`. The connection starts its next
    /// request only after the future completes.
    ///
    /// The request may have waited in the socket behind others since `backlog_since`.
    ///
    /// # Errors
    /// The reason to close the connection, for a frame that is no request of a served API.
    fn start(
        &self,
        frame: Frame,
        received: Instant,
        backlog_since: Instant,
    ) -> Result<StartedRequest, String>;

    /// The limits of a connection that has yet to log in. `None` once it has, or if it need not.
    fn login_limits(&self) -> Option<LoginLimits>;

    /// Called when the node closes a connection that has yet to log in.
    fn login_aborted(&self, reason: &dyn Display);

    /// Completes when the credential of the connection's login has been deleted.
    fn revoked(&self) -> BoxFuture<'static, ()>;

    /// Called between the requests of a connection that has logged in, until it returns true. The
    /// connection's further requests then have a memory budget that no client shares.
    fn recognise_replication(&self) -> bool;

    /// Called when a request has started. If its client is throttled, the connection starts no
    /// further request until the returned future completes (KIP-219).
    fn take_mute(&self) -> Option<BoxFuture<'static, ()>>;

    /// Called before a response with error codes is sent.
    fn count_errors(&self, request: &RequestSummary, errors: &ErrorCounts);

    /// Called when a request has ended.
    fn completed(&self, request: &CompletedRequest);

    /// Called when the connection has ended, unless its task was aborted.
    fn closed(&self);
}

/// The limits of a connection until it has logged in.
#[derive(Clone, Copy, Debug)]
pub struct LoginLimits {
    pub request_bytes_max: usize,
    pub deadline: Instant,
}

/// A request whose handler has been created.
pub struct StartedRequest {
    pub summary: RequestSummary,
    pub handling: Handling,
    /// Whether the request is still served if its client disconnects without the response.
    pub outlives_connection: bool,
}

/// A running handler.
pub type Handling = BoxFuture<'static, Handled>;

/// The result of a handler that has returned.
pub struct Handled {
    pub outcome: Outcome,
    /// The part of the handler's time that it spent waiting.
    pub waits: Waits,
}

/// The result of starting a request.
pub enum Outcome {
    /// The response is ready.
    Response(EncodedResponse),
    /// The response follows later, and the next request can start meanwhile.
    Later(BoxFuture<'static, EncodedResponse>),
    /// The client expects no response (acks=0).
    Nothing,
    /// The connection must close, for this reason: the protocol has no response for the case.
    Close(String),
    /// A login has failed, and the handler has logged it. The connection closes after the response.
    Last(Option<EncodedResponse>),
}

/// The set of APIs that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// Requests from clients and followers.
    Broker,
    /// Requests from brokers and other controllers.
    Controller,
}

/// The facts about a connection that are known before its first request.
#[derive(Debug)]
pub struct ConnectionContext {
    /// Increases in the order in which the node accepted its connections, on any listener.
    pub sequence: u64,
    pub peer: SocketAddr,
    pub kind: ListenerKind,
    /// The listener's name, which selects the endpoints in a Metadata response.
    pub listener: String,
    /// The principal, unless the listener uses SASL.
    pub principal: Principal,
    /// Whether a response may have parts that are sent from files. TLS needs them in memory.
    pub sends_files: bool,
}
