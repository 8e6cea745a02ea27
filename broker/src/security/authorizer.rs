//! Authorization of an operation on a resource, in the terms of Kafka's ACLs.

use protocol::TopicName;

use super::Principal;

/// Decides whether a principal may perform an operation. Without ACLs, it allows everything.
#[derive(Debug)]
pub(crate) struct Authorizer;

impl Authorizer {
    pub(crate) fn authorize(&self, _: &Principal, _: Operation, _: Resource<'_>) -> bool {
        true
    }

    /// The bit field of the operations that the principal may perform on a resource (KIP-430).
    pub(crate) fn authorized_operations(
        &self,
        principal: &Principal,
        resource: Resource<'_>,
    ) -> i32 {
        let operations = match resource {
            Resource::Cluster => Operation::ON_CLUSTER,
            Resource::Topic(_) => Operation::ON_TOPIC,
            Resource::Group(_) => Operation::ON_GROUP,
            Resource::TransactionalId(_) => &[],
        };
        operations
            .iter()
            .filter(|operation| self.authorize(principal, **operation, resource))
            .fold(0, |bits, operation| bits | 1 << *operation as i32)
    }
}

/// The resource that an operation applies to.
#[derive(Clone, Copy, Debug)]
#[expect(dead_code, reason = "resource names are unused until ACLs exist")]
pub(crate) enum Resource<'a> {
    Cluster,
    Topic(&'a TopicName),
    Group(&'a str),
    TransactionalId(&'a str),
}

/// An ACL operation, with Kafka's numeric codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
}

impl Operation {
    const ON_TOPIC: &'static [Self] = &[
        Self::Read,
        Self::Write,
        Self::Create,
        Self::Delete,
        Self::Alter,
        Self::Describe,
        Self::DescribeConfigs,
        Self::AlterConfigs,
    ];

    const ON_GROUP: &'static [Self] =
        &[Self::Read, Self::Delete, Self::Describe, Self::DescribeConfigs, Self::AlterConfigs];

    const ON_CLUSTER: &'static [Self] = &[
        Self::Create,
        Self::Alter,
        Self::Describe,
        Self::ClusterAction,
        Self::DescribeConfigs,
        Self::AlterConfigs,
        Self::IdempotentWrite,
    ];
}
