//! The data of one API request: its viewer, a metadata image, the nodes that it names, and the
//! warnings about those that did not respond.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::Duration,
};

use base::security::{Operation, Resource};
use client::{Endpoint, connection::api_versions_request};
use controller::join::join_all;
use metadata::{ClusterImage, SCHEMAS_TOPIC, Topic};
use protocol::{BrokerId, ErrorCode, Request, TopicName, TopicPartition, sync::Mutex};

use super::{error::ApiError, peers::Peers};
use crate::{
    admin::viewer::Viewer,
    api::{Broker, is_internal},
};

const WARNINGS_MAX: usize = 10;

/// An active controller confirms a broker's metadata at least every two seconds.
const METADATA_AGE_MAX: Duration = Duration::from_secs(3);

pub(super) struct Source<'a> {
    pub(super) broker: &'a Broker,
    pub(super) peers: &'a Peers,
    pub(super) image: Arc<ClusterImage>,
    pub(super) viewer: Viewer,
    unreachable: OnceLock<BTreeSet<BrokerId>>,
    warnings: Mutex<BTreeSet<String>>,
}

impl<'a> Source<'a> {
    pub(super) fn new(broker: &'a Broker, peers: &'a Peers, viewer: Viewer) -> Self {
        let image = match &broker.controller {
            // A controller-only node, or one whose broker is still starting, has no other image.
            Some(controller) if broker.cluster.metadata.index() < 0 => controller.image(),
            _ => broker.cluster.metadata.owned_image(),
        };
        Self {
            broker,
            peers,
            image,
            viewer,
            unreachable: OnceLock::new(),
            warnings: Mutex::default(),
        }
    }

    /// The schema registry of the console's URL, or else the cluster's. Its calls block.
    pub(super) fn registry(&self) -> Option<Arc<serdes::Registry>> {
        self.broker.schema_registry.clone().or_else(|| self.cluster_registry())
    }

    /// The cluster's registry, with the viewer's rights.
    pub(super) fn cluster_registry(&self) -> Option<Arc<serdes::Registry>> {
        self.has_cluster_registry().then(|| Arc::new(super::schemas::client(&self.viewer)))
    }

    /// Whether the cluster's registry is on, and this node is a broker, which has a copy of it.
    pub(super) fn has_cluster_registry(&self) -> bool {
        self.broker.config.roles.broker && self.image.has_registry()
    }

