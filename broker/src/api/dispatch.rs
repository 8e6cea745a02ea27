//! The one dispatch point. Every request passes it, including the one inside an Envelope.
//!
//! [`Call::dispatch`] checks the API key and version, and counts the request. [`Call::serve`] decodes
//! it, runs its handler and encodes the handler's [`Reply`]. No handler reads or writes the wire.

use std::{future::ready, sync::Arc};

use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::{ApiKey, DecodeError, Message, Reader, Request, RequestHeader};

use super::{Broker, RequestContext, api_versions, request_context::ConnectionState, table::Api};
use crate::network::{ConnectionContext, EncodedResponse, Frame, Handler, MemoryPermit, Outcome};

/// The limit on the elements of all arrays in a request. A Fetch names some hundred thousand partitions
/// at most, and a response can be a hundred times larger than a request that lists many short names.
const REQUEST_ELEMENTS_MAX: usize = 1_000_000;

/// The result of a handler. Most return a plain response, which converts to [`Reply::Now`].
pub(super) enum Reply<Response> {
    Now(Response),
    /// A large response, with the memory permit that it holds until it is sent.
    WithPermit(Response, MemoryPermit),
    /// The response follows later, and the connection's next request can start meanwhile.
    Later(BoxFuture<'static, Response>),
    /// The client expects no response (acks=0).
    None,
    /// The connection must close, for this reason.
    Close(String),
}

/// The return type of a handler for `Response`: that response, or a [`Reply`].
pub(super) trait IntoReply<Response> {
    fn into_reply(self) -> Reply<Response>;
}

impl<Response> IntoReply<Response> for Response {
    fn into_reply(self) -> Reply<Response> {
        Reply::Now(self)
    }
}

impl<Response> IntoReply<Response> for Reply<Response> {
    fn into_reply(self) -> Self {
        self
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
        Self { broker, connection: Arc::new(connection), state: Arc::default() }
    }
}

impl Handler for RequestHandler {
    fn start(&self, frame: Frame) -> BoxFuture<'static, Outcome> {
        let (connection, state) = (Arc::clone(&self.connection), Arc::clone(&self.state));
        let context = |header: &_| RequestContext::new(connection, state, header);
        match Call::new(Arc::clone(&self.broker), frame, context) {
            Ok(call) => call.dispatch(),
            Err(error) => close(format!("malformed request header: {error}")),
        }
    }

    fn closed(&self) {
        let broker = *self.state.heartbeat_sender.lock().expect("no panic under this lock");
        if let (Some((id, epoch)), Ok(controller)) = (broker, self.broker.controller()) {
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
        Ok(Self { broker, context: context(&header), header, frame, body })
    }

    pub(super) fn dispatch(mut self) -> BoxFuture<'static, Outcome> {
        let RequestHeader { api_key, api_version, correlation_id, .. } = self.header;
        let kind = self.context.connection.kind;
        let Some(api) = Api::find(kind, api_key) else {
            return close(format!("unknown API key {api_key} on listener {kind:?}"));
        };
        if !api.versions.contains(&api_version) {
            if api.key != ApiKey::ApiVersions {
                return close(format!("{} has no version {api_version}", api.key.name()));
            }
            // In version 0, so that any client can read it and retry (KIP-511).
            let response =
                EncodedResponse::new(correlation_id, 0, &api_versions::unsupported_version(api));
            return Box::pin(ready(Outcome::Response(response)));
        }
        if let Err(error) = self.header.finish(&mut self.body, api_version >= api.flexible_from) {
            return close(format!("malformed request header: {error}"));
        }
        self.broker.metrics.requests.record(api.key);
        (api.serve)(self, api)
    }

    /// The handler also receives the frame, so that Produce can reuse its memory.
    pub(super) async fn serve<R, Handling>(
        self,
        api: &Api,
        handler: impl FnOnce(Arc<Broker>, RequestContext, R, Bytes) -> Handling,
    ) -> Outcome
    where
        R: Request<Response: Send + 'static>,
        Handling: Future<Output: IntoReply<R::Response>>,
    {
        let Self { broker, context, header, frame: Frame { bytes, permit }, body } = self;
        let RequestHeader { api_version: version, correlation_id, .. } = header;
        // Kafka has no response for a malformed body: it closes the connection.
        let request = match decode::<R>(body, version) {
            Ok(request) => request,
            Err(reason) => return Outcome::Close(reason),
        };
        let _request_memory = (!api.releases_memory).then_some(permit);
        let encode =
            move |response: R::Response| EncodedResponse::new(correlation_id, version, &response);
        match handler(broker, context, request, bytes).await.into_reply() {
            Reply::Now(response) => Outcome::Response(encode(response)),
            Reply::WithPermit(response, permit) => Outcome::Response(EncodedResponse::with_permit(
                permit,
                correlation_id,
                version,
                &response,
            )),
            Reply::Later(response) => Outcome::Later(Box::pin(response.map(encode))),
            Reply::None => Outcome::Nothing,
            Reply::Close(reason) => Outcome::Close(reason),
        }
    }
}

fn decode<M: Message>(mut body: Reader, version: i16) -> Result<M, String> {
    M::read(&mut body, version).map_err(|error| match error {
        DecodeError::TooManyElements(length) => format!(
            "an array of {length} elements takes the {} past the limit of \
             {REQUEST_ELEMENTS_MAX} elements per request",
            M::NAME
        ),
        error => format!("malformed {}: {error}", M::NAME),
    })
}

fn close(reason: String) -> BoxFuture<'static, Outcome> {
    Box::pin(ready(Outcome::Close(reason)))
}
