//! Conversions between ACLs or filters and the messages that carry them.

use super::{Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType};
use crate::api::{
    create_acls::AclCreation,
    delete_acls::{DeleteAclsFilter, DeleteAclsMatchingAcl},
    describe_acls::{AclDescription, DescribeAclsRequest, DescribeAclsResource},
    explain_authorization::ExplainedAcl,
};

/// The code of every filter field that selects any value.
const ANY: i8 = 1;

/// A field has a code that this build does not know, or that only a filter may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Invalid {field} {code}")]
#[non_exhaustive]
pub struct InvalidCode {
    /// The field's name.
    pub field: &'static str,
    /// The code.
    pub code: i8,
}

fn known<T>(field: &'static str, code: i8, parse: fn(i8) -> Option<T>) -> Result<T, InvalidCode> {
    parse(code).ok_or(InvalidCode { field, code })
}

fn known_or_any<T>(
    field: &'static str,
    code: i8,
    parse: fn(i8) -> Option<T>,
) -> Result<Option<T>, InvalidCode> {
    (code != ANY).then(|| known(field, code, parse)).transpose()
}

/// Converts to and from a struct that has all fields of an ACL. `$pattern` names its pattern type.
macro_rules! acl_struct {
    ($wire:ident, $pattern:ident $(, $rest:expr)?) => {
        impl From<Acl> for $wire {
            fn from(acl: Acl) -> Self {
                Self {
                    resource_type: acl.resource_type.code(),
                    resource_name: acl.resource_name,
                    $pattern: acl.pattern_type.code(),
                    principal: acl.principal,
                    host: acl.host,
                    operation: acl.operation.code(),
                    permission_type: acl.permission.code(),
                    $(..$rest)?
                }
            }
        }

        impl TryFrom<$wire> for Acl {
            type Error = InvalidCode;

            fn try_from(it: $wire) -> Result<Self, InvalidCode> {
                Ok(Self {
                    resource_type: known("resourceType", it.resource_type, ResourceType::from_code)?,
                    resource_name: it.resource_name,
                    pattern_type: known("patternType", it.$pattern, PatternType::from_code)?,
                    principal: it.principal,
                    host: it.host,
                    operation: known("operation", it.operation, Operation::from_code)?,
                    permission: known("permissionType", it.permission_type, Permission::from_code)?,
                })
            }
        }
    };
}

acl_struct!(AclCreation, resource_pattern_type);
acl_struct!(DeleteAclsMatchingAcl, pattern_type, Self::default());
acl_struct!(ExplainedAcl, pattern_type);

/// Converts to and from a struct that has the fields of a filter.
macro_rules! filter_struct {
    ($wire:ident) => {
        impl From<AclFilter> for $wire {
            fn from(filter: AclFilter) -> Self {
                Self {
                    resource_type_filter: filter.resource_type.map_or(ANY, ResourceType::code),
                    resource_name_filter: filter.resource_name,
                    pattern_type_filter: filter.pattern.code(),
                    principal_filter: filter.principal,
                    host_filter: filter.host,
                    operation: filter.operation.map_or(ANY, Operation::code),
                    permission_type: filter.permission.map_or(ANY, Permission::code),
                }
            }
        }

        impl TryFrom<$wire> for AclFilter {
            type Error = InvalidCode;

            fn try_from(it: $wire) -> Result<Self, InvalidCode> {
                let (resource, permission) = (it.resource_type_filter, it.permission_type);
                Ok(Self {
                    resource_type: known_or_any("resourceType", resource, ResourceType::from_code)?,
                    resource_name: it.resource_name_filter,
                    pattern: known(
                        "patternType",
                        it.pattern_type_filter,
                        PatternFilter::from_code,
                    )?,
                    principal: it.principal_filter,
                    host: it.host_filter,
                    operation: known_or_any("operation", it.operation, Operation::from_code)?,
                    permission: known_or_any("permissionType", permission, Permission::from_code)?,
                })
            }
        }
    };
}

filter_struct!(DescribeAclsRequest);
filter_struct!(DeleteAclsFilter);

impl DescribeAclsResource {
    /// Groups sorted ACLs by their resource pattern.
    #[must_use]
    pub fn group<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> Vec<Self> {
        let mut resources: Vec<Self> = Vec::new();
        for acl in acls {
            let (resource_type, pattern_type) = (acl.resource_type.code(), acl.pattern_type.code());
            let description = AclDescription {
                principal: acl.principal.clone(),
                host: acl.host.clone(),
                operation: acl.operation.code(),
                permission_type: acl.permission.code(),
            };
            match resources.last_mut() {
                Some(last)
                    if (last.resource_type, last.pattern_type) == (resource_type, pattern_type)
                        && last.resource_name == acl.resource_name =>
                {
                    last.acls.push(description);
                }
                _ => {
                    let (resource_name, acls) = (acl.resource_name.clone(), vec![description]);
                    resources.push(Self { resource_type, resource_name, pattern_type, acls });
                }
            }
        }
        resources
    }

    /// The ACLs of this resource pattern.
    pub fn into_acls(self) -> impl Iterator<Item = Result<Acl, InvalidCode>> {
        let Self { resource_type, resource_name, pattern_type, acls } = self;
        acls.into_iter().map(
            move |AclDescription { principal, host, operation, permission_type }| {
                Acl::try_from(AclCreation {
                    resource_type,
                    resource_name: resource_name.clone(),
                    resource_pattern_type: pattern_type,
                    principal,
                    host,
                    operation,
                    permission_type,
                })
            },
        )
    }
}
