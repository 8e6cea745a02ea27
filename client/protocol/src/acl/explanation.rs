//! Why an access is allowed or denied.

use super::{Access, Acl, Permission, Reason};

/// The result of an access, and its cause.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Explanation {
    /// The access that was decided.
    pub access: Access,
    /// The result.
    pub is_allowed: bool,
    /// The rule that decided it.
    pub reason: Reason,
    /// The principal's ACLs on the resource, for any host and operation: first those that apply,
    /// with Deny before Allow. At most [`Explanation::ACLS_MAX`].
    pub acls: Vec<Acl>,
}

impl Explanation {
    /// The limit on the ACLs of an explanation.
    pub const ACLS_MAX: usize = 100;

    /// An explanation that lists no ACL.
    #[must_use]
    pub fn new(access: Access, is_allowed: bool, reason: Reason) -> Self {
        Self { access, is_allowed, reason, acls: Vec::new() }
    }

    /// Decides an access of a principal that is not a super user. `acls` includes all ACLs of the
    /// resource, and `allows_without_acls` is `allow.everyone.if.no.acl.found`.
    #[must_use]
    pub fn from_acls<'a>(
        access: Access,
        acls: impl IntoIterator<Item = &'a Acl>,
        allows_without_acls: bool,
    ) -> Self {
        let mut own: Vec<&Acl> = Vec::new();
        let mut has_acls = false;
        for acl in acls {
            if acl.covers_resource(access.resource_type, &access.resource_name) {
                has_acls = true;
                own.extend(acl.covers_principal(&access.principal).then_some(acl));
            }
        }
        own.sort_by_cached_key(|acl| (!acl.applies_to(&access), acl.permission));
        let decisive = own.first().filter(|acl| acl.applies_to(&access));
        let (is_allowed, reason) = match decisive.map(|acl| acl.permission) {
            Some(Permission::Deny) => (false, Reason::DenyAcl),
            Some(Permission::Allow) => (true, Reason::AllowAcl),
            None if has_acls => (false, Reason::NoMatchingAcl),
            None => (allows_without_acls, Reason::NoAclOnResource),
        };
        let acls = own.into_iter().take(Self::ACLS_MAX).cloned().collect();
        Self { access, is_allowed, reason, acls }
    }
}