    /// The topic of the cluster's registry. While that is off, the name is free for another registry.
    pub(super) fn registry_topic(&self) -> Option<&'static str> {
        self.image.has_registry().then_some(SCHEMAS_TOPIC)
    }

    /// Whether only the brokers write to a topic.
    pub(super) fn is_internal(&self, topic: &TopicName) -> bool {
        is_internal(topic) || topic.as_str() == SCHEMAS_TOPIC && self.image.has_registry()
    }

    /// The unfenced brokers that did not respond while no controller was active to fence them.
    pub(super) fn unreachable(&self) -> &BTreeSet<BrokerId> {
        self.unreachable.get_or_init(BTreeSet::new)
    }

    pub(super) fn set_unreachable(&self, brokers: BTreeSet<BrokerId>) {
        self.unreachable.get_or_init(|| brokers);
    }

    /// Contacts the unfenced brokers if this node knows of no active controller.
    pub(super) async fn find_unreachable(&self) {
        let has_controller = match &self.broker.controller {
            Some(own) if !self.broker.config.roles.broker => own.leader_info().is_some(),
            _ => self.broker.cluster.active_controller.is_caught_up_within(METADATA_AGE_MAX),
        };
        if !has_controller {
            let mut silent: BTreeSet<_> = self.image.brokers().unfenced().map(|it| it.id).collect();
            let requests = silent.iter().map(|id| (*id, api_versions_request())).collect();
            for (id, _) in self.call_each(requests).await {
                silent.remove(&id);
            }
            self.set_unreachable(silent);
        }
    }

    /// Fails with 403 unless the operation is allowed.
    pub(super) fn require(&self, operation: Operation, on: Resource<'_>) -> Result<(), ApiError> {
        match self.viewer.allows(operation, on) {
            true => Ok(()),
            false => Err(ApiError::forbidden(self.viewer.lacks(operation, on))),
        }
    }

    /// The topics that the viewer may describe.
    pub(super) fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.image.topics().iter().filter(|topic| self.viewer.sees_topic(&topic.name))
    }

    /// A topic on which the operation is allowed. The refusal is the same whether or not it exists.
    pub(super) fn topic(&self, name: &str, operation: Operation) -> Result<&Topic, ApiError> {
        self.require(operation, Resource::Topic(&name.into()))?;
        let missing = || ApiError::not_found(format!("topic {name} does not exist"));
        self.image.topics().get(name).ok_or_else(missing)
    }

    pub(super) fn leader(&self, of: &TopicPartition) -> Option<BrokerId> {
        self.image.topics().get(of.topic.as_str())?.partition(of.partition)?.leader
    }

    /// The brokers that lead a partition of a coordinator's topic. Warns if a partition is offline,
    /// because its groups or transactions are then missing from a list.
    pub(super) fn coordinators(&self, topic: &str) -> BTreeSet<BrokerId> {
        let Some(found) = self.image.topics().get(topic) else { return BTreeSet::new() };
        if found.partitions().any(|(_, partition)| partition.leader.is_none()) {
            self.warn(format!("the list may be incomplete: {topic} has offline partitions"));
        }
        found.partitions().filter_map(|(_, partition)| partition.leader).collect()
    }

    /// A broker's inter-broker endpoint. A controller may not know that listener's name, and then
    /// uses the broker's first.
    pub(super) fn endpoint(&self, id: BrokerId) -> Option<Endpoint> {
        let registration = self.image.brokers().get(id)?;
        let named = registration.endpoint(&self.broker.config.inter_broker_listener_name);
        let found = named.or_else(|| registration.endpoints.first())?;
        Some(Endpoint { host: found.host.clone(), port: found.port })
    }

    pub(super) async fn call<R: Request>(
        &self,
        id: BrokerId,
        request: &R,
    ) -> Result<R::Response, String> {
        let endpoint = self.endpoint(id).ok_or("it is not registered")?;
        self.peers.call(base::network::ListenerKind::Broker, &endpoint, request).await
    }

    /// Sends the requests concurrently. Returns the responses, and warns about each failure.
    pub(super) async fn call_each<R: Request<Response: Send> + Sync>(
        &self,
        requests: Vec<(BrokerId, R)>,
    ) -> Vec<(BrokerId, R::Response)> {
        let mut calls = Vec::new();
        for (id, request) in &requests {
            calls.push(self.call(*id, request));
        }
        let results = join_all(calls).await;
        let mut responses = Vec::new();
        for ((id, _), result) in requests.iter().zip(results) {
            match result {
                Ok(response) => responses.push((*id, response)),
                // The cause may name an address that only the nodes know.
                Err(_) if !self.viewer.sees_cluster() => {
                    self.warn(format!("broker {id} is unreachable"));
                }
                Err(cause) => self.warn(format!("broker {id} is unreachable: {cause}")),
            }
        }
        responses
    }

    /// Whether a response has no error. Warns if it has one.
    pub(super) fn is_ok(&self, from: BrokerId, api: &str, code: ErrorCode) -> bool {
        if !code.is_none() {
            self.warn(format!("broker {from} responded to {api} with {code}"));
        }
        code.is_none()
    }

    pub(super) fn warn(&self, warning: String) {
        let mut warnings = self.warnings.lock();
        if warnings.len() < WARNINGS_MAX {
            warnings.insert(warning);
        }
    }

    pub(super) fn into_warnings(self) -> BTreeSet<String> {
        self.warnings.into_inner()
    }
}
