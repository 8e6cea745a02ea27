//! Forwards a client's request to the active controller in an Envelope (KIP-590).

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use client::Connection;
use futures_util::future::BoxFuture;
use protocol::{
    ApiKey, CorrelationId, ErrorCode, Reader, Request, RequestHeader, ResponseHeader,
    api::envelope::{EnvelopeRequest, EnvelopeResponse},
};
use tokio::time::timeout;

use super::{ChannelError, ClusterView, ControllerChannel};
use crate::{
    runtime::{Shutdown, log::debug},
    security::Principal,
};

/// The backoff before a forwarded request is retried. A change of the active controller ends it
/// early.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Encloses a request at a version that the connection's controller supports, and returns both.
type Enclose<'a> = dyn Fn(&Connection) -> Result<(i16, EnvelopeRequest), client::Error> + Sync + 'a;

/// The client on whose behalf a request is forwarded.
#[derive(Clone, Copy, Debug)]
pub struct Requester<'a> {
    pub principal: &'a Principal,
    pub address: IpAddr,
    pub client_id: Option<&'a str>,
    pub correlation_id: CorrelationId,
}

#[derive(Debug)]
pub struct Forwarder {
    cluster: Arc<ClusterView>,
    request_timeout: Duration,
    shutdown: Shutdown,
}

impl Forwarder {
    pub fn new(cluster: Arc<ClusterView>, request_timeout: Duration, shutdown: Shutdown) -> Self {
        Self { cluster, request_timeout, shutdown }
    }

    /// Forwards a request to the active controller under the client's principal, at the highest
    /// version up to `version_max` that the controller supports.
    ///
    /// While no controller is active, the request is retried for up to `request.timeout.ms`, so
    /// that clients ride out an election.
    pub async fn forward<R: Request + Sync>(
        &self,
        requester: Requester<'_>,
        request: &R,
        version_max: i16,
    ) -> Result<R::Response, ErrorCode> {
        self.forward_on(&self.cluster.channel, requester, request, version_max).await
    }

    /// Like [`Forwarder::forward`], for a request that may wait long, and would delay the responses
    /// behind it on the shared channel.
    pub async fn forward_alone<R: Request + Sync>(
        &self,
        requester: Requester<'_>,
        request: &R,
        version_max: i16,
    ) -> Result<R::Response, ErrorCode> {
        let channel = self.cluster.channels.open(self.request_timeout);
        self.forward_on(&channel, requester, request, version_max).await
    }

    async fn forward_on<R: Request + Sync>(
        &self,
        channel: &ControllerChannel,
        requester: Requester<'_>,
        request: &R,
        version_max: i16,
    ) -> Result<R::Response, ErrorCode> {
        let enclose = requester.enclose(request, version_max);
        let (version, response) = self.send_envelope(channel, R::KEY, &enclose).await?;
        requester.enclosed_response::<R>(response, version)
    }

    /// One attempt of [`Forwarder::forward`], for use in [`Forwarder::with_retries`]. After
    /// NOT_CONTROLLER, the request may have taken effect.
    pub async fn try_forward<R: Request + Sync>(
        &self,
        requester: Requester<'_>,
        request: &R,
        version_max: i16,
    ) -> Result<R::Response, ErrorCode> {
        let enclose = requester.enclose(request, version_max);
        let (version, response) =
            Self::forward_once(&self.cluster.channel, R::KEY, &enclose).await?;
        requester.enclosed_response::<R>(response, version)
    }

