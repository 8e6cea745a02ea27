//! The principal of a request to the admin port, and the things that it may see.

use std::{fmt, net::IpAddr, sync::Arc};

use base::security::{Authorizer, Operation, Principal, Resource};
use protocol::TopicName;

use super::exposition::LabelFilter;
use crate::api::Broker;

/// Without an authorizer, a viewer sees everything, unless it is a stranger.
pub(super) struct Viewer {
    pub(super) broker: Arc<Broker>,
    /// `User:ANONYMOUS` for a request without credentials.
    pub(super) principal: Principal,
    pub(super) host: IpAddr,
    /// Whether the viewer has no right at all, whatever the authorizer says.
    pub(super) is_stranger: bool,
}

impl Viewer {
    pub(super) fn new(broker: Arc<Broker>, principal: Principal, host: IpAddr) -> Self {
        Self { broker, principal, host, is_stranger: false }
    }

    /// A viewer that lacks the login that the port requires. It sees only totals.
    pub(super) fn stranger(broker: Arc<Broker>, host: IpAddr) -> Self {
        Self { broker, principal: Principal::anonymous(), host, is_stranger: true }
    }

    /// Whether the operation is allowed. A denial goes to the audit log.
    pub(super) fn allows(&self, operation: Operation, on: Resource<'_>) -> bool {
        !self.is_stranger && self.authorizer().allows(&self.principal, self.host, operation, on)
    }

    /// Like [`Self::allows`], but without the audit log, for filtering.
    pub(super) fn may_see(&self, operation: Operation, on: Resource<'_>) -> bool {
        !self.is_stranger && self.authorizer().may_see(&self.principal, self.host, operation, on)
    }

    pub(super) fn sees_cluster(&self) -> bool {
        self.may_see(Operation::Describe, Resource::Cluster)
    }

    #[cfg(feature = "cli")]
    pub(super) fn sees_configs(&self) -> bool {
        self.may_see(Operation::DescribeConfigs, Resource::Cluster)
    }

    pub(super) fn sees_topic(&self, topic: &TopicName) -> bool {
        self.may_see(Operation::Describe, Resource::Topic(topic))
    }

    pub(super) fn sees_group(&self, group: &str) -> bool {
        self.may_see(Operation::Describe, Resource::Group(group))
    }

    /// The message for a denied operation.
    pub(super) fn lacks(&self, operation: Operation, on: Resource<'_>) -> String {
        let resource = match on {
            Resource::Cluster => "the cluster".to_owned(),
            _ => format!("{:?} {}", on.resource_type(), on.name()),
        };
        format!("{} lacks {operation:?} on {resource}", self.principal)
    }

    /// A controller-only node has only its controller's ACLs.
    fn authorizer(&self) -> &Authorizer {
        match self.broker.config.roles.broker {
            true => &self.broker.authorizer,
            false => &self.broker.controller_authorizer,
        }
    }
}

impl LabelFilter for Viewer {
    fn shows(&self, label: &str, value: &str) -> bool {
        match label {
            "topic" => self.sees_topic(&value.into()),
            "consumergroup" => self.sees_group(value),
            _ => true,
        }
    }
}

impl fmt::Debug for Viewer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {}", self.principal, self.host)
    }
}

#[cfg(test)]
mod tests {
    use crate::admin::catalog::SECTIONS;

    /// Anyone can scrape `/metrics`, so a label that names a client's resource needs a rule in
    /// `shows`. `clientid` is Kafka's name for the replica fetcher's label.
    #[test]
    fn every_label_is_filtered_or_known_to_be_public() {
        let filtered = "topic consumergroup";
        let public = "class clientid commit copy error follower kind listener mechanism mirror \
                      node_id operation outcome partition path phase quota reason request role share \
                      side state subject throttle type version";
        for metric in SECTIONS.iter().flat_map(|(_, metrics)| *metrics) {
            for label in metric.labels {
                let mut known = filtered.split(' ').chain(public.split(' '));
                assert!(known.any(|it| it == *label), "{}: {label}", metric.name);
            }
        }
    }
}
