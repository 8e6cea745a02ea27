//! Sends the Kafka requests of one action as its user.
//!
//! Each request has a connection of its own and is sent once. So a failure to connect has changed
//! nothing, and any later failure leaves the outcome unknown.

use std::time::Duration;

use base::{
    cluster::Requester,
    security::{Operation, Resource},
};
use client::{Connection, ConnectionOptions};
use hyper::StatusCode;
use metadata::Topic;
use protocol::{
    BrokerId, CorrelationId, ErrorCode, Request, TopicName, Wire as _,
    api::envelope::{EnvelopeRequest, EnvelopeResponse},
};
use tokio::time::{Instant, timeout, timeout_at};

use super::{Actions, audit_entry::AuditEntry, failure::Failure};
use crate::admin::{console::source::Source, http};

/// The client id of the enclosed requests, which quotas can name.
const CLIENT_ID: &str = "ottla-console";

const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);

/// The time for which a broker waits for replicas. With [`CONNECT_TIMEOUT`] it fits into an action's.
pub(super) const WRITE_TIMEOUT_MS: i32 = 5000;

/// With less time left, a request is not sent: its outcome would probably stay unknown.
const WRITE_TIME_MIN: Duration = Duration::from_secs(1);

pub(super) struct Actor<'a> {
    pub(super) source: &'a Source<'a>,
    pub(super) request: &'a http::Request,
    pub(super) shared: &'a Actions,
    pub(super) entry: &'a AuditEntry<'a>,
    /// The end of the wait for a response.
    pub(super) deadline: Instant,
}

