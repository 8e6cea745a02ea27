//! Data written at `metadata.version` 5 is read back in full, and its damage is still known.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use protocol::{ErrorCode, Offset, Timestamp, api::discard_damage::DiscardDamageRequest};

use crate::{
    client::Topic,
    cluster::{self, find_topic, leader_and_isr, wait_for, wait_for_isr},
    data_set::DataSet,
    node::TestNode,
    records::values,
};

pub(crate) const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-level-5.tar.gz",
    ended_at: Timestamp(1_798_566_488_000),
};

/// The values from `offset` up to the end of the log or to the first error, and that error.
pub(crate) async fn read_from(
    node: &TestNode,
    topic: &Topic,
    mut offset: i64,
) -> (Vec<String>, ErrorCode) {
    let (mut client, mut read) = (node.connect().await, Vec::new());
    loop {
        let data = client.fetch(topic, offset).await;
        let fetched = values(data.records.as_ref());
        let Some((last, _)) = fetched.last() else { return (read, data.error_code) };
        offset = last.0 + 1;
        read.extend(fetched.into_iter().map(|(_, value)| value));
    }
}

pub(crate) async fn read(
    nodes: &[TestNode],
    topic: &Topic,
    offset: i64,
) -> Option<(Vec<String>, ErrorCode)> {
    let (leader, _) = leader_and_isr(&nodes[0], topic, 0).await?;
    Some(read_from(nodes.get(usize::try_from(leader - 1).ok()?)?, topic, offset).await)
}

pub(crate) async fn wait_for_values(
    nodes: &[TestNode],
    topic: &Topic,
    expected: &[&str],
    error: ErrorCode,
) {
    let is_expected =
        |(values, code): &(Vec<String>, ErrorCode)| values == expected && *code == error;
    wait_for(&format!("{} has {expected:?}", topic.name), async || {
        read(nodes, topic, 0).await.filter(is_expected)
    })
    .await;
}

#[tokio::test]
async fn level_5_data_is_read_back_and_its_damage_can_be_given_up() {
    let nodes = cluster::start(DATA_SET.unpack(&[])).await;
    let steady = find_topic(&nodes[0], "steady").await.unwrap();
    let records: Vec<_> = (0..40).map(|number| format!("record-{number}")).collect();
    wait_for_values(
        &nodes,
        &steady,
        &Vec::from_iter(records.iter().map(String::as_str)),
        ErrorCode::None,
    )
    .await;

    let damaged = find_topic(&nodes[0], "damaged").await.unwrap();
    wait_for_isr(&nodes[0], &damaged, 0, &[1, 2, 3]).await;
    wait_for_values(&nodes, &damaged, &["first"], ErrorCode::CorruptMessage).await;
    let request = DiscardDamageRequest {
        topic_id: damaged.id,
        start_offset: Offset(1),
        end_offset: Offset(2),
        ..Default::default()
    };
    for node in &nodes {
        node.connect().await.call(0, &request).await;
    }
    wait_for_values(&nodes, &damaged, &["first", "third"], ErrorCode::None).await;
}
