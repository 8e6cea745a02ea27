//! A pipelined connection to one broker. Responses arrive in request order.
//!
//! Callers encode and queue requests. A driver task owns the stream, writes the requests, matches
//! responses to them and enforces timeouts. A protocol violation or a timeout closes the connection
//! and fails all pending requests with the reason. Reconnecting is left to [`crate::Cluster`].

mod driver;
mod login;
mod mismatch;
mod response_memory;
mod throttle;

use std::{
    collections::BTreeMap,
    fmt,
    marker::PhantomData,
    ops::RangeInclusive,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicI32, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use protocol::{
    ApiKey, Chunks, Context, CorrelationId, ErrorCode, Message, Reader, Request, RequestHeader,
    ResponseHeader, Wire,
    api::api_versions::{ApiVersionsRequest, ApiVersionsResponse, SupportedFeatureKey},
};
use smallvec::SmallVec;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot},
    time::{Instant, timeout},
};

use crate::{
    deadline::after,
    error::{Disconnect, Error},
    net::{Net, Stream},
};

#[doc(hidden)]
pub use response_memory::ResponseMemory;

/// Connection options. The defaults are those of Kafka's clients.
#[derive(Clone, Debug)]
pub struct ConnectionOptions {
    /// The `client.id` sent in each request, which brokers use in logs and quotas.
    pub client_id: Option<String>,
    /// The time limit for name resolution, connecting, TLS, version negotiation and the login
    /// together.
    pub connect_timeout: Duration,
    /// The time limit for a response, counted from when the request is queued.
    pub request_timeout: Duration,
    /// The maximum number of requests in flight. Further requests wait.
    pub in_flight_max: usize,
    /// The maximum response size in bytes. A larger response closes the connection.
    pub response_bytes_max: usize,
}

impl Default for ConnectionOptions {
    fn default() -> Self {
        Self {
            client_id: Some("ottla".to_owned()),
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            in_flight_max: 5,
            response_bytes_max: 256 << 20,
        }
    }
}

/// A connection to a broker. Clones share it. Once the last clone and the last [`ResponseFuture`]
/// are dropped, queued requests are written and the connection closes.
#[derive(Clone)]
pub struct Connection {
    shared: Arc<Shared>,
    versions: Arc<BTreeMap<i16, RangeInclusive<i16>>>,
    features: Arc<[SupportedFeatureKey]>,
}

/// State shared by the handles of a connection, but not by its driver.
struct Shared {
    options: ConnectionOptions,
    correlation_id: AtomicI32,
    queue: mpsc::UnboundedSender<Outgoing>,
    state: Arc<ConnectionState>,
}

/// State shared by the handles and the driver.
#[derive(Debug)]
struct ConnectionState {
    address: Arc<str>,
    /// One permit per request in flight. This bounds the queue.
    permits: Arc<Semaphore>,
    /// The reason for closing, set once.
    ended: OnceLock<Error>,
    /// Makes the driver close the connection.
    abandoned: tokio::sync::Notify,
    throttle: throttle::Throttle,
    /// The SASL session, if the driver has to renew it.
    session: OnceLock<login::Session>,
    /// The budget that a response must wait for, if there is one.
    response_memory: OnceLock<Arc<dyn ResponseMemory>>,
}

/// An encoded request that waits to be written.
struct Outgoing {
    chunks: SmallVec<[Bytes; 1]>,
    pending: PendingRequest,
}

/// A request that waits for its response.
struct PendingRequest {
    api: ApiKey,
    correlation_id: CorrelationId,
    deadline: Instant,
    timeout: Duration,
    /// If false, the request completes as soon as it is written.
    expects_response: bool,
    response_sender: oneshot::Sender<Result<Bytes, Error>>,
    /// Held until the response arrives, even if the caller has dropped its future.
    _permit: Option<OwnedSemaphorePermit>,
}

impl PendingRequest {
    /// Passes the result to the caller, if it is still waiting.
    fn complete(self, response: Result<Bytes, Error>) {
        let _ = self.response_sender.send(response);
    }
}

