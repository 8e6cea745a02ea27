//! The classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.

use anyhow::Result;
use bytes::Bytes;
use protocol::{
    ErrorCode::{
        FencedInstanceId, GroupMaxSizeReached, IllegalGeneration, InconsistentGroupProtocol,
        InvalidGroupId, InvalidSessionTimeout, MemberIdRequired, None as Success,
        RebalanceInProgress, UnknownMemberId, UnknownServerError,
    },
    api::{leave_group::LeaveGroupRequest, sync_group::SyncGroupRequest},
};
use tokio::time::Instant;

use super::{
    group_clients::{Group, Member, ORDERS, REFUNDS, protocols, rebalance, subscription},
    raw_client::{seconds_near, sleep_ms},
};
use crate::world::World;

pub(in crate::scenario) async fn classic_groups_conform(world: World) -> Result<()> {
    let group = Group::start(&world).await?;
    invalid_joins_are_refused(group.named("invalid")).await?;
    first_rebalance_waits_for_more_members(group.named("initial")).await?;
    members_vote_for_the_protocol(group.named("votes")).await?;
    only_a_change_or_the_leader_starts_a_rebalance(group.named("rejoins")).await?;
    sync_is_checked_and_waits_for_the_leader(group.named("syncs")).await?;
    group_has_a_maximum_size(group.named("full")).await?;
    silent_members_are_removed(group.named("timeouts")).await?;
    pending_member_delays_a_rebalance_briefly(group.named("pending")).await?;
    members_leave(group.named("leaving")).await?;
    static_member_is_replaced_without_a_rebalance(group.named("static")).await?;
    changed_static_member_starts_a_rebalance(group.named("changed")).await?;
    absent_static_member_stays(group.named("absent")).await?;
    group_survives_a_restart(group.named("loaded")).await
}

async fn invalid_joins_are_refused(group: Group) -> Result<()> {
    let (new, nameless) = (group.member(), group.named(""));
    expect!(nameless.member().try_join().await?, InvalidGroupId);
    expect!(nameless.member().heartbeat().await?, InvalidGroupId);
    expect!(new.with(|it| it.member_id = "ghost".into()).try_join().await?, UnknownMemberId);
    expect!(group.state().await?, "Dead 0");
    let (invalid, valid) = (InvalidSessionTimeout, MemberIdRequired);
    for (ms, code) in [(999, invalid), (1_000, valid), (600_000, valid), (600_001, invalid)] {
        expect!(new.with(|it| it.session_timeout_ms = ms).try_join().await?, code);
    }
    expect!(new.with(|it| it.member_id = "ghost".into()).try_join().await?, UnknownMemberId);
    expect!(new.with(|it| it.protocol_type.clear()).try_join().await?, InconsistentGroupProtocol);
    for (count, bytes, code) in [
        (0, 0, InconsistentGroupProtocol),
        (100, 0, valid),
        (101, 0, InconsistentGroupProtocol),
        (1, 4 << 20, valid),
        (1, (4 << 20) + 1, UnknownServerError),
    ] {
        let offered = protocols(&vec!["range"; count], vec![0; bytes].into());
        expect!(new.with(|it| it.protocols = offered).try_join().await?, code);
    }
    expect!(group.state().await?, "Empty 0");
    Ok(())
}

/// Each new member extends the initial delay, up to the rebalance timeout (KIP-134).
async fn first_rebalance_waits_for_more_members(group: Group) -> Result<()> {
    for (name, rebalance_timeout_ms, seconds) in
        [("a", 4_000, 1.9), ("b", 1_400, 1.4), ("c", 0, 1.0)]
    {
        let member = group.named(name).member();
        let mut a = member.with(|it| it.rebalance_timeout_ms = rebalance_timeout_ms);
        // Before version 4 a member needs no id to join.
        let mut b = a.clone();
        (a.version, b.version) = (4, 3);
        let start = Instant::now();
        let first = a.start_join().await?;
        sleep_ms(700).await;
        let second = b.start_join().await?;
        expect!(a.finish_join(first).await?.members.len(), 2);
        expect!(seconds_near(start, seconds), seconds);
        expect!(b.finish_join(second).await?.leader.as_str(), a.id());
    }
    // Version 0 has no rebalance timeout, and uses the session timeout.
    let mut old = group.member().with(|it| it.session_timeout_ms = 3_000);
    old.version = 0;
    rebalance(&mut [&mut old]).await?;
    let (start, mut new) = (Instant::now(), group.member().with(|it| it.rebalance_timeout_ms = 0));
    let joining = new.start_join().await?;
    sleep_ms(1_500).await;
    expect!(old.heartbeat().await?, RebalanceInProgress);
    expect!(new.finish_join(joining).await?.members.len(), 1);
    expect!(seconds_near(start, 3.0), 3.0);
    Ok(())
}

