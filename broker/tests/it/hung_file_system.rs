//! A file system that hangs costs its broker the partitions on it, and nothing else.

use std::{sync::Arc, time::Duration};

use crate::{
    cluster::{
        self, create_on, find_topic, produce, produce_to_current_leader,
        produce_until_acknowledged, read, wait_for, wait_for_brokers, wait_for_isr,
    },
    gated_disk::GatedDisk,
    node::TestNode,
};

/// No follower leaves the ISR for its lag during a test.
const LONG_LAG: &str = "replica.lag.time.max.ms=600000";

/// Three nodes, of which the first has `disk`. Its second log directory is named `hanging`.
async fn start(disk: &GatedDisk, has_two_dirs: bool) -> Vec<TestNode> {
    let mut hosts = cluster::three_hosts(&[LONG_LAG]);
    if has_two_dirs {
        let first = hosts[0].log_dir();
        hosts[0].set(&format!(
            "log.dirs={},{}",
            first.display(),
            first.with_file_name("hanging").display()
        ));
    }
    cluster::format(&hosts);
    hosts[0].set_disk(Arc::new(disk.clone()));
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    nodes
}

#[tokio::test]
async fn broker_whose_appends_block_is_fenced_until_they_end() {
    let disk = GatedDisk::for_all_calls();
    let nodes = start(&disk, false).await;
    let topic = create_on(&nodes[1], "t", &[&[1, 2, 3]], &[]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "before").await;

    disk.close();
    let blocked = produce(&nodes[0], &topic, 0, "blocked", Duration::from_secs(60));
    let failover = async {
        nodes[0].log().wait_for_line(&["blocks appends", "fenced"]).await;
        wait_for_brokers(&nodes[1], &[2, 3]).await;
        let leader = produce_to_current_leader(&nodes, &nodes[1], &topic, 0, "during").await;
        disk.open_again();
        leader
    };
    let (_, leader) = tokio::join!(blocked, failover);
    wait_for_isr(&nodes[1], &topic, 0, &[1, 2, 3]).await;
    assert_eq!(read(&nodes[leader as usize - 1], &topic, 0).await, ["before", "during"]);
}

#[tokio::test]
async fn hung_directory_leaves_its_isrs_and_the_other_directory_goes_on() {
    let disk = GatedDisk::for_paths_with("hanging");
    let nodes = start(&disk, true).await;
    let topic = create_on(&nodes[1], "t", &[&[1, 2, 3], &[1, 2, 3]], &[]).await;
    for index in 0..2 {
        produce_until_acknowledged(&nodes[0], &topic, index, "before").await;
    }
    let healthy = i32::from(!nodes[0].partition_dir("t", 0).exists());

    disk.close();
    // The new logs are spread over both directories, so opening one of them hangs.
    create_on(&nodes[1], "meanwhile", &[&[2, 1], &[2, 1]], &[]).await;
    wait_for_isr(&nodes[1], &topic, 1 - healthy, &[2, 3]).await;
    create_on(&nodes[1], "later", &[&[1]], &[]).await;
    let later =
        wait_for("broker 1 applies the metadata", async || find_topic(&nodes[0], "later").await)
            .await;
    produce_until_acknowledged(&nodes[0], &later, 0, "served").await;
    produce_until_acknowledged(&nodes[0], &topic, healthy, "served").await;

    disk.open_again();
    let meanwhile = find_topic(&nodes[1], "meanwhile").await.unwrap();
    for index in 0..2 {
        wait_for_isr(&nodes[1], &topic, index, &[1, 2, 3]).await;
        wait_for_isr(&nodes[1], &meanwhile, index, &[1, 2]).await;
    }
}
