//! Access control lists: Kafka's ACL model, its filters, and the rules by which an ACL applies to
//! an access.
//!
//! The rules here examine one ACL at a time. A broker decides with an index that is tested against
//! them.

mod codes;
mod explanation;
mod filter;
mod host;
#[cfg(test)]
mod tests;
mod wire;

use std::{fmt, net::IpAddr};

pub use codes::{Operation, PatternFilter, PatternType, Permission, Reason, ResourceType};
pub use explanation::Explanation;
pub use filter::AclFilter;
pub use host::HostPattern;
pub use wire::InvalidCode;

/// The literal resource name that matches every resource, and the host that matches every address.
pub const WILDCARD: &str = "*";

/// The principal that matches every principal, of any kind.
pub const WILDCARD_PRINCIPAL: &str = "User:*";

/// The name of the only resource of type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// One rule: a principal at a host may, or may not, perform an operation on some resources. Kafka
/// calls it an ACL binding.
///
/// ACLs sort by their resource first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: ResourceType,
    /// A name, a prefix, or [`WILDCARD`].
    pub resource_name: String,
    /// How `resource_name` is matched.
    pub pattern_type: PatternType,
    /// `User:name`, or [`WILDCARD_PRINCIPAL`].
    pub principal: String,
    /// See [`HostPattern`].
    pub host: String,
    /// The operation, or [`Operation::All`].
    pub operation: Operation,
    /// Whether the ACL allows or denies.
    pub permission: Permission,
}

impl Acl {
    /// An ACL for a literal resource name and every host.
    #[must_use]
    pub fn new(
        permission: Permission,
        principal: impl Into<String>,
        operation: Operation,
        resource_type: ResourceType,
        resource_name: impl Into<String>,
    ) -> Self {
        Self {
            resource_type,
            resource_name: resource_name.into(),
            pattern_type: PatternType::Literal,
            principal: principal.into(),
            host: WILDCARD.to_owned(),
            operation,
            permission,
        }
    }

    /// [`Acl::new`] with [`Permission::Allow`].
    #[must_use]
    pub fn allow(
        principal: impl Into<String>,
        operation: Operation,
        resource_type: ResourceType,
        resource_name: impl Into<String>,
    ) -> Self {
        Self::new(Permission::Allow, principal, operation, resource_type, resource_name)
    }

    /// [`Acl::new`] with [`Permission::Deny`].
    #[must_use]
    pub fn deny(
        principal: impl Into<String>,
        operation: Operation,
        resource_type: ResourceType,
        resource_name: impl Into<String>,
    ) -> Self {
        Self::new(Permission::Deny, principal, operation, resource_type, resource_name)
    }

    /// Makes the resource name a prefix.
    #[must_use]
    pub fn prefixed(self) -> Self {
        Self { pattern_type: PatternType::Prefixed, ..self }
    }

    /// Limits the ACL to an address or a CIDR range.
    #[must_use]
    pub fn with_host(self, host: impl Into<String>) -> Self {
        Self { host: host.into(), ..self }
    }

    /// Whether the ACL's resource pattern matches a resource.
    #[must_use]
    pub fn covers_resource(&self, resource_type: ResourceType, name: &str) -> bool {
        self.resource_type == resource_type
            && match self.pattern_type {
                PatternType::Literal => {
                    self.resource_name == name || self.resource_name == WILDCARD
                }
                PatternType::Prefixed => name.starts_with(&self.resource_name),
            }
    }

    /// Whether the ACL names a principal, or all.
    #[must_use]
    pub fn covers_principal(&self, principal: &str) -> bool {
        self.principal == principal || self.principal == WILDCARD_PRINCIPAL
    }

    /// Whether the ACL's host matches an address.
    #[must_use]
    pub fn covers_host(&self, address: IpAddr) -> bool {
        HostPattern::parse(&self.host).is_some_and(|pattern| pattern.matches(address))
    }

    /// Whether the ACL decides an operation. An Allow also covers the operation that its own
    /// implies; a Deny does not.
    #[must_use]
    pub fn covers_operation(&self, operation: Operation) -> bool {
        [Operation::All, operation].contains(&self.operation)
            || self.permission == Permission::Allow && self.operation.implied() == Some(operation)
    }

    /// Whether the ACL allows or denies this access.
    #[must_use]
    pub fn applies_to(&self, access: &Access) -> bool {
        self.covers_resource(access.resource_type, &access.resource_name)
            && self.covers_principal(&access.principal)
            && self.covers_operation(access.operation)
            && access.host.map_or(self.host == WILDCARD, |address| self.covers_host(address))
    }
}

impl fmt::Display for Acl {
    /// Names are quoted and escaped.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { resource_type, resource_name, principal, host, operation, permission, .. } =
            self;
        let prefix = if self.pattern_type == PatternType::Prefixed { " prefix" } else { "" };
        write!(f, "{permission} {principal:?} {operation} on {resource_type}{prefix} ")?;
        write!(f, "{resource_name:?}")?;
        if host == WILDCARD { Ok(()) } else { write!(f, " from {host:?}") }
    }
}

/// A principal's attempt to perform an operation on a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Access {
    /// `User:name`. In a request for an explanation, empty means the sender.
    pub principal: String,
    /// The client's address. Without one, only ACLs for every host apply.
    pub host: Option<IpAddr>,
    /// The operation.
    pub operation: Operation,
    /// The resource's type.
    pub resource_type: ResourceType,
    /// The resource's name.
    pub resource_name: String,
}

impl Access {
    /// An access from an address that no ACL names.
    #[must_use]
    pub fn new(
        principal: impl Into<String>,
        operation: Operation,
        resource_type: ResourceType,
        resource_name: impl Into<String>,
    ) -> Self {
        let (principal, resource_name) = (principal.into(), resource_name.into());
        Self { principal, host: None, operation, resource_type, resource_name }
    }

    /// Sets the client's address.
    #[must_use]
    pub fn with_host(self, host: Option<IpAddr>) -> Self {
        Self { host, ..self }
    }
}
