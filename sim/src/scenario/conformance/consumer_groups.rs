//! The consumer group protocol (KIP-848).

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use client::{
    Admin,
    admin::{ConfigChange, ResourceId, ResourceKind},
};
use protocol::{
    ErrorCode::{
        self, FencedInstanceId, FencedMemberEpoch, GroupIdNotFound, GroupMaxSizeReached,
        InvalidRegularExpression, InvalidRequest, None as Success, StaleMemberEpoch,
        UnknownMemberId, UnreleasedInstanceId, UnsupportedAssignor, UnsupportedVersion,
    },
    MemberEpoch,
    api::{
        consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest as Heartbeat, TopicPartitions},
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
};

use super::{
    group_clients::{Consumer, Group, ORDERS, REFUNDS, on_one_node, reconcile},
    raw_client::sleep_ms,
};
use crate::{
    entity::{Rng, task_rng},
    world::World,
};

pub(in crate::scenario) async fn consumer_groups_conform(world: World) -> Result<()> {
    let group = Group::start(&world).await?;
    invalid_heartbeats_are_refused(group.named("invalid")).await?;
    partition_moves_after_its_revocation(group.named("moves")).await?;
    commits_and_fetches_check_the_epoch(group.named("commits")).await?;
    slow_and_silent_members_are_removed(group.named("timeouts")).await?;
    static_member_leaves_and_returns(group.named("static")).await?;
    subscriptions_change(group.named("changes")).await?;
    members_vote_for_the_assignor(group.named("votes")).await?;
    assignments_are_even_and_sticky(group.named("uniform")).await?;
    assignment_interval_delays_the_target(group.named("delayed")).await?;
    group_survives_a_restart(group.named("loaded")).await
}

async fn invalid_heartbeats_are_refused(group: Group) -> Result<()> {
    let new = group.consumer("a");
    let invalid: [fn(&mut Heartbeat); 10] = [
        |it| it.member_id = " ".into(),
        |it| it.group_id = " ".into(),
        |it| it.instance_id = Some("".into()),
        |it| it.rack_id = Some(String::new()),
        |it| it.rebalance_timeout_ms = -1,
        |it| it.topic_partitions = None,
        |it| it.topic_partitions = Some(vec![TopicPartitions::default()]),
        |it| it.subscribed_topic_names = None,
        |it| it.member_epoch = MemberEpoch(-2),
        |it| it.member_epoch = MemberEpoch(-3),
    ];
    for (number, change) in invalid.into_iter().enumerate() {
        expect!((number, new.with(change).error().await?), (number, InvalidRequest));
    }
    let assignor = new.with(|it| it.server_assignor = Some("mine".to_owned()));
    expect!(assignor.error().await?, UnsupportedAssignor);
    for pattern in ["(".to_owned(), "a".repeat(32_768)] {
        let subscriber = new.with(|it| it.subscribed_topic_regex = Some(pattern));
        expect!(subscriber.error().await?, InvalidRegularExpression);
    }
    expect!(new.in_epoch(1).error().await?, UnknownMemberId);
    expect!(group.describe_consumers().await?.error_code, GroupIdNotFound);

    // In version 0 the coordinator generates the member id.
    let nameless = group.consumer("");
    expect!(group.client.call(&nameless.in_epoch(1).request, 0).await?.error_code, InvalidRequest);
    let generated = group.client.call(&nameless.request, 0).await?.member_id;
    expect!(generated.is_some_and(|id| !id.as_str().is_empty()), true);
    let mut longest = group.consumer(&"m".repeat(32_767));
    let mut fixed = group.consumer("b").with(|it| it.instance_id = Some("b".into()));
    reconcile(&mut [&mut longest, &mut fixed]).await?;
    expect!(new.error().await?, GroupMaxSizeReached);
    expect!(fixed.in_epoch(-2).error().await?, Success);
    expect!(new.with(|it| it.instance_id = Some("b".into())).error().await?, Success);
    Ok(())
}