impl Connection {
    /// Connects, negotiates API versions, and logs in if `net` has a [login](Net::login).
    ///
    /// ```no_run
    /// use client::{
    ///     Connection, ConnectionOptions, net::Tcp,
    ///     protocol::api::describe_cluster::DescribeClusterRequest,
    /// };
    ///
    /// # async fn example() -> Result<(), client::Error> {
    /// let options = ConnectionOptions::default();
    /// let connection = Connection::open(&Tcp, "localhost", 9092, &options).await?;
    /// let cluster = connection.call(&DescribeClusterRequest::default()).await?;
    /// println!("{} is part of cluster {}", connection.address(), cluster.cluster_id);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If connecting fails, the broker does not respond within `connect_timeout`, the peer is not
    /// a Kafka broker, or [TLS or the login fails](Error::is_security_failure).
    pub async fn open(
        net: &dyn Net,
        host: &str,
        port: u16,
        options: &ConnectionOptions,
    ) -> Result<Self, Error> {
        Self::open_with(net, host, port, options, &api_versions_request(), true).await
    }

    /// Like [`Self::open`], but skips the login. A listener that expects one then serves only
    /// ApiVersions.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub async fn open_without_login(
        net: &dyn Net,
        host: &str,
        port: u16,
        options: &ConnectionOptions,
    ) -> Result<Self, Error> {
        Self::open_with(net, host, port, options, &api_versions_request(), false).await
    }

    /// Like [`Self::open`], with a first request that names the expected broker (KIP-1242).
    ///
    /// # Errors
    /// As [`Self::open`], and [`Error::Connect`] if another node has the address.
    pub async fn open_expecting(
        net: &dyn Net,
        host: &str,
        port: u16,
        options: &ConnectionOptions,
        first: &ApiVersionsRequest,
    ) -> Result<Self, Error> {
        Self::open_with(net, host, port, options, first, true).await
    }

    /// Like [`Self::open_expecting`], but skips the login.
    ///
    /// # Errors
    /// As [`Self::open_expecting`].
    pub async fn open_expecting_without_login(
        net: &dyn Net,
        host: &str,
        port: u16,
        options: &ConnectionOptions,
        first: &ApiVersionsRequest,
    ) -> Result<Self, Error> {
        Self::open_with(net, host, port, options, first, false).await
    }

    fn open_with<'a>(
        net: &'a dyn Net,
        host: &'a str,
        port: u16,
        options: &'a ConnectionOptions,
        first: &'a ApiVersionsRequest,
        logs_in: bool,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let address: Arc<str> = format!("{host}:{port}").into();
            let failed =
                |error| Error::Connect { address: address.clone(), source: Arc::new(error) };
            let opening = async {
                let stream = net.connect(host, port).await.map_err(failed)?;
                let connection =
                    Self::start(stream, address.clone(), options).negotiate(first).await?;
                if logs_in && let Some(login) = net.login(host, port) {
                    Box::pin(connection.log_in(login)).await?;
                }
                Ok(connection)
            };
            match timeout(options.connect_timeout, opening).await {
                Ok(result) => result.map_err(mismatch::explain),
                Err(_) => {
                    let cause = format!("no response within {:?}", options.connect_timeout);
                    Err(failed(std::io::Error::new(std::io::ErrorKind::TimedOut, cause)))
                }
            }
        })
    }

    /// Negotiates API versions over an open stream, without a login. `address` is only used in
    /// errors and logs.
    ///
    /// # Errors
    /// If the peer does not respond or is not a Kafka broker.
    pub async fn handshake(
        stream: Stream,
        address: impl Into<Arc<str>>,
        options: &ConnectionOptions,
    ) -> Result<Self, Error> {
        let connection = Self::start(stream, address.into(), options);
        connection.negotiate(&api_versions_request()).await.map_err(mismatch::explain)
    }

    async fn negotiate(mut self, request: &ApiVersionsRequest) -> Result<Self, Error> {
        let response = self.fetch_api_versions(request).await?;
        let ranges = response.api_keys.iter();
        self.versions = Arc::new(
            ranges.map(|range| (range.api_key, range.min_version..=range.max_version)).collect(),
        );
        self.features = response.supported_features.into();
        Ok(self)
    }

    fn start(stream: Stream, address: Arc<str>, options: &ConnectionOptions) -> Self {
        let (queue, outgoing) = mpsc::unbounded_channel();
        let permits = Arc::new(Semaphore::new(options.in_flight_max));
        let state = Arc::new(ConnectionState {
            address,
            permits,
            ended: OnceLock::new(),
            abandoned: tokio::sync::Notify::new(),
            throttle: throttle::Throttle::default(),
            session: OnceLock::new(),
            response_memory: OnceLock::new(),
        });
        tokio::spawn(driver::run(stream, outgoing, state.clone(), options.response_bytes_max));
        let correlation_id = AtomicI32::new(0);
        let shared = Shared { options: options.clone(), correlation_id, queue, state };
        Self { shared: Arc::new(shared), versions: Arc::default(), features: Arc::default() }
    }

    /// Sends ApiVersions at our highest version, and falls back to the broker's if that is
    /// rejected.
    async fn fetch_api_versions(
        &self,
        request: &ApiVersionsRequest,
    ) -> Result<ApiVersionsResponse, Error> {
        let version = *ApiVersionsRequest::VERSIONS.end();
        let mut response = self.api_versions_at(request, version).await?;
        if response.error_code == ErrorCode::UnsupportedVersion {
            // KIP-511: the error response lists the broker's range for ApiVersions.
            let key = ApiKey::ApiVersions as i16;
            let range = response.api_keys.iter().find(|range| range.api_key == key);
            let fallback = range.map_or(0, |range| range.max_version.min(version));
            response = self.api_versions_at(request, fallback).await?;
        }
        if response.error_code == ErrorCode::RebootstrapRequired {
            // The metadata is stale, as after any other failure to connect.
            let cause = format!("the node there is not broker {} of this cluster", request.node_id);
            let address = self.shared.state.address.clone();
            return Err(Error::Connect { address, source: Arc::new(std::io::Error::other(cause)) });
        }
        Error::check(response.error_code, &self.shared.state.address, None)?;
        Ok(response)
    }

    async fn api_versions_at(
        &self,
        request: &ApiVersionsRequest,
        version: i16,
    ) -> Result<ApiVersionsResponse, Error> {
        let sent = self.send_at(request, version, self.shared.options.request_timeout).await?;
        let bytes = sent.frame.bytes().await?;
        let mut from = Reader::new(bytes);
        let decoded =
            ResponseHeader::read::<ApiVersionsResponse>(&mut from, version).and_then(|_| {
                // KIP-511: a broker that does not support the version responds in version 0.
                let code = ErrorCode::decode(&mut from.clone(), CLASSIC)?;
                let is_unsupported = code == ErrorCode::UnsupportedVersion;
                ApiVersionsResponse::read(&mut from, if is_unsupported { 0 } else { version })
            });
        decoded
            .map_err(|source| self.shared.state.malformed::<ApiVersionsResponse>(version, source))
    }

    /// The broker's `host:port`, as passed by the caller.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.shared.state.address
    }

    /// The reason why the connection closed, or `None` while it is open.
    #[must_use]
    pub fn ended(&self) -> Option<&Error> {
        self.shared.state.ended.get()
    }

    /// Closes the connection because its broker was fenced. All requests in flight fail.
    pub(crate) fn abandon(&self) {
        self.shared.state.abandoned.notify_one();
    }

    /// The default timeout of a request.
    #[must_use]
    pub fn request_timeout(&self) -> Duration {
        self.shared.options.request_timeout
    }

    /// Whether the broker's ApiVersions response lists this level of a feature as supported.
    #[must_use]
    pub fn has_feature(&self, name: &str, level: i16) -> bool {
        let mut features = self.features.iter().filter(|feature| feature.name == name);
        features.any(|feature| (feature.min_version..=feature.max_version).contains(&level))
    }

    /// The highest version of an API that both sides support.
    ///
    /// # Errors
    /// [`Error::UnsupportedVersion`] if there is none.
    pub fn version_of<R: Request>(&self) -> Result<i16, Error> {
        self.version_within::<R>(R::VERSIONS)
    }

    /// The highest version of an API within `ours` that the broker supports.
    ///
    /// # Errors
    /// [`Error::UnsupportedVersion`] if there is none.
    pub fn version_within<R: Request>(&self, ours: RangeInclusive<i16>) -> Result<i16, Error> {
        let theirs = self.versions.get(&(R::KEY as i16));
        theirs
            .map(|theirs| *theirs.end().min(ours.end()))
            .filter(|version| ours.contains(version))
            .filter(|version| theirs.is_some_and(|theirs| theirs.contains(version)))
            .ok_or_else(|| Error::UnsupportedVersion {
                address: self.shared.state.address.clone(),
                api: R::KEY,
                ours,
            })
    }

    /// Sends a request at the highest common version and waits for the response.
    ///
    /// # Errors
    /// If the connection closes, there is no common version, or the response is malformed. Error
    /// codes inside the response are left to the caller.
    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, Error> {
        self.call_at(request, self.version_of::<R>()?).await
    }

    /// [`Connection::call`] at a given version.
    ///
    /// # Errors
    /// As [`Connection::call`]. The version is not checked against the broker's range.
    pub async fn call_at<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<R::Response, Error> {
        let timeout = self.shared.options.request_timeout;
        let frame = self.reserve(timeout).await?.queue(request, version)?.bytes().await?;
        self.shared.state.decode(frame, version)
    }

    /// Queues a request and returns a handle to its response. Requests reach the broker in the
    /// order in which these calls return.
    ///
    /// Waits while `in_flight_max` requests are in flight. Cancel-safe: a dropped call queues
    /// nothing.
    ///
    /// ```no_run
    /// use client::protocol::api::metadata::MetadataRequest;
    ///
    /// # async fn example(connection: client::Connection) -> Result<(), client::Error> {
    /// // Two requests in flight at once.
    /// let first = connection.send(&MetadataRequest::default()).await?;
    /// let second = connection.send(&MetadataRequest::default()).await?;
    /// assert_eq!(first.response().await?.topics, second.response().await?.topics);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the connection is closed or there is no common version.
    pub async fn send<R: Request>(&self, request: &R) -> Result<ResponseFuture<R>, Error> {
        let version = self.version_of::<R>()?;
        self.send_at(request, version, self.shared.options.request_timeout).await
    }

    /// [`Connection::send`] with a given version and timeout, for requests that the broker may
    /// delay.
    ///
    /// # Errors
    /// If the connection is closed.
    pub async fn send_at<R: Request>(
        &self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<ResponseFuture<R>, Error> {
        let frame = self.reserve(timeout).await?.queue(request, version)?;
        Ok(ResponseFuture { frame, version, request: PhantomData })
    }

    /// Sends a request that has no response, such as Produce with acks=0. Returns once it is
    /// written to the socket.
    ///
    /// # Errors
    /// If the connection closes first. Success does not mean that the broker received the request.
    pub async fn send_oneway<R: Request>(&self, request: &R, version: i16) -> Result<(), Error> {
        let timeout = self.shared.options.request_timeout;
        let slot = Slot { expects_response: false, ..self.reserve(timeout).await? };
        slot.queue(request, version)?.bytes().await.map(drop)
    }

    /// Waits until another request may be in flight.
    async fn reserve(&self, timeout: Duration) -> Result<Slot<'_>, Error> {
        let shared = &self.shared;
        let Ok(permit) = shared.state.permits.clone().acquire_owned().await else {
            return Err(shared.state.error());
        };
        Ok(Slot { shared, permit, timeout, expects_response: true })
    }
}

