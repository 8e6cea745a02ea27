//! The requests and responses of the admin port, as its routes see them.

use std::net::SocketAddr;

use bytes::Bytes;
use http_body_util::Full;
use hyper::{
    StatusCode,
    header::{ALLOW, CONTENT_TYPE, HeaderName, HeaderValue, X_CONTENT_TYPE_OPTIONS},
    http::request::Parts,
};

const PLAIN_TEXT: &str = "text/plain; charset=utf-8";

/// A request's method, target and headers. No route reads a body.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) head: Parts,
    #[cfg_attr(not(feature = "cli"), allow(dead_code))] // Only the console reads it.
    pub(super) peer: SocketAddr,
    /// The principal of the client's certificate, if it presented one.
    pub(super) principal: Option<crate::security::Principal>,
    pub(super) is_tls: bool,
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
