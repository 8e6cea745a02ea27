//! The one dispatch point. Every request passes it, including the one inside an Envelope.
//!
//! On a SASL listener, the connection's [`Login`] first decides whether the request may start.
//! [`Call::dispatch`] checks the API key and version, and counts the request. [`Call::serve`] decodes
//! it, runs its handler and encodes the handler's [`Reply`]. No handler reads or writes the wire.
//!
//! The API table's `Api::waiting` decides how the metrics count the time for which a handler is
//! suspended. A handler that waits for several reasons measures them itself, and returns [`Waits`]
//! with its reply.

use std::{
    fmt::Display,
    future::{pending, poll_fn, ready},
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::{
    cluster::client_ids,
    metrics::{CompletedRequest, RequestKind, RequestSummary, Waits},
    network::{
        AnyResponse, Attachments, ConnectionContext, EncodedResponse, ErrorCounts, Frame, Handled,
        Handler, Handling, ListenerKind, LoginLimits, MemoryPermit, Outcome, StartedRequest,
    },
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::{ApiKey, DecodeError, Reader, Request, RequestHeader, limit, variation::Limit};
use tokio::time::Instant;

use super::{
    Broker, RequestContext, api_versions,
    request_context::ConnectionState,
    sasl_authenticate,
    shared::{listing, login::Login, throttling::Meter, unsupported_version},
    table::{Api, Placement},
};

/// The limit on the elements of all arrays in a request. A Fetch names some hundred thousand partitions
/// at most, and a response can be a hundred times larger than a request that lists many short names.
const REQUEST_ELEMENTS_MAX: usize = 1_000_000;

/// The limit on the elements of a request with [`Placement::Worker`] that a worker decodes. Their number
/// shows only during decoding, which starts again off the worker if there are more.
const ELEMENTS_ON_WORKER_MAX: Limit = limit!(30_000, 2..=64);

/// The first byte of a GSS-API token. No API key starts with this byte.
const GSS_API_TOKEN_TAG: u8 = 0x60;

/// The result of a handler. Most return a plain response, which converts to [`Reply::Now`].
pub(super) enum Reply<Response> {
    Now(Response),
    /// A large response, with the memory permit and the files that it holds until it is sent.
    WithAttachments(Response, Attachments),
    /// The response follows later, and the connection's next request can start meanwhile.
    Later(BoxFuture<'static, Response>),
    /// The client expects no response (acks=0).
    None,
    /// The connection must close, for this reason.
    Close(String),
    /// The connection closes after the response, if there is one, as after a failed login.
    Last(Option<Response>),
}

/// A reply whose response may be of any API.
pub(super) type AnyReply = Reply<Box<dyn AnyResponse>>;

/// The result of any API's handler.
pub(super) struct HandlerOutput {
    reply: AnyReply,
    /// Present if the handler has measured its own waits.
    waits: Option<Waits>,
}

/// The return type of a handler for `Response`: that response, a [`Reply`], or a reply with the
/// waits that the handler has measured.
pub(super) trait IntoReply<Response> {
    fn into_reply(self) -> HandlerOutput;
}

impl<Response: AnyResponse + 'static> IntoReply<Response> for Response {
    fn into_reply(self) -> HandlerOutput {
        HandlerOutput { reply: Reply::Now(Box::new(self)), waits: None }
    }
}

impl<Response: AnyResponse + 'static> IntoReply<Response> for Reply<Response> {
    fn into_reply(self) -> HandlerOutput {
        let erase = |response: Response| -> Box<dyn AnyResponse> { Box::new(response) };
        let reply = match self {
            Self::Now(response) => Reply::Now(erase(response)),
            Self::WithAttachments(response, attached) => {
                Reply::WithAttachments(erase(response), attached)
            }
            Self::Later(response) => Reply::Later(Box::pin(response.map(erase))),
            Self::None => Reply::None,
            Self::Close(reason) => Reply::Close(reason),
            Self::Last(response) => Reply::Last(response.map(erase)),
        };
        HandlerOutput { reply, waits: None }
    }
}

impl<Response: AnyResponse + 'static> IntoReply<Response> for (Reply<Response>, Waits) {
    fn into_reply(self) -> HandlerOutput {
        let (reply, waits) = self;
        let reply = IntoReply::<Response>::into_reply(reply).reply;
        HandlerOutput { reply, waits: Some(waits) }
    }
}