impl Actor<'_> {
    /// Names the topic that the action changes.
    pub(super) fn target(&self, name: &str) -> Result<TopicName, Failure> {
        let topic = TopicName::from(name);
        self.entry.set_resource(Resource::Topic(&topic));
        self.check_name(name).map(|()| topic)
    }

    /// Refuses an invalid name, and that of an internal topic.
    pub(super) fn check_name(&self, name: &str) -> Result<(), Failure> {
        metadata::validate_topic_name(name).map_err(Failure::invalid)?;
        match self.source.is_internal(&name.into()) {
            true => {
                Err(Failure::invalid(format!("{name} is an internal topic, which has no actions")))
            }
            false => Ok(()),
        }
    }

    /// Looks up a topic, which needs Describe as in a Metadata request.
    pub(super) fn topic(&self, name: &TopicName) -> Result<&Topic, Failure> {
        Ok(self.source.topic(name.as_str(), Operation::Describe)?)
    }

    /// Looks up a topic that must still be the one that the user saw.
    pub(super) fn same_topic(&self, name: &TopicName, id: &str) -> Result<&Topic, Failure> {
        let topic = self.topic(name)?;
        match topic.id.to_string() == id {
            true => Ok(topic),
            false => Err(replaced(name)),
        }
    }

    /// The broker that forwards a request to the controller. This node comes first: a broker responds
    /// once its own metadata has the change, and the page reads that next.
    pub(super) fn forwarder(&self) -> Result<BrokerId, Failure> {
        let own = self.source.broker.id();
        let unfenced = self.source.image.brokers().unfenced().map(|broker| broker.id);
        unfenced.min_by_key(|id| *id != own).ok_or_else(|| Failure::unsent("no broker is unfenced"))
    }

    /// Turns an error code about a topic into a failure. The request needs `operation` on the topic.
    pub(super) fn check(
        &self,
        code: ErrorCode,
        message: Option<&str>,
        operation: Operation,
        topic: &TopicName,
    ) -> Result<(), Failure> {
        match code {
            ErrorCode::None => Ok(()),
            ErrorCode::TopicAuthorizationFailed => {
                Err(self.denied(operation, Resource::Topic(topic)))
            }
            _ => Err(Failure::of_code(code, message)),
        }
    }

    /// Like [`Self::check`], for a request that needs `operation` on the cluster.
    pub(super) fn check_on_cluster(
        &self,
        code: ErrorCode,
        message: Option<&str>,
        operation: Operation,
    ) -> Result<(), Failure> {
        match code {
            ErrorCode::None => Ok(()),
            ErrorCode::ClusterAuthorizationFailed => Err(self.denied(operation, Resource::Cluster)),
            _ => Err(Failure::of_code(code, message)),
        }
    }

    pub(super) fn denied(&self, operation: Operation, on: Resource<'_>) -> Failure {
        Failure::new(StatusCode::FORBIDDEN, self.source.viewer.lacks(operation, on))
    }

    /// Sends a request to a broker in an Envelope.
    pub(super) async fn send<R: Request + Sync>(
        &self,
        to: BrokerId,
        request: &R,
    ) -> Result<R::Response, Failure> {
        let principal = &self.source.viewer.principal;
        let requester = Requester {
            principal,
            address: self.request.peer.ip(),
            client_id: Some(CLIENT_ID),
            correlation_id: CorrelationId(0),
        };
        let connection = Box::pin(self.connect(to)).await?;
        let version = connection.version_of::<R>().map_err(|_| unsupported(to))?;
        let envelope = requester.envelope(request, version);
        let response = Box::pin(self.exchange(to, &connection, &envelope)).await?;
        let mut response = requester
            .enclosed_response::<R>(response, version)
            .map_err(|code| Failure::of_code(code, None))?;
        if let Some(millis) = response.throttle_time_ms_mut().filter(|millis| **millis > 0) {
            let delay = Duration::from_millis(millis.unsigned_abs().into());
            self.shared.throttles.add(principal, delay, Instant::now());
        }
        Ok(response)
    }

    /// Precedes a request that changes something. Fails if too little time is left for its response.
    pub(super) fn begin_change(&self) -> Result<(), Failure> {
        if Instant::now() + WRITE_TIME_MIN > self.deadline {
            return Err(Failure::unsent("the lookups have taken too long"));
        }

        self.entry.mark_sent();
        Ok(())
    }

    /// Fails while a quota throttles the user.
    pub(super) fn check_throttle(&self) -> Result<(), Failure> {
        let user = &self.source.viewer.principal;
        let Some(delay) = self.shared.throttles.remaining(user, Instant::now()) else {
            return Ok(());
        };
        let message =
            format!("{user} has exceeded a quota; try again in {} s", delay.as_secs() + 1);
        Err(Failure::new(StatusCode::TOO_MANY_REQUESTS, message))
    }

    async fn connect(&self, to: BrokerId) -> Result<Connection, Failure> {
        let unreachable = |cause: &str| Failure::unsent(&self.about(to, "is unreachable", cause));
        let at = self.source.endpoint(to).ok_or_else(|| unreachable("it is not registered"))?;
        let options =
            ConnectionOptions { client_id: Some(CLIENT_ID.to_owned()), ..Default::default() };
        let net = &*self.source.broker.peers.brokers;
        let opening = timeout(CONNECT_TIMEOUT, Connection::open(net, &at.host, at.port, &options));
        let opened = opening.await.map_err(|_| unreachable("connecting has timed out"))?;
        let connection = opened.map_err(|error| unreachable(&error.to_string()))?;
        connection.version_of::<EnvelopeRequest>().map_err(|_| unsupported(to))?;
        Ok(connection)
    }

    async fn exchange(
        &self,
        to: BrokerId,
        connection: &Connection,
        envelope: &EnvelopeRequest,
    ) -> Result<EnvelopeResponse, Failure> {
        self.begin_change()?;
        let silent = |cause: &str| Failure::unknown(&self.about(to, "has not responded", cause));
        let called = timeout_at(self.deadline, connection.call(envelope)).await;
        let called = called.map_err(|_| silent("the request has timed out"))?;
        let response = called.map_err(|error| silent(&error.to_string()))?;
        match response.error_code {
            ErrorCode::None | ErrorCode::UnknownServerError => Ok(response),
            ErrorCode::ClusterAuthorizationFailed => Err(Failure::unsent(&format!(
                "broker {to} denies ClusterAction to the principal of this node"
            ))),
            ErrorCode::InvalidRequest => Err(Failure::unsent(&format!(
                "broker {to} has refused the Envelope (INVALID_REQUEST); its version may be too \
                 old for this action"
            ))),
            code => Err(Failure::unsent(&format!("broker {to} has refused the Envelope ({code})"))),
        }
    }

    /// The cause may name an address that only the nodes know.
    fn about(&self, broker: BrokerId, state: &str, cause: &str) -> String {
        match self.source.viewer.sees_cluster() {
            true => format!("broker {broker} {state}: {cause}"),
            false => format!("broker {broker} {state}"),
        }
    }
}

pub(super) fn replaced(topic: &TopicName) -> Failure {
    Failure::conflict(format!(
        "topic {topic} has another id now, so it was deleted and created again; nothing was changed"
    ))
}

/// The failure for a response that lacks a result.
pub(super) fn no_result() -> Failure {
    Failure::unknown("the broker's response has no result")
}

fn unsupported(broker: BrokerId) -> Failure {
    Failure::unsent(&format!(
        "broker {broker} serves no actions: it has ottla.console.actions.access=none, or this \
         node's inter.broker.listener.name is not the broker's"
    ))
}
