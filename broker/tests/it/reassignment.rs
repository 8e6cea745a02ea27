//! Partition reassignment on three nodes: the records move, and the removed logs are deleted.

use ::client::{
    Admin, Cluster, ClusterOptions, Endpoint, Env, Error,
    admin::{ReassignmentOptions, ReassignmentTargets},
};
use protocol::{BrokerId, ErrorCode, PartitionIndex, TopicPartition};

use crate::{
    cluster::{create_on, produce_until_acknowledged, read, start_three, wait_for, wait_for_isr},
    node::TestNode,
};

pub(crate) async fn reassign(
    node: &TestNode,
    topic: &str,
    target: Option<&[i32]>,
) -> Result<(), Error> {
    let endpoint = Endpoint { host: "127.0.0.1".to_owned(), port: node.host().broker_port() };
    let cluster =
        Cluster::connect(Env::system(), vec![endpoint], ClusterOptions::default()).await?;
    let at = TopicPartition { topic: topic.into(), partition: PartitionIndex(0) };
    let target = target.map(|ids| ids.iter().copied().map(BrokerId).collect());
    let (targets, admin) = (ReassignmentTargets::from([(at, target)]), Admin::new(cluster));
    let results = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
    results.await?.into_values().next().unwrap()
}

/// Waits until the node has no directory of the topic, also none that is in the trash or being deleted.
async fn wait_for_deletion(node: &TestNode) {
    wait_for("the log is deleted", async || {
        let log_dir = node.host().log_dir();
        let trash = std::fs::read_dir(log_dir.join("trash")).into_iter().flatten();
        let mut entries = std::fs::read_dir(log_dir).unwrap().chain(trash).flatten();
        (!entries.any(|it| it.file_name().to_string_lossy().starts_with("orders"))).then_some(())
    })
    .await;
}

#[tokio::test]
async fn partition_moves_away_and_back_and_leaves_no_log_behind() {
    let mut nodes = start_three(&[]).await;
    // With one replica, this minimum must not stop the writes or the move.
    let topic = create_on(&nodes[0], "orders", &[&[1]], &[("min.insync.replicas", "2")]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    let refused = reassign(&nodes[0], "orders", Some(&[2, 9])).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::InvalidReplicaAssignment));
    let refused = reassign(&nodes[0], "orders", None).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::NoReassignmentInProgress));

    reassign(&nodes[0], "orders", Some(&[2, 3])).await.unwrap();
    wait_for_deletion(&nodes[0]).await;
    produce_until_acknowledged(&nodes[1], &topic, 0, "b").await;

    // Node 3 is removed while it is down.
    let stopped = nodes.pop().unwrap().stop().await;
    reassign(&nodes[0], "orders", Some(&[1, 2])).await.unwrap();
    wait_for_isr(&nodes[1], &topic, 0, &[1, 2]).await;
    nodes.push(stopped.start().await);
    wait_for_deletion(&nodes[2]).await;

    reassign(&nodes[0], "orders", Some(&[1])).await.unwrap();
    wait_for_deletion(&nodes[1]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "c").await;
    let mut values = read(&nodes[0], &topic, 0).await;
    // A retried produce may have been appended twice.
    values.dedup();
    assert_eq!(values, ["a", "b", "c"]);
}
