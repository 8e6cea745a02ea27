//! Log directories that are empty at the next start, as after a disk replacement. Partitions in
//! other directories keep their records, and the lost partitions restart at offset 0.

use std::{path::PathBuf, time::Duration};

use protocol::{ErrorCode, Offset};
use tokio::time::{sleep, timeout};

use crate::{
    client::{Client, Topic, fetch_request, only_partition, produce_request},
    node::{Host, TestNode},
    records::{batch, values},
};

/// The limit for a partition to become available.
const SERVED_TIME_MAX: Duration = Duration::from_secs(20);

/// Retries a produce until the partition accepts it, and returns the base offset.
async fn append_when_served(client: &mut Client, topic: &Topic, partition: i32) -> Offset {
    let request = produce_request(-1, topic, &[(partition, batch(&["after"]))]);
    let appended = async {
        loop {
            let mut response = client.call(13, &request).await;
            let response = response.responses.remove(0).partition_responses.remove(0);
            if response.error_code == ErrorCode::None {
                return response.base_offset;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(SERVED_TIME_MAX, appended)
        .await
        .expect("timed out waiting for the partition to accept writes")
}

async fn read(client: &mut Client, topic: &Topic, partition: i32) -> Vec<String> {
    let data = only_partition(client.call(18, &fetch_request(topic, &[(partition, 0)])).await);
    assert_eq!(data.error_code, ErrorCode::None);
    values(data.records.as_ref()).into_iter().map(|(_, value)| value).collect()
}

/// The host's two log directories.
fn log_dirs(host: &Host) -> [PathBuf; 2] {
    ["a", "b"].map(|name| host.log_dir().join(name))
}

/// Starts a node with two log directories and a topic with two partitions in each.
pub(crate) async fn with_two_directories() -> (TestNode, Topic) {
    let mut host = Host::new(&[]);
    let dirs = log_dirs(&host).map(|dir| dir.display().to_string());
    host.set(&format!("log.dirs={}", dirs.join(",")));
    let node = host.start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 4, &[]).await;
    for partition in 0..4 {
        let request = produce_request(-1, &topic, &[(partition, batch(&["before"]))]);
        let response = client.call(13, &request).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
    }
    (node, topic)
}

/// Starts a node that has empty log directories. They could be unmounted disks, so the start fails
/// until the operator formats them.
async fn start_with_new_disks(host: Host) -> TestNode {
    let Err((host, error)) = host.try_start().await else {
        panic!("started with an unformatted log directory")
    };
    let advice = error.to_string();
    assert!(advice.contains("Mount its disk"), "{advice}");
    let (_, cluster_id) =
        advice.split_once("--cluster-id ").expect("the error should include the format command");
    host.format_missing(cluster_id.split(' ').next().unwrap()).unwrap();
    host.start().await
}

/// Restarts with the second directory empty, and checks which records remain.
async fn start_without_second_directory(host: Host, topic: &Topic) -> TestNode {
    let [_, replaced] = log_dirs(&host);
    let lost: Vec<_> =
        (0..4).filter(|index| replaced.join(format!("t-{index}")).exists()).collect();
    assert_eq!(lost.len(), 2);
    std::fs::remove_dir_all(&replaced).unwrap();

    let node = start_with_new_disks(host).await;
    let mut client = node.connect().await;
    for partition in 0..4 {
        let offset = append_when_served(&mut client, topic, partition).await;
        let remaining = read(&mut client, topic, partition).await;
        if lost.contains(&partition) {
            assert_eq!((offset, remaining), (Offset(0), vec!["after".to_owned()]));
        } else {
            let both = vec!["before".to_owned(), "after".to_owned()];
            assert_eq!((offset, remaining), (Offset(1), both));
        }
    }
    node
}

#[tokio::test]
async fn one_of_two_directories_is_replaced_after_a_clean_stop() {
    let (node, topic) = with_two_directories().await;
    let node = start_without_second_directory(node.stop().await, &topic).await;
    // The partitions stay available after another restart.
    let node = node.restart().await;
    let mut client = node.connect().await;
    for partition in 0..4 {
        append_when_served(&mut client, &topic, partition).await;
    }
}

#[tokio::test]
async fn one_of_two_directories_is_lost_in_a_crash() {
    let (node, topic) = with_two_directories().await;
    start_without_second_directory(node.kill().await, &topic).await;
}

#[tokio::test]
async fn only_log_directory_is_replaced() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["before"])).await;
    let host = node.stop().await;
    std::fs::remove_dir_all(host.log_dir()).unwrap();

    let node = start_with_new_disks(host).await;
    let mut client = node.connect().await;
    assert_eq!(append_when_served(&mut client, &topic, 0).await, Offset(0));
    assert_eq!(read(&mut client, &topic, 0).await, ["after"]);
}