/// A running handler, unless its request could not be decoded.
pub(super) type Started = Result<BoxFuture<'static, HandlerOutput>, Box<Undecoded>>;

/// A request that could not be decoded.
pub(super) struct Undecoded {
    name: &'static str,
    error: DecodeError,
    arguments: Arguments,
}

/// A handler's arguments, with the request still encoded.
pub(super) struct Arguments {
    broker: Arc<Broker>,
    context: RequestContext,
    version: i16,
    body: Reader,
    /// The whole frame, so that Produce can reuse its memory.
    frame: Bytes,
}

impl Arguments {
    /// Decodes the request, and starts its handler. Only this step is compiled for each API.
    pub(super) fn pass_to<R: Request + 'static, Replying>(
        mut self,
        handler: impl FnOnce(Arc<Broker>, RequestContext, R, Bytes) -> Replying,
    ) -> Started
    where
        Replying: Future<Output: IntoReply<R::Response>> + Send + 'static,
    {
        let request = match R::read(&mut self.body, self.version) {
            Ok(request) => request,
            Err(error) => {
                return Err(Box::new(Undecoded { name: R::NAME, error, arguments: self }));
            }
        };

        // Produce can reuse the frame only if no reader shares it.
        let Self { broker, context, body, frame, .. } = self;
        drop(body);
        Ok(Box::pin(handler(broker, context, request, frame).map(IntoReply::into_reply)))
    }
}

impl Undecoded {
    /// The request from the start of its body, to be decoded off the worker with the full element limit.
    fn into_large_call(
        self,
        header: RequestHeader,
        body_start: usize,
        permit: MemoryPermit,
    ) -> Call {
        let Arguments { broker, context, frame: bytes, .. } = self.arguments;
        let body = Reader::with_elements_max(bytes.slice(body_start..), REQUEST_ELEMENTS_MAX);
        let frame = Frame { bytes, permit };
        Call { broker, context, header, frame, body, has_many_elements: true }
    }
}

/// Serves the Kafka APIs on one connection.
pub(crate) struct RequestHandler {
    broker: Arc<Broker>,
    connection: Arc<ConnectionContext>,
    state: Arc<ConnectionState>,
}

impl RequestHandler {
    pub(crate) fn new(broker: Arc<Broker>, connection: ConnectionContext) -> Self {
        let connection = Arc::new(connection);
        let login = Login::new(&broker, &connection).map(Box::new);
        let state = Arc::new(ConnectionState { login, ..ConnectionState::default() });
        Self { broker, connection, state }
    }
}

impl Handler for RequestHandler {
    fn start(
        &self,
        frame: Frame,
        received: Instant,
        backlog_since: Instant,
    ) -> Result<StartedRequest, String> {
        let broker = Arc::clone(&self.broker);
        let state = Arc::clone(&self.state);
        let login = self.state.login.as_deref();
        self.state.used_since.get_or_init(|| backlog_since);

        // After SaslHandshake v0, the SASL tokens arrive bare, without a request header.
        if login.is_some_and(Login::expects_bare_token) {
            return Ok(sasl_authenticate::start_bare(broker, state, frame));
        }
        if login.is_some() && frame.bytes.first() == Some(&GSS_API_TOKEN_TAG) {
            let reason = "the client has sent a Kerberos token without SaslHandshake, which Kafka 4 \
                          refuses too; upgrade it";
            return Err(reason.to_owned());
        }

        let context = |header: &_| RequestContext {
            backlog_since: Some(backlog_since),
            ..RequestContext::new(Arc::clone(&self.connection), state, header)
        };
        let call = Call::new(broker, frame, context).map_err(malformed_header)?;

        if let Some(login) = login {
            // The error omits the key's value: it may be two bytes of a password that was sent bare.
            let key = ApiKey::try_from(call.header.api_key).map_err(|_| "unknown API key")?;
            login.admit(key, received).map_err(|violation| violation.to_string())?;
        }

        call.dispatch()
    }