async fn partition_moves_after_its_revocation(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.consumer("a"), group.consumer("b"));
    expect!(a.heartbeat().await?, (1, 4));
    // Only a heartbeat with all fields repeats an unchanged assignment.
    let partial: [fn(&mut Heartbeat); 3] = [
        |it| it.rebalance_timeout_ms = -1,
        |it| it.subscribed_topic_names = None,
        |it| it.topic_partitions = None,
    ];
    for change in partial {
        let response = a.with(change).send().await?;
        expect!((response.member_epoch.0, response.assignment), (1, None));
    }
    expect!(b.heartbeat().await?, (2, 0));
    let (owner, silent) = (a.clone(), a.with(|it| it.topic_partitions = None));
    expect!(silent.send().await?.assignment.is_some(), true);
    expect!(silent.send().await?.member_epoch.0, 1);
    expect!(a.heartbeat().await?, (1, 2));
    expect!(b.heartbeat().await?, (2, 0));
    let before = a.clone();
    expect!(a.heartbeat().await?, (2, 2));
    expect!(b.heartbeat().await?, (2, 2));
    expect!(group.describe_consumers().await?.group_state, "Stable");

    // After a lost response the previous epoch is accepted, unless it claims revoked partitions.
    expect!(group.consumer("c").heartbeat().await?, (3, 0));
    let repeated = before.with(|it| it.rebalance_timeout_ms = -1).send().await?;
    expect!((repeated.member_epoch.0, repeated.assignment.is_some()), (2, true));
    for fenced in [owner, silent, a.in_epoch(3), b.in_epoch(1)] {
        expect!(fenced.error().await?, FencedMemberEpoch);
    }
    expect!(group.consumer("ghost").in_epoch(-1).error().await?, UnknownMemberId);
    for leaving in ["c", "b"] {
        expect!(group.consumer(leaving).in_epoch(-1).send().await?.member_epoch.0, -1);
    }
    expect!(group.describe_consumers().await?.group_state, "Assigning");
    expect!(a.heartbeat().await?, (5, 4));
    expect!(a.in_epoch(-1).error().await?, Success);
    let empty = group.describe_consumers().await?;
    expect!((empty.group_epoch.0, empty.assignment_epoch.0), (6, 6));
    // A member without a subscription also starts an epoch.
    let mut idle = group.consumer("d").with(|it| it.subscribed_topic_names = Some(Vec::new()));
    expect!(idle.heartbeat().await?, (7, 0));
    Ok(())
}

async fn commits_and_fetches_check_the_epoch(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.consumer("a"), group.consumer("b"));
    reconcile(&mut [&mut a, &mut b]).await?;
    let (kept, moved) = (a.orders()[0], b.orders()[0]);
    expect!(a.commit(kept, 9).await?, Success);
    expect!(a.commit(kept, 8).await?, UnsupportedVersion);
    expect!(a.in_epoch(3).commit(kept, 9).await?, StaleMemberEpoch);
    expect!(group.consumer("").in_epoch(-1).commit(kept, 9).await?, UnknownMemberId);
    // An earlier epoch is valid for a partition that the member has held since (KIP-1251).
    expect!(a.in_epoch(1).commit(kept, 9).await?, Success);
    expect!(a.in_epoch(1).commit(moved, 9).await?, StaleMemberEpoch);
    expect!(b.in_epoch(1).commit(moved, 9).await?, StaleMemberEpoch);
    for (member, epoch, code) in [
        (None, -1, Success),
        (None, 0, UnknownMemberId),
        (Some("a"), 2, Success),
        (Some("a"), 1, StaleMemberEpoch),
        (Some("ghost"), 2, UnknownMemberId),
    ] {
        expect!(fetch_error(&group, member, epoch).await?, code);
    }
    group.client.restart().await?;
    expect!(a.in_epoch(1).commit(kept, 9).await?, Success);
    for member in [&a, &b] {
        expect!(member.in_epoch(-1).error().await?, Success);
    }
    expect!(group.consumer("").in_epoch(-1).commit(kept, 9).await?, Success);
    expect!(group.consumer("").in_epoch(0).commit(kept, 9).await?, UnknownMemberId);
    Ok(())
}

async fn fetch_error(group: &Group, member: Option<&str>, epoch: i32) -> Result<ErrorCode> {
    let groups = vec![OffsetFetchRequestGroup {
        group_id: group.id.into(),
        member_id: member.map(Into::into),
        member_epoch: MemberEpoch(epoch),
        topics: None,
    }];
    let request = OffsetFetchRequest { groups, ..Default::default() };
    Ok(group.client.call(&request, 9).await?.groups[0].error_code)
}

async fn slow_and_silent_members_are_removed(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.consumer("a"), group.consumer("b"));
    a.heartbeat().await?;
    b.heartbeat().await?;
    // It is told to revoke, but keeps its partitions beyond its rebalance timeout.
    let a = a.with(|it| it.rebalance_timeout_ms = -1);
    expect!(a.error().await?, Success);
    sleep_ms(3_500).await;
    expect!(a.error().await?, Success);
    sleep_ms(800).await;
    expect!(a.error().await?, UnknownMemberId);
    expect!(b.heartbeat().await?, (3, 4));
    sleep_ms(9_500).await;
    expect!(b.heartbeat().await?, (3, 4));
    sleep_ms(9_500).await;
    expect!(group.describe_consumers().await?.members.len(), 1);
    sleep_ms(800).await;
    expect!(group.describe_consumers().await?.members.len(), 0);
    Ok(())
}

