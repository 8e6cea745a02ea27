//! Promotion and failover, which make a mirror's topics writable.

use protocol::{
    ErrorCode, ProducerId,
    api::{
        leave_group::LeaveGroupRequest,
        manage_mirror::{CANCEL_PROMOTION, DELETE, FAIL_OVER, ManageMirrorRequest, PROMOTE},
    },
};

use super::{
    Log, Mirror, append, assert_copied, assert_read_only, begin, commit, committed, consume,
    create_topic, problems, request, set_partition_count, start, topic, try_append,
};
use crate::{
    cluster::{find_topic, produce_until_acknowledged, read, wait_for},
    groups::join,
    node::TestNode,
    records::{batch, headers, sequenced},
};

async fn producer_id_at(node: &TestNode, offset: i64) -> ProducerId {
    let fetched = node.connect().await.fetch(&topic(node, "orders").await, offset).await;
    headers(fetched.records.as_ref())[0].producer_id
}

#[tokio::test]
async fn promotion_waits_for_transactions_and_members_and_outlasts_a_crash() {
    let (source, destination) = start().await;
    commit(&source, "billing", "orders", 1).await;
    let mut member = source.connect().await;
    let joined = member.call(3, &join("billing")).await;
    assert_eq!(joined.error_code, ErrorCode::None);
    let mut open = begin(&source, "app", "orders", "open").await;
    // Only the promotion can copy the last commit in time.
    let rarely = [("mirror.offsets.interval.ms", "3600000")];
    let mirror = Mirror::create(&source, &destination, &rarely).await;
    assert_copied(&source, &destination, "orders", (0, 3)).await;

    let dry_run =
        mirror.send(ManageMirrorRequest { validate_only: true, ..request(PROMOTE) }).await;
    assert_eq!(dry_run.topics, ["orders".into()]);
    assert_eq!(mirror.describe().await.promotion, None);
    mirror.act(PROMOTE).await;
    mirror.wait_until_promotion_waits_for("transaction").await;
    mirror.act(CANCEL_PROMOTION).await;
    mirror.wait_until("the promotion is cancelled", |it| it.promotion.is_none()).await;
    open.commit().await.unwrap();
    let copied = assert_copied(&source, &destination, "orders", (0, 4)).await;

    mirror.act(PROMOTE).await;
    let destination = destination.kill().await.start().await;
    mirror.wait_until_promotion_waits_for("billing").await;
    assert_read_only(&destination, "orders").await;
    let leave = LeaveGroupRequest {
        group_id: "billing".into(),
        member_id: joined.member_id,
        ..Default::default()
    };
    // An open transaction holds the promotion back between the member's end and the last commit.
    create_topic(&source, "late", &["a"]).await;
    let mut late = begin(&source, "app", "late", "open").await;
    mirror.wait_until_promotion_waits_for("late-0").await;
    assert_eq!(member.call(2, &leave).await.error_code, ErrorCode::None);
    commit(&source, "billing", "orders", 4).await;
    late.commit().await.unwrap();
    mirror.wait_until_stopped().await;

    assert_eq!(committed(&destination, "billing", "orders").await, Some(4));
    assert_copied(&source, &destination, "late", (0, 3)).await;
    assert_eq!(Log::read(&destination, "orders", 0).await, Some(copied));
    append(&source, "orders", batch(&["too late"])).await;
    assert_eq!(append(&destination, "orders", batch(&["local"])).await, 4);
    assert_eq!(consume(&destination, "orders", "local").await, ["a", "b", "open", "local"]);
}

#[tokio::test]
async fn promoted_topic_is_an_ordinary_topic_while_the_others_are_still_copied() {
    let (source, destination) = start().await;
    create_topic(&source, "audit", &["a"]).await;
    let (repeated, fenced) = (ProducerId(700), ProducerId(701));
    append(&source, "orders", sequenced(repeated, 0, 0)).await;
    append(&source, "orders", sequenced(fenced, 5, 0)).await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 4)).await;
    mirror.send(ManageMirrorRequest { topics: Some("ord.*".to_owned()), ..request(PROMOTE) }).await;
    mirror.wait_until("orders is promoted", |it| it.topics.iter().any(|it| it.is_stopped)).await;

    // A replay of the log must not restore the source's producers.
    let destination = destination.kill().await.start().await;
    assert_eq!(append(&destination, "orders", sequenced(repeated, 0, 0)).await, 4);
    assert_eq!(append(&destination, "orders", sequenced(fenced, 0, 0)).await, 5);
    let retry = try_append(&destination, "orders", sequenced(repeated, 0, 0)).await;
    assert_eq!(retry, Ok(4), "local producers are deduplicated");
    set_partition_count(&destination, "orders", 2).await.unwrap();
    let orders = topic(&destination, "orders").await;
    produce_until_acknowledged(&destination, &orders, 1, "new").await;
    assert_eq!(read(&destination, &orders, 1).await, ["new"]);

    // The mirror creates no topic that the promotion's pattern matches.
    create_topic(&source, "ordinals", &["a"]).await;
    create_topic(&source, "payments", &["a"]).await;
    append(&source, "audit", batch(&["b"])).await;
    assert_copied(&source, &destination, "payments", (0, 1)).await;
    assert_copied(&source, &destination, "audit", (0, 2)).await;
    assert_read_only(&destination, "audit").await;
    assert!(find_topic(&destination, "ordinals").await.is_none());
    mirror.wait_until("no problem is left", |it| problems(it).is_empty()).await;
}

#[tokio::test]
async fn failover_aborts_the_open_transaction_and_gives_out_other_producer_ids() {
    let (source, destination) = start().await;
    let _open = begin(&source, "app", "orders", "open").await;
    append(&source, "orders", batch(&["behind"])).await;
    commit(&source, "billing", "orders", 2).await;
    let mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 4)).await;
    wait_for("the offset is copied", async || committed(&destination, "billing", "orders").await)
        .await;
    mirror.wait_for_partition("orders", |it| it.open_transactions == 1).await;

    let _host = source.kill().await;
    mirror.wait_for_problem("127.0.0.1").await;
    assert_eq!(mirror.act(FAIL_OVER).await.topics, ["orders".into()]);
    let partition = mirror.wait_for_partition("orders", |it| it.aborted_transactions == 1).await;
    assert_eq!((partition.copied_end_offset.0, partition.source_end_offset.0), (4, 4));
    assert_eq!((partition.open_transactions, partition.problem), (0, None));
    assert_eq!(committed(&destination, "billing", "orders").await, Some(2));

    // The abort marker has offset 4.
    begin(&destination, "other", "orders", "local").await.commit().await.unwrap();
    assert_ne!(producer_id_at(&destination, 5).await, producer_id_at(&destination, 2).await);
    assert_eq!(consume(&destination, "orders", "local").await, ["a", "b", "behind", "local"]);

    mirror.act(DELETE).await;
    let destination = destination.kill().await.start().await;
    assert_eq!(append(&destination, "orders", batch(&["last"])).await, 7);
    let values = consume(&destination, "orders", "last").await;
    assert_eq!(values, ["a", "b", "behind", "local", "last"]);
}
