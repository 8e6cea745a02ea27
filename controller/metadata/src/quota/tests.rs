//! Tests of the precedence, validation, description and storage of client quotas.

use proptest::prelude::*;
use protocol::{
    ErrorCode,
    api::{
        alter_client_quotas::{AlterClientQuotasRequest, EntityData, EntryData, OpData},
        describe_client_quotas::{ComponentData, DescribeClientQuotasRequest},
    },
};

use super::*;
use crate::test_cluster::TestCluster;

const PRODUCE: QuotaKey = QuotaKey::ProducerByteRate;

type Parts<'a> = &'a [(&'a str, Option<&'a str>)];

const ALICE: Parts<'_> = &[("user", Some("alice"))];

fn entry(parts: Parts<'_>, ops: &[(&str, Option<f64>)]) -> EntryData {
    let entity = parts.iter().map(|(kind, name)| EntityData {
        entity_type: (*kind).to_owned(),
        entity_name: name.map(str::to_owned),
    });
    let ops = ops.iter().map(|(key, value)| OpData {
        key: (*key).to_owned(),
        value: value.unwrap_or(f64::NAN),
        remove: value.is_none(),
    });
    EntryData { entity: entity.collect(), ops: ops.collect() }
}

fn alter(cluster: &mut TestCluster, entries: Vec<EntryData>) -> Vec<ErrorCode> {
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    let response = cluster.decide(|image, _| image.alter_client_quotas(&request));
    response.entries.iter().map(|entry| entry.error_code).collect()
}

fn set(cluster: &mut TestCluster, parts: Parts<'_>, key: &str, value: Option<f64>) -> ErrorCode {
    alter(cluster, vec![entry(parts, &[(key, value)])])[0]
}

/// The order of Kafka's documentation, each with its budget.
fn precedence() -> [(QuotaEntity, QuotaEntity); 8] {
    let (user, client) = (QuotaEntity::user("u"), QuotaEntity::client_id("c"));
    let (both, default_user) =
        (user.clone().with_client_id("c"), QuotaEntity::user(EntityName::Default));
    [
        (both.clone(), both.clone()),
        (user.clone().with_client_id(EntityName::Default), both.clone()),
        (user.clone(), user.clone()),
        (default_user.clone().with_client_id("c"), both.clone()),
        (default_user.clone().with_client_id(EntityName::Default), both),
        (default_user, user),
        (client.clone(), client.clone()),
        (QuotaEntity::client_id(EntityName::Default), client),
    ]
}

proptest! {
    #[test]
    fn the_first_entity_that_has_the_key_applies(is_set in any::<[bool; 8]>()) {
        let mut quotas = ClientQuotas::default();
        quotas.set(QuotaEntity::user("other").with_client_id("c"), PRODUCE, Some(99.0));
        quotas.set(QuotaEntity::user("u").with_client_id("other"), PRODUCE, Some(99.0));
        let mut expected = None;
        for ((rank, (entity, budget)), is_set) in (1..).zip(precedence()).zip(is_set) {
            quotas.set(entity.clone(), QuotaKey::ConsumerByteRate, Some(99.0));
            if is_set {
                quotas.set(entity.clone(), PRODUCE, Some(f64::from(rank)));
                let applied = AppliedQuota { limit: f64::from(rank), entity, budget };
                expected.get_or_insert(applied);
            }
        }
        prop_assert_eq!(quotas.for_client(&QuotaClient::new("u", "c"), PRODUCE), expected);
    }
}

#[test]
fn an_address_has_one_quota_in_all_its_spellings() {
    let mut cluster = TestCluster::empty();
    let key = "connection_creation_rate";
    for (name, rate) in [(None, 1.0), (Some("0:0:0:0:0:0:0:1"), 2.0), (Some("[::1]"), 3.0)] {
        assert_eq!(set(&mut cluster, &[("ip", name)], key, Some(rate)), ErrorCode::None);
    }
    assert_eq!(
        set(&mut cluster, &[("ip", Some("::ffff:10.0.0.1"))], key, Some(4.0)),
        ErrorCode::None
    );
    let quotas = cluster.image.client_quotas();
    let limit = |address: &str| quotas.for_address(address.parse().unwrap()).unwrap().limit;
    assert_eq!([limit("10.0.0.2"), limit("::1"), limit("10.0.0.1")], [1.0, 3.0, 4.0]);
    assert_eq!(quotas.iter().count(), 3);
}

