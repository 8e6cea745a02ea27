//! The HTTP listener of the schema registry, with the admin port's TLS and logins.

use std::{sync::Arc, time::Duration};

use base::security::Principal;
use bytes::Bytes;
use client::net::Listener;
use hyper::{
    StatusCode,
    header::{CONTENT_LENGTH, HeaderValue, ORIGIN, TRANSFER_ENCODING, WWW_AUTHENTICATE},
};
use protocol::api::call_registry::{CallRegistryRequest, CallRegistryResponse};
use registry::{Code, Error, limits::BODY_BYTES_MAX};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinHandle,
    time::timeout,
};
use tracing::info;

use super::{
    http::{self, BodyError, Request, Response},
    login::{LoginError, Logins},
    server::{Service, accept},
};
use crate::{
    api::Broker,
    coordinators::schemas::{Caller, failure},
};

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// The bodies of requests and responses that are larger than a unit share this many units.
const UNIT_BYTES: usize = 64 << 10;
const UNITS_MAX: u32 = 1024;

/// The limits on reading the body of a refused request.
const DISCARDED_BYTES_MAX: usize = 64 << 20;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

struct RegistryPort {
    broker: Arc<Broker>,
    logins: Logins,
    requires_login: bool,
    memory: Arc<Semaphore>,
}

/// A response's body, which keeps its memory reserved until it is sent.
struct Reserved {
    body: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

/// Serves the registry until the broker drains its clients.
pub(crate) fn serve_registry(listener: Box<dyn Listener>, broker: &Arc<Broker>) -> JoinHandle<()> {
    let (tls, requires_login) = (broker.tls.admin().cloned(), broker.config.requires_login());
    let scheme = if tls.is_some() { "https" } else { "http" };
    info!(requires_login, "the schema registry is on {scheme}://{}", listener.local_addr());
    tls.iter().for_each(|it| it.begin_serving());
    let port = RegistryPort {
        broker: Arc::clone(broker),
        logins: Logins::new(Arc::clone(broker)),
        requires_login,
        memory: Arc::new(Semaphore::new(UNITS_MAX as usize)),
    };
    tokio::spawn(accept(listener, tls, Arc::new(port), broker.shutdown.draining.clone()))
}

impl Service for RegistryPort {
    const CONNECTIONS_MAX: usize = 256;
    const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
    const CROWDED_CONNECTION_TIMEOUT: Duration = Duration::from_secs(20);
    const CROWDED_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

    async fn respond(&self, request: Request) -> Response {
        let CallRegistryResponse { status, body, .. } =
            Box::pin(self.call(&request)).await.unwrap_or_else(|error| failure(&error));
        // Many clients read the response only after they have sent the whole body, and a close before that hides it.
        let _elapsed = timeout(DISCARD_TIMEOUT, request.body.discard(DISCARDED_BYTES_MAX)).await;

        let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = http::response(status, CONTENT_TYPE, body);
        if status == StatusCode::UNAUTHORIZED {
            response
                .headers_mut()
                .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"Ottla\""));
        }
        response
    }
}

impl RegistryPort {
    async fn call(&self, request: &Request) -> Result<CallRegistryResponse, Error> {
        let head = &request.head;
        // Any page in a developer's browser could otherwise change the registry on localhost.
        if head.headers.contains_key(ORIGIN) && !head.method.is_safe() {
            return Err(Code::Forbidden
                .error("a web page cannot change the registry: the request has an Origin header"));
        }
        let caller = Caller {
            principal: self.principal(request).await?,
            host: request.peer.ip().to_canonical(),
        };
        let length = request.header(&CONTENT_LENGTH).and_then(|it| it.parse().ok()).unwrap_or(0);
        let length = if head.headers.contains_key(TRANSFER_ENCODING) {
            BODY_BYTES_MAX
        } else {
            BODY_BYTES_MAX.min(length)
        };
        let permit = self.reserve(length)?;
        let body = request.body.read(BODY_BYTES_MAX).await.map_err(|error| match error {
            BodyError::TooLarge(_) => Code::TooLarge.error(error.to_string()),
            BodyError::Incomplete => Code::BadRequest.error(error.to_string()),
        })?;
        drop(permit);
        let permit = self.reserve(body.len())?;
        let method = if head.method.is_safe() { "GET" } else { head.method.as_str() }.to_owned();
        let target = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
        let call = CallRegistryRequest {
            method,
            target,
            body: body.into(),
            principal: None,
            client_host: String::new(),
        };
        let response = self.broker.call_registry(&caller, &call).await;
        drop(permit);
        let reserved =
            Reserved { _permit: self.reserve(response.body.len())?, body: response.body };
        Ok(CallRegistryResponse { body: Bytes::from_owner(reserved), ..response })
    }

    async fn principal(&self, request: &Request) -> Result<Principal, Error> {
        // A client tries the registry's next URL after a server error.
        self.logins.check_serving().map_err(|error| Code::NoLeader.error(error.to_string()))?;

        if !self.requires_login {
            return Ok(request.principal.clone().unwrap_or_else(Principal::anonymous));
        }
        self.logins.require(request).await.map_err(|error| match error {
            LoginError::Unencrypted => Code::Forbidden.error("the registry needs a login, which it accepts only over HTTPS or from a loopback address; set ottla.admin.security.protocol=SSL"),
            LoginError::TooMany => Code::TooManyRequests.error(error.to_string()),
            _ => Code::Unauthorized.error(error.to_string()),
        })
    }

    fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Error> {
        let units = u32::try_from(bytes / UNIT_BYTES).unwrap_or(u32::MAX).min(UNITS_MAX);
        Arc::clone(&self.memory)
            .try_acquire_many_owned(units)
            .map_err(|_| Code::TooManyRequests.error("too many large requests at once; try again"))
    }
}