async fn static_member_leaves_and_returns(group: Group) -> Result<()> {
    let process = |id: &str| group.consumer(id).with(|it| it.instance_id = Some("a".into()));
    let (mut first, mut other) = (process("first"), group.consumer("other"));
    reconcile(&mut [&mut first, &mut other]).await?;
    expect!(process("second").error().await?, UnreleasedInstanceId);
    expect!(other.with(|it| it.instance_id = Some("a".into())).error().await?, FencedInstanceId);
    expect!(other.with(|it| it.instance_id = Some("b".into())).error().await?, UnknownMemberId);
    // The same process may join again without leaving.
    expect!(process("first").heartbeat().await?, (2, 2));
    for (leaving, joining) in [("first", "first"), ("first", "second")] {
        expect!(process(leaving).in_epoch(-2).send().await?.member_epoch.0, -2);
        expect!(other.heartbeat().await?, (2, 2));
        let mut next = process(joining);
        expect!(next.heartbeat().await?, (2, 2));
        expect!(next.orders(), first.orders());
    }
    expect!(first.error().await?, FencedInstanceId);
    expect!(first.commit(0, 9).await?, FencedInstanceId);
    expect!(group.describe_consumers().await?.members.len(), 2);
    // A successor with another subscription gets a target without its predecessor.
    expect!(process("second").in_epoch(-2).error().await?, Success);
    let mut third = process("third").with(|it| it.subscribed_topic_names = Some(Vec::new()));
    expect!(third.heartbeat().await?, (3, 0));
    expect!(other.heartbeat().await?, (3, 4));
    expect!(group.remove("", Some("a")).await?, Success);
    expect!(third.error().await?, UnknownMemberId);
    Ok(())
}

async fn subscriptions_change(group: Group) -> Result<()> {
    let mut a = group.consumer("a").with(|it| {
        (it.subscribed_topic_names, it.subscribed_topic_regex) = (None, Some("ref.*".to_owned()));
    });
    expect!(a.heartbeat().await?, (1, 2));
    // A new topic that matches is found within ten seconds.
    group.client.create_topic("referrals", &on_one_node(3), &[]).await?;
    sleep_ms(5_000).await;
    expect!(a.heartbeat().await?, (1, 2));
    sleep_ms(5_000).await;
    expect!(a.heartbeat().await?, (2, 5));
    a.request.subscribed_topic_regex = Some(String::new());
    a.request.subscribed_topic_names = Some(vec![ORDERS.into(), "later".into()]);
    expect!(a.heartbeat().await?, (2, 0));
    expect!(a.heartbeat().await?, (3, 4));
    expect!(group.describe_consumers().await?.members[0].subscribed_topic_regex, None::<String>);
    // Only a subscribed topic starts an epoch.
    group.client.create_topic("refills", &on_one_node(1), &[]).await?;
    expect!(a.heartbeat().await?, (3, 4));
    group.client.create_topic("later", &on_one_node(1), &[]).await?;
    expect!(a.heartbeat().await?, (4, 5));
    // A pattern that no member used in between is resolved again.
    a.request.subscribed_topic_regex = Some("ref.*".to_owned());
    expect!(a.heartbeat().await?, (5, 11));

    // An unsubscription takes effect also while another revocation is pending.
    group.consumer("b").heartbeat().await?;
    expect!(a.clone().heartbeat().await?.0, 5);
    a.request.subscribed_topic_regex = Some(String::new());
    a.request.subscribed_topic_names = Some(vec!["later".into()]);
    expect!(a.heartbeat().await?, (5, 1));
    Ok(())
}

