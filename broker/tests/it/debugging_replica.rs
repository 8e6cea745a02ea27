//! Replica id -2, which `kafka-replica-verification.sh` uses to read from every replica.

use protocol::{
    BrokerId, ErrorCode, Offset, Timestamp,
    api::{
        fetch::FetchRequest,
        list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
    },
};

use crate::{
    client::{fetch_request, only_partition},
    cluster::{create_on, produce_until_acknowledged, start_three, wait_for, wait_for_brokers},
    records::values,
};

#[tokio::test]
async fn follower_serves_fetch_and_list_offsets_of_the_debugging_replica() {
    let nodes = start_three(&[]).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let topic = create_on(&nodes[0], "t", &[&[1, 2]], &[]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    let mut follower = nodes[1].connect().await;

    let fetch = FetchRequest { replica_id: BrokerId(-2), ..fetch_request(&topic, &[(0, 0)]) };
    let first = wait_for("the follower serves the record", async || {
        let records = only_partition(follower.call(11, &fetch).await).records?;
        values(Some(&records)).into_iter().next()
    })
    .await;
    assert_eq!(first, (Offset(0), "a".to_owned()));
    let before_kip_392 = only_partition(follower.call(10, &fetch).await);
    assert_eq!(before_kip_392.error_code, ErrorCode::NotLeaderOrFollower);

    let latest = ListOffsetsPartition { timestamp: Timestamp(-1), ..Default::default() };
    let topics = vec![ListOffsetsTopic { name: topic.name.clone(), partitions: vec![latest] }];
    let list = ListOffsetsRequest { replica_id: BrokerId(-2), topics, ..Default::default() };
    let found = follower.call(7, &list).await.topics.remove(0).partitions.remove(0);
    assert_eq!(found.error_code, ErrorCode::None);
    assert!(found.offset > Offset(0));
}
