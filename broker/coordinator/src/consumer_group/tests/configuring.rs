//! Tests of a group's own configuration.

use std::sync::Arc;

use protocol::{ErrorCode, GroupId};

use super::SECOND;
use crate::{
    GroupConfig, GroupConfigs,
    scenario::{Consumer, Scenario},
};

/// Gives every group the same configuration.
#[derive(Debug)]
struct Configured(GroupConfig);

impl GroupConfigs for Configured {
    fn of(&self, _: &GroupId, _: GroupConfig) -> GroupConfig {
        self.0
    }
}

fn configured(config: GroupConfig) -> Scenario {
    let mut group = Scenario::with_topics(&[("orders", 6), ("other", 1)]);
    group.groups.configs_changed(Arc::new(Configured(config)));
    group
}

#[test]
fn session_timeout_and_heartbeat_interval_are_the_groups_own() {
    let mut group = configured(GroupConfig {
        consumer_session_timeout: 3 * SECOND,
        consumer_heartbeat_interval: SECOND,
        ..GroupConfig::default()
    });
    let request_id = group.send_heartbeat(1, &Consumer::new("a").full_request());
    assert_eq!(group.take_heartbeat_response(request_id).unwrap().heartbeat_interval_ms, 1000);
    group.advance_time(2 * SECOND);
    assert_eq!(group.state(), "Stable");
    group.advance_time(2 * SECOND);
    assert_eq!(group.state(), "Empty");
}

#[test]
fn members_that_join_within_the_interval_share_one_assignment() {
    let consumer_assignment_interval = 10 * SECOND;
    let mut group = configured(GroupConfig { consumer_assignment_interval, ..Default::default() });
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(Consumer::new);
    for _ in 0..3 {
        for member in [&mut a, &mut b, &mut c] {
            assert_eq!(group.consumer_heartbeat(member), ErrorCode::None);
        }
    }
    assert_eq!([&a, &b, &c].map(|member| member.owned.len()), [6, 0, 0]);
    assert_eq!(group.state(), "Assigning");

    group.advance_time(consumer_assignment_interval);
    group.reconcile(&mut [&mut a, &mut b, &mut c]);
    assert_eq!([&a, &b, &c].map(|member| member.owned.len()), [2, 2, 2]);
}

#[test]
fn new_subscription_of_an_assigned_member_is_not_delayed() {
    let consumer_assignment_interval = 10 * SECOND;
    let mut group = configured(GroupConfig { consumer_assignment_interval, ..Default::default() });
    let mut a = Consumer::new("a");
    group.reconcile(&mut [&mut a]);
    let mut a = a.with_topics(&["other"]);
    let request_id = group.send_heartbeat(1, &a.full_request());
    a.apply_response(&group.take_heartbeat_response(request_id).unwrap());
    group.reconcile(&mut [&mut a]);
    assert_eq!(a.owned.len(), 1);
}
