//! A controller whose store has lost synced data never serves what is left of it.

use std::path::{Path, PathBuf};

use crate::{
    cluster::{create_on, leader_and_isr, three, until, until_brokers_are},
    node::{TestNode, files},
};

/// Flips a bit where the write-ahead log has a topic's name, in front of later synced batches.
fn flip_bit_in_topic(metadata_dir: &Path, name: &str) {
    let holds_name = |log: PathBuf| {
        let bytes = std::fs::read(&log).unwrap();
        let at = bytes.windows(name.len()).position(|window| window == name.as_bytes())?;
        Some((log, bytes, at))
    };
    let logs = files(&metadata_dir.join("controller"), ".log");
    let (log, mut bytes, at) = logs.into_iter().find_map(holds_name).unwrap();
    bytes[at] ^= 1;
    std::fs::write(log, bytes).unwrap();
}

#[tokio::test]
async fn a_sole_controller_refuses_to_start_every_time() {
    let node = TestNode::start(&[]).await;
    for name in ["damaged", "later"] {
        node.connect().await.create_topic(name, 1, &[]).await;
    }
    let mut site = node.kill().await;
    flip_bit_in_topic(&site.metadata_dir(), "damaged");
    for _ in 0..2 {
        let Err((same, error)) = site.try_start().await else { panic!("it serves") };
        assert!(error.to_string().contains("restore the directory from a backup"), "{error}");
        site = same;
    }
}

#[tokio::test]
async fn a_voter_is_refilled_and_votes_again() {
    let mut nodes = three(&[]).await;
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
    let topic = create_on(&nodes[0], "damaged", &[&[1, 2, 3]], &[]).await;
    until("node 3 has the topic", async || leader_and_isr(&nodes[2], &topic, 0).await).await;
    let site = nodes.pop().unwrap().kill().await;
    flip_bit_in_topic(&site.metadata_dir(), "damaged");
    nodes.push(site.start().await);
    nodes[2].log().line(&["votes from now on"]).await;

    // The next quorum needs it.
    let _down = nodes.remove(0).kill().await;
    create_on(&nodes[1], "afterwards", &[&[2, 3]], &[]).await;
    assert!(leader_and_isr(&nodes[1], &topic, 0).await.is_some());
}
