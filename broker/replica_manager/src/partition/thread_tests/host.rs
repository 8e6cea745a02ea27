//! One partition in a log directory, with the threads that sync it.

use std::{
    path::Path,
    sync::{Arc, LazyLock},
    time::Duration,
};

use base::{
    config::{BrokerConfig, Sources},
    runtime::{Env, Shutdown},
};
use futures_util::future::try_join_all;
use metadata::{config::TopicConfig, record::PartitionRecord};
use protocol::{
    BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, Timestamp, TopicPartition,
    Uuid,
};
use shuttle::{
    future::{JoinHandle, spawn},
    rand::{Rng, thread_rng},
};
use simdisk::SimDisk;
use storage::LogDir;

use crate::{
    log_dirs::{LogManager, OpenRequest},
    partition::Partition,
};

pub(super) const LOCAL: BrokerId = BrokerId(1);
pub(super) const FOLLOWERS: [BrokerId; 2] = [BrokerId(2), BrokerId(3)];
pub(super) const BROKER_EPOCH: BrokerEpoch = BrokerEpoch(1);
pub(super) const NOW: Timestamp = Timestamp(1);

/// Two batches.
const SEGMENT_BYTES: u32 = 150;

static CONFIG: LazyLock<Arc<BrokerConfig>> = LazyLock::new(|| {
    let sets = vec![format!("node.id={LOCAL}"), "ottla.log.dir.free.bytes.min=0".to_owned()];
    let sources = Sources { sets, hostname: "localhost".to_owned(), ..Sources::default() };
    Arc::new(BrokerConfig::load(&sources).unwrap().config)
});

/// A choice that is part of the schedule.
pub(super) fn choose<T: Copy>(values: &[T]) -> T {
    values[thread_rng().gen_range(0..values.len())]
}

pub(super) struct Host {
    pub(super) partition: Arc<Partition>,
    shutdown: Shutdown,
    threads: [JoinHandle<()>; 2],
}

impl Host {
    /// The schedule decides whether acknowledgements wait for the journal, for the segment, or for no sync.
    pub(super) async fn start(leader: BrokerId) -> Self {
        let (flush_messages, journal_bytes) =
            choose(&[(Some(1), 32 << 10), (Some(1), 0), (None, 0)]);
        let is_synced = flush_messages.is_some();
        let dir = LogDir::open(Arc::new(SimDisk::new(1)), Path::new("/data")).unwrap();
        let env = Env::production(tokio::runtime::Handle::current());
        let dirs = vec![(Arc::clone(&dir), Uuid([1; 16]))];
        let logs = LogManager::new(dirs, false, Arc::clone(&CONFIG), env, Arc::default());
        dir.journal().set_bytes_max(journal_bytes);
        let config = TopicConfig {
            flush_messages,
            is_synced,
            segment_bytes: SEGMENT_BYTES,
            ..Default::default()
        };
        let request = OpenRequest {
            name: TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) },
            topic_id: Uuid([2; 16]),
            config: Arc::new(config),
            is_expected: false,
            has_peers: true,
            recovery: Default::default(),
        };
        let partition =
            Arc::new(logs.unwrap()).open_all(vec![request]).await.remove(0).result.unwrap();
        assign(&partition, leader, 0);
        let (shutdown, dir) = (Shutdown::default(), || Arc::clone(partition.log_dir()));
        let threads = [
            spawn(dir().sync_loop(shutdown.clone())),
            spawn(dir().run_journal(Arc::default(), Duration::from_secs(1), shutdown.clone())),
        ];
        Self { partition, shutdown, threads }
    }

    pub(super) async fn stop(self) {
        self.shutdown.request();
        try_join_all(self.threads).await.unwrap();
    }
}

/// Starts a leader epoch with all replicas in the ISR.
pub(super) fn assign(partition: &Arc<Partition>, leader: BrokerId, epoch: i32) {
    let replicas = [&[LOCAL][..], &FOLLOWERS].concat();
    let active = Arc::new(replicas.iter().map(|id| (*id, BROKER_EPOCH)).collect());
    let (leader_epoch, partition_epoch, isr) =
        (LeaderEpoch(epoch), PartitionEpoch(epoch), replicas.clone());
    let record = PartitionRecord {
        replicas,
        isr,
        leader,
        leader_epoch,
        partition_epoch,
        ..Default::default()
    };
    partition.assign(&(&record).into(), None, &active);
}