/// The right to queue one request. Only the encoding is compiled for each type of request.
struct Slot<'a> {
    shared: &'a Arc<Shared>,
    permit: OwnedSemaphorePermit,
    timeout: Duration,
    expects_response: bool,
}

impl Slot<'_> {
    fn queue<R: Request>(self, request: &R, version: i16) -> Result<ResponseFrame, Error> {
        self.queue_with(R::KEY, version, &|header, out| {
            header.write::<R>(out);
            request.write(version, out);
        })
    }

    fn queue_with(
        self,
        api: ApiKey,
        version: i16,
        encode: &dyn Fn(&RequestHeader, &mut Chunks),
    ) -> Result<ResponseFrame, Error> {
        let Self { shared, permit, timeout, expects_response } = self;
        // Correlation ids only have to be unique among the requests in flight, not ordered.
        let id = shared.correlation_id.fetch_add(1, Ordering::Relaxed);
        let header = RequestHeader {
            api_key: api as i16,
            api_version: version,
            correlation_id: CorrelationId(id),
            client_id: shared.options.client_id.clone(),
        };
        let mut out = Chunks::default();
        encode(&header, &mut out);
        let (response_sender, receiver) = oneshot::channel();
        let pending = PendingRequest {
            api,
            correlation_id: header.correlation_id,
            deadline: after(Instant::now(), timeout),
            timeout,
            expects_response,
            response_sender,
            _permit: Some(permit),
        };
        let outgoing = Outgoing { chunks: out.into_chunks().collect(), pending };
        shared.queue.send(outgoing).map_err(|_| shared.state.error())?;
        Ok(ResponseFrame { receiver, shared: Arc::clone(shared) })
    }
}

