//! DescribeLogDirs over the wire.

use protocol::{
    ErrorCode, PartitionIndex,
    api::describe_log_dirs::{
        DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResult,
    },
};

use crate::{client::Client, replaced_directories::with_two_directories};

async fn describe(
    client: &mut Client,
    version: i16,
    partitions: Option<&[i32]>,
) -> Vec<DescribeLogDirsResult> {
    let topics = partitions.map(|partitions| {
        let partitions = partitions.iter().copied().map(PartitionIndex).collect();
        vec![DescribableLogDirTopic { topic: "t".into(), partitions }]
    });
    let response = client.call(version, &DescribeLogDirsRequest { topics }).await;
    assert_eq!(response.error_code, ErrorCode::None);
    response.results
}

#[tokio::test]
async fn every_log_directory_is_described_with_partition_sizes() {
    let (node, _topic) = with_two_directories().await;
    let mut client = node.connect().await;
    for version in 1..=5 {
        let dirs = describe(&mut client, version, None).await;
        assert_eq!(dirs.len(), 2);
        for dir in dirs {
            assert_eq!(dir.error_code, ErrorCode::None);
            assert!(dir.log_dir.starts_with('/'), "{}", dir.log_dir);
            assert_eq!(dir.total_bytes >= dir.usable_bytes && dir.usable_bytes >= 0, version >= 4);
            let [topic] = &dir.topics[..] else { panic!("{:?}", dir.topics) };
            assert_eq!(topic.partitions.len(), 2);
            assert!(
                topic.partitions.iter().all(|log| log.partition_size > 0 && log.offset_lag == 0)
            );
        }
    }
    let some = describe(&mut client, 4, Some(&[2, 9])).await;
    let logs = some.iter().flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions);
    assert_eq!(logs.map(|log| log.partition_index.0).collect::<Vec<_>>(), [2]);
}