async fn members_vote_for_the_protocol(group: Group) -> Result<()> {
    let offering = |names: &[&str]| {
        let metadata = |name: &&str| protocols(&[name], Bytes::from((*name).to_owned()));
        group.member().with(|it| it.protocols = names.iter().flat_map(metadata).collect())
    };
    let (mut a, mut b) = (offering(&["rare", "x", "y"]), offering(&["rare", "y", "x"]));
    let mut c = offering(&["y", "x"]);
    let response = rebalance(&mut [&mut a, &mut b, &mut c]).await?;
    expect!(response.protocol_name.as_deref(), Some("y"));
    expect!(response.members.iter().all(|member| member.metadata == "y"), true);
    let rare = offering(&["rare"]).request.protocols;
    expect!(b.with(|it| it.protocols = rare).try_join().await?, InconsistentGroupProtocol);
    let other_type = b.with(|it| it.protocol_type = "connect".to_owned());
    expect!(other_type.try_join().await?, InconsistentGroupProtocol);
    Ok(())
}

async fn only_a_change_or_the_leader_starts_a_rebalance(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.member(), group.member());
    expect!(rebalance(&mut [&mut a, &mut b]).await?.generation_id.0, 1);
    expect!(b.join().await?.generation_id.0, 1);
    expect!(a.heartbeat().await?, Success);
    for generation in [0, 2] {
        expect!(a.in_generation(generation).heartbeat().await?, IllegalGeneration);
        expect!(a.in_generation(generation).commit(ORDERS).await?, IllegalGeneration);
    }
    expect!(rebalance(&mut [&mut a, &mut b]).await?.generation_id.0, 2);

    for (topic, generation) in [(REFUNDS, 3), (ORDERS, 4)] {
        b.request.protocols = protocols(&["range"], subscription(&[topic], &[]));
        let superseded = b.start_join().await?;
        let joining = b.start_join().await?;
        expect!(superseded.response().await?.error_code, RebalanceInProgress);
        expect!(a.heartbeat().await?, RebalanceInProgress);
        expect!(a.sync(&[]).await?, Err(RebalanceInProgress));
        // A member commits before it gives up its partitions.
        expect!(a.commit(ORDERS).await?, Success);
        expect!(a.join().await?.generation_id.0, generation);
        b.finish_join(joining).await?;
        expect!(group.state().await?, "CompletingRebalance 2");
        expect!(a.commit(ORDERS).await?, RebalanceInProgress);
        expect!(a.heartbeat().await?, Success);
        // A lost response is repeated.
        expect!(a.join().await?.generation_id.0, generation);
    }
    Ok(())
}

async fn sync_is_checked_and_waits_for_the_leader(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.member(), group.member());
    expect!(a.sync(&[]).await?, Err(UnknownMemberId));
    for ends_with_assignment in [false, true] {
        let leading = a.start_join().await?;
        b.join().await?;
        a.finish_join(leading).await?;
        expect!(b.in_generation(0).sync(&[]).await?, Err(IllegalGeneration));
        // Only the leader's assignment counts.
        let waiting = b.start_sync(&[b.id()]).await;
        expect!(waiting.is_waiting(), true);
        if ends_with_assignment {
            expect!(a.sync(&[a.id(), b.id()]).await?, Ok(vec![0]));
            expect!(waiting.response().await?.error_code, Success);
        } else {
            a.request.protocols = protocols(&["range", "sticky"], subscription(&[ORDERS], &[]));
            a.start_join().await?;
            expect!(waiting.response().await?.error_code, RebalanceInProgress);
        }
    }
    // KIP-559.
    for (protocol_type, protocol_name, code) in [
        ("consumer", "range", Success),
        ("connect", "range", InconsistentGroupProtocol),
        ("consumer", "sticky", InconsistentGroupProtocol),
    ] {
        let request = SyncGroupRequest {
            protocol_type: Some(protocol_type.to_owned()),
            protocol_name: Some(protocol_name.to_owned()),
            ..b.sync_request(&[])
        };
        expect!(group.client.call(&request, 5).await?.error_code, code);
    }
    expect!(a.sync(&[b.id(), a.id()]).await?, Ok(vec![0]));
    Ok(())
}

