//! Tests of online migration between the classic and consumer protocols.

use protocol::{
    ErrorCode, GroupId, Versioned, api::sync_group::SyncGroupRequestAssignment,
    consumer_protocol::ConsumerProtocolSubscription,
};

use super::SECOND;
use crate::{
    GroupConfig, MigrationPolicy,
    scenario::{ClassicConsumer, Client, Consumer, GROUP, Scenario, assignment},
};

/// A classic group of two members that share four partitions.
fn classic_group(policy: MigrationPolicy) -> (Scenario, ClassicConsumer, ClassicConsumer) {
    let config = GroupConfig { consumer_migration_policy: policy, ..GroupConfig::default() };
    let mut group = Scenario::with_config(config);
    group.set_topic("orders", 4);
    let (mut a, mut b) = (ClassicConsumer::new("a"), ClassicConsumer::new("b"));
    run_classic(&mut group, &mut [&mut a, &mut b]);
    assert_eq!((a.owned.len(), b.owned.len()), (2, 2));
    (group, a, b)
}

fn run_classic(group: &mut Scenario, consumers: &mut [&mut ClassicConsumer]) {
    for _ in 0..20 {
        for consumer in &mut *consumers {
            group.poll(consumer);
        }
        group.advance_time(SECOND);
    }
}

fn classic_state(group: &Scenario) -> String {
    group.groups.describe_group(5, &GroupId::from(GROUP)).group_state
}

#[test]
fn group_upgrades_on_first_join_and_downgrades_on_last_leave() {
    let (mut group, mut a, mut b) = classic_group(MigrationPolicy::Bidirectional);
    let mut c = Consumer::new("c");
    assert_eq!(group.consumer_heartbeat(&mut c), ErrorCode::None);
    assert_eq!(c.owned.len(), 0, "the classic members own every partition");
    assert_eq!(
        group.commit(&a.client, "orders", 1),
        ErrorCode::None,
        "a commit before the rejoin is accepted"
    );
    assert_eq!(group.heartbeat(&a.client), ErrorCode::RebalanceInProgress);
    group.fail_over();
    for _ in 0..3 {
        run_classic(&mut group, &mut [&mut a, &mut b]);
        group.consumer_heartbeat(&mut c);
    }
    assert_eq!(group.state(), "Stable");
    let owned: Vec<_> = a.owned.iter().chain(&b.owned).chain(&c.owned).collect();
    assert_eq!((owned.len(), c.owned.len()), (4, 1));

    group.leave_with_epoch(&c, -1);
    assert_eq!(classic_state(&group), "PreparingRebalance");
    run_classic(&mut group, &mut [&mut a, &mut b]);
    assert_eq!((a.owned.len(), b.owned.len()), (2, 2));
    assert_eq!(classic_state(&group), "Stable");
}

/// An upgraded group with two members of each protocol.
fn two_of_each_protocol() -> (Scenario, [ClassicConsumer; 2], [Consumer; 2]) {
    let (mut group, mut a, mut b) = classic_group(MigrationPolicy::Bidirectional);
    let (mut c, mut d) = (Consumer::new("c"), Consumer::new("d"));
    for _ in 0..4 {
        group.consumer_heartbeat(&mut c);
        group.consumer_heartbeat(&mut d);
        run_classic(&mut group, &mut [&mut a, &mut b]);
    }
    (group, [a, b], [c, d])
}

#[test]
fn removed_classic_member_that_claims_partitions_needs_a_new_id() {
    let (mut group, [a, _], _) = two_of_each_protocol();
    group.leave(&a.client);
    let mut removed = a.client;
    let range = removed.protocols[0].name.clone();
    removed = removed.owning(&[0]);
    removed.protocols[0].name = range;
    let join = group.join(&removed);
    assert_eq!(group.take_join_response(&mut removed, join).error_code, ErrorCode::UnknownMemberId);
    removed.member_id = "".into();
    let join = group.join(&removed);
    assert_eq!(group.take_join_response(&mut removed, join).error_code, ErrorCode::None);
}

#[test]
fn member_with_an_older_epoch_can_commit_after_a_downgrade() {
    let (mut group, [mut a, mut b], [c, d]) = two_of_each_protocol();
    group.leave_with_epoch(&c, -1);
    group.leave_with_epoch(&d, -1);
    assert_eq!(classic_state(&group), "PreparingRebalance");
    assert_eq!(group.commit(&a.client, "orders", 1), ErrorCode::None);
    assert_eq!(group.heartbeat(&b.client), ErrorCode::RebalanceInProgress);
    run_classic(&mut group, &mut [&mut a, &mut b]);
    assert_eq!((a.owned.len(), b.owned.len()), (2, 2));
}

