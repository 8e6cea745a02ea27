//! The index against a naive model of `StandardAuthorizer`, and directed cases.

use proptest::{collection::vec, prelude::*, sample::select};
use protocol::acl::{
    Access, Explanation,
    Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write},
    ResourceType::{Group, Topic},
};

use super::*;

const NAMES: &[&str] = &["*", "*a", "a", "aa", "aab", "aaba", "ab", "abb", "b", "é", "éa", "ê"];
const PRINCIPALS: &[&str] = &["User:a", "User:b", "User:*", "Group:a", "Group:*"];
const OPERATIONS: &[Operation] = &[All, Read, Write, Describe, AlterConfigs, DescribeConfigs];
const ADDRESSES: &[&str] = &["10.0.0.1", "10.0.0.2", "10.0.1.1", "::1"];

/// Each host of an ACL, with the addresses that it matches.
const HOSTS: &[(&str, &[&str])] = &[
    ("*", ADDRESSES),
    ("10.0.0.1", &["10.0.0.1"]),
    ("10.0.0.1/32", &["10.0.0.1"]),
    ("10.0.0.0/24", &["10.0.0.1", "10.0.0.2"]),
    ("10.0.0.7/24", &["10.0.0.1", "10.0.0.2"]),
    ("::1", &["::1"]),
    ("0:0:0:0:0:0:0:1", &["::1"]),
    ("::/0", &["::1"]),
    ("localhost", &[]),
];

fn any_acl() -> impl Strategy<Value = Acl> {
    let host = prop_oneof![Just("*"), select(HOSTS).prop_map(|(host, _)| host)];
    let of = prop_oneof![5 => Just(Topic), 1 => Just(Group)];
    let permission = prop_oneof![3 => Just(Permission::Allow), 1 => Just(Permission::Deny)];
    (permission, select(PRINCIPALS), select(OPERATIONS), of, select(NAMES), host, any::<bool>())
        .prop_map(|(permission, principal, operation, of, name, host, is_prefixed)| {
            let acl = Acl::new(permission, principal, operation, of, name).with_host(host);
            if is_prefixed { acl.prefixed() } else { acl }
        })
}

/// Kafka's rules, without any function of the code under test.
struct Model<'a> {
    acls: &'a BTreeSet<Acl>,
    principal: &'a str,
    address: &'a str,
}

impl Model<'_> {
    fn names_client(&self, acl: &Acl) -> bool {
        let (_, addresses) = HOSTS.iter().find(|(host, _)| *host == acl.host).unwrap();
        (acl.principal == self.principal || acl.principal == "User:*")
            && addresses.contains(&self.address)
    }

    fn decide(&self, operation: Operation, name: &str) -> Reason {
        let on_resource = self.acls.iter().filter(|acl| {
            let own = acl.resource_name.as_str();
            let is_prefixed = acl.pattern_type == PatternType::Prefixed;
            acl.resource_type == Topic
                && if is_prefixed { name.starts_with(own) } else { own == name || own == "*" }
        });
        let on_resource: Vec<_> = on_resource.collect();
        let has = |permission, operations: &[Operation]| {
            on_resource.iter().any(|acl| {
                let has_operation = acl.operation == All || operations.contains(&acl.operation);
                acl.permission == permission && has_operation && self.names_client(acl)
            })
        };
        let allowing = match operation {
            Describe => vec![Describe, Read, Write, Delete, Alter],
            DescribeConfigs => vec![DescribeConfigs, AlterConfigs],
            other => vec![other],
        };
        match (has(Permission::Deny, &[operation]), has(Permission::Allow, &allowing)) {
            (true, _) => Reason::DenyAcl,
            (_, true) => Reason::AllowAcl,
            _ if on_resource.is_empty() => Reason::NoAclOnResource,
            _ => Reason::NoMatchingAcl,
        }
    }

    fn allows_some_topic(&self, operation: Operation) -> bool {
        let own = self.acls.iter().filter(|acl| {
            let has_operation = acl.operation == All || acl.operation == operation;
            acl.resource_type == Topic && has_operation && self.names_client(acl)
        });
        let (allows, denies): (Vec<&Acl>, Vec<&Acl>) =
            own.partition(|acl| acl.permission == Permission::Allow);
        let is_literal = |acl: &Acl| acl.pattern_type == PatternType::Literal;
        let is_wildcard = |acl: &Acl| is_literal(acl) && acl.resource_name == "*";
        let covers = |deny: &Acl, allow: &Acl| match is_literal(deny) {
            _ if is_wildcard(deny) => true,
            _ if is_wildcard(allow) => false,
            true => is_literal(allow) && allow.resource_name == deny.resource_name,
            false => allow.resource_name.starts_with(&deny.resource_name),
        };
        allows.iter().any(|allow| !denies.iter().any(|deny| covers(deny, allow)))
    }
}

