//! Hosts, filters and explanations.

use super::{Operation::*, ResourceType::*, *};
use crate::api::{
    create_acls::AclCreation,
    delete_acls::DeleteAclsFilter,
    describe_acls::{DescribeAclsRequest, DescribeAclsResource},
};

#[test]
fn hosts_match_by_address_and_not_by_spelling() {
    let cases = [
        ("*", "10.0.0.1", true),
        ("*", "ffff::1", true),
        ("10.0.0.1", "10.0.0.1", true),
        ("10.0.0.1", "10.0.0.10", false),
        ("10.0.0.1", "::ffff:10.0.0.1", true),
        ("::ffff:10.0.0.1", "10.0.0.1", true),
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("2001:DB8::1", "2001:db8:0:0:0:0:0:1", true),
        ("fe80:0:0:0:0:0:0:1%2", "fe80::1", true),
        ("10.1.2.3/16", "10.1.0.0", true),
        ("10.1.2.3/16", "10.1.255.255", true),
        ("10.1.2.3/16", "10.2.0.0", false),
        ("10.0.0.1/32", "10.0.0.1", true),
        ("10.0.0.1/32", "10.0.0.0", false),
        ("0.0.0.0/0", "255.255.255.255", true),
        ("0.0.0.0/0", "::1", false),
        ("::/0", "10.0.0.1", false),
        ("::/0", "::ffff:10.0.0.1", false),
        ("::ffff:10.0.0.0/104", "10.9.9.9", true),
        ("2001:db8::/32", "2001:db8:ffff::1", true),
        ("2001:db8::/32", "2001:db9::", false),
        ("::1/128", "::1", true),
    ];
    for (pattern, address, matches) in cases {
        let parsed = HostPattern::parse(pattern).unwrap();
        assert_eq!(parsed.matches(address.parse().unwrap()), matches, "{pattern} {address}");
    }
    for text in ["", "localhost", "10.0.0.0/33", "::/129", "10.0.0.0/", "10.0.0.0/+8", "*/0", "/8"]
    {
        assert_eq!(HostPattern::parse(text), None, "{text}");
    }
}

#[test]
fn each_pattern_filter_selects_its_patterns() {
    let literal = |name| Acl::allow("User:a", Read, Topic, name);
    let acls = [
        literal("orders"),
        literal("orders").prefixed(),
        literal("ord"),
        literal("ord").prefixed(),
        literal("*"),
        literal("*").prefixed(),
        Acl::allow("User:a", Read, Group, "orders"),
    ];
    let selected = |name, pattern| {
        let filter = AclFilter::resource(Topic, name, pattern);
        (0..acls.len()).filter(|index| filter.matches(&acls[*index])).collect::<Vec<_>>()
    };
    assert_eq!(selected("orders", PatternFilter::Literal), [0]);
    assert_eq!(selected("orders", PatternFilter::Prefixed), [1]);
    assert_eq!(selected("orders", PatternFilter::Any), [0, 1]);
    assert_eq!(selected("orders", PatternFilter::Match), [0, 1, 3, 4]);
    assert_eq!(selected("*", PatternFilter::Literal), [4]);
    assert!(acls.iter().all(|acl| AclFilter::default().matches(acl)));
    assert!(!AclFilter::default().with_principal("User:*").matches(&acls[0]));
}

#[test]
fn acls_and_filters_survive_the_wire() {
    let first = Acl::deny("User:a", All, Topic, "t").prefixed().with_host("::1");
    let acls =
        [first.clone(), first.clone().with_host("::2"), Acl::allow("User:a", Read, User, "t")];
    let grouped = DescribeAclsResource::group(&acls);
    assert_eq!(grouped.len(), 2);
    let ungrouped = grouped.into_iter().flat_map(DescribeAclsResource::into_acls);
    assert_eq!(ungrouped.collect::<Result<Vec<_>, _>>().unwrap(), acls);
    for filter in [AclFilter::default(), first.clone().into()] {
        assert_eq!(AclFilter::try_from(DescribeAclsRequest::from(filter.clone())), Ok(filter));
    }
    // An unknown code must not widen a deletion to every value.
    let unknown = DeleteAclsFilter { operation: 99, ..AclFilter::default().into() };
    assert_eq!(AclFilter::try_from(unknown).unwrap_err().to_string(), "Invalid operation 99");
    assert!(Acl::try_from(AclCreation { resource_pattern_type: 2, ..first.into() }).is_err());
}

#[test]
fn a_deny_wins_but_implies_nothing() {
    let acls = [Acl::allow("User:*", Write, Topic, "*"), Acl::deny("User:a", Write, Topic, "t")];
    let explain = |operation, of| {
        Explanation::from_acls(Access::new("User:a", operation, of, "t"), &acls, true)
    };
    let result = |it: Explanation| (it.is_allowed, it.reason);
    assert_eq!(explain(Write, Topic).acls, [acls[1].clone(), acls[0].clone()]);
    assert_eq!(result(explain(Write, Topic)), (false, Reason::DenyAcl));
    assert_eq!(result(explain(Describe, Topic)), (true, Reason::AllowAcl));
    assert_eq!(result(explain(Read, Topic)), (false, Reason::NoMatchingAcl));
    assert_eq!(result(explain(Read, Group)), (true, Reason::NoAclOnResource));
}

#[test]
fn names_are_parsed_in_the_spellings_of_kafka_and_of_flags() {
    for name in ["DescribeConfigs", "DESCRIBE_CONFIGS", "describe-configs"] {
        assert_eq!(Operation::from_name(name), Some(DescribeConfigs));
    }
    assert_eq!(Operation::from_name("any"), None);
}
