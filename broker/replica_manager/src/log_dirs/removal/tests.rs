//! The log manager on a simulated disk: logs go into the trash, return from it and are evicted.

use std::{path::Path, time::Duration};

use base::{
    config::{BrokerConfig, Sources},
    runtime::{Env, Shutdown},
};
use protocol::{Offset, Timestamp, Uuid};
use simdisk::SimDisk;
use storage::{
    LogConfig, LogDir,
    disk::{Disk, Mode},
    formats,
};
use tokio::time::{sleep, timeout};

use super::*;
use crate::log_dirs::{
    OpenRequest, Retry,
    fate::tests::{Cluster, LOCAL, NEW, OLD, log},
};

/// One log directory.
struct Machine {
    disk: SimDisk,
    dir: Arc<LogDir>,
}

impl Machine {
    fn with_logs(logs: &[(&str, TopicId)]) -> Self {
        let disk = SimDisk::new(1);
        let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data")).unwrap();
        for (name, id) in logs {
            drop(
                dir.create_log(&log(name), Some(*id), LogConfig::default(), Timestamp(0)).unwrap(),
            );
        }
        Self { disk, dir }
    }

    /// The log manager of a combined node, before its first image.
    fn manager(&self) -> Arc<LogManager> {
        let sets = vec![
            format!("node.id={LOCAL}"),
            "log.dirs=/data".to_owned(),
            "ottla.log.dir.free.bytes.min=0".to_owned(),
        ];
        let sources = Sources { sets, hostname: "localhost".to_owned(), ..Sources::default() };
        let config = Arc::new(BrokerConfig::load(&sources).unwrap().config);
        let mut env = Env::production(tokio::runtime::Handle::current());
        env.disk = Arc::new(self.disk.clone());

        let dirs = vec![(Arc::clone(&self.dir), Uuid([9; 16]))];
        Arc::new(LogManager::new(dirs, false, config, env, Arc::default()).unwrap())
    }

    async fn start(&self, cluster: &Cluster) -> Arc<LogManager> {
        let manager = self.manager();
        manager.set_image(&cluster.image());
        manager.remove_logs_at_startup(&cluster.image()).await;
        manager
    }

    fn trash(&self) -> Vec<(TopicId, TrashReason)> {
        let entries = self.dir.list_trash().unwrap();
        entries.iter().map(|entry| (entry.topic_id, entry.reason)).collect()
    }

    /// Leaves the log `t-0` with a segment, and without an id.
    fn lose_topic_id(&self) {
        let path = Path::new("/data/t-0");
        self.disk.remove_file(&path.join(formats::PARTITION_METADATA)).unwrap();
        let segment = path.join(formats::segment_file_name(Offset(0), "log"));
        self.disk.open(&segment, Mode::Write).unwrap();
    }
}

fn request(name: &str, topic_id: TopicId) -> OpenRequest {
    OpenRequest {
        name: log(name),
        topic_id,
        config: Arc::default(),
        is_expected: false,
        has_peers: false,
        recovery: storage::RecoveryConfig::default(),
    }
}

async fn open(
    manager: &Arc<LogManager>,
    name: &str,
    topic_id: TopicId,
) -> Result<Arc<Partition>, Retry> {
    manager.open_all(vec![request(name, topic_id)]).await.remove(0).result
}

#[tokio::test]
async fn topics_that_swapped_names_while_the_broker_was_down_keep_their_logs() {
    let machine = Machine::with_logs(&[("a", OLD), ("b", NEW)]);
    let cluster = Cluster::new().restore("b", OLD, Uuid::ZERO).restore("a", NEW, Uuid::ZERO);
    let manager = machine.start(&cluster).await;
    assert_eq!(machine.trash().len(), 2);

    let opened = manager.open_all(vec![request("a", NEW), request("b", OLD)]).await;
    assert!(opened.iter().all(|attempt| attempt.result.is_ok()));
    assert_eq!(machine.trash(), []);
    assert_eq!(machine.dir.topic_id(&log("b")).unwrap(), Some(OLD));
}

#[tokio::test]
async fn undeleted_replica_starts_from_its_entry_or_else_empty() {
    let machine = Machine::with_logs(&[]);
    let cluster = Cluster::new().create("t", OLD, &[1]);
    let manager = machine.start(&cluster).await;
    let mut partition = open(&manager, "t", OLD).await.unwrap();

    for is_evicted in [false, true] {
        manager.remove_open_logs(vec![(partition, DropReason::TopicDeleted)]).await;
        assert_eq!(machine.trash(), [(OLD, TrashReason::TopicDeleted)]);
        if is_evicted {
            // The index still has the entry, as in a race with its eviction.
            machine.disk.remove_dir_all(&machine.dir.list_trash().unwrap()[0].path).unwrap();
        }

        partition = open(&manager, "t", OLD).await.unwrap();
        assert_eq!(machine.trash(), []);
    }
}