async fn members_vote_for_the_assignor(group: Group) -> Result<()> {
    let voting = |id: &str, assignor: &str| {
        group.consumer(id).with(|it| it.server_assignor = Some(assignor.to_owned()))
    };
    let (mut a, mut b) = (voting("a", "range"), voting("b", "range"));
    let mut c = voting("c", "uniform").with(|it| it.instance_id = Some("c".into()));
    reconcile(&mut [&mut a, &mut b, &mut c]).await?;
    // Static members come first, and the first members take the remainder.
    expect!([c.orders(), a.orders(), b.orders()], [vec![0, 1], vec![2], vec![3]]);
    // A vote starts an epoch only if it changes the result.
    c.request.server_assignor = Some("range".to_owned());
    expect!(c.heartbeat().await?.0, 3);
    for (member, epoch) in [(&mut a, 3), (&mut b, 4)] {
        member.request.server_assignor = Some("uniform".to_owned());
        expect!(member.heartbeat().await?.0, epoch);
    }
    b.request.server_assignor = Some("range".to_owned());
    b.request.subscribed_topic_names = Some(vec![REFUNDS.into()]);
    reconcile(&mut [&mut b, &mut a, &mut c]).await?;
    expect!([c.orders(), a.orders(), b.orders()], [vec![0, 1], vec![2, 3], vec![]]);
    Ok(())
}

/// With random subscriptions, each partition has one owner, and none could move to a member that has
/// two fewer. A change that leaves the assignment even moves nothing.
async fn assignments_are_even_and_sticky(group: Group) -> Result<()> {
    let mut topics = BTreeMap::new();
    for name in ["x", "y", "z"] {
        let size = task_rng().gen_range(1..9);
        topics
            .insert(name, (group.client.create_topic(name, &on_one_node(size), &[]).await?, size));
    }
    let mut members = ["a", "b", "c"].map(|id| group.consumer(id));
    for _ in 0..12 {
        for member in &mut members {
            let names = topics.keys().filter(|_| task_rng().gen_bool(0.7));
            member.request.subscribed_topic_names = Some(names.map(|it| (*it).into()).collect());
        }
        reconcile(&mut members.each_mut()).await?;
        let load = |member: &Consumer| member.owned().values().map(Vec::len).sum::<usize>();
        for (name, (id, size)) in &topics {
            let subscribes = |member: &&Consumer| {
                member
                    .request
                    .subscribed_topic_names
                    .iter()
                    .flatten()
                    .any(|it| it.as_str() == *name)
            };
            let subscribers: Vec<_> = members.iter().filter(subscribes).collect();
            let Some(lightest) = subscribers.iter().map(|it| load(it)).min() else { continue };
            let owners = subscribers.iter().filter(|it| it.owned().contains_key(id));
            let owned: Vec<_> = owners.clone().flat_map(|it| it.owned()[id].clone()).collect();
            expect!((owned.len(), BTreeSet::from_iter(&owned).len()), (*size, *size));
            expect!(owners.map(|it| load(it)).max() <= Some(lightest + 1), true);
        }
        let before = members.each_ref().map(Consumer::owned);
        members[0].request.subscribed_topic_names.get_or_insert_default().push("missing".into());
        reconcile(&mut members.each_mut()).await?;
        expect!(members.each_ref().map(Consumer::owned), before);
    }
    Ok(())
}

/// KIP-1263.
async fn assignment_interval_delays_the_target(group: Group) -> Result<()> {
    let change = ConfigChange::set("consumer.assignment.interval.ms", "3000");
    let resource = ResourceId::new(ResourceKind::Group, group.id);
    let admin = Admin::new(group.client.world.client().await?);
    admin.alter_resource_configs(&resource, &[change], false).await?;
    sleep_ms(200).await;
    let (mut a, mut b) = (group.consumer("a"), group.consumer("b"));
    expect!(a.heartbeat().await?, (1, 4));
    expect!(b.heartbeat().await?, (1, 0));
    sleep_ms(2_500).await;
    expect!(a.heartbeat().await?, (1, 4));
    sleep_ms(700).await;
    expect!(a.heartbeat().await?, (1, 2));
    // A member does not keep a target that it has unsubscribed from.
    a.request.subscribed_topic_names = Some(vec![REFUNDS.into()]);
    expect!(a.heartbeat().await?, (1, 0));
    expect!(a.heartbeat().await?, (3, 2));
    // The first member of an empty group does not wait.
    for member in [a, b] {
        expect!(member.in_epoch(-1).error().await?, Success);
    }
    expect!(group.consumer("c").heartbeat().await?, (6, 4));
    Ok(())
}

async fn group_survives_a_restart(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.consumer("a"), group.consumer("b"));
    a.heartbeat().await?;
    b.heartbeat().await?;
    expect!(a.clone().heartbeat().await?, (1, 2));
    let before = group.describe_consumers().await?;
    group.client.restart().await?;
    expect!(group.describe_consumers().await?, before);
    expect!(b.heartbeat().await?, (2, 0));
    // The timeout of the pending revocation starts again.
    sleep_ms(4_300).await;
    expect!(a.error().await?, UnknownMemberId);
    expect!(b.heartbeat().await?, (3, 4));
    Ok(())
}
