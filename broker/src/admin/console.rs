//! The web console: a view of the whole cluster, served by any node. Only its [`actions`] change it.
//!
//! The pages in `console/web` are embedded in the binary, and render the JSON of `/api/`. Each
//! request reads one local metadata image, and queries other nodes for the rest. A node that does not
//! respond adds a warning to the response, and does not fail it.
//!
//! Those queries run as the node's principal, so each route filters their results by the rights of
//! its [`Viewer`]. It shows a value only if the API that has it would give it to that user.

mod actions;
mod assets;
mod configs;
mod error;
mod events;
mod groups;
mod guard;
mod history;
mod listing;
mod logs;
mod mirrors;
mod overview;
mod peers;
mod problems;
mod query;
mod quorum;
mod reassignments;
mod records;
mod rehearsal;
mod replication;
mod schemas;
mod security;
mod source;
mod topics;
mod transactions;
mod trash;

use std::{sync::Arc, time::Duration};

use base::{
    runtime::{
        build_info,
        offload::{self, Lane},
    },
    security::{Operation, Principal, Resource},
};
use hyper::{
    Method, StatusCode,
    header::{
        CACHE_CONTROL, CONTENT_SECURITY_POLICY, HeaderName, HeaderValue, REFERRER_POLICY,
        RETRY_AFTER, X_FRAME_OPTIONS,
    },
};
use protocol::sync::Mutex;
use serde_json::{Value, json};
use tokio::{sync::Semaphore, time::timeout};

use self::{
    error::ApiError, history::History, peers::Peers, query::Query, quorum::Voters, source::Source,
};
use super::{
    http::{self, Request, Response},
    login::Logins,
    viewer::Viewer,
};
use crate::api::Broker;

/// The limit on concurrent API requests. Further ones are refused rather than queued, because a
/// waiting request holds one of the server's connections, which the probes need too.
const REQUESTS_MAX: usize = 16;

/// The timeout of an API request. It is below the server's, so that the client gets an error.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(9);

/// Pages load only the console's own files, and no script can turn a string into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

const JSON: &str = "application/json";

/// The state that console requests share.
pub(super) struct Console {
    broker: Arc<Broker>,
    peers: Peers,
    /// The voters of the last DescribeQuorum response, for a time without an active controller.
    last_voters: Mutex<Voters>,
    history: Arc<History>,
    requests: Semaphore,
    actions: actions::Actions,
    record_reads: records::Throttle,
    rehearsals: rehearsal::Queue,
}

impl Console {
    /// Starts sampling for the charts, unless the console is off.
    pub(super) fn start(broker: Arc<Broker>) -> Self {
        let history = history::start(&broker);
        Self {
            peers: Peers::new(broker.peers.clone()),
            last_voters: Mutex::default(),
            history,
            requests: Semaphore::new(REQUESTS_MAX),
            actions: actions::Actions::default(),
            record_reads: records::Throttle::new(broker.config.console.search_bytes_per_second_max),
            rehearsals: rehearsal::Queue::new(),
            broker,
        }
    }

    /// Whether a path belongs to the console.
    pub(super) fn serves(path: &str) -> bool {
        path == "/" || path.starts_with("/console/") || path.starts_with("/api/")
    }