/// An ApiVersions request that names this client, as Kafka requires from version 3. An Ottla node
/// reports its own version only to this name.
#[must_use]
pub fn api_versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "ottla".into(),
        // A broker refuses the `+` of a version with build metadata (KIP-511).
        client_software_version: env!("CARGO_PKG_VERSION").replace('+', "-"),
        ..ApiVersionsRequest::default()
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("state", &self.shared.state).finish_non_exhaustive()
    }
}

impl ConnectionState {
    /// The error for a request that finds the connection closed.
    fn error(&self) -> Error {
        // A runtime shutdown drops the driver before it can record a reason.
        self.ended.get().cloned().unwrap_or(Error::Closed)
    }

    fn disconnected(&self, reason: Disconnect) -> Error {
        Error::Disconnected { address: self.address.clone(), reason }
    }

    /// Decodes a response, and starts its throttle time.
    fn decode<M: Message>(&self, frame: Bytes, version: i16) -> Result<M, Error> {
        let mut from = Reader::new(frame);
        let mut response = ResponseHeader::read::<M>(&mut from, version)
            .and_then(|_| M::read(&mut from, version))
            .map_err(|source| self.malformed::<M>(version, source))?;
        self.throttle.observe(response.throttle_time_ms_mut().map_or(0, |millis| *millis));
        Ok(response)
    }

