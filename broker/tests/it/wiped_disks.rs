//! Brokers that restart without their logs: the other replicas keep serving, and the wiped broker
//! replicates everything again.

use broker::InitialControllers;

use crate::{
    cluster::{
        self, CLUSTER_ID, create_on, leader_and_isr, produce_until_acknowledged, read, start_three,
        voter, wait_for_brokers, wait_for_isr, wait_for_new_leader,
    },
    node::{Host, files},
};

const NOT_FORMATTED: &str = "is not formatted: run `ottla format --cluster-id ID";

#[tokio::test]
async fn broker_with_wiped_logs_catches_up() {
    let mut nodes = start_three(&[]).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let replicas: [&[i32]; 2] = [&[1, 2, 3], &[3, 1, 2]];
    let topic = create_on(&nodes[0], "t", &replicas, &[("min.insync.replicas", "2")]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "before").await;
    produce_until_acknowledged(&nodes[2], &topic, 1, "before").await;

    // Delete only the logs. Without its metadata directory the node would no longer be a voter.
    let host = nodes.pop().unwrap().kill().await;
    std::fs::remove_dir_all(host.log_dir()).unwrap();
    let leader = wait_for_new_leader(&nodes[0], &topic, 1, 3).await;
    let leader = usize::try_from(leader).unwrap() - 1;
    produce_until_acknowledged(&nodes[leader], &topic, 1, "meanwhile").await;

    // An empty directory may be an unmounted disk, so the node does not format it automatically.
    let Err((host, error)) = host.try_start().await else {
        panic!("started with an unformatted log directory")
    };
    assert!(error.to_string().contains("Mount its disk"), "{error}");
    host.format_missing(CLUSTER_ID).unwrap();
    nodes.push(host.start().await);
    for index in 0..2 {
        wait_for_isr(&nodes[0], &topic, index, &[1, 2, 3]).await;
    }
    // The broker has both the records that it lost and those written while it was down.
    for (index, value) in [(0, "before"), (1, "before"), (1, "meanwhile")] {
        let log = files(&nodes[2].partition_dir("t", index), ".log").remove(0);
        let bytes = std::fs::read(&log).unwrap();
        let holds = bytes.windows(value.len()).any(|window| window == value.as_bytes());
        assert!(holds, "{value} isn't in {}", log.display());
    }
}

#[tokio::test]
async fn wiped_broker_only_node_is_formatted_and_catches_up() {
    let mut nodes = start_three(&[]).await;
    let voters: Vec<_> = (1..).zip(&nodes).map(|(id, node)| voter(id, node.host())).collect();
    let mut host = Host::new(&["process.roles=broker", "node.id=11"]);
    host.set(&format!("controller.quorum.voters={}", voters.join(",")));
    host.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()));
    cluster::format(std::slice::from_ref(&host));
    nodes.push(host.start().await);
    wait_for_brokers(&nodes[0], &[1, 2, 3, 11]).await;
    let topic = create_on(&nodes[0], "t", &[&[11, 1, 2]], &[]).await;
    produce_until_acknowledged(&nodes[3], &topic, 0, "before").await;

    let host = nodes.pop().unwrap().kill().await;
    host.wipe();
    let Err((host, error)) = host.try_start().await else {
        panic!("started without being formatted")
    };
    assert!(error.to_string().contains(NOT_FORMATTED), "{error}");
    let leader = wait_for_new_leader(&nodes[0], &topic, 0, 11).await;
    let leader = usize::try_from(leader).unwrap() - 1;
    produce_until_acknowledged(&nodes[leader], &topic, 0, "meanwhile").await;

    host.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    let restarted = host.start().await;
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2, 11]).await;
    let (leader_id, _) = leader_and_isr(&nodes[0], &topic, 0).await.unwrap();
    assert_ne!(leader_id, 11, "the wiped broker should not be the leader");
    let values = read(&nodes[leader], &topic, 0).await;
    assert_eq!(values.first().map(String::as_str), Some("before"));
    assert_eq!(values.last().map(String::as_str), Some("meanwhile"));
    drop(restarted);
}
