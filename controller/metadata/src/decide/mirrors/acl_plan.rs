//! Decides which ACLs of its source a mirror has. Two rules limit each other:
//!
//! - A Deny is copied with every Allow that it limits.
//! - An application that has moved keeps the rights that it had at its promotion. So a later change in the source,
//!   such as the Deny that fences its producers there, reaches only the topics that are still read-only.
//!   A later Deny of everyone's writes reaches none: read-only topics refuse writes anyway, so it would only lock
//!   out the producers that move next.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    Uuid,
    acl::{Acl, Operation, PatternType, Permission, ResourceType, WILDCARD, WILDCARD_PRINCIPAL},
};

use crate::{ClusterImage, Topic, record::MirrorRecord};

/// The fate of a source's ACLs.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct MirrorAclPlan {
    /// The ACLs that the mirror is to have.
    pub wanted: BTreeSet<Acl>,
    /// The new ACLs that would change the rights of a moved application. `wanted` has a literal one for each
    /// read-only topic that they cover.
    pub withheld: Vec<Acl>,
    /// Those of `withheld` that deny a future topic which this cluster allows.
    pub missing_denies: Vec<Acl>,
    /// The new Denies of everyone's writes that cover a moved topic. They fence the source, and are not copied.
    pub fences: Vec<Acl>,
    /// This cluster's Allows on the copied resources that the source lacks, and that the mirror will not remove.
    pub extra_allows: Vec<Acl>,
    /// Likewise, its Denies.
    pub extra_denies: Vec<Acl>,
    /// The ACLs that the source lacks too, but that stay for the moved applications.
    pub kept: Vec<Acl>,
}

/// A mirror's topics, and the applications that use them.
pub(super) struct Scope<'a> {
    read_only: Vec<&'a Topic>,
    stopped: Vec<&'a Topic>,
    /// This cluster's Allows on the stopped topics.
    moved: Allows<'a>,
}

impl ClusterImage {
    /// Plans the copy of `source`, which has all of the source's ACLs.
    #[must_use]
    pub fn plan_mirror_acls(&self, mirror: &MirrorRecord, source: &BTreeSet<Acl>) -> MirrorAclPlan {
        let (config, ended, scope) =
            (mirror.config(), mirror.stopped_patterns(), Scope::new(self, mirror.id));
        let all_topics: Vec<_> = self.topics().iter().collect();
        let is_selected = |acl: &Acl| {
            let name = acl.resource_name.as_str();
            match acl.resource_type {
                // An application may create its topics after the move.
                ResourceType::Topic => {
                    covers_any(acl, &scope.read_only)
                        || config.selects_topic(name)
                            && !ended.iter().any(|it| it.matches(name))
                            && !covers_any(acl, &all_topics)
                }
                ResourceType::Group => !is_one(acl) || config.selects_group(name),
                ResourceType::TransactionalId => true,
                _ => false,
            }
        };
        let staying = Allows::new(source.iter().filter(|acl| covers_any(acl, &scope.read_only)));
        let has_left = |acl: &Acl| scope.serves_moved(acl) && !staying.imply_use_of(acl);
        let mut plan = MirrorAclPlan::default();
        let (allows, denies): (Vec<_>, Vec<_>) =
            source.iter().partition(|acl| acl.permission == Permission::Allow);
        for acl in allows {
            if !self.acls().contains(acl) && (covers_any(acl, &scope.stopped) || has_left(acl)) {
                plan.withhold(acl, &scope);
            } else if is_selected(acl) && !has_left(acl) {
                plan.wanted.insert(acl.clone());
            }
        }
        let wanted = plan.wanted.clone();
        let copied =
            Allows::new(wanted.iter().chain(self.acls().iter().filter(|acl| scope.stays(acl))));
        for acl in denies {
            let limited = || copied.limited_by(acl);
            let is_fence = covers_any(acl, &scope.stopped)
                || limited().next().is_some() && limited().all(has_left);
            if is_fence && denies_all_writes(acl) && !self.acls().contains(acl) {
                plan.fences.push(acl.clone());
            } else if is_fence && !self.acls().contains(acl) {
                plan.withhold(acl, &scope);
                if !is_one(acl)
                    && limited().any(|it| {
                        wanted.contains(it) && !(is_one(it) && covers_any(it, &scope.read_only))
                    })
                {
                    plan.missing_denies.push(acl.clone());
                }
            } else if acl.principal == WILDCARD_PRINCIPAL
                && !self.acls().contains(acl)
                && limited().any(has_left)
            {
                // It fences a moved application too, so only the principals that stay get it.
                for allow in limited().filter(|it| !has_left(it)) {
                    let mut own = acl.clone();
                    own.principal.clone_from(&allow.principal);
                    plan.wanted.insert(own);
                }
                plan.withheld.push(acl.clone());
            } else if is_selected(acl) || !is_fence && limited().next().is_some() {
                plan.wanted.insert(acl.clone());
            }
        }
        // The mirror keeps these, so that it can narrow a revoked one once that covers a new read-only topic.
        let patterns = self.mirrors().copied_acls(mirror.id).filter(|it| {
            it.permission == Permission::Allow
                && it.resource_type == ResourceType::Topic
                && !is_one(it)
        });
        plan.wanted.extend(patterns.filter(|it| scope.stays(it)).cloned());

        let extra = self.acls().iter().filter(|acl| {
            is_selected(acl)
                && !has_left(acl)
                && !source.contains(acl)
                && self.mirrors().copiers_of(acl).all(|id| id != mirror.id)
        });
        plan.add_extra(self, extra, &scope);
        plan
    }
}

