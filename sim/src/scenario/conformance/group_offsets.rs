//! Committed offsets: their validation, deletion and expiry, also inside transactions.

use anyhow::Result;
use client::Admin;
use protocol::{
    ErrorCode::{
        self, GroupIdNotFound, GroupSubscribedToTopic, IllegalGeneration, NonEmptyGroup,
        None as Success, OffsetMetadataTooLarge, StaleMemberEpoch, UnknownMemberId,
    },
    Offset, PartitionIndex,
    api::{
        delete_groups::DeleteGroupsRequest,
        offset_commit::OffsetCommitRequest,
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
};

use super::{
    group_clients::{Group, ORDERS, REFUNDS, on_one_node, rebalance},
    raw_client::sleep_ms,
    transaction_coordinator::Producer,
};
use crate::world::World;

pub(in crate::scenario) async fn group_offsets_conform(world: World) -> Result<()> {
    let group = Group::start(&world).await?;
    commits_are_checked(group.named("checks")).await?;
    offsets_and_groups_are_deleted(group.named("deleted")).await?;
    transactional_commits_are_checked(group.named("fenced")).await?;
    last_commit_in_the_log_wins(group.named("ordered")).await?;
    offsets_of_a_deleted_topic_are_removed(group.named("topics")).await
}

/// The group's offsets, as in `orders=7 refunds=8`.
async fn offsets(group: &Group) -> Result<String> {
    let groups = vec![OffsetFetchRequestGroup { group_id: group.id.into(), ..Default::default() }];
    let request = OffsetFetchRequest { groups, ..Default::default() };
    let mut offsets = Vec::new();
    for topic in group.client.call(&request, 8).await?.groups.remove(0).topics {
        let own = topic.partitions.iter().map(|it| it.committed_offset);
        offsets.extend(own.map(|offset| format!("{}={offset}", topic.name)));
    }
    offsets.sort();
    Ok(offsets.join(" "))
}

async fn commit(group: &Group, topic: &str) -> Result<ErrorCode> {
    group.commit(&group.commit_request(topic, 0), 8).await
}

fn transactional(group: &Group, by: &Producer, topic: &str, offset: i64) -> TxnOffsetCommitRequest {
    let partitions = vec![TxnOffsetCommitRequestPartition {
        partition_index: PartitionIndex(0),
        committed_offset: Offset(offset),
        ..Default::default()
    }];
    let topic =
        TxnOffsetCommitRequestTopic { name: topic.into(), partitions, ..Default::default() };
    TxnOffsetCommitRequest {
        transactional_id: by.name.into(),
        group_id: group.id.into(),
        producer_id: by.id,
        producer_epoch: by.epoch,
        topics: vec![topic],
        ..Default::default()
    }
}

async fn send(group: &Group, request: &TxnOffsetCommitRequest, version: i16) -> Result<ErrorCode> {
    Ok(group.client.call(request, version).await?.topics[0].partitions[0].error_code)
}

async fn delete_offset(group: &Group, topic: &str) -> Result<ErrorCode> {
    let partitions = vec![OffsetDeleteRequestPartition { partition_index: PartitionIndex(0) }];
    let topics = vec![OffsetDeleteRequestTopic { name: topic.into(), partitions }];
    let response =
        group.client.call(&OffsetDeleteRequest { group_id: group.id.into(), topics }, 0).await?;
    Ok(response.topics.first().map_or(response.error_code, |it| it.partitions[0].error_code))
}

async fn delete_group(group: &Group) -> Result<ErrorCode> {
    let request = DeleteGroupsRequest { groups_names: vec![group.id.into()] };
    Ok(group.client.call(&request, 2).await?.results[0].error_code)
}

async fn commits_are_checked(group: Group) -> Result<()> {
    let in_generation_0 =
        OffsetCommitRequest { generation_id_or_member_epoch: 0, ..group.commit_request(ORDERS, 0) };
    expect!(group.commit(&in_generation_0, 8).await?, IllegalGeneration);
    expect!(group.commit(&in_generation_0, 9).await?, GroupIdNotFound);
    // The limit of four counts UTF-16 code units.
    for (metadata, code, stored) in [
        ("12345", OffsetMetadataTooLarge, ""),
        ("1234", Success, "orders=7"),
        ("ääää", Success, "orders=7"),
    ] {
        let mut request = group.commit_request(ORDERS, 0);
        request.topics[0].partitions[0].committed_metadata = Some(metadata.to_owned());
        expect!(group.commit(&request, 8).await?, code);
        expect!(offsets(&group).await?, stored);
    }
    expect!(group.state().await?, "Empty 0");
    expect!(group.commit(&in_generation_0, 8).await?, UnknownMemberId);
    let mut member = group.static_member("a");
    rebalance(&mut [&mut member]).await?;
    expect!(commit(&group, ORDERS).await?, UnknownMemberId);
    expect!(member.in_generation(-1).commit(ORDERS).await?, IllegalGeneration);
    let dynamic = member.in_generation(-1).with(|it| it.group_instance_id = None);
    expect!(dynamic.commit(ORDERS).await?, IllegalGeneration);
    let nameless = member.in_generation(-1).with(|it| it.member_id = "".into());
    expect!(nameless.commit(ORDERS).await?, ErrorCode::FencedInstanceId);
    Ok(())
}

async fn offsets_and_groups_are_deleted(group: Group) -> Result<()> {
    expect!(delete_offset(&group, ORDERS).await?, GroupIdNotFound);
    expect!(delete_group(&group).await?, GroupIdNotFound);
    let (mut member, mut consumer) = (group.member(), group.consumer("a"));
    for is_classic in [true, false] {
        expect!([commit(&group, ORDERS).await?, commit(&group, REFUNDS).await?], [Success; 2]);
        let id = match is_classic {
            true => rebalance(&mut [&mut member]).await.map(|_| member.id())?,
            false => consumer.heartbeat().await.map(|_| "a")?,
        };
        expect!(delete_offset(&group, ORDERS).await?, GroupSubscribedToTopic);
        expect!(delete_offset(&group, REFUNDS).await?, Success);
        expect!(delete_group(&group).await?, NonEmptyGroup);
        expect!(offsets(&group).await?, "orders=7");
        expect!(group.remove(id, None).await?, Success);
        expect!(delete_group(&group).await?, Success);
        for _ in 0..2 {
            expect!(offsets(&group).await?, "");
            expect!(delete_group(&group).await?, GroupIdNotFound);
            group.client.restart().await?;
        }
    }
    Ok(())
}

/// KIP-447.
async fn transactional_commits_are_checked(group: Group) -> Result<()> {
    let mut producer = Producer::init(&group.client, "fenced").await?;
    let by = |member_id: &str, generation_id_or_member_epoch| TxnOffsetCommitRequest {
        member_id: member_id.into(),
        generation_id_or_member_epoch,
        topics: {
            let mut topics = transactional(&group, &producer, ORDERS, 8).topics;
            topics[0].topic_id = group.orders;
            topics
        },
        ..transactional(&group, &producer, ORDERS, 8)
    };
    expect!(send(&group, &by("", 0), 5).await?, IllegalGeneration);
    expect!(send(&group, &by("", 0), 6).await?, GroupIdNotFound);
    expect!(send(&group, &by("ghost", -1), 5).await?, Success);
    expect!(send(&group, &by("ghost", -1), 5).await?, Success);
    expect!(send(&group, &by("", 0), 5).await?, UnknownMemberId);
    let mut member = group.member();
    rebalance(&mut [&mut member]).await?;
    for (id, generation, code) in [
        ("", -1, Success),
        ("ghost", -1, UnknownMemberId),
        (member.id(), 1, Success),
        (member.id(), 0, IllegalGeneration),
    ] {
        expect!(send(&group, &by(id, generation), 5).await?, code);
    }
    let of_instance = TxnOffsetCommitRequest { group_instance_id: Some("x".into()), ..by("", -1) };
    expect!(send(&group, &of_instance, 5).await?, UnknownMemberId);
    let epoch = group.consumer("a").heartbeat().await?.0;
    expect!(send(&group, &by("a", epoch), 5).await?, Success);
    expect!(send(&group, &by("a", epoch + 1), 5).await?, IllegalGeneration);
    expect!(send(&group, &by("a", epoch + 1), 6).await?, StaleMemberEpoch);
    expect!(offsets(&group).await?, "");
    producer.finish(true).await?;
    expect!(offsets(&group).await?, "orders=8");
    Ok(())
}

async fn last_commit_in_the_log_wins(group: Group) -> Result<()> {
    let mut early = Producer::init(&group.client, "early").await?;
    let mut late = Producer::init(&group.client, "late").await?;
    let pend = async |by: &Producer, offset| {
        expect!(send(&group, &transactional(&group, by, ORDERS, offset), 5).await?, Success);
        Ok(())
    };
    for (late_commits, expected) in [(true, "orders=2"), (false, "orders=1")] {
        pend(&early, 1).await?;
        pend(&late, 2).await?;
        late.finish(late_commits).await?;
        early.finish(true).await?;
        expect!(offsets(&group).await?, expected);
    }
    pend(&early, 3).await?;
    expect!(commit(&group, ORDERS).await?, Success);
    group.client.restart().await?;
    early.finish(true).await?;
    expect!(offsets(&group).await?, "orders=7");
    // A deletion also removes an offset that is only pending.
    for deletes_group in [false, true] {
        expect!(delete_offset(&group, ORDERS).await?, Success);
        pend(&early, 4).await?;
        let deleted = match deletes_group {
            true => delete_group(&group).await?,
            false => delete_offset(&group, ORDERS).await?,
        };
        expect!(deleted, Success);
        early.finish(true).await?;
        expect!(offsets(&group).await?, "");
    }
    Ok(())
}

async fn offsets_of_a_deleted_topic_are_removed(group: Group) -> Result<()> {
    let admin = Admin::new(group.client.world.client().await?);
    let mut producer = Producer::init(&group.client, "topics").await?;
    for topic in ["a", "b"] {
        group.client.create_topic(topic, &on_one_node(1), &[]).await?;
    }
    expect!([commit(&group, "a").await?, commit(&group, ORDERS).await?], [Success; 2]);
    for topic in ["b", REFUNDS] {
        expect!(send(&group, &transactional(&group, &producer, topic, 8), 5).await?, Success);
    }
    admin.delete_topics(&["a".into(), "b".into()]).await?;
    group.client.create_topic("a", &on_one_node(1), &[]).await?;
    sleep_ms(500).await;
    producer.finish(true).await?;
    expect!(offsets(&group).await?, "orders=7 refunds=8");
    expect!(commit(&group, "a").await?, Success);
    sleep_ms(2_500).await;
    expect!(offsets(&group).await?, "a=7 orders=7 refunds=8");
    Ok(())
}

/// The retention is one minute (KIP-211).
pub(in crate::scenario) async fn offset_expiry_conforms(world: World) -> Result<()> {
    let group = Group::start(&world).await?;
    let names =
        ["simple", "own", "stable", "left", "renewed", "connect", "pending", "only pending"];
    let [simple, own, stable, left, renewed, connect, pending, only_pending] =
        names.map(|name| group.named(name));
    let consumers = group.named("consumers");
    for group in [&simple, &stable, &left, &connect, &pending, &consumers] {
        expect!([commit(group, ORDERS).await?, commit(group, REFUNDS).await?], [Success; 2]);
    }
    let request =
        OffsetCommitRequest { retention_time_ms: 20_000, ..own.commit_request(ORDERS, 0) };
    expect!(own.commit(&request, 4).await?, Success);
    let mut producer = Producer::init(&group.client, "slow").await?;
    for group in [&pending, &only_pending] {
        expect!(send(group, &transactional(group, &producer, ORDERS, 8), 5).await?, Success);
    }
    let mut members = [&stable, &left, &renewed, &connect]
        .map(|group| group.member().with(|it| it.session_timeout_ms = 600_000));
    members[3].request.protocol_type = "connect".to_owned();
    for member in &mut members {
        rebalance(&mut [member]).await?;
    }
    expect!(members[2].commit(ORDERS).await?, Success);
    expect!(renewed.remove(members[2].id(), None).await?, Success);

    let (mut consumer, both) = (consumers.consumer("a"), "orders=7 refunds=7");
    let mut wait = async |seconds: u64| {
        for _ in 0..seconds / 5 {
            consumer.heartbeat().await?;
            sleep_ms(5_000).await;
        }
        anyhow::Ok(())
    };
    wait(10).await?;
    expect!(offsets(&own).await?, "orders=7");
    wait(15).await?;
    expect!(offsets(&own).await?, "");
    expect!(left.remove(members[1].id(), None).await?, Success);
    expect!(commit(&renewed, ORDERS).await?, Success);
    wait(25).await?;
    for group in [&simple, &stable, &consumers] {
        expect!(offsets(group).await?, both);
    }
    wait(15).await?;
    for (group, expected, state) in [
        (&simple, "", "Dead 0"),
        (&stable, "orders=7", "Stable 1"),
        (&left, both, "Empty 0"),
        (&renewed, "orders=7", "Empty 0"),
        (&connect, both, "Stable 1"),
        (&pending, "orders=7", "Empty 0"),
        (&only_pending, "", "Empty 0"),
    ] {
        let found = (offsets(group).await?, group.state().await?);
        expect!((group.id, &*found.0, &*found.1), (group.id, expected, state));
    }
    expect!(offsets(&consumers).await?, "orders=7");
    producer.finish(false).await?;
    sleep_ms(25_000).await;
    for group in [&left, &renewed, &pending, &only_pending] {
        expect!((group.id, delete_group(group).await?), (group.id, GroupIdNotFound));
    }

    // Unlike in Kafka, a consumer group's retention also starts when its last member has left.
    expect!(offsets(&consumers).await?, "orders=7");
    sleep_ms(65_000).await;
    expect!(delete_group(&consumers).await?, GroupIdNotFound);
    Ok(())
}