    fn login_limits(&self) -> Option<LoginLimits> {
        self.state.login.as_ref()?.limits(&self.broker)
    }

    fn login_aborted(&self, reason: &dyn Display) {
        if let Some(login) = &self.state.login {
            login.abort(&self.broker, reason);
        }
    }

    fn revoked(&self) -> BoxFuture<'static, ()> {
        let state = Arc::clone(&self.state);
        Box::pin(async move {
            match &state.login {
                Some(login) => login.revoked().await,
                None => pending().await,
            }
        })
    }

    fn recognise_replication(&self) -> bool {
        let Self { broker, connection, state } = self;
        let is_replication =
            state.first_client_id.get().is_some_and(|id| client_ids::is_of_replication(id))
                && connection.kind == ListenerKind::Broker
                && connection.listener == broker.config.inter_broker_listener_name
                && broker.authorizer.may_see(
                    state.principal(connection),
                    connection.peer.ip(),
                    Operation::ClusterAction,
                    Resource::Cluster,
                );

        if is_replication {
            state.carries_replication.store(true, Ordering::Relaxed);
        }
        is_replication
    }

    fn take_mute(&self) -> Option<BoxFuture<'static, ()>> {
        self.state.mute.take(&self.broker.quotas)
    }

    fn count_errors(&self, request: &RequestSummary, errors: &ErrorCounts) {
        for (error, count) in errors {
            self.broker.metrics.requests.record_errors(request.kind.key(), *error, *count);
            self.state.exceeded_limits.log(request, *error, self.connection.peer);
        }
    }

    fn completed(&self, completed: &CompletedRequest) {
        let metrics = &self.broker.metrics;
        let kind = completed.request.kind;
        metrics.requests.record_times(kind, &completed.times);

        let slow_time = self.broker.config.request_slow_time;
        let is_slow = slow_time.is_some_and(|threshold| completed.service_time() >= threshold);
        if is_slow {
            metrics.requests.record_slow(kind);
            let principal = self.state.principal(&self.connection);
            metrics.slow_request_log.write(completed, self.connection.peer, principal);
        }
    }

    fn closed(&self) {
        if self.state.has_share_session.load(Ordering::Relaxed) {
            self.broker.shares.connection_closed(self.connection.sequence);
        }

        // A broken heartbeat connection makes the controller probe the broker at once, instead of
        // waiting for missed heartbeats.
        let heartbeat_sender = *self.state.heartbeat_sender.lock();
        if let Some((id, epoch)) = heartbeat_sender
            && let Ok(controller) = self.broker.controller()
        {
            controller.broker_disconnected(id, epoch);
        }
    }
}

/// A request whose body is not yet decoded.
pub(super) struct Call {
    broker: Arc<Broker>,
    context: RequestContext,
    pub(super) header: RequestHeader,
    frame: Frame,
    /// Shares the frame's memory.
    body: Reader,
    /// Whether the request has turned out to exceed [`ELEMENTS_ON_WORKER_MAX`].
    has_many_elements: bool,
}

impl Call {
    /// Reads the request header of a frame.
    pub(super) fn new(
        broker: Arc<Broker>,
        frame: Frame,
        context: impl FnOnce(&RequestHeader) -> RequestContext,
    ) -> Result<Self, DecodeError> {
        let mut body = Reader::with_elements_max(frame.bytes.clone(), REQUEST_ELEMENTS_MAX);
        let header = RequestHeader::read(&mut body)?;
        Ok(Self {
            broker,
            context: context(&header),
            header,
            frame,
            body,
            has_many_elements: false,
        })
    }