    fn malformed<M: Message>(&self, version: i16, source: protocol::DecodeError) -> Error {
        Error::Malformed { address: self.address.clone(), message: M::NAME, version, source }
    }
}

/// The encoding context for fields that are the same in every version.
const CLASSIC: Context = Context { version: 0, flexible: false };

/// A pending response. Dropping it discards the response but does not cancel the request.
#[must_use = "the request may have failed; read its response"]
pub struct ResponseFuture<R> {
    frame: ResponseFrame,
    version: i16,
    request: PhantomData<fn() -> R>,
}

impl<R: Request> ResponseFuture<R> {
    /// The API version of the request.
    #[must_use]
    pub fn version(&self) -> i16 {
        self.version
    }

    /// Waits for the response.
    ///
    /// # Errors
    /// If the connection closes first or the response is malformed.
    pub async fn response(self) -> Result<R::Response, Error> {
        let state = Arc::clone(&self.frame.shared.state);
        state.decode(self.frame.bytes().await?, self.version)
    }
}

/// The pending frame of a response. It keeps the connection open.
struct ResponseFrame {
    receiver: oneshot::Receiver<Result<Bytes, Error>>,
    shared: Arc<Shared>,
}

impl ResponseFrame {
    async fn bytes(self) -> Result<Bytes, Error> {
        match self.receiver.await {
            Ok(result) => result,
            // The runtime dropped the driver, at shutdown.
            Err(_) => Err(self.shared.state.disconnected(Disconnect::ByPeer)),
        }
    }
}

impl<R> fmt::Debug for ResponseFuture<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ResponseFuture").field("version", &self.version).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
