//! Maps the paths of the admin port to their handlers.

use std::sync::Arc;

use base::security::{Operation, Resource};
use hyper::{Method, StatusCode, header::ACCEPT};

#[cfg(feature = "cli")]
use super::console::Console;
use super::{
    collectors::{Leaders, scrape},
    exposition::{Format, LabelFilter},
    http::{self, Request, Response},
    login::{LoginError, Logins},
};
use crate::api::Broker;

/// The state that the routes share between requests.
pub(super) struct Routes {
    broker: Arc<Broker>,
    logins: Logins,
    leaders: Leaders,
    #[cfg(feature = "cli")]
    console: Console,
}

impl Routes {
    pub(super) fn new(broker: Arc<Broker>) -> Self {
        Self {
            #[cfg(feature = "cli")]
            console: Console::start(Arc::clone(&broker)),
            logins: Logins::new(Arc::clone(&broker)),
            leaders: Leaders::new(&broker),
            broker,
        }
    }

    pub(super) async fn respond(&self, request: Request) -> Response {
        let is_read = matches!(request.head.method, Method::GET | Method::HEAD);
        match request.head.uri.path() {
            "/metrics" if is_read => self.metrics(&request).await,
            "/metrics/clients" if is_read => self.client_metrics(&request).await,
            "/metrics" | "/metrics/clients" => http::method_not_allowed("GET, HEAD"),
            #[cfg(feature = "cli")]
            path if Console::serves(path) => self.console.respond(&request, &self.logins).await,
            _ => http::text(StatusCode::NOT_FOUND, "404 Not Found"),
        }
    }

    /// Whether a probe's response may name partitions. A failed login fails no probe.
    pub(super) async fn shows_partitions(&self, request: &Request) -> bool {
        self.logins.viewer(request).await.is_ok_and(|viewer| viewer.sees_cluster())
    }

    /// Anyone gets the series that name no topic, group or client.
    async fn metrics(&self, request: &Request) -> Response {
        let viewer = match self.logins.viewer(request).await {
            Ok(viewer) => viewer,
            Err(error) => return error.response(),
        };
        let is_filtered = viewer.is_stranger || self.broker.authorizer.is_enabled();
        let filter = is_filtered.then(|| -> Box<dyn LabelFilter> { Box::new(viewer) });
        let format = Format::negotiate(request.header(&ACCEPT).unwrap_or_default());
        let page = scrape(&self.broker, &self.leaders, format, filter).await;
        http::response(StatusCode::OK, format.content_type(), page)
    }

    /// Clients choose their labels, which may name anything.
    async fn client_metrics(&self, request: &Request) -> Response {
        let (describe, cluster) = (Operation::Describe, Resource::Cluster);
        match self.logins.viewer(request).await {
            Ok(viewer) if viewer.allows(describe, cluster) => {
                super::client_metrics::respond(&self.broker).await
            }
            Ok(viewer) if viewer.is_stranger => {
                self.logins.check_serving().err().unwrap_or(LoginError::Missing).response()
            }
            Ok(viewer) => http::text(StatusCode::FORBIDDEN, &viewer.lacks(describe, cluster)),
            Err(error) => error.response(),
        }
    }
}