    /// Returns the enclosed request's version, and the response.
    fn send_envelope<'a>(
        &'a self,
        channel: &'a ControllerChannel,
        api: ApiKey,
        enclose: &'a Enclose<'a>,
    ) -> BoxFuture<'a, Result<(i16, EnvelopeResponse), ErrorCode>> {
        Box::pin(self.with_retries(move || Self::forward_once(channel, api, enclose)))
    }

    /// Sends a request of this node itself, without an Envelope, and retries it like a forwarded
    /// one. `error_of` finds NOT_CONTROLLER in a response.
    pub async fn send_as_node<R: Request>(
        &self,
        request: &R,
        error_of: fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ErrorCode> {
        let attempt = || async move {
            let response = self.cluster.channel.call(request, error_of).await.ok();
            let response = response.filter(|it| error_of(it) != ErrorCode::NotController);
            response.ok_or(ErrorCode::NotController)
        };
        self.with_retries(attempt).await
    }

    /// Repeats `attempt` while it fails with NOT_CONTROLLER, for up to `request.timeout.ms`.
    pub async fn with_retries<T, Attempt: Future<Output = Result<T, ErrorCode>>>(
        &self,
        mut attempt: impl FnMut() -> Attempt,
    ) -> Result<T, ErrorCode> {
        let with_retries = async {
            loop {
                match attempt().await {
                    Err(ErrorCode::NotController) => {
                        let changed = self.cluster.active_controller.wait_for_change();
                        let _changed = timeout(RETRY_BACKOFF, changed).await;
                    }
                    forwarded => return forwarded,
                }
            }
        };
        tokio::select! {
            biased;
            // At shutdown, fail fast so that the client retries on another broker.
            () = self.shutdown.requested() => Err(ErrorCode::NotController),
            forwarded = timeout(self.request_timeout, with_retries) => {
                // Kafka's clients retry NOT_CONTROLLER.
                forwarded.unwrap_or(Err(ErrorCode::NotController))
            }
        }
    }

    async fn forward_once(
        channel: &ControllerChannel,
        api: ApiKey,
        enclose: &Enclose<'_>,
    ) -> Result<(i16, EnvelopeResponse), ErrorCode> {
        debug!(api = api.name(), "forwarding to the active controller");
        let exchange = async {
            let controller = channel.connection().await?;
            let (version, envelope) = enclose(&controller.connection)?;
            let result = channel.call_on(&controller, &envelope, |response| response.error_code);
            Ok((version, result.await?))
        };
        let (version, response) = exchange.await.map_err(|error| {
            debug!(api = api.name(), %error, "forwarding failed");
            match error {
                ChannelError::Client(client::Error::UnsupportedVersion { .. }) => {
                    ErrorCode::UnsupportedVersion
                }
                ChannelError::Client(client::Error::Malformed { .. }) => {
                    ErrorCode::UnknownServerError
                }
                _ => ErrorCode::NotController,
            }
        })?;
        if !response.error_code.is_none() {
            return Err(response.error_code);
        }
        Ok((version, response))
    }
}

impl Requester<'_> {
    fn enclose<R: Request + Sync>(
        self,
        request: &R,
        version_max: i16,
    ) -> impl Fn(&Connection) -> Result<(i16, EnvelopeRequest), client::Error> + Sync {
        move |connection| {
            let version = connection.version_within::<R>(*R::VERSIONS.start()..=version_max)?;
            Ok((version, self.envelope(request, version)))
        }
    }

    /// Encloses a request of this client.
    pub fn envelope<R: Request>(self, request: &R, version: i16) -> EnvelopeRequest {
        let mut data = BytesMut::new();
        let header = RequestHeader {
            api_key: R::KEY as i16,
            api_version: version,
            correlation_id: self.correlation_id,
            client_id: self.client_id.map(str::to_owned),
        };
        header.write::<R>(&mut data);
        request.write(version, &mut data);
        EnvelopeRequest {
            request_data: data.freeze(),
            request_principal: Some(self.principal.to_bytes()),
            client_host_address: address_bytes(self),
        }
    }

    /// Decodes the response to the request in [`Self::envelope`].
    pub fn enclosed_response<R: Request>(
        self,
        response: EnvelopeResponse,
        version: i16,
    ) -> Result<R::Response, ErrorCode> {
        if !response.error_code.is_none() {
            return Err(response.error_code);
        }
        let mut inner = Reader::new(response.response_data.unwrap_or_default());
        let header = ResponseHeader::read::<R::Response>(&mut inner, version);
        if !header.is_ok_and(|header| header.correlation_id == self.correlation_id) {
            return Err(ErrorCode::UnknownServerError);
        }
        protocol::Message::read(&mut inner, version).map_err(|_| ErrorCode::UnknownServerError)
    }
}

fn address_bytes(requester: Requester<'_>) -> Bytes {
    match requester.address {
        IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
        IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
    }
}