async fn group_has_a_maximum_size(group: Group) -> Result<()> {
    let [mut a, mut b, mut c, mut d] = [(); 4].map(|()| group.member());
    rebalance(&mut [&mut a, &mut b, &mut c]).await?;
    expect!(d.try_join().await?, GroupMaxSizeReached);
    // During a rebalance, the first members to join get the places.
    let _superseded = (a.start_join().await?, b.start_join().await?);
    let newcomer = d.start_join().await?;
    let repeated = a.start_join().await?;
    expect!(c.try_join().await?, GroupMaxSizeReached);
    expect!(a.finish_join(repeated).await?.members.len(), 3);
    d.finish_join(newcomer).await?;
    expect!(c.heartbeat().await?, UnknownMemberId);
    Ok(())
}

async fn silent_members_are_removed(group: Group) -> Result<()> {
    let short_session = group.member().with(|it| it.session_timeout_ms = 2_000);
    let (mut a, mut b) = (group.member(), short_session.clone());
    rebalance(&mut [&mut a, &mut b]).await?;
    // Heartbeats and commits both renew the session.
    sleep_ms(1_200).await;
    expect!(b.heartbeat().await?, Success);
    sleep_ms(1_500).await;
    expect!(b.commit(ORDERS).await?, Success);
    sleep_ms(1_700).await;
    expect!(group.state().await?, "Stable 2");
    sleep_ms(600).await;
    expect!(group.state().await?, "PreparingRebalance 1");

    // A member that waits in JoinGroup outlives its session, and one that never rejoins is removed.
    let mut c = short_session.clone();
    rebalance(&mut [&mut c, &mut a]).await?;
    c.request.protocols = protocols(&["range"], subscription(&[REFUNDS], &[]));
    let start = Instant::now();
    expect!(c.join().await?.leader.as_str(), c.id());
    expect!(seconds_near(start, 4.0), 4.0);
    expect!(a.heartbeat().await?, UnknownMemberId);

    // A member that never sends SyncGroup is removed after the rebalance timeout.
    let (mut d, mut e) = (group.member(), group.member());
    let joins = (d.start_join().await?, e.start_join().await?);
    expect!(group.remove(c.id(), None).await?, Success);
    let leader = d.finish_join(joins.0).await?.leader;
    e.finish_join(joins.1).await?;
    let (leader, idle) = if leader.as_str() == d.id() { (d, e) } else { (e, d) };
    expect!(leader.sync(&[leader.id(), idle.id()]).await?, Ok(vec![0]));
    sleep_ms(3_500).await;
    expect!(idle.heartbeat().await?, Success);
    sleep_ms(800).await;
    expect!(group.state().await?, "PreparingRebalance 1");
    sleep_ms(4_200).await;
    expect!(group.state().await?, "Empty 0");
    Ok(())
}

async fn pending_member_delays_a_rebalance_briefly(group: Group) -> Result<()> {
    let mut a = group.member().with(|it| it.rebalance_timeout_ms = 8_000);
    rebalance(&mut [&mut a]).await?;
    for (session_timeout_ms, seconds) in [(2_000, 2.0), (5_000, 3.0)] {
        let mut pending = group.member().with(|it| it.session_timeout_ms = session_timeout_ms);
        pending.get_id().await?;
        let start = Instant::now();
        let as_static = pending.with(|it| it.group_instance_id = Some("other".into()));
        expect!(as_static.try_join().await?, UnknownMemberId);
        rebalance(&mut [&mut a]).await?;
        expect!(seconds_near(start, seconds), seconds);
        sleep_ms(2_300).await;
        expect!(pending.try_join().await?, UnknownMemberId);
    }
    // Its id stays valid for its session, and it may leave.
    let mut late = group.member();
    late.get_id().await?;
    sleep_ms(4_500).await;
    expect!(group.state().await?, "Stable 1");
    expect!(group.remove(late.id(), None).await?, Success);
    expect!(late.try_join().await?, UnknownMemberId);
    Ok(())
}

async fn members_leave(group: Group) -> Result<()> {
    expect!(group.remove("ghost", None).await?, UnknownMemberId);
    let (mut a, mut b, mut c) = (group.member(), group.member(), group.static_member("c"));
    rebalance(&mut [&mut a, &mut b, &mut c]).await?;
    for (member, instance, code) in [
        ("ghost", None, UnknownMemberId),
        ("", None, UnknownMemberId),
        ("", Some("ghost"), UnknownMemberId),
        (b.id(), Some("c"), FencedInstanceId),
    ] {
        expect!(group.remove(member, instance).await?, code);
    }
    expect!(group.state().await?, "Stable 3");
    expect!(group.remove("", Some("c")).await?, Success);
    expect!(rebalance(&mut [&mut b, &mut a]).await?.leader.as_str(), a.id());
    // Before version 3 a request names one member, and its error is that of the response.
    let leave = |member: &Member| LeaveGroupRequest {
        group_id: group.id.into(),
        member_id: member.id().into(),
        ..Default::default()
    };
    expect!(group.client.call(&leave(&a), 2).await?.error_code, Success);
    expect!(group.client.call(&leave(&a), 2).await?.error_code, UnknownMemberId);
    expect!(group.client.call(&leave(&b), 3).await?.error_code, Success);
    expect!(group.state().await?, "PreparingRebalance 1");
    expect!(group.remove(b.id(), None).await?, Success);
    expect!(group.state().await?, "Empty 0");
    let mut pending = group.member();
    pending.get_id().await?;
    expect!(group.remove(pending.id(), None).await?, Success);
    expect!(group.state().await?, "Empty 0");
    Ok(())
}