fn assert_agree(acls: &Acls, model: &Model<'_>) {
    let client = Client { principal: model.principal, host: model.address.parse().unwrap() };
    for &operation in &OPERATIONS[1..] {
        for name in NAMES.iter().copied().chain(["", "aabaa", "c"]) {
            let expected = model.decide(operation, name);
            assert_eq!(acls.decide(client, operation, Topic, name), expected, "{operation} {name}");
            let access = Access::new(client.principal, operation, Topic, name);
            let explained =
                Explanation::from_acls(access.with_host(Some(client.host)), acls.iter(), false);
            assert_eq!(explained.reason, expected, "explanation of {operation} {name}");
        }
        let expected = model.allows_some_topic(operation);
        assert_eq!(acls.allows_some_resource(client, operation, Topic), expected, "{operation}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn the_index_decides_as_the_naive_model_does(
        added in vec(any_acl(), 0..40),
        is_removed in vec(any::<bool>(), 40),
        principal in select(PRINCIPALS),
        address in select(ADDRESSES),
    ) {
        let mut acls = Acls::default();
        added.iter().for_each(|acl| acls.insert(acl));
        let all: BTreeSet<_> = added.iter().cloned().collect();
        let (earlier, mut left) = (acls.clone(), all.clone());
        for (acl, _) in added.iter().zip(is_removed).filter(|(_, is_removed)| *is_removed) {
            acls.remove(acl);
            left.remove(acl);
        }
        assert_agree(&acls, &Model { acls: &left, principal, address });
        // An earlier image shares nodes with this one, and must not change with it.
        assert_agree(&earlier, &Model { acls: &all, principal, address });
        prop_assert_eq!(acls.matching(&AclFilter::default()), Vec::from_iter(&left));
        prop_assert_eq!(acls.len(), left.len());

        for acl in &added {
            let mut filter = AclFilter::resource(Topic, &acl.resource_name, PatternFilter::Any);
            filter.principal = Some(acl.principal.clone());
            for filter in [filter, acl.clone().into()] {
                let expected: Vec<_> = left.iter().filter(|it| filter.matches(it)).collect();
                prop_assert_eq!(acls.matching(&filter), expected);
            }
        }

        added.iter().for_each(|acl| acls.remove(acl));
        prop_assert_eq!((acls.len(), acls.text_bytes(), acls.by_principal.len()), (0, 0, 0));
        for patterns in acls.by_resource.values() {
            prop_assert!(patterns.wildcard.is_none() && patterns.named.node_count() == 1);
        }
    }
}

/// CVE-2024-27309: Kafka treated a resource as if it had one ACL left, and so lost a Deny.
#[test]
fn removing_one_acl_leaves_the_others_of_its_resource_in_force() {
    let on_orders = [
        Acl::allow("User:*", Read, Topic, "orders"),
        Acl::allow("User:a", Write, Topic, "orders"),
        Acl::deny("User:a", Read, Topic, "orders").with_host("::1"),
        Acl::deny("User:a", Read, Topic, "orders").with_host("0:0:0:0:0:0:0:1"),
        Acl::allow("User:b", Delete, Topic, "orders"),
    ];
    let client = Client { principal: "User:a", host: "::1".parse().unwrap() };
    for removed in &on_orders {
        let mut acls = Acls::default();
        on_orders.iter().for_each(|acl| acls.insert(acl));
        acls.remove(removed);
        assert_eq!(acls.len(), 4);
        assert_eq!(acls.decide(client, Read, Topic, "orders"), Reason::DenyAcl, "{removed}");
        assert_eq!(acls.decide(client, Describe, Topic, "orders"), Reason::AllowAcl, "{removed}");
    }
}

#[test]
fn nested_prefixes_up_to_the_longest_name_fit_the_stack() {
    let name = "a".repeat(crate::decide::ACL_TEXT_BYTES_MAX);
    let mut acls = Acls::default();
    for end in (1..=name.len()).rev() {
        acls.insert(&Acl::allow("User:a", Read, Group, &name[..end]).prefixed());
    }
    acls.insert(&Acl::deny("User:a", Read, Group, &name));
    let client = Client { principal: "User:a", host: "::1".parse().unwrap() };
    assert_eq!(acls.decide(client, Read, Group, &name), Reason::DenyAcl);
    assert_eq!(acls.decide(client, Read, Group, &name[1..]), Reason::AllowAcl);
}
