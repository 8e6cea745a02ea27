//! Authorization of an operation on a resource, in the terms of Kafka's ACLs.

use std::{net::IpAddr, sync::Arc};

use protocol::{
    TopicName,
    acl::{Operation, ResourceType},
};

use super::{Audit, Principal};

/// Decides whether a principal may perform an operation.
#[derive(Debug)]
pub(crate) struct Authorizer {
    audit: Arc<Audit>,
}

impl Authorizer {
    pub(crate) fn new(audit: Arc<Audit>) -> Self {
        Self { audit }
    }

    /// Whether `authorizer.class.name` is set. If not, everything is allowed.
    pub(crate) fn is_enabled(&self) -> bool {
        false
    }

    /// Whether the operation is allowed. A denial goes to the audit log.
    pub(crate) fn allows(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let is_allowed = self.may_see(principal, host, operation, resource);
        if !is_allowed {
            self.audit.denied(principal, host, operation, resource);
        }
        is_allowed
    }

    /// Like [`Self::allows`], but without the audit log.
    pub(crate) fn may_see(&self, _: &Principal, _: IpAddr, _: Operation, _: Resource<'_>) -> bool {
        !self.is_enabled()
    }

    /// Whether the operation is allowed on at least one resource of a type. Not audited.
    pub(crate) fn allows_any(
        &self,
        _: &Principal,
        _: IpAddr,
        _: Operation,
        _: ResourceType,
    ) -> bool {
        !self.is_enabled()
    }

    /// The bit field of the operations that the principal may perform on a resource (KIP-430).
    pub(crate) fn authorized_operations(
        &self,
        principal: &Principal,
        host: IpAddr,
        resource: Resource<'_>,
    ) -> i32 {
        resource
            .resource_type()
            .operations()
            .iter()
            .filter(|operation| self.may_see(principal, host, **operation, resource))
            .fold(0, |bits, operation| bits | 1 << *operation as i32)
    }
}

/// The resource that an operation applies to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Resource<'a> {
    Cluster,
    Topic(&'a TopicName),
    Group(&'a str),
    TransactionalId(&'a str),
    /// A token, by its id.
    DelegationToken(&'a str),
    /// The owner of tokens, as `User:name`.
    User(&'a str),
}

impl<'a> Resource<'a> {
    pub(crate) fn resource_type(self) -> ResourceType {
        match self {
            Self::Cluster => ResourceType::Cluster,
            Self::Topic(_) => ResourceType::Topic,
            Self::Group(_) => ResourceType::Group,
            Self::TransactionalId(_) => ResourceType::TransactionalId,
            Self::DelegationToken(_) => ResourceType::DelegationToken,
            Self::User(_) => ResourceType::User,
        }
    }

    pub(crate) fn name(self) -> &'a str {
        match self {
            Self::Cluster => "kafka-cluster",
            Self::Topic(name) => name.as_str(),
            Self::Group(name)
            | Self::TransactionalId(name)
            | Self::DelegationToken(name)
            | Self::User(name) => name,
        }
    }
}