/// KIP-345, and KIP-814 for the leader.
async fn static_member_is_replaced_without_a_rebalance(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.static_member("a"), group.static_member("b"));
    rebalance(&mut [&mut a, &mut b]).await?;
    for (instance, version) in [("b", 9), ("b", 8), ("a", 9), ("a", 8)] {
        let (leader, is_leader) = (a.id().to_owned(), instance == "a");
        let old = if is_leader { &mut a } else { &mut b };
        let mut new = group.static_member(instance);
        new.version = version;
        let response = new.join().await?;
        let stays_leader = is_leader && version >= 9;
        expect!(response.generation_id.0, 1);
        expect!(response.skip_assignment, stays_leader);
        expect!(response.members.len(), if stays_leader { 2 } else { 0 });
        expect!(response.leader.as_str(), if stays_leader { new.id() } else { &leader });
        expect!(new.sync(&[]).await?, Ok(vec![i32::from(!is_leader)]));
        expect!(old.heartbeat().await?, FencedInstanceId);
        expect!(old.try_join().await?, FencedInstanceId);
        expect!(old.commit(ORDERS).await?, FencedInstanceId);
        *old = new;
    }
    let unknown = a.with(|it| it.group_instance_id = Some("ghost".into()));
    expect!(unknown.heartbeat().await?, UnknownMemberId);
    expect!(group.state().await?, "Stable 2");
    Ok(())
}

async fn changed_static_member_starts_a_rebalance(group: Group) -> Result<()> {
    let offering = |names: &[&str], topic: &str, owned: &[i32]| {
        let offered = protocols(names, subscription(&[topic], owned));
        group.static_member("a").with(|it| it.protocols = offered)
    };
    rebalance(&mut [&mut offering(&["range", "sticky"], ORDERS, &[])]).await?;
    for (mut next, generation) in [
        (offering(&["range", "sticky"], ORDERS, &[0]), 1),
        (offering(&["sticky", "range"], ORDERS, &[]), 2),
        (offering(&["sticky"], REFUNDS, &[0, 1]), 3),
        // The last process has yet to give up partition 1.
        (offering(&["sticky"], REFUNDS, &[]), 4),
        (offering(&["sticky"], REFUNDS, &[]), 4),
    ] {
        expect!(rebalance(&mut [&mut next]).await?.generation_id.0, generation);
    }
    // The coordinator does not interpret the metadata of other protocol types.
    let connect = |topic| {
        offering(&["range"], topic, &[0, 1]).with(|it| {
            (it.group_id, it.protocol_type) = ("connect".into(), "connect".to_owned());
        })
    };
    for topic in [ORDERS, REFUNDS] {
        expect!(rebalance(&mut [&mut connect(topic)]).await?.generation_id.0, 1);
    }
    Ok(())
}

async fn absent_static_member_stays(group: Group) -> Result<()> {
    let (mut a, mut b) = (group.static_member("a"), group.member());
    rebalance(&mut [&mut a]).await?;
    let response = b.join().await?;
    expect!((response.leader.as_str(), response.members.len()), (b.id(), 2));
    // Without a member to lead, the rebalance goes on until the static member's session ends.
    expect!(group.remove(b.id(), None).await?, Success);
    sleep_ms(6_000).await;
    expect!(group.state().await?, "PreparingRebalance 1");
    sleep_ms(4_500).await;
    expect!(group.state().await?, "Empty 0");
    Ok(())
}

async fn group_survives_a_restart(group: Group) -> Result<()> {
    rebalance(&mut [&mut group.member(), &mut group.static_member("b")]).await?;
    let mut b = group.static_member("b");
    b.join().await?;
    group.client.restart().await?;
    sleep_ms(6_000).await;
    expect!(b.heartbeat().await?, Success);
    expect!(b.sync(&[]).await?, Ok(vec![1]));
    expect!(group.named("leaving").state().await?, "Empty 0");
    sleep_ms(4_500).await;
    expect!(group.state().await?, "PreparingRebalance 1");
    expect!(rebalance(&mut [&mut b]).await?.generation_id.0, 2);
    Ok(())
}