#[test]
fn invalid_entities_keys_and_values_are_refused() {
    let (bytes, connections) = ("producer_byte_rate", "connection_creation_rate");
    let ip: Parts<'_> = &[("ip", Some("10.0.0.1"))];
    let cases: [(Parts<'_>, &str, f64); 17] = [
        (&[], bytes, 1.0),
        (&[("group", Some("g"))], bytes, 1.0),
        (&[("user", Some(""))], bytes, 1.0),
        (&[("user", Some("a")), ("user", None)], bytes, 1.0),
        (&[("user", None), ("ip", None)], connections, 1.0),
        (&[("ip", Some("localhost"))], connections, 1.0),
        (ip, bytes, 1.0),
        (ip, connections, 3e9),
        (ALICE, connections, 1.0),
        (ALICE, "unknown", 1.0),
        (ALICE, bytes, 0.0),
        (ALICE, bytes, -1.0),
        (ALICE, bytes, 1.5),
        (ALICE, bytes, 1e-9),
        (ALICE, bytes, 1e19),
        (ALICE, "request_percentage", f64::NAN),
        (ALICE, "controller_mutation_rate", f64::INFINITY),
    ];
    let mut cluster = TestCluster::empty();
    for (parts, key, value) in cases {
        let error = set(&mut cluster, parts, key, Some(value));
        assert_eq!(error, ErrorCode::InvalidRequest, "{parts:?} {key}={value}");
    }
    assert!(cluster.image.client_quotas().is_empty());
}

#[test]
fn each_entity_changes_completely_or_not_at_all() {
    let mut cluster = TestCluster::empty();
    let valid = ("request_percentage", Some(0.5));
    let twice = entry(&[("client-id", None)], &[valid]);
    let entries = vec![
        entry(ALICE, &[valid, ("producer_byte_rate", Some(-1.0))]),
        entry(&[("user", Some("bob"))], &[valid, ("unknown", None)]),
        entry(&[("user", Some("carol"))], &[valid, valid]),
        twice.clone(),
        twice,
    ];
    let (none, invalid) = (ErrorCode::None, ErrorCode::InvalidRequest);
    assert_eq!(alter(&mut cluster, entries), [invalid, none, invalid, invalid, invalid]);
    let all: Vec<_> = cluster.image.client_quotas().iter().collect();
    assert_eq!(all, [(&QuotaEntity::user("bob"), QuotaKey::RequestPercentage, 0.5)]);
}

#[test]
fn validation_unchanged_values_and_oversized_requests_write_nothing() {
    let mut cluster = TestCluster::empty();
    let entries = vec![entry(ALICE, &[("producer_byte_rate", Some(5.0))])];
    let mut request = AlterClientQuotasRequest { entries, validate_only: true };
    assert_eq!(cluster.image.alter_client_quotas(&request).records, []);
    request.validate_only = false;
    cluster.decide(|image, _| image.alter_client_quotas(&request));
    assert_eq!(cluster.image.alter_client_quotas(&request).records, []);
    let oversized = entry(ALICE, &vec![("producer_byte_rate", None); 10_001]);
    assert_eq!(alter(&mut cluster, vec![oversized]), [ErrorCode::PolicyViolation]);
    assert_eq!(cluster.image.client_quotas().get(&QuotaEntity::user("alice"), PRODUCE), Some(5.0));
}

#[test]
fn filters_select_as_in_kafka() {
    let mut quotas = ClientQuotas::default();
    for (rank, (entity, _)) in (1..).zip(precedence()) {
        quotas.set(entity, PRODUCE, Some(f64::from(rank)));
    }
    let describe = |components: &[(&str, i8, Option<&str>)], strict| {
        let components = components.iter().map(|(kind, match_type, name)| ComponentData {
            entity_type: (*kind).to_owned(),
            match_type: *match_type,
            _match: name.map(str::to_owned),
        });
        let request = DescribeClientQuotasRequest { components: components.collect(), strict };
        let response = quotas.describe(&request);
        let entries = response.entries.ok_or(response.error_code)?;
        let mut ranks: Vec<_> = entries.iter().map(|it| it.values[0].value.to_string()).collect();
        ranks.sort();
        Ok::<_, ErrorCode>(ranks.concat())
    };
    assert_eq!(describe(&[], false).unwrap(), "12345678");
    assert_eq!(describe(&[], true).unwrap(), "");
    assert_eq!(describe(&[("user", 0, Some("u"))], false).unwrap(), "123");
    assert_eq!(describe(&[("user", 0, Some("u"))], true).unwrap(), "3");
    assert_eq!(describe(&[("user", 2, None)], true).unwrap(), "36");
    assert_eq!(describe(&[("user", 2, None), ("client-id", 1, None)], true).unwrap(), "25");
    assert_eq!(describe(&[("group", 2, None)], false), Err(ErrorCode::UnsupportedVersion));
    for invalid in [
        &[("", 2, None)][..],
        &[("user", 0, None)],
        &[("user", 1, Some("u"))],
        &[("user", 3, None)],
        &[("user", 2, None), ("user", 1, None)],
        &[("user", 2, None), ("ip", 2, None)],
    ] {
        assert_eq!(describe(invalid, false), Err(ErrorCode::InvalidRequest), "{invalid:?}");
    }
}

#[test]
fn quotas_are_in_snapshots() {
    let mut cluster = TestCluster::empty();
    assert_eq!(set(&mut cluster, ALICE, "producer_byte_rate", Some(5.0)), ErrorCode::None);
    let mut rebuilt = ClusterImage::default();
    cluster.image.to_records().iter().for_each(|record| rebuilt.replay(record));
    assert_eq!(rebuilt.client_quotas().get(&QuotaEntity::user("alice"), PRODUCE), Some(5.0));
}
