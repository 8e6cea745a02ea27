//! The online migration of a group between the classic and the consumer protocol (KIP-848).

use anyhow::Result;
use protocol::{
    ErrorCode::{
        FencedInstanceId, GroupIdNotFound, GroupMaxSizeReached, IllegalGeneration,
        InconsistentGroupProtocol, None as Success, RebalanceInProgress, UnknownMemberId,
    },
    Versioned,
    api::sync_group::SyncGroupRequest,
    consumer_protocol::ConsumerProtocolAssignment,
};

use super::{
    group_clients::{
        Group, Member, ORDERS, REFUNDS, assignment, on_one_node, protocols, rebalance, subscription,
    },
    raw_client::sleep_ms,
};
use crate::world::World;

pub(in crate::scenario) async fn group_migration_conforms(world: World) -> Result<()> {
    let group = Group::start(&world).await?;
    group_is_upgraded_and_downgraded(group.named("both ways")).await?;
    classic_requests_are_checked(group.named("checks")).await?;
    classic_member_is_told_to_rejoin(group.named("rejoins")).await?;
    upgrade_keeps_pending_revocations(group.named("revoking")).await?;
    removed_member_learns_of_its_loss(group.named("removed")).await?;
    unsuitable_group_is_not_upgraded(&group).await?;
    static_member_changes_its_protocol(group.named("static")).await?;
    empty_group_changes_its_type(group.named("empty")).await
}

/// Rejoins with these partitions, and returns the new generation and assignment.
async fn rejoin(member: &mut Member, owned: &[i32]) -> Result<(i32, usize)> {
    member.request.protocols = protocols(&["range"], subscription(&[ORDERS], owned));
    member.join().await?;
    let assigned = member.sync(&[]).await?;
    expect!(assigned.as_ref().err(), None::<&protocol::ErrorCode>);
    Ok((member.generation.0, assigned.unwrap_or_default().len()))
}

async fn group_is_upgraded_and_downgraded(group: Group) -> Result<()> {
    let (mut old, mut new) = (group.member(), group.consumer("new"));
    rebalance(&mut [&mut old]).await?;
    expect!(new.in_epoch(1).error().await?, UnknownMemberId);
    expect!(new.heartbeat().await?, (2, 2));
    expect!(old.commit(ORDERS).await?, Success);
    expect!(old.heartbeat().await?, RebalanceInProgress);
    expect!(old.sync(&[]).await?, Err(RebalanceInProgress));
    expect!(rejoin(&mut old, &[0]).await?, (2, 2));
    sleep_ms(6_000).await;
    expect!(new.heartbeat().await?, (2, 2));
    expect!(old.heartbeat().await?, Success);

    expect!(group.consumer("brief").heartbeat().await?.0, 3);
    expect!(group.consumer("brief").in_epoch(-1).error().await?, Success);
    expect!(group.describe_consumers().await?.members.len(), 2);
    expect!(new.in_epoch(-1).error().await?, Success);
    for _ in 0..2 {
        // The member's generation is behind the group's, and stays valid until it has rejoined.
        expect!(group.state().await?, "PreparingRebalance 1");
        expect!(old.heartbeat().await?, RebalanceInProgress);
        expect!(old.in_generation(5).heartbeat().await?, IllegalGeneration);
        group.client.restart().await?;
    }
    expect!(rebalance(&mut [&mut old]).await?.generation_id.0, 5);
    Ok(())
}

