//! The requests and responses of the admin port, as its routes see them.

use std::net::SocketAddr;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::{
    StatusCode,
    body::{Body as _, Incoming},
    header::{ALLOW, CONTENT_TYPE, HeaderName, HeaderValue, X_CONTENT_TYPE_OPTIONS},
    http::request::Parts,
};
use protocol::sync::Mutex;

const PLAIN_TEXT: &str = "text/plain; charset=utf-8";

/// A request whose body is not yet read.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) head: Parts,
    pub(super) peer: SocketAddr,
    /// The principal of the client's certificate, if it presented one.
    pub(super) principal: Option<base::security::Principal>,
    pub(super) is_tls: bool,
    pub(super) body: Body,
}

/// A body that stays on the connection until a route reads it.
#[derive(Debug, Default)]
pub(super) struct Body(Mutex<Option<Incoming>>);

#[derive(Debug, thiserror::Error)]
pub(super) enum BodyError {
    #[error("the request body exceeds the limit of {0} bytes")]
    TooLarge(usize),
    #[error("the request body is incomplete or malformed")]
    Incomplete,
}

impl Body {
    pub(super) fn new(incoming: Incoming) -> Self {
        Self(Mutex::new(Some(incoming)))
    }

    /// Reads the whole body, once. One that announces more than the limit is refused unread.
    pub(super) async fn read(&self, bytes_max: usize) -> Result<Vec<u8>, BodyError> {
        let incoming = self.0.lock().take();
        let (mut incoming, mut bytes) = (incoming.ok_or(BodyError::Incomplete)?, Vec::new());
        let too_large = |rest| {
            *self.0.lock() = Some(rest);
            Err(BodyError::TooLarge(bytes_max))
        };
        if incoming.size_hint().lower() > bytes_max as u64 {
            return too_large(incoming);
        }
        while let Some(frame) = incoming.frame().await {
            let data = frame.map_err(|_| BodyError::Incomplete)?.into_data().unwrap_or_default();
            if bytes.len() + data.len() > bytes_max {
                return too_large(incoming);
            }
            bytes.extend_from_slice(&data);
        }
        Ok(bytes)
    }

    /// Reads and drops what is left of the body, up to a limit.
    pub(super) async fn discard(&self, bytes_max: usize) {
        let incoming = self.0.lock().take();
        let Some(mut incoming) = incoming else { return };

        let mut discarded = 0;
        while discarded <= bytes_max
            && let Some(Ok(frame)) = incoming.frame().await
        {
            discarded += frame.data_ref().map_or(0, Bytes::len);
        }
    }
}

impl Request {
    /// The first value of a header, if it is ASCII text.
    pub(super) fn header(&self, name: &HeaderName) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }
}

pub(super) type Response = hyper::Response<Full<Bytes>>;

/// A response that a browser may not reinterpret as another content type.
pub(super) fn response(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// A response of one line of plain text.
pub(super) fn text(status: StatusCode, line: &str) -> Response {
    response(status, PLAIN_TEXT, format!("{line}\n"))
}

/// The response to a method that a route does not serve. `allowed` lists those that it does.
pub(super) fn method_not_allowed(allowed: &'static str) -> Response {
    let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "405 Method Not Allowed");
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}