#[tokio::test]
async fn stale_copy_of_a_log_yields_to_the_newer_one() {
    let (node, topic) = with_two_directories().await;
    let host = node.stop().await;
    let (dirs, unmounted) = (log_dirs(&host), host.log_dir().join("away"));
    let lost: Vec<_> = (0..4).filter(|index| dirs[1].join(format!("t-{index}")).exists()).collect();
    std::fs::rename(&dirs[1], &unmounted).unwrap();
    let node = start_with_new_disks(host).await;
    let mut client = node.connect().await;
    for partition in 0..4 {
        append_when_served(&mut client, &topic, partition).await;
    }
    drop(client);
    let host = node.stop().await;
    // The new logs may be in either directory. Put each stale copy into the other one.
    for index in &lost {
        let name = format!("t-{index}");
        for dir in &dirs {
            if !dir.join(&name).exists() {
                std::fs::rename(unmounted.join(&name), dir.join(&name)).unwrap();
            }
        }
    }
    let node = host.start().await;
    let mut client = node.connect().await;
    for partition in lost {
        assert_eq!(append_when_served(&mut client, &topic, partition).await, Offset(1));
        assert_eq!(read(&mut client, &topic, partition).await, ["after", "after"]);
    }
}

#[tokio::test]
async fn unusable_directory_does_not_affect_the_other() {
    let (node, topic) = with_two_directories().await;
    let host = node.stop().await;
    let (dirs, unmounted) = (log_dirs(&host), host.log_dir().join("away"));
    let is_unmounted = |index: i32| unmounted.join(format!("t-{index}")).exists();
    std::fs::rename(&dirs[1], &unmounted).unwrap();
    std::fs::write(&dirs[1], "no directory").unwrap();
    let node = host.start().await;
    let mut client = node.connect().await;
    for partition in 0..4 {
        let request = produce_request(-1, &topic, &[(partition, batch(&["after"]))]);
        let mut response = client.call(13, &request).await;
        let response = response.responses.remove(0).partition_responses.remove(0);
        assert_eq!(
            response.error_code == ErrorCode::None,
            !is_unmounted(partition),
            "{response:?}"
        );
    }
    drop(client);
    let host = node.stop().await;
    assert!(
        !(0..4).any(|index| is_unmounted(index) && dirs[0].join(format!("t-{index}")).exists())
    );

    let lost: Vec<_> = (0..4).filter(|index| is_unmounted(*index)).collect();
    std::fs::remove_file(&dirs[1]).unwrap();
    std::fs::rename(&unmounted, &dirs[1]).unwrap();
    let node = host.start().await;
    let mut client = node.connect().await;
    assert_eq!(lost.len(), 2);
    for partition in lost {
        assert_eq!(append_when_served(&mut client, &topic, partition).await, Offset(1));
    }
}

#[tokio::test]
async fn replicas_of_a_directory_that_is_left_out_wait_until_it_returns_or_is_given_up() {
    for is_given_up in [false, true] {
        let (node, topic) = with_two_directories().await;
        let mut host = node.stop().await;
        let [first, second] = log_dirs(&host);
        let partition = (0..4).find(|index| second.join(format!("t-{index}")).exists()).unwrap();
        host.set(&format!("log.dirs={}", first.display()));
        let node = host.start().await;
        let advice = node.log().wait_for_line(&["missing from log.dirs"]).await;
        let request = produce_request(-1, &topic, &[(partition, batch(&["refused"]))]);
        let response = node.connect().await.call(13, &request).await;
        assert_ne!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);

        let mut host = node.stop().await;
        match is_given_up {
            true => host.set(advice.split(' ').find(|it| it.starts_with("ottla.lost")).unwrap()),
            false => host.set(&format!("log.dirs={},{}", first.display(), second.display())),
        }
        let node = host.start().await;
        let offset = append_when_served(&mut node.connect().await, &topic, partition).await;
        assert_eq!(offset, Offset(i64::from(!is_given_up)));
    }
}

#[tokio::test]
async fn deleted_records_stay_deleted_after_a_crash_and_a_move_by_hand() {
    let (node, topic) = with_two_directories().await;
    assert_eq!(
        crate::deleted_records::delete(&mut node.connect().await, 2, "t", 1).await.0,
        ErrorCode::None
    );
    let host = node.kill().await;
    let mut logs = log_dirs(&host).map(|it| it.join("t-0"));
    logs.sort_by_key(|it| it.exists());
    std::fs::rename(&logs[1], &logs[0]).unwrap();
    let node = host.start().await;
    let mut client = node.connect().await;
    assert_eq!(append_when_served(&mut client, &topic, 0).await, Offset(1));
    assert_eq!(client.fetch(&topic, 0).await.error_code, ErrorCode::OffsetOutOfRange);
}