/// Client-side assignors use the generation to decide which of two members owned a partition last.
#[test]
fn generation_after_a_downgrade_exceeds_every_member_epoch() {
    let (mut group, [mut a, mut b], [c, mut d]) = two_of_each_protocol();
    group.leave_with_epoch(&c, -1);
    group.consumer_heartbeat(&mut d);
    let last = d.epoch;
    assert!(last.0 > a.client.generation_id.0, "only the leaving member has seen the latest epoch");
    group.leave_with_epoch(&d, -1);
    run_classic(&mut group, &mut [&mut a, &mut b]);
    assert!(a.client.generation_id.0 > last.0);
}

/// An oversized downgrade must not block the removal of the last consumer protocol member.
#[test]
fn group_too_large_for_one_batch_is_not_downgraded() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let mut last = Consumer::new("last");
    group.consumer_heartbeat(&mut last);
    let large = ConsumerProtocolSubscription {
        topics: vec!["orders".into()],
        user_data: Some(vec![0; 300_000].into()),
        ..Default::default()
    };
    let [mut a, mut b, mut c, mut d] = ["a", "b", "c", "d"].map(|name| {
        let mut consumer = ClassicConsumer::new(name);
        consumer.client.protocols[0].metadata = large.to_bytes(0);
        consumer
    });
    let mut classic = [&mut a, &mut b, &mut c, &mut d];
    for _ in 0..3 {
        run_classic(&mut group, &mut classic);
        group.consumer_heartbeat(&mut last);
    }
    group.leave_with_epoch(&last, -1);
    run_classic(&mut group, &mut classic);
    assert_eq!(group.state(), "Stable");
    assert!(classic.iter().all(|consumer| consumer.owned.len() == 1));
}

#[test]
fn migration_policy_restricts_conversions() {
    let (mut group, a, b) = classic_group(MigrationPolicy::Downgrade);
    assert_eq!(group.consumer_heartbeat(&mut Consumer::new("c")), ErrorCode::GroupIdNotFound);
    group.leave(&a.client);
    group.leave(&b.client);

    group.config.consumer_migration_policy = MigrationPolicy::Upgrade;
    group.fail_over();
    let mut c = Consumer::new("c");
    group.consumer_heartbeat(&mut c);
    let mut a = ClassicConsumer::new("a");
    for _ in 0..3 {
        run_classic(&mut group, &mut [&mut a]);
        group.consumer_heartbeat(&mut c);
    }
    assert_eq!((a.owned.len(), c.owned.len()), (2, 2));
    group.leave_with_epoch(&c, -1);
    run_classic(&mut group, &mut [&mut a]);
    assert_eq!((a.owned.len(), group.state().as_str()), (4, "Stable"));
    assert_eq!(group.leave(&a.client).members[0].error_code, ErrorCode::None);
    assert_eq!(group.state(), "Empty");
}

#[test]
fn classic_member_that_does_not_rejoin_is_removed() {
    let (mut group, a, _) = classic_group(MigrationPolicy::Upgrade);
    let mut c = Consumer::new("c");
    group.consumer_heartbeat(&mut c);
    for _ in 0..59 {
        assert_eq!(group.heartbeat(&a.client), ErrorCode::RebalanceInProgress);
        group.advance_time(SECOND);
        group.consumer_heartbeat(&mut c);
    }
    group.advance_time(2 * SECOND);
    assert_eq!(group.heartbeat(&a.client), ErrorCode::UnknownMemberId);
    group.consumer_heartbeat(&mut c);
    assert_eq!(c.owned.len(), 4);
}

#[test]
fn epochs_keep_increasing_when_an_empty_group_converts() {
    let (mut group, a, b) = classic_group(MigrationPolicy::Disabled);
    group.leave(&a.client);
    group.leave(&b.client);
    let mut c = Consumer::new("c");
    group.consumer_heartbeat(&mut c);
    assert!(c.epoch.0 > a.client.generation_id.0, "{} after {}", c.epoch, a.client.generation_id);

    group.leave_with_epoch(&c, -1);
    group.fail_over();
    let mut d = ClassicConsumer::new("d");
    run_classic(&mut group, &mut [&mut d]);
    assert!(d.client.generation_id.0 > c.epoch.0, "{} after {}", d.client.generation_id, c.epoch);
}