async fn classic_requests_are_checked(group: Group) -> Result<()> {
    let (mut new, mut a) = (group.consumer("new"), group.member());
    new.heartbeat().await?;
    expect!(rejoin(&mut a, &[]).await?, (2, 0));
    let valid = subscription(&[ORDERS], &[]);
    for invalid in [
        a.with(|it| it.protocol_type = "connect".to_owned()),
        a.with(|it| it.protocols.clear()),
        a.with(|it| it.protocols = protocols(&["sticky"], valid.clone())),
        a.with(|it| it.protocols = protocols(&["range"; 101], valid.clone())),
        a.with(|it| it.protocols = protocols(&["range"], "junk".into())),
    ] {
        expect!(invalid.try_join().await?, InconsistentGroupProtocol);
    }
    expect!(
        a.with(|it| it.protocols = protocols(&["range"; 100], valid)).try_join().await?,
        Success
    );
    expect!(
        a.with(|it| it.group_instance_id = Some("x".into())).try_join().await?,
        UnknownMemberId
    );
    expect!(a.in_generation(1).heartbeat().await?, IllegalGeneration);
    expect!(a.in_generation(3).commit(ORDERS).await?, IllegalGeneration);
    let of_consumer = a.in_generation(1).with(|it| it.member_id = "new".into());
    expect!(of_consumer.heartbeat().await?, UnknownMemberId);
    for (protocol_type, protocol_name, code) in [
        ("consumer", "range", Success),
        ("connect", "range", InconsistentGroupProtocol),
        ("consumer", "sticky", InconsistentGroupProtocol),
    ] {
        let request = SyncGroupRequest {
            protocol_type: Some(protocol_type.to_owned()),
            protocol_name: Some(protocol_name.to_owned()),
            ..a.sync_request(&[])
        };
        expect!(group.client.call(&request, 5).await?.error_code, code);
    }
    let mut b = group.member();
    b.version = 3;
    b.join().await?;
    expect!(group.member().try_join().await?, GroupMaxSizeReached);
    expect!(group.remove("ghost", None).await?, UnknownMemberId);
    expect!(group.describe_consumers().await?.group_epoch.0, 3);
    expect!(group.remove(b.id(), None).await?, Success);
    expect!(group.describe_consumers().await?.members.len(), 2);
    b.request.member_id = "".into();
    b.version = 4;
    b.get_id().await
}

async fn classic_member_is_told_to_rejoin(group: Group) -> Result<()> {
    let (mut new, mut old) = (group.consumer("new"), group.member());
    new.heartbeat().await?;
    expect!(rejoin(&mut old, &[]).await?, (2, 0));
    // Only once its partitions are free.
    expect!(new.heartbeat().await?, (1, 2));
    expect!(old.heartbeat().await?, Success);
    expect!(new.heartbeat().await?, (2, 2));
    expect!(old.heartbeat().await?, RebalanceInProgress);
    expect!(rejoin(&mut old, &[]).await?, (2, 2));
    // To revoke: it keeps its generation until it has.
    let owned = old.sync(&[]).await?.unwrap_or_default();
    old.request.protocols = protocols(&["range"], subscription(&[REFUNDS, "later"], &owned));
    expect!(old.join().await?.generation_id.0, 2);
    expect!(old.sync(&[]).await?, Ok(Vec::new()));
    expect!(old.heartbeat().await?, RebalanceInProgress);
    old.request.protocols = protocols(&["range"], subscription(&[REFUNDS, "later"], &[]));
    expect!(old.join().await?.generation_id.0, 3);
    expect!(old.sync(&[]).await?, Ok(vec![0, 1]));
    // For a new topic of its subscription. It is removed if it does not rejoin in time.
    for (topic, code) in [("unrelated", Success), ("later", RebalanceInProgress)] {
        group.client.create_topic(topic, &on_one_node(1), &[]).await?;
        expect!(old.heartbeat().await?, code);
    }
    sleep_ms(3_500).await;
    expect!(old.heartbeat().await?, RebalanceInProgress);
    sleep_ms(800).await;
    expect!(old.heartbeat().await?, UnknownMemberId);
    Ok(())
}

async fn upgrade_keeps_pending_revocations(group: Group) -> Result<()> {
    let owning = |owned: &[i32]| protocols(&["range"], subscription(&[ORDERS], owned));
    let (mut a, mut b) =
        (group.member().with(|it| it.protocols = owning(&[0, 2, 3])), group.member());
    rebalance(&mut [&mut a, &mut b]).await?;
    // The upgrade interrupts a rebalance.
    b.request.protocols = owning(&[1]);
    let joining = b.start_join().await?;
    let mut new = group.consumer("new");
    expect!(new.heartbeat().await?, (2, 0));
    expect!(joining.response().await?.error_code, RebalanceInProgress);
    expect!(rejoin(&mut a, &[0, 2, 3]).await?, (1, 1));
    expect!(new.heartbeat().await?, (2, 0));
    expect!(rejoin(&mut a, &[0]).await?.0, 2);
    expect!(new.heartbeat().await?, (2, 2));
    Ok(())
}

