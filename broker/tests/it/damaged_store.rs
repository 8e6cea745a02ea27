//! A controller whose store has lost synced data never serves the remainder.

use std::path::{Path, PathBuf};

use crate::{
    cluster::{
        create_on, describe_quorum, leader_and_isr, start_three, wait_for, wait_for_brokers,
    },
    node::{TestNode, files},
};

/// Flips a bit of the topic's name in the write-ahead log, before later synced batches.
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
async fn sole_controller_with_a_damaged_store_never_starts() {
    let node = TestNode::start(&[]).await;
    for name in ["damaged", "later"] {
        node.connect().await.create_topic(name, 1, &[]).await;
    }
    let mut host = node.kill().await;
    flip_bit_in_topic(&host.metadata_dir(), "damaged");
    for _ in 0..2 {
        let Err((same, error)) = host.try_start().await else {
            panic!("the node started on a damaged store")
        };
        assert!(error.to_string().contains("restore the directory from a backup"), "{error}");
        host = same;
    }
}

#[tokio::test]
async fn voter_with_a_damaged_store_catches_up_and_votes_again() {
    let mut nodes = start_three(&[]).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let topic = create_on(&nodes[0], "damaged", &[&[1, 2, 3]], &[]).await;
    // Node 3's broker may learn of the topic before its controller has synced the entry.
    wait_for("every voter has synced the topic", async || {
        let quorum = describe_quorum(&nodes[2]).await;
        let mut ends = quorum.current_voters.iter().map(|voter| voter.log_end_offset);
        ends.all(|end| end >= quorum.high_watermark).then_some(())
    })
    .await;
    let host = nodes.pop().unwrap().kill().await;
    flip_bit_in_topic(&host.metadata_dir(), "damaged");
    nodes.push(host.start().await);
    nodes[2].log().wait_for_line(&["votes from now on"]).await;

    // With node 1 down, the majority needs the repaired voter.
    let _down = nodes.remove(0).kill().await;
    create_on(&nodes[1], "afterwards", &[&[2, 3]], &[]).await;
    assert!(leader_and_isr(&nodes[1], &topic, 0).await.is_some());
}
