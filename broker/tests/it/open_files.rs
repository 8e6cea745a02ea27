//! A node with more segment files than its limit of open files.
#![cfg(target_os = "linux")]

use std::{fs, sync::Arc};

use storage::disk::{CachedDisk, OsDisk};

use crate::{
    cluster::{produce_until_acknowledged, read},
    node::{Host, TestNode},
};

const PARTITIONS: i32 = 40;
const CAPACITY: usize = 4;
/// Files and directories with a sync in progress.
const OTHER_FILES_MAX: usize = 12;

fn open_log_files(node: &TestNode) -> usize {
    let descriptors = fs::read_dir("/proc/self/fd").unwrap().flatten();
    let paths = descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
    let partitions = node.host().log_dir().join("t-").display().to_string();
    paths.filter(|path| path.display().to_string().starts_with(&partitions)).count()
}

#[tokio::test]
async fn open_files_stay_bounded_across_a_clean_restart_and_recovery() {
    let disk = Arc::new(CachedDisk::new(Arc::new(OsDisk), CAPACITY));
    let mut node = Host::with_disk(disk, &[]).start().await;
    let topic = node.connect().await.create_topic("t", PARTITIONS, &[]).await;
    for phase in ["new", "restarted", "recovered"] {
        node = match phase {
            "restarted" => node.restart().await,
            "recovered" => node.kill().await.start().await,
            _ => node,
        };
        for index in 0..PARTITIONS {
            produce_until_acknowledged(&node, &topic, index, phase).await;
        }
        let open = open_log_files(&node);
        assert!((1..=CAPACITY + OTHER_FILES_MAX).contains(&open), "{open} files open when {phase}");
    }
    for index in 0..PARTITIONS {
        assert_eq!(read(&node, &topic, index).await, ["new", "restarted", "recovered"]);
    }
}
