//! Tests of subscriptions and topic metadata changes.

use protocol::{
    ErrorCode, GroupId, MemberEpoch, api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
    group_record::CoordinatorRecord,
};

use super::SECOND;
use crate::scenario::{Consumer, GROUP, Scenario};

#[test]
fn change_of_a_subscribed_topic_bumps_the_group_epoch() {
    let mut group = Scenario::with_topics(&[("orders", 1)]);
    let mut a = Consumer::new("a");
    group.consumer_heartbeat(&mut a);
    let records = group.log.len();
    group.set_topic("payments", 3);
    group.consumer_heartbeat(&mut a);
    assert_eq!(
        (a.epoch, group.log.len()),
        (MemberEpoch(1), records),
        "no member subscribes to the new topic"
    );
    group.set_topic("orders", 3);
    group.consumer_heartbeat(&mut a);
    assert_eq!((a.epoch, a.partitions().as_slice()), (MemberEpoch(2), &[0, 1, 2][..]));

    group.set_topic("orders", 0);
    for _ in 0..2 {
        group.consumer_heartbeat(&mut a);
    }
    assert_eq!(a.partitions(), []);
    group.set_topic("orders", 1);
    group.fail_over();
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.partitions(), [0], "the new coordinator detects the change");
}

#[test]
fn member_can_change_its_subscription() {
    let mut group = Scenario::with_topics(&[("orders", 1), ("payments", 2)]);
    let mut a = Consumer::new("a").with_topics(&["payments", "orders", "missing"]);
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.partitions(), [0, 0, 1]);
    let request = ConsumerGroupHeartbeatRequest {
        subscribed_topic_names: Some(vec!["payments".into()]),
        ..a.request()
    };
    let request_id = group.send_heartbeat(1, &request);
    a.apply_response(&group.take_heartbeat_response(request_id).unwrap());
    assert_eq!(a.partitions(), [0, 1]);
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.epoch, MemberEpoch(2));
}

#[test]
fn regex_subscription_picks_up_new_topics() {
    let mut group = Scenario::with_topics(&[("eu.orders", 1), ("orders", 1), ("eu.orders.old", 1)]);
    let mut a = Consumer::new("a").with_regex(r"(eu|us)\.\w+");
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.partitions(), [0], "the pattern must match the whole name");
    group.set_topic("us.orders", 2);
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.partitions(), [0], "the refresh interval has not passed");
    group.advance_time(10 * SECOND);
    group.fail_over();
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.partitions(), [0, 0, 1]);
    // The clock steps back, so the stored resolution has a future timestamp.
    group.now.timestamp.0 -= 600_000;
    group.set_topic("us.payments", 1);
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.partitions(), [0, 0, 1, 0]);

    let mut b = Consumer::new("b").with_regex("no(thing");
    assert_eq!(group.consumer_heartbeat(&mut b), ErrorCode::InvalidRegularExpression);
    b.regex = Some("a)|(b".to_owned());
    assert_eq!(group.consumer_heartbeat(&mut b), ErrorCode::InvalidRegularExpression);
    b.regex = Some("((a{100}){100}){100}".to_owned());
    assert_eq!(group.consumer_heartbeat(&mut b), ErrorCode::InvalidRegularExpression);
    group.leave_with_epoch(&a, -1);
    let is_tombstone = |record: &CoordinatorRecord| {
        matches!(record, CoordinatorRecord::ConsumerGroupRegularExpression(_, None))
    };
    assert!(group.log.iter().any(is_tombstone), "the unused pattern must be deleted");
}

#[test]
fn java_quoted_sections_match_literally() {
    let topics = [("eu.orders", 1), ("eu.orders-1", 1), ("euxorders-1", 1)];
    for (pattern, expected) in [
        (r"\Qeu.orders\E.*", &["eu.orders", "eu.orders-1"][..]),
        (r"\Qeu.orders", &["eu.orders"]),
        (r"eu\.\w+\Q-1\E", &["eu.orders-1"]),
        (r"\Qeu.\E(\Qorders\E)", &["eu.orders"]),
    ] {
        let mut group = Scenario::with_topics(&topics);
        let mut a = Consumer::new("a").with_regex(pattern);
        assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::None, "{pattern}");
        let found = group.log.iter().rev().find_map(|record| match record {
            CoordinatorRecord::ConsumerGroupRegularExpression(_, found) => found.as_ref(),
            _ => None,
        });
        let found: Vec<_> = found.unwrap().topics.iter().map(|topic| topic.as_str()).collect();
        assert_eq!(found, expected, "{pattern}");
    }
}

#[test]
fn offsets_of_subscribed_topics_do_not_expire() {
    let mut group = Scenario::with_topics(&[("orders", 1), ("payments", 1)]);
    let mut a = Consumer::new("a");
    group.consumer_heartbeat(&mut a);
    group.commit(&a.client(), "orders", 1);
    group.commit(&a.client(), "payments", 1);
    for _ in 0..8 * 24 * 60 * 2 {
        group.advance_time(30 * SECOND);
        group.consumer_heartbeat(&mut a);
    }
    assert_eq!((group.committed("orders").is_some(), group.committed("payments")), (true, None));
    group.leave_with_epoch(&a, -1);
    group.advance_time(3 * 24 * 3600 * SECOND);
    group.fail_over();
    group.advance_time(3 * 24 * 3600 * SECOND);
    assert!(
        group.committed("orders").is_some(),
        "the retention starts when the last member leaves"
    );
    group.advance_time(2 * 24 * 3600 * SECOND);
    assert_eq!(group.committed("orders"), None);
    let described = group.groups.describe_consumer_group(&GroupId::from(GROUP));
    assert_eq!(described.error_code, ErrorCode::GroupIdNotFound, "the group must be deleted");
}
