//! Data written at `metadata.version` 6 is read back in full, with its log start offsets and its promise of syncs.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use protocol::{ErrorCode, Timestamp};

use crate::{
    cluster::{self, find_topic, wait_for},
    data_set::DataSet,
    level_5_data::{read, wait_for_values},
};

pub(crate) const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-level-6.tar.gz",
    ended_at: Timestamp(1_798_826_914_000),
};

#[tokio::test]
async fn level_6_data_is_read_back_and_its_synced_topic_needs_no_third_node() {
    let mut hosts = DATA_SET.unpack(&[]);
    let last_leader = hosts.pop().unwrap();
    let mut nodes = cluster::start(hosts).await;
    let synced = find_topic(&nodes[0], "synced").await.unwrap();
    wait_for_values(&nodes, &synced, &["0", "1", "2", "3"], ErrorCode::None).await;

    nodes.push(last_leader.start().await);
    let trimmed = find_topic(&nodes[0], "trimmed").await.unwrap();
    wait_for_values(&nodes, &trimmed, &[], ErrorCode::OffsetOutOfRange).await;
    wait_for("the other records are served", async || {
        read(&nodes, &trimmed, 2).await.filter(|(values, _)| *values == ["2", "3"])
    })
    .await;
}