impl MirrorAclPlan {
    fn withhold(&mut self, acl: &Acl, scope: &Scope<'_>) {
        self.wanted.extend(narrowed(acl, &scope.read_only));
        self.withheld.push(acl.clone());
    }

    /// Sorts the ACLs that only this cluster has.
    fn add_extra<'a>(
        &mut self,
        image: &ClusterImage,
        extra: impl Iterator<Item = &'a Acl>,
        scope: &Scope<'_>,
    ) {
        let staying = Allows::new(image.acls().iter().filter(|acl| scope.stays(acl)));
        let limits_moved = |deny: &Acl| {
            !covers_any(deny, &scope.read_only) && staying.limited_by(deny).next().is_some()
        };

        for acl in extra {
            let list = match acl.permission == Permission::Allow {
                true if scope.stays(acl) => &mut self.kept,
                true => &mut self.extra_allows,
                false if limits_moved(acl) => &mut self.kept,
                false => &mut self.extra_denies,
            };
            list.push(acl.clone());
        }
    }
}

impl<'a> Scope<'a> {
    pub(super) fn new(image: &'a ClusterImage, mirror_id: Uuid) -> Self {
        let [read_only, stopped] = [false, true].map(|it| image.mirror_topics(mirror_id, it));
        let moved = Allows::new(image.acls().iter().filter(|acl| covers_any(acl, &stopped)));
        Self { read_only, stopped, moved }
    }

    /// Whether an ACL outlasts its removal in the source, because a moved application depends on it.
    pub(super) fn stays(&self, acl: &Acl) -> bool {
        self.serves_moved(acl)
            || covers_any(acl, &self.stopped) && !covers_any(acl, &self.read_only)
    }

    /// The ACLs that keep the effect of a removed one on the stopped topics.
    pub(super) fn replacements(&self, acl: &Acl) -> impl Iterator<Item = Acl> {
        narrowed(acl, &self.stopped)
    }

    fn serves_moved(&self, acl: &Acl) -> bool {
        acl.permission == Permission::Allow && self.moved.imply_use_of(acl)
    }
}

/// Allows, by principal.
pub(super) struct Allows<'a>(BTreeMap<&'a str, Vec<&'a Acl>>);

impl<'a> Allows<'a> {
    pub(super) fn new(acls: impl Iterator<Item = &'a Acl>) -> Self {
        let mut by_principal = BTreeMap::<_, Vec<_>>::new();
        for acl in acls.filter(|acl| acl.permission == Permission::Allow) {
            by_principal.entry(acl.principal.as_str()).or_default().push(acl);
        }
        Self(by_principal)
    }

    /// Those that share a principal with `acl`.
    fn sharing_principal(&self, acl: &Acl) -> Vec<&Acl> {
        let lists: Vec<_> = match acl.principal.as_str() {
            WILDCARD_PRINCIPAL => self.0.values().collect(),
            one => [one, WILDCARD_PRINCIPAL].iter().filter_map(|it| self.0.get(it)).collect(),
        };
        lists.into_iter().flatten().copied().collect()
    }

    /// Those that allow an access which `deny` may deny, from any host.
    pub(super) fn limited_by(&self, deny: &Acl) -> impl Iterator<Item = &Acl> {
        self.sharing_principal(deny).into_iter().filter(|allow| {
            (deny.operation == Operation::All || allow.covers_operation(deny.operation))
                && (allow.covers_resource(deny.resource_type, &deny.resource_name)
                    || deny.covers_resource(allow.resource_type, &allow.resource_name))
        })
    }

    /// Whether these rights on topics make the principal a user of the ACL's groups or transactional ids.
    fn imply_use_of(&self, acl: &Acl) -> bool {
        let operation = match acl.resource_type {
            ResourceType::Group => Operation::Read,
            ResourceType::TransactionalId => Operation::Write,
            _ => return false,
        };
        self.sharing_principal(acl).iter().any(|allow| allow.covers_operation(operation))
    }
}

fn denies_all_writes(deny: &Acl) -> bool {
    deny.resource_type == ResourceType::Topic
        && deny.operation == Operation::Write
        && deny.principal == WILDCARD_PRINCIPAL
        && deny.host == WILDCARD
}

fn is_one(acl: &Acl) -> bool {
    acl.pattern_type == PatternType::Literal && acl.resource_name != WILDCARD
}

/// The names among `topics`, which are sorted, to which an ACL applies.
fn covered<'a>(acl: &Acl, topics: &[&'a Topic]) -> impl Iterator<Item = &'a str> {
    // The wildcard sorts before every valid name.
    let first = topics.partition_point(|topic| topic.name.as_str() < acl.resource_name.as_str());
    let names = topics[first..].iter().map(|topic| topic.name.as_str());
    names.take_while(|name| acl.covers_resource(ResourceType::Topic, name))
}

fn covers_any(acl: &Acl, topics: &[&Topic]) -> bool {
    covered(acl, topics).next().is_some()
}

/// A literal ACL for each of `topics` to which `acl` applies.
fn narrowed(acl: &Acl, topics: &[&Topic]) -> impl Iterator<Item = Acl> {
    covered(acl, topics).map(|name| {
        Acl::new(acl.permission, &acl.principal, acl.operation, acl.resource_type, name)
            .with_host(&acl.host)
    })
}