    /// Starts the request's handler. The error is the reason to close the connection.
    pub(super) fn dispatch(mut self) -> Result<StartedRequest, String> {
        let RequestHeader { api_key, api_version, correlation_id, .. } = self.header;
        let kind = self.context.connection.kind;
        let Some(api) = Api::find(kind, api_key) else {
            return Err(format!("unknown API key {api_key} on listener {kind:?}"));
        };

        // ApiVersions is the only API that responds to an unsupported version.
        let is_supported = api.versions.contains(&api_version);
        if is_supported {
            let is_flexible = api_version >= api.flexible_from;
            self.header.finish(&mut self.body, is_flexible).map_err(malformed_header)?;
        } else if api.key != ApiKey::ApiVersions {
            let software = self.context.connection_state.client_software.get();
            return Err(unsupported_version::explain(
                api.key,
                &api.versions,
                &self.header,
                software,
            ));
        }

        self.context.check_acls_loaded(&self.broker, api.key)?;
        self.context.check_acls_enforced(&self.broker, api)?;

        self.broker.metrics.requests.record(api.key);
        let summary = RequestSummary {
            kind: RequestKind::Api(api.key),
            version: api_version,
            correlation_id,
            client_id: self.header.client_id.take(),
            waiting: api.waiting,
        };
        let started = |handling: Handling| StartedRequest {
            summary,
            handling,
            outlives_connection: api.outlives_connection,
        };

        if !is_supported {
            // The response has version 0, so that any client can read it and retry (KIP-511).
            let response =
                EncodedResponse::new(correlation_id, 0, &api_versions::unsupported_version(api));
            let handled = Handled { outcome: Outcome::Response(response), waits: Waits::default() };
            return Ok(started(Box::pin(ready(handled))));
        }

        // A listing's size is known only once it is built. If it exceeds the free response memory,
        // the request is served again once that memory is reserved.
        if api.is_listing {
            let serving = async move {
                let memory = &self.broker.socket_server.response_memory;
                listing::within_budget(memory, || Box::pin(self.copy().serve(api))).await
            };
            return Ok(started(Box::pin(offload::movable(Box::pin(serving)))));
        }

        if api.placement != Placement::Worker {
            return Ok(started(self.serve_movably(api)));
        }

        Ok(started(Box::pin(self.serve(api))))
    }

    /// A copy of the request that shares its frame. The original keeps the frame's memory permit.
    fn copy(&self) -> Self {
        Self {
            broker: Arc::clone(&self.broker),
            context: self.context.clone(),
            header: self.header.clone(),
            frame: Frame { bytes: self.frame.bytes.clone(), permit: MemoryPermit::default() },
            body: self.body.clone(),
            has_many_elements: self.has_many_elements,
        }
    }

    /// Serves the request in a future that may leave the worker.
    fn serve_movably(self, api: &'static Api) -> Handling {
        Box::pin(offload::movable(Box::pin(self.serve(api))))
    }