async fn removed_member_learns_of_its_loss(group: Group) -> Result<()> {
    let mut old = group.member();
    group.consumer("new").heartbeat().await?;
    rejoin(&mut old, &[]).await?;
    expect!(group.remove(old.id(), None).await?, Success);
    old.request.protocols = protocols(&["range"], subscription(&[ORDERS], &[0]));
    expect!(old.try_join().await?, UnknownMemberId);
    // A client that goes on claiming the partition can still join as a new member.
    expect!(old.with(|it| it.member_id = "".into()).try_join().await?, Success);
    Ok(())
}

async fn unsuitable_group_is_not_upgraded(group: &Group) -> Result<()> {
    let connect = group.named("connect");
    rebalance(&mut [&mut connect.member().with(|it| it.protocol_type = "connect".to_owned())])
        .await?;
    expect!(connect.consumer("new").error().await?, GroupIdNotFound);

    let with_user_data = |data: &'static str| {
        let user_data = Some(data.into());
        ConsumerProtocolAssignment { user_data, ..Default::default() }.to_bytes(3)
    };
    for (name, shares, code) in [
        ("custom", [assignment(&[0]), with_user_data("custom")], GroupIdNotFound),
        ("two owners", [assignment(&[0]), assignment(&[0])], GroupIdNotFound),
        ("no user data", [assignment(&[0]), with_user_data("")], Success),
    ] {
        let group = group.named(name);
        let (mut a, mut b) = (group.member(), group.member());
        let leading = a.start_join().await?;
        b.join().await?;
        a.finish_join(leading).await?;
        let mut sync = a.sync_request(&[a.id(), b.id()]);
        sync.assignments.iter_mut().zip(shares).for_each(|(it, share)| it.assignment = share);
        expect!(group.client.call(&sync, 5).await?.error_code, Success);
        expect!(group.consumer("new").error().await?, code);
    }
    Ok(())
}

async fn static_member_changes_its_protocol(group: Group) -> Result<()> {
    let mut old = group.static_member("a");
    rebalance(&mut [&mut old]).await?;
    let mut new = group.consumer("new").with(|it| it.instance_id = Some("a".into()));
    expect!(new.heartbeat().await?.1, 4);
    expect!(old.heartbeat().await?, FencedInstanceId);
    expect!(old.commit(ORDERS).await?, FencedInstanceId);
    // A classic process replaces a classic member, and the group keeps its type.
    for _ in 0..2 {
        group.static_member("b").join().await?;
        expect!(group.describe_consumers().await?.members.len(), 2);
    }
    // It also replaces the last member of the consumer protocol, which downgrades the group.
    group.static_member("a").join().await?;
    expect!(group.state().await?, "PreparingRebalance 2");
    Ok(())
}

/// Epochs and generations continue, so that no number is used twice.
async fn empty_group_changes_its_type(group: Group) -> Result<()> {
    let (mut old, mut new) = (group.member(), group.consumer("new"));
    rebalance(&mut [&mut old]).await?;
    expect!(group.remove(old.id(), None).await?, Success);
    expect!(new.in_epoch(1).error().await?, UnknownMemberId);
    expect!(new.heartbeat().await?, (3, 4));
    expect!(new.in_epoch(-1).error().await?, Success);
    expect!(old.try_join().await?, UnknownMemberId);
    expect!(group.describe_consumers().await?.group_state, "Empty");
    expect!(rebalance(&mut [&mut group.member()]).await?.generation_id.0, 5);
    group.client.restart().await?;
    expect!(group.state().await?, "Stable 1");
    Ok(())
}
