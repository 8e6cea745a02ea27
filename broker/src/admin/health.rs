//! The probes: `/healthz`, `/readyz` and `/can-stop`. They respond throughout the life of the
//! process, and pass every other request on to the routes while the node's components exist.

mod active_quorum;
mod can_stop;
mod phase;
mod readiness;

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use hyper::{Method, StatusCode, header::ACCEPT};
use metadata::{ClusterImage, can_stop::Report};
use protocol::{PartitionIndex, TopicId};
use serde::Serialize;
use serde_json::json;

use self::{active_quorum::ActiveQuorum, can_stop::StopChecker, readiness::Readiness};
use super::{
    http::{self, Request, Response},
    routes::Routes,
};
use crate::api::Broker;
pub(crate) use phase::{NodePhase, Phase};

const JSON: &str = "application/json";

/// The entry point of the admin port's requests.
pub(super) struct Probes {
    phase: NodePhase,
    attached: ArcSwapOption<Attached>,
}

/// The state that needs the node's components. A restart of the controller replaces it.
struct Attached {
    broker: Arc<Broker>,
    routes: Routes,
    quorum: ActiveQuorum,
    readiness: Readiness,
    stop_checker: StopChecker,
}

impl Probes {
    pub(super) fn new(phase: NodePhase) -> Self {
        Self { phase, attached: ArcSwapOption::empty() }
    }

    /// Uses the node's components from now on. The future follows their progress towards readiness,
    /// and releases them when they close.
    pub(super) fn attach(self: Arc<Self>, broker: Arc<Broker>) -> impl Future<Output = ()> {
        let attached = Arc::new(Attached {
            routes: Routes::new(Arc::clone(&broker)),
            quorum: ActiveQuorum::new(&broker),
            readiness: Readiness::new(broker.config.roles),
            stop_checker: StopChecker::default(),
            broker,
        });
        self.attached.store(Some(Arc::clone(&attached)));
        async move {
            let Attached { broker, quorum, readiness, .. } = &*attached;
            let closing = &broker.shutdown.closing;
            tokio::select! {
                biased;
                () = closing.requested() => {}
                () = Box::pin(readiness.follow(broker, quorum)) => closing.requested().await,
            }
            self.attached.store(None);
        }
    }

    pub(super) async fn respond(&self, request: Request) -> Response {
        let is_read = matches!(request.head.method, Method::GET | Method::HEAD);
        match request.head.uri.path() {
            "/healthz" | "/health" | "/readyz" | "/can-stop" if !is_read => {
                http::method_not_allowed("GET, HEAD")
            }
            "/healthz" | "/health" => result(&request, true, "alive", &json!({ "alive": true })),
            "/readyz" => self.ready(&request).await,
            "/can-stop" => self.can_stop(&request).await,
            _ => {
                let responding = |attached: Arc<Attached>| async move {
                    Box::pin(attached.routes.respond(request)).await
                };
                let response = self.while_attached(responding).await;
                response.unwrap_or_else(|| {
                    http::text(StatusCode::SERVICE_UNAVAILABLE, &self.phase.get().to_string())
                })
            }
        }
    }

    async fn ready(&self, request: &Request) -> Response {
        let mut reasons = match (self.phase.get(), self.attached.load_full()) {
            (Phase::Serving, Some(attached)) => attached.readiness.reasons(&attached.broker),
            _ => vec![self.phase.get().to_string()],
        };
        let is_ready = reasons.is_empty();
        if !is_ready && !self.shows_partitions(request).await {
            reasons.iter_mut().for_each(withhold_partitions);
        }
        let text = match is_ready {
            true => "ready".to_owned(),
            false => format!("not-ready\n{}", reasons.join("\n")),
        };
        result(request, is_ready, &text, &json!({ "ready": is_ready, "reasons": reasons }))
    }

    async fn can_stop(&self, request: &Request) -> Response {
        let checking = |attached: Arc<Attached>| async move {
            Box::pin(attached.stop_checker.check(&attached.broker, &attached.quorum)).await
        };
        let report = match self.phase.get() {
            Phase::Serving => self.while_attached(checking).await,
            Phase::Starting(_) | Phase::Stopping => None,
        };
        let unknown = || Report::unknown(self.phase.node_id(), self.phase.get().to_string());
        let mut report = report.unwrap_or_else(unknown);
        if report.blocking_partition_count > 0 && !self.shows_partitions(request).await {
            report.reasons.iter_mut().for_each(withhold_partitions);
            report.blocking_partitions.clear();
        }
        result(request, report.can_stop, &report.to_string(), &report)
    }

    async fn shows_partitions(&self, request: &Request) -> bool {
        let checking = |it: Arc<Attached>| async move { it.routes.shows_partitions(request).await };
        self.while_attached(checking).await.unwrap_or(false)
    }

    /// Runs `work`, unless the node's components are missing or close meanwhile. A slow request
    /// must not keep their files and stores open.
    async fn while_attached<Work: Future>(
        &self,
        work: impl FnOnce(Arc<Attached>) -> Work,
    ) -> Option<Work::Output> {
        let attached = self.attached.load_full()?;
        let closing = attached.broker.shutdown.closing.clone();
        tokio::select! {
            biased;
            () = closing.requested() => None,
            done = work(attached) => Some(done),
        }
    }
}

/// A reason about partitions starts with their number, and lists them after a colon.
fn withhold_partitions(reason: &mut String) {
    if let Some(colon) = reason.find(": ")
        && reason.starts_with(|c: char| c.is_ascii_digit())
    {
        reason.truncate(colon);
    }
}

/// A probe's response: 200 or 503, as text unless the client accepts JSON.
fn result(request: &Request, has_passed: bool, text: &str, json: &impl Serialize) -> Response {
    let status = if has_passed { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    if !request.header(&ACCEPT).is_some_and(|accepted| accepted.contains(JSON)) {
        return http::text(status, text);
    }
    let json = serde_json::to_string(json).expect("the results have only string keys");
    http::response(status, JSON, json + "\n")
}

/// Whether this broker has the replica's log open, in a log directory that has not failed.
fn is_online(broker: &Broker, image: &ClusterImage, id: TopicId, index: PartitionIndex) -> bool {
    let hosted = broker.replicas.partitions.by_id(image, id, index);
    hosted.is_ok_and(|partition| partition.log_dir().failure().is_none())
}
