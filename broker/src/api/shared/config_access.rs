//! The ACL resource that protects each kind of configuration resource.

use ::metadata::ResourceType;
use base::security::{Operation, Resource};
use protocol::{ErrorCode, TopicName};

use crate::api::{Broker, RequestContext};

/// Checks DescribeConfigs or AlterConfigs. It must precede any validation, whose messages may quote
/// the node's files and settings.
///
/// Errors: TOPIC_, GROUP_ or CLUSTER_AUTHORIZATION_FAILED.
pub(in crate::api) fn authorize(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    resource: (i8, &str),
) -> Result<(), ErrorCode> {
    with_acl_resource(resource, |resource, error| {
        context.allows(broker, operation, resource).then_some(()).ok_or(error)
    })
}

/// Whether the principal may read a resource's values. Not audited.
pub(in crate::api) fn may_describe(
    broker: &Broker,
    context: &RequestContext,
    resource: (i8, &str),
) -> bool {
    with_acl_resource(resource, |on, _| context.may_see(broker, Operation::DescribeConfigs, on))
}

/// Brokers, loggers, client metrics subscriptions and unknown types belong to the cluster.
fn with_acl_resource<T>(
    (resource_type, name): (i8, &str),
    check: impl FnOnce(Resource<'_>, ErrorCode) -> T,
) -> T {
    match ResourceType::from_code(resource_type) {
        Some(ResourceType::Topic) => {
            check(Resource::Topic(&TopicName::from(name)), ErrorCode::TopicAuthorizationFailed)
        }
        Some(ResourceType::Group) => {
            check(Resource::Group(name), ErrorCode::GroupAuthorizationFailed)
        }
        Some(ResourceType::Broker | ResourceType::ClientMetrics) | None => {
            check(Resource::Cluster, ErrorCode::ClusterAuthorizationFailed)
        }
    }
}
