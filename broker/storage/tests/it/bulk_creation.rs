//! Creating many logs together, under power losses and on a full disk.

use protocol::{Offset, PartitionIndex, TopicId, TopicPartition, Uuid};
use simdisk::{Crash, SimDisk};

use crate::model::{open_dir, partition};

const ID: TopicId = Uuid([7; 16]);

fn logs() -> [(TopicPartition, TopicId); 3] {
    [0, 1, 2].map(|index| (TopicPartition { partition: PartitionIndex(index), ..partition() }, ID))
}

#[test]
fn power_loss_at_any_point_leaves_no_torn_topic_id_and_all_reported_logs() {
    let mut completed = 0;
    for seed in 0..400 {
        let disk = SimDisk::new(seed);
        let dir = open_dir(&disk).unwrap();
        disk.crash_after(seed % 20);
        let created = dir.create_logs(&logs()).unwrap_or_default();
        completed += usize::from(created.len() == 3);
        disk.crash(Crash::Power);
        let dir = open_dir(&disk.reopen()).unwrap();
        for (log, _) in logs() {
            let id = dir.topic_id(&log).unwrap();
            assert!(id == Some(ID) || (id.is_none() && !created.contains(&log)), "seed {seed}");
        }
    }
    assert!((1..400).contains(&completed), "{completed}");
}

#[test]
fn full_disk_removes_only_the_new_directories_and_earlier_logs_are_left_out() {
    let (disk, logs) = (SimDisk::new(1), logs());
    let dir = open_dir(&disk).unwrap();
    dir.create_logs(&logs[..1]).unwrap();
    disk.limit_free_space(50);
    assert!(dir.create_logs(&logs).unwrap_err().is_resource_exhausted());
    assert_eq!(dir.partitions().unwrap(), [partition()]);

    disk.restore_capacity();
    dir.set_high_watermark(&logs[1].0, Offset(9));
    assert_eq!(Vec::from_iter(dir.create_logs(&logs).unwrap()), [logs[2].0.clone()]);
}