#[tokio::test]
async fn blank_directory_does_not_take_the_place_of_an_entry() {
    for restarts in [true, false] {
        let machine = Machine::with_logs(&[("t", OLD)]);
        let deleted = Cluster::new().create("t", OLD, &[1]).delete(OLD);
        machine.start(&deleted).await;

        // The creation of the next topic's log was interrupted.
        machine.disk.create_dir_all(Path::new("/data/t-0")).unwrap();
        let mut manager = machine.start(&deleted.clone().create("t", NEW, &[1])).await;

        let undeleted = deleted.restore("t", OLD, Uuid::ZERO);
        if restarts {
            manager = machine.start(&undeleted).await;
        } else {
            manager.set_image(&undeleted.image());
            assert_eq!(open(&manager, "t", OLD).await.unwrap_err(), Retry::Later);
            manager.remove_unassigned_logs(&undeleted.image(), vec![log("t")]).await;
        }

        assert_eq!(machine.trash(), [(OLD, TrashReason::TopicDeleted)]);
        open(&manager, "t", OLD).await.unwrap();
        assert_eq!(machine.trash(), []);
    }
}

#[tokio::test]
async fn opening_leaves_another_topics_log_in_place() {
    let machine = Machine::with_logs(&[("t", OLD)]);
    let manager = machine.start(&Cluster::new().create("t", OLD, &[1])).await;

    assert_eq!(open(&manager, "t", NEW).await.unwrap_err(), Retry::Later);
    assert_eq!(machine.dir.topic_id(&log("t")).unwrap(), Some(OLD));
}

#[tokio::test]
async fn name_that_differs_only_in_case_is_refused_where_case_is_ignored() {
    let machine = Machine::with_logs(&[("orders", OLD)]);
    // The probe finds the lock file under this name on such a file system.
    machine.disk.open(Path::new("/data/.LOCK"), Mode::Write).unwrap();
    let cluster = Cluster::new().create("orders", OLD, &[1]).create("Orders", NEW, &[1]);
    let manager = machine.start(&cluster).await;

    assert_eq!(open(&manager, "Orders", NEW).await.unwrap_err(), Retry::Never);
    open(&manager, "orders", OLD).await.unwrap();
    assert_eq!(machine.trash(), []);
}

#[tokio::test]
async fn log_without_an_id_is_replaced_by_its_peers_or_stays_offline() {
    let machine = Machine::with_logs(&[("t", OLD)]);
    machine.lose_topic_id();
    let manager = machine.start(&Cluster::new().create("t", NEW, &[1])).await;
    assert_eq!(open(&manager, "t", NEW).await.unwrap_err(), Retry::Never);
    assert_eq!(machine.trash(), []);

    let replicated = Cluster::new().create("t", NEW, &[1, 2]);
    manager.remove_unassigned_logs(&replicated.image(), vec![log("t")]).await;
    assert_eq!(machine.trash(), [(TopicId::ZERO, TrashReason::WrongTopicId)]);
}

#[tokio::test]
async fn topic_that_was_deleted_while_the_broker_was_down_yields_to_a_full_volume() {
    let machine = Machine::with_logs(&[("t", OLD), ("unknown", NEW)]);
    let manager = machine.start(&Cluster::new().create("t", OLD, &[1]).delete(OLD)).await;
    assert!(machine.trash().contains(&(OLD, TrashReason::TopicDeleted)));

    machine.disk.limit_free_space(0);
    let (handle, shutdown) = (Arc::clone(&manager.all()[0]), Shutdown::default());
    let task =
        tokio::spawn(Arc::clone(&manager).run_trash(handle, Arc::default(), shutdown.clone()));
    let evicted = async {
        while manager.metrics.evicted_deleted_logs.get() == 0 {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(30), evicted).await.unwrap();
    shutdown.request();
    task.await.unwrap();

    assert_eq!(machine.trash(), [(NEW, TrashReason::Stray)]);
}

#[tokio::test]
async fn deleted_topic_yields_to_the_controllers_store_before_the_first_image() {
    let machine = Machine::with_logs(&[("t", OLD), ("unknown", NEW)]);
    machine.start(&Cluster::new().create("t", OLD, &[1]).delete(OLD)).await;

    machine.manager().make_space_for_store();
    assert_eq!(machine.trash().len(), 2);

    machine.disk.limit_free_space(0);
    machine.manager().make_space_for_store();
    assert_eq!(machine.trash(), [(NEW, TrashReason::Stray)]);
}

#[test]
fn many_logs_share_a_job_and_few_do_not() {
    let job_sizes = |logs: usize| -> Vec<usize> {
        let jobs = split_into_jobs(BTreeMap::from([(0, vec![(); logs])]));
        jobs[&0].iter().map(Vec::len).collect()
    };
    assert_eq!(job_sizes(3), [1, 1, 1]);
    assert_eq!(job_sizes(1000), [vec![32; 31], vec![8]].concat());
}
