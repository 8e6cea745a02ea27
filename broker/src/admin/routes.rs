//! Maps the paths of the admin port to their handlers.

use std::sync::Arc;

use hyper::{Method, StatusCode, header::ACCEPT};

#[cfg(feature = "cli")]
use super::console::Console;
use super::{
    collectors::{EndOffsetClient, scrape},
    exposition::Format,
    http::{self, Request, Response},
};
use crate::api::Broker;

/// The state that the routes share between requests.
pub(super) struct Routes {
    broker: Arc<Broker>,
    end_offsets: EndOffsetClient,
    #[cfg(feature = "cli")]
    console: Console,
}

impl Routes {
    pub(super) fn new(broker: Arc<Broker>) -> Self {
        Self {
            #[cfg(feature = "cli")]
            console: Console::start(Arc::clone(&broker)),
            broker,
            end_offsets: EndOffsetClient::default(),
        }
    }

    pub(super) async fn respond(&self, request: Request) -> Response {
        let is_read = matches!(request.head.method, Method::GET | Method::HEAD);
        match request.head.uri.path() {
            "/metrics" if is_read => self.metrics(&request).await,
            "/metrics/clients" if is_read => super::client_metrics::respond(&self.broker).await,
            "/metrics" | "/metrics/clients" => http::method_not_allowed("GET, HEAD"),
            #[cfg(feature = "cli")]
            path if Console::serves(path) => self.console.respond(&request).await,
            _ => http::text(StatusCode::NOT_FOUND, "404 Not Found"),
        }
    }

    async fn metrics(&self, request: &Request) -> Response {
        let format = Format::negotiate(request.header(&ACCEPT).unwrap_or_default());
        let page = scrape(&self.broker, &self.end_offsets, format).await;
        http::response(StatusCode::OK, format.content_type(), page)
    }
}