#[test]
fn replaced_classic_static_member_is_fenced_in_a_consumer_group() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let mut c = Consumer::new("c");
    let mut start = |group: &mut Scenario| {
        let mut process = ClassicConsumer::new("a");
        process.client = process.client.with_instance("one");
        for _ in 0..3 {
            group.consumer_heartbeat(&mut c);
            run_classic(group, &mut [&mut process]);
        }
        assert_eq!(process.owned.len(), 2);
        process
    };
    let (old, new) = (start(&mut group), start(&mut group));
    assert_eq!(group.commit(&old.client, "orders", 1), ErrorCode::FencedInstanceId);
    assert_eq!(group.commit(&new.client, "orders", 1), ErrorCode::None);

    let mut newest = Consumer::new("b").with_instance("one");
    assert_eq!(group.consumer_heartbeat(&mut newest), ErrorCode::None);
    assert_eq!(group.commit(&new.client, "orders", 1), ErrorCode::FencedInstanceId);
}

/// A classic group at one of three stages of a cooperative rebalance. One member owns all four
/// partitions, and in the last stage has yet to revoke two of them.
fn in_a_rebalance(stage: usize) -> (Scenario, Client) {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let assign = |group: &mut Scenario, a: &Client, partitions| {
        let entry = SyncGroupRequestAssignment {
            member_id: a.member_id.clone(),
            assignment: assignment(partitions),
        };
        let request_id = group.sync_with(a, vec![entry]);
        assert_eq!(group.take_sync_response(request_id).unwrap().error_code, ErrorCode::None);
    };
    let mut a = Client::new("a").owning(&[]);
    let request_id = group.join_with_member_id(&mut a);
    group.advance_time(6 * SECOND);
    group.take_join_response(&mut a, request_id);
    assign(&mut group, &a, &[0, 1, 2, 3]);

    group.join_with_member_id(&mut Client::new("b").owning(&[]));
    a = a.owning(&[0, 1, 2, 3]);
    let request_id = group.join(&a);
    group.take_join_response(&mut a, request_id);
    match stage {
        0 => assert_eq!(classic_state(&group), "CompletingRebalance"),
        1 => {
            group.join_with_member_id(&mut Client::new("c").owning(&[]));
            assert_eq!(classic_state(&group), "PreparingRebalance");
        }
        _ => {
            assign(&mut group, &a, &[0, 1]);
            assert_eq!(classic_state(&group), "Stable");
        }
    }
    (group, a)
}

#[test]
fn upgrade_during_a_rebalance_waits_for_unrevoked_partitions() {
    for stage in 0..3 {
        let (mut group, a) = in_a_rebalance(stage);
        let mut d = Consumer::new("d");
        group.consumer_heartbeat(&mut d);
        group.consumer_heartbeat(&mut d);
        assert_eq!((d.owned.len(), group.state().as_str()), (0, "Reconciling"), "{stage}");

        group.join(&a.owning(&[0]));
        group.consumer_heartbeat(&mut d);
        assert!(!d.owned.is_empty(), "the classic member has revoked its partitions");
    }
}

#[test]
fn downgrade_reassigns_partitions_even_after_a_failover() {
    let (mut group, mut a, mut b) = classic_group(MigrationPolicy::Bidirectional);
    let mut c = Consumer::new("c");
    for _ in 0..3 {
        group.consumer_heartbeat(&mut c);
        run_classic(&mut group, &mut [&mut a, &mut b]);
    }
    assert_eq!((a.owned.len() + b.owned.len(), c.owned.len()), (3, 1));
    group.leave_with_epoch(&c, -1);
    group.fail_over();
    run_classic(&mut group, &mut [&mut a, &mut b]);
    assert_eq!((a.owned.len(), b.owned.len()), (2, 2));
}

#[test]
fn a_classic_member_cannot_join_a_consumer_group_with_migration_disabled() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    group.config.consumer_migration_policy = MigrationPolicy::Disabled;
    group.fail_over();
    group.consumer_heartbeat(&mut Consumer::new("c"));
    let mut a = Client::new("a");
    let request_id = group.join(&a);
    assert_eq!(
        group.take_join_response(&mut a, request_id).error_code,
        ErrorCode::InconsistentGroupProtocol
    );
}

#[test]
fn the_last_static_member_to_restart_with_the_classic_protocol_downgrades_the_group() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let [mut c, mut d] = ["c", "d"].map(|name| Consumer::new(name).with_instance(name));
    group.reconcile(&mut [&mut c, &mut d]);
    let [mut a, mut b] = ["c", "d"].map(|name| {
        let mut consumer = ClassicConsumer::new(name);
        consumer.client = consumer.client.with_instance(name);
        consumer
    });
    group.leave_with_epoch(&c, -2);
    run_classic(&mut group, &mut [&mut a]);
    assert_eq!(group.state(), "Stable");
    group.leave_with_epoch(&d, -2);
    run_classic(&mut group, &mut [&mut a, &mut b]);
    assert_eq!(classic_state(&group), "Stable");
    assert_eq!((a.owned.len(), b.owned.len()), (2, 2));
    group.fail_over();
    assert_eq!(classic_state(&group), "Stable");
}
