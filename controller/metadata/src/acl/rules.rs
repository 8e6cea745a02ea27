//! The ACLs of one resource pattern, indexed by principal and host.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
    sync::Arc,
};

use protocol::acl::{Acl, HostPattern, Operation, Permission, WILDCARD_PRINCIPAL};

use super::Client;

/// The rules of a pattern; `None` if it has no ACL.
pub(super) type Slot = Option<Arc<PatternRules>>;

#[derive(Clone, Default)]
pub(super) struct PatternRules {
    /// The ACLs of `User:*`.
    everyone: HostRules,
    /// Never iterated, so its order has no effect.
    by_principal: HashMap<Arc<str>, Arc<HostRules>>,
}

impl PatternRules {
    pub(super) fn grants(&self, client: Client<'_>) -> Grants {
        let own = self.by_principal.get(client.principal).map(|rules| rules.grants(client.host));
        self.everyone.grants(client.host).with(own.unwrap_or_default())
    }

    pub(super) fn insert(slot: &mut Slot, acl: &Acl) {
        Self::update(slot, acl, |rules| rules.push((acl.permission, acl.operation)));
    }

    pub(super) fn remove(slot: &mut Slot, acl: &Acl) {
        Self::update(slot, acl, |rules| {
            if let Some(at) = rules.iter().position(|it| *it == (acl.permission, acl.operation)) {
                rules.swap_remove(at);
            }
        });
    }

    fn update(slot: &mut Slot, acl: &Acl, change: impl FnOnce(&mut Vec<Rule>)) {
        let rules = Arc::make_mut(slot.get_or_insert_default());
        let principal = acl.principal.as_str();
        if principal == WILDCARD_PRINCIPAL {
            rules.everyone.update(&acl.host, change);
        } else {
            let own = Arc::make_mut(rules.by_principal.entry(principal.into()).or_default());
            own.update(&acl.host, change);
            if own.is_empty() {
                rules.by_principal.remove(principal);
            }
        }
        if rules.everyone.is_empty() && rules.by_principal.is_empty() {
            *slot = None;
        }
    }
}

/// The ACLs of one principal on one pattern.
#[derive(Clone, Default)]
struct HostRules {
    any_host: Rules,
    addresses: BTreeMap<IpAddr, Rules>,
    ranges: BTreeMap<HostPattern, Rules>,
    /// ACLs whose host is no address. They apply to no client, but they keep
    /// `allow.everyone.if.no.acl.found` from opening the resource.
    no_host: Vec<Rule>,
}

impl HostRules {
    fn grants(&self, host: IpAddr) -> Grants {
        let exact = self.addresses.get(&host.to_canonical());
        let ranges = self.ranges.iter().filter(|(range, _)| range.matches(host));
        let all = exact.into_iter().chain(ranges.map(|(_, rules)| rules));
        all.fold(self.any_host.grants, |grants, rules| grants.with(rules.grants))
    }

    fn update(&mut self, host: &str, change: impl FnOnce(&mut Vec<Rule>)) {
        match HostPattern::parse(host) {
            None => change(&mut self.no_host),
            Some(HostPattern::ANY) => self.any_host.update(change),
            Some(pattern) => match pattern.single_address() {
                Some(address) => Rules::update_entry(&mut self.addresses, address, change),
                None => Rules::update_entry(&mut self.ranges, pattern, change),
            },
        }
    }

    fn is_empty(&self) -> bool {
        self.any_host.rules.is_empty()
            && self.addresses.is_empty()
            && self.ranges.is_empty()
            && self.no_host.is_empty()
    }
}

type Rule = (Permission, Operation);

/// The ACLs of one principal and one host on one pattern.
#[derive(Clone, Default)]
struct Rules {
    /// One for each ACL, so two spellings of a host give two equal rules.
    rules: Vec<Rule>,
    /// Recomputed from all rules after each change: removing one must leave in force what the others
    /// allow or deny (CVE-2024-27309).
    grants: Grants,
}

impl Rules {
    fn update(&mut self, change: impl FnOnce(&mut Vec<Rule>)) {
        change(&mut self.rules);
        self.grants = self.rules.iter().map(Grants::of).fold(Grants::default(), Grants::with);
    }

    fn update_entry<K: Copy + Ord>(
        map: &mut BTreeMap<K, Self>,
        key: K,
        change: impl FnOnce(&mut Vec<Rule>),
    ) {
        let entry = map.entry(key).or_default();
        entry.update(change);
        if entry.rules.is_empty() {
            map.remove(&key);
        }
    }
}

/// The operations that some ACLs allow and deny, with one bit for each operation's code.
#[derive(Clone, Copy, Default)]
pub(super) struct Grants {
    allowed: u32,
    denied: u32,
}

impl Grants {
    fn of(&(permission, operation): &Rule) -> Self {
        let own = if operation == Operation::All { u32::MAX } else { bit(operation) };
        match permission {
            Permission::Allow => {
                Self { allowed: own | operation.implied().map_or(0, bit), denied: 0 }
            }
            _ => Self { allowed: 0, denied: own },
        }
    }

    pub(super) fn with(self, other: Self) -> Self {
        Self { allowed: self.allowed | other.allowed, denied: self.denied | other.denied }
    }

    pub(super) fn allows(self, operation: Operation) -> bool {
        self.allowed & bit(operation) != 0
    }

    pub(super) fn denies(self, operation: Operation) -> bool {
        self.denied & bit(operation) != 0
    }
}

fn bit(operation: Operation) -> u32 {
    1 << operation.code()
}
