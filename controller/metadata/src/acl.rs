//! The cluster's ACLs, and the rules of Kafka's `StandardAuthorizer` that depend on them alone.
//!
//! The ACLs are kept twice: by principal for listing, and in an index by resource name for
//! decisions. Both share their unchanged parts between images.

mod name_trie;
mod rules;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use protocol::acl::{
    Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, Reason, ResourceType,
    WILDCARD, WILDCARD_PRINCIPAL,
};

use self::{
    name_trie::NameTrie,
    rules::{Grants, PatternRules, Slot},
};
use crate::shared_map::SharedMap;

/// A set of ACLs.
#[derive(Clone, Default)]
pub struct Acls {
    by_principal: SharedMap<Arc<str>, SharedMap<Arc<Acl>, ()>>,
    by_resource: BTreeMap<ResourceType, Patterns>,
    len: usize,
    text_bytes: usize,
}

/// The resource patterns of one resource type.
#[derive(Clone, Default)]
struct Patterns {
    wildcard: Slot,
    named: NameTrie,
}

/// The client of a request.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    /// `User:name`.
    pub principal: &'a str,
    /// The client's address.
    pub host: IpAddr,
}

impl Acls {
    /// The number of ACLs.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no ACL.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The sum of [`text_bytes`] over all ACLs.
    pub(crate) fn text_bytes(&self) -> usize {
        self.text_bytes
    }

    /// Whether the set has exactly this ACL.
    #[must_use]
    pub fn contains(&self, acl: &Acl) -> bool {
        self.by_principal.get(acl.principal.as_str()).is_some_and(|acls| acls.get(acl).is_some())
    }

    /// All ACLs, in the order of their principals.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.by_principal.values().flat_map(|acls| acls.keys().map(|acl| &**acl))
    }

    /// The ACLs that a filter selects, sorted by resource.
    #[must_use]
    pub fn matching(&self, filter: &AclFilter) -> Vec<&Acl> {
        let mut acls: Vec<_> = self.candidates(filter).filter(|acl| filter.matches(acl)).collect();
        acls.sort_unstable();
        acls
    }

    /// A superset of the ACLs that a filter selects. It is small if the filter names a principal.
    pub(crate) fn candidates<'s: 'f, 'f>(
        &'s self,
        filter: &'f AclFilter,
    ) -> Box<dyn Iterator<Item = &'s Acl> + 'f> {
        let Some(principal) = &filter.principal else { return Box::new(self.iter()) };
        let Some(acls) = self.by_principal.get(principal.as_str()) else {
            return Box::new(std::iter::empty());
        };
        match (filter.resource_type, &filter.resource_name) {
            (Some(of), Some(name)) if filter.pattern != PatternFilter::Match => {
                // No ACL on that name sorts before one with an empty principal.
                let first = Acl::deny("", Operation::All, of, name.as_str());
                let from_first = acls.iter_from::<Acl>(&first).map(|(acl, ())| &**acl);
                Box::new(
                    from_first.take_while(move |acl| {
                        acl.resource_type == of && acl.resource_name == *name
                    }),
                )
            }
            _ => Box::new(acls.keys().map(|acl| &**acl)),
        }
    }

    /// The rule that decides an access: [`Reason::DenyAcl`], [`Reason::AllowAcl`],
    /// [`Reason::NoMatchingAcl`] or [`Reason::NoAclOnResource`].
    ///
    /// It allocates nothing, and its time depends on the name's length and not on the number of
    /// ACLs, except for the CIDR ranges of one principal on one pattern.
    #[must_use]
    pub fn decide(
        &self,
        client: Client<'_>,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Reason {
        let mut grants: Option<Grants> = None;
        if let Some(patterns) = self.by_resource.get(&resource_type) {
            let mut add = |rules: &PatternRules| {
                grants = Some(grants.unwrap_or_default().with(rules.grants(client)));
            };
            if let Some(rules) = patterns.wildcard.as_deref() {
                add(rules);
            }
            patterns.named.for_each_match(name, add);
        }
        match grants {
            Some(grants) if grants.denies(operation) => Reason::DenyAcl,
            Some(grants) if grants.allows(operation) => Reason::AllowAcl,
            Some(_) => Reason::NoMatchingAcl,
            None => Reason::NoAclOnResource,
        }
    }

    /// Whether an Allow of the operation has a pattern that no Deny covers entirely. As in Kafka's
    /// `authorizeByResourceType`, implied operations do not count.
    #[must_use]
    pub fn allows_some_resource(
        &self,
        client: Client<'_>,
        operation: Operation,
        resource_type: ResourceType,
    ) -> bool {
        let principals = [client.principal, WILDCARD_PRINCIPAL];
        let own = principals.into_iter().filter_map(|principal| self.by_principal.get(principal));
        let applying = own.flat_map(SharedMap::keys).filter(|acl| {
            acl.resource_type == resource_type
                && [Operation::All, operation].contains(&acl.operation)
                && acl.covers_host(client.host)
        });

        let (mut allowed, mut denied) = (Vec::new(), BTreeSet::new());
        for acl in applying {
            let pattern = (acl.pattern_type, acl.resource_name.as_bytes());
            match acl.permission {
                Permission::Allow => allowed.push(pattern),
                _ => _ = denied.insert(pattern),
            }
        }

        let wildcard = (PatternType::Literal, WILDCARD.as_bytes());
        let is_denied = |pattern: (PatternType, &[u8])| {
            let name = pattern.1;
            denied.contains(&pattern)
                || (1..=name.len())
                    .any(|end| denied.contains(&(PatternType::Prefixed, &name[..end])))
        };
        !denied.contains(&wildcard)
            && allowed.into_iter().any(|pattern| pattern == wildcard || !is_denied(pattern))
    }

    /// Adds an ACL, unless the set has it.
    pub(crate) fn insert(&mut self, acl: &Acl) {
        if self.contains(acl) {
            return;
        }
        let principal = acl.principal.as_str();
        let mut own = self.by_principal.remove(principal).unwrap_or_default();
        own.insert(Arc::new(acl.clone()), ());
        self.by_principal.insert(principal.into(), own);
        self.len += 1;
        self.text_bytes += text_bytes(acl);
        self.update_index(acl, |slot| PatternRules::insert(slot, acl));
    }

    /// Removes an ACL, if the set has it.
    pub(crate) fn remove(&mut self, acl: &Acl) {
        let principal = acl.principal.as_str();
        let Some(own) = self.by_principal.get_mut(principal) else { return };
        if own.remove(acl).is_none() {
            return;
        }
        if own.is_empty() {
            self.by_principal.remove(principal);
        }
        self.len -= 1;
        self.text_bytes -= text_bytes(acl);
        self.update_index(acl, |slot| PatternRules::remove(slot, acl));
    }

    fn update_index(&mut self, acl: &Acl, change: impl FnOnce(&mut Slot)) {
        let patterns = self.by_resource.entry(acl.resource_type).or_default();
        if acl.pattern_type == PatternType::Literal && acl.resource_name == WILDCARD {
            change(&mut patterns.wildcard);
        } else {
            patterns.named.update(acl.resource_name.as_bytes(), acl.pattern_type, change);
        }
    }
}

/// The size of an ACL's texts.
pub(crate) fn text_bytes(acl: &Acl) -> usize {
    acl.resource_name.len() + acl.principal.len() + acl.host.len()
}

/// The index follows from the ACLs.
impl PartialEq for Acls {
    fn eq(&self, other: &Self) -> bool {
        self.by_principal == other.by_principal
    }
}

impl Eq for Acls {}

impl std::fmt::Debug for Acls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