    pub(super) async fn respond(&self, request: &Request, logins: &Logins) -> Response {
        let mut response = if !self.broker.config.console.is_enabled {
            http::text(StatusCode::NOT_FOUND, "the console is off: ottla.console.enable=false")
        } else if let Some(name) = actions::name(request, &self.broker.config.console) {
            Box::pin(self.act(name, request, logins)).await
        } else if !matches!(request.head.method, Method::GET | Method::HEAD) {
            http::method_not_allowed("GET, HEAD")
        } else {
            self.read(request, logins).await
        };
        for (name, value) in [
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_FRAME_OPTIONS, "DENY"),
            (REFERRER_POLICY, "no-referrer"),
            (CACHE_CONTROL, "no-store"),
            (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
        ] {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }

    /// The guard precedes the login, so that a foreign site cannot try passwords or prompt for one.
    async fn read(&self, request: &Request, logins: &Logins) -> Response {
        let (path, settings) = (request.head.uri.path(), &self.broker.config.console);
        let route = path.strip_prefix("/api/");
        let guarded = match route {
            Some(_) => guard::check_api(&request.head, settings),
            None => guard::check_page(&request.head, settings),
        };
        match guarded {
            Ok(()) => {}
            Err(refusal) if route.is_some() => return json_response(Err(refusal.into())),
            Err(refusal) => return http::text(StatusCode::FORBIDDEN, &refusal.to_string()),
        }
        match (logins.user(request).await, route) {
            (Ok(viewer), Some(route)) => json_response(self.api(route, request, viewer).await),
            (Ok(_), None) => assets::respond(path),
            (Err(error), _) => error.response(),
        }
    }

    async fn api(&self, route: &str, request: &Request, viewer: Viewer) -> Result<Value, ApiError> {
        let Ok(_permit) = self.requests.try_acquire() else {
            let message = format!("the console is already serving {REQUESTS_MAX} requests");
            return Err(ApiError::unavailable(message));
        };
        let source = Source::new(&self.broker, &self.peers, viewer);
        let routed = timeout(REQUEST_TIMEOUT, Box::pin(self.route(route, request, &source))).await;
        let late = |_| ApiError::unavailable(format!("no result within {REQUEST_TIMEOUT:?}"));
        let mut body = routed.map_err(late)??;
        body["warnings"] = json!(source.into_warnings());
        Ok(body)
    }

    /// Every handler returns a JSON object.
    async fn route(
        &self,
        route: &str,
        request: &Request,
        source: &Source<'_>,
    ) -> Result<Value, ApiError> {
        let query = &Query::parse(request.head.uri.query().unwrap_or_default());
        if matches!(route, "history" | "cluster" | "events" | "mirrors" | "trash") {
            source.require(Operation::Describe, Resource::Cluster)?;
        }
        if matches!(route, "degraded" | "topics" | "topic") {
            source.find_unreachable().await;
        }

        // These routes start with a pass over all partitions.
        if matches!(route, "cluster" | "degraded" | "topics") {
            offload::leave_worker(Lane::Listings).await;
        }
        match route {
            "node" => Ok(self.node(source, request)),
            "history" => Ok(self.history.to_json()),
            "traffic" => history::traffic(source, query).await,
            "lag" => history::group_lag(source, query).await,
            "cluster" => Ok(overview::describe(source, &self.last_voters).await),
            "degraded" => topics::list_degraded(source, query),
            "topics" => topics::list(source, query).await,
            "topic" => topics::describe(source, query).await,
            "configs" => configs::of_topic(source, query),
            "broker-configs" => configs::of_broker(source, query).await,
            "acls" => security::acls(source, query).await,
            "users" => security::users(source, query).await,
            "quotas" => security::quotas(source, query).await,
            "reassignments" => reassignments::list(source, query).await,
            "rehearsal" => rehearsal::describe(source, query, &self.rehearsals).await,
            "groups" => groups::list(source, query).await,
            "group" => groups::describe(source, query).await,
            "transactions" => transactions::list(source, query).await,
            "trash" => trash::list(source, query).await,
            "subjects" => schemas::list(source, query).await,
            "subject" => schemas::describe(source, query).await,
            "samples" => schemas::samples(source, query).await,
            "mirrors" => mirrors::list(source, query).await,
            "events" => events::list(source, query, &self.last_voters).await,
            "records" => {
                let access = self.broker.config.console.records_access;
                guard::check_records(&request.head, request.peer.ip(), access)?;
                records::read(source, query, &self.record_reads).await
            }
            _ => Err(ApiError::not_found("no such route")),
        }
    }

    fn node(&self, source: &Source<'_>, request: &Request) -> Value {
        let access = self.broker.config.console.actions_access;
        let viewer = &source.viewer;
        let has_user =
            self.broker.authorizer.is_enabled() || viewer.principal != Principal::anonymous();
        json!({
            "user": has_user.then(|| viewer.principal.as_str()),
            "sees_cluster": viewer.sees_cluster(),
            "sees_configs": viewer.sees_configs(),
            "has_mirrors": !source.image.mirrors().is_empty() && viewer.sees_cluster(),
            "has_registry": source.registry().is_some(),
            "has_schemas": source.has_cluster_registry(),
            "registry_topic": source.registry_topic(),
            "may_act": guard::admits(access, &request.head, request.peer.ip()),
            "destructive_keys": actions::DESTRUCTIVE_KEYS,
            "id": self.broker.id().0,
            "cluster_id": self.broker.cluster.cluster_id,
            "is_broker": self.broker.config.roles.broker,
            "version": build_info::VERSION,
            "commit": build_info::commit(),
        })
    }
}

fn json_response(result: Result<Value, ApiError>) -> Response {
    let (status, body) = match result {
        Ok(body) => (StatusCode::OK, body),
        Err(ApiError { status, message }) => (status, json!({ "error": message })),
    };
    let mut response = http::response(status, JSON, body.to_string());
    if status == StatusCode::SERVICE_UNAVAILABLE {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}
