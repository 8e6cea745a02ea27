//! Data written at `metadata.version` 8 is read back in full, with its arrival times and its trash.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use protocol::{Offset, Timestamp, api::describe_configs::RESOURCE_TOPIC};

use crate::{
    cluster::{self, find_topic, wait_for, wait_for_brokers},
    data_set::DataSet,
    dynamic_keys::change,
    level_7_data::{SETTINGS, assert_committed},
    retention::trash,
};

const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-level-8.tar.gz",
    ended_at: Timestamp(1_799_537_517_000),
};

#[tokio::test]
async fn level_8_data_is_read_back_and_its_backfill_has_not_expired() {
    let settings = [SETTINGS, &["log.retention.check.interval.ms=50"]].concat();
    let nodes = cluster::start(DATA_SET.unpack(&settings)).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }

    for node in &nodes {
        let entries = trash(node).await;
        let [entry] = entries.as_slice() else { panic!("{entries:?}") };
        assert_eq!((entry.reason.as_str(), entry.log_end_offset), ("retention lowered", Offset(4)));
    }

    let letters = find_topic(&nodes[0], "__jobs.dead-letters").await.unwrap();
    assert_committed(&nodes, &letters, &["2"]).await;
    let jobs = find_topic(&nodes[0], "jobs").await.unwrap();
    assert_committed(&nodes, &jobs, &["0", "1", "2", "3"]).await;

    // The second entry shows that retention has run since the start.
    change(&mut nodes[0].connect().await, (RESOURCE_TOPIC, "jobs"), "retention.ms", Some("1"))
        .await;
    for node in &nodes {
        wait_for("retention has run", async || (trash(node).await.len() == 2).then_some(())).await;
    }
    let backfill = find_topic(&nodes[0], "backfill").await.unwrap();
    assert_committed(&nodes, &backfill, &["0", "1", "2", "3"]).await;
}