    /// Decodes the request, runs its handler, applies the quotas and encodes the reply.
    async fn serve(self, api: &'static Api) -> Handled {
        let Self { broker, context, header, frame, mut body, has_many_elements } = self;
        let Frame { bytes, permit } = frame;
        let RequestHeader { api_version: version, correlation_id, .. } = header;

        let is_replication = context.connection_state.carries_replication.load(Ordering::Relaxed);
        let many_elements_lane =
            if is_replication { Lane::Replication } else { Lane::ManyPartitions };
        if has_many_elements {
            offload::leave_worker(many_elements_lane).await;
        } else if let Some(lane) = api.first_lane(context.connection.kind, bytes.len()) {
            offload::leave_worker(lane).await;
        }

        // An element takes at least one byte.
        let body_start = body.position();
        let may_have_many_elements = api.placement == Placement::Worker
            && !has_many_elements
            && body.remaining() > ELEMENTS_ON_WORKER_MAX.get();
        if may_have_many_elements {
            body =
                Reader::with_elements_max(bytes.slice(body_start..), ELEMENTS_ON_WORKER_MAX.get());
        }

        // No quota applies to the requests of a login.
        let meter = if context.is_part_of_login(api.key) {
            None
        } else {
            Meter::start(&broker, &context, bytes.len())
        };

        let arguments = Arguments { broker, context, version, body, frame: bytes };
        let mut replying = match (api.start)(arguments) {
            Ok(replying) => replying,
            Err(undecoded)
                if may_have_many_elements
                    && matches!(undecoded.error, DecodeError::TooManyElements(_)) =>
            {
                let call = undecoded.into_large_call(header, body_start, permit);
                let serving = call.serve_movably(api);
                return serving.await;
            }
            // Kafka has no response for a malformed body: it closes the connection.
            Err(undecoded) => {
                let reason = malformed_body(undecoded.name, undecoded.error);
                return Handled { outcome: Outcome::Close(reason), waits: Waits::default() };
            }
        };

        // A request that may wait for minutes releases its memory permit here. Any other holds it
        // until its handler returns.
        let request_memory = (!api.releases_memory).then_some(permit);

        let mut suspended = Duration::ZERO;
        let HandlerOutput { reply, waits } =
            time_suspensions(Pin::new(&mut replying), &mut suspended).await;
        let mut waits = waits.unwrap_or_else(|| api.waiting.waits(suspended));

        // Charge the quotas before encoding, because the response carries the throttle time.
        let mut reply = match meter {
            Some(meter) => meter.finish(api.key, reply, waits),
            None => reply,
        };

        if has_many_elements {
            // The connection would encode a deferred response on its worker.
            drop(request_memory);
            if let Reply::Later(mut deferred) = reply {
                let response = time_suspensions(Pin::new(&mut deferred), &mut waits.remote).await;
                reply = Reply::Now(response);
            }
            offload::leave_worker(many_elements_lane).await;
        } else if api.placement == Placement::Listing {
            offload::leave_worker(Lane::Listings).await;
        }

        let encode = move |response: Box<dyn AnyResponse>| {
            EncodedResponse::new(correlation_id, version, &*response)
        };
        let outcome = match reply {
            Reply::Now(response) => Outcome::Response(encode(response)),
            Reply::WithAttachments(response, attachments) => Outcome::Response(
                EncodedResponse::with_attachments(attachments, correlation_id, version, &*response),
            ),
            Reply::Later(response) => Outcome::Later(Box::pin(response.map(encode))),
            Reply::None => Outcome::Nothing,
            Reply::Close(reason) => Outcome::Close(reason),
            Reply::Last(response) => Outcome::Last(response.map(encode)),
        };
        Handled { outcome, waits }
    }
}

/// Awaits a future, and adds the time between its polls to `suspended`. A future that is ready at
/// once costs no clock read.
pub(super) fn time_suspensions<F: Future>(
    mut future: Pin<&mut F>,
    suspended: &mut Duration,
) -> impl Future<Output = F::Output> {
    let mut suspended_at: Option<Instant> = None;
    poll_fn(move |cx| {
        if let Some(suspended_at) = suspended_at {
            *suspended += suspended_at.elapsed();
        }

        let poll = future.as_mut().poll(cx);
        suspended_at = if poll.is_pending() { Some(Instant::now()) } else { None };
        poll
    })
}

fn malformed_body(name: &str, error: DecodeError) -> String {
    match error {
        DecodeError::TooManyElements(length) => format!(
            "an array of {length} elements takes the {name} past the limit of \
             {REQUEST_ELEMENTS_MAX} elements per request"
        ),
        error => format!("malformed {name}: {error}"),
    }
}

fn malformed_header(error: DecodeError) -> String {
    format!("malformed request header: {error}")
}
