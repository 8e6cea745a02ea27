//! The filters of DescribeAcls and DeleteAcls.

use super::{Acl, Operation, PatternFilter, PatternType, Permission, ResourceType};

/// Selects ACLs. A field that is `None` selects any value, so the default selects all ACLs.
///
/// Principal, host and operation are compared exactly: `User:*` selects only the ACLs that name
/// `User:*`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[allow(missing_docs)]
pub struct AclFilter {
    pub resource_type: Option<ResourceType>,
    pub resource_name: Option<String>,
    /// How `resource_name` is compared.
    pub pattern: PatternFilter,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

impl Default for AclFilter {
    fn default() -> Self {
        Self {
            resource_type: None,
            resource_name: None,
            pattern: PatternFilter::Any,
            principal: None,
            host: None,
            operation: None,
            permission: None,
        }
    }
}

impl AclFilter {
    /// Selects the ACLs of the resources with a type and a name.
    #[must_use]
    pub fn resource(of: ResourceType, name: impl Into<String>, pattern: PatternFilter) -> Self {
        Self {
            resource_type: Some(of),
            resource_name: Some(name.into()),
            pattern,
            ..Self::default()
        }
    }

    /// Selects only the ACLs that name a principal.
    #[must_use]
    pub fn with_principal(self, principal: impl Into<String>) -> Self {
        Self { principal: Some(principal.into()), ..self }
    }

    /// Whether the filter selects an ACL.
    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        self.resource_type.is_none_or(|it| it == acl.resource_type)
            && self.operation.is_none_or(|it| it == acl.operation)
            && self.permission.is_none_or(|it| it == acl.permission)
            && self.matches_pattern(acl)
            && self.principal.as_ref().is_none_or(|it| *it == acl.principal)
            && self.host.as_ref().is_none_or(|it| *it == acl.host)
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        let name = self.resource_name.as_deref();
        let has_name = || name.is_none_or(|name| name == acl.resource_name);
        match self.pattern {
            PatternFilter::Any => has_name(),
            PatternFilter::Match => {
                name.is_none_or(|it| acl.covers_resource(acl.resource_type, it))
            }
            PatternFilter::Literal => acl.pattern_type == PatternType::Literal && has_name(),
            PatternFilter::Prefixed => acl.pattern_type == PatternType::Prefixed && has_name(),
        }
    }
}

impl From<Acl> for AclFilter {
    /// Selects exactly this ACL.
    fn from(acl: Acl) -> Self {
        Self {
            resource_type: Some(acl.resource_type),
            resource_name: Some(acl.resource_name),
            pattern: match acl.pattern_type {
                PatternType::Literal => PatternFilter::Literal,
                PatternType::Prefixed => PatternFilter::Prefixed,
            },
            principal: Some(acl.principal),
            host: Some(acl.host),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }
}
