//! Metadata from before the previous release is migrated once, whatever write a crash interrupts, and
//! never beside a running node of an older release.

use std::{
    collections::BTreeMap,
    fs,
    ops::Range,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex},
    time::Duration,
};

use controller::{
    disaster_recovery::backup::Backup,
    inspection::{self, StoredMetadata},
};
use metadata::{ClusterImage, MetadataRecord, MetadataVersion};
use protocol::{BrokerId, api::broker_heartbeat::BrokerHeartbeatRequest};
use store::{Batch, Durability, Order, RocksStores, Store, Stores};
use tempfile::TempDir;

use crate::{
    cluster, data_set::DataSet, level_3_data, level_4_data, level_5_data, level_6_data, node::Host,
    released_data, transactions,
};

const BACKUP: &str = "metadata-before-migration.backup";

/// A broker with a new port can register only when its stored session has expired.
const SETTINGS: &[&str] = &["broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=200"];

/// Enough for three nodes to append the migration's entry, and to record its commit.
const WRITES_AFTER_BACKUP: usize = 8;

#[tokio::test]
async fn migration_of_level_2_survives_a_kill_at_each_write() {
    kill_at_each_write(&released_data::DATA_SET).await;
}

#[tokio::test]
#[ignore = "takes minutes: cargo xtask test 'killed migrations'"]
async fn migrations_of_later_levels_survive_a_kill_at_each_write() {
    for data_set in [
        level_3_data::DATA_SET,
        level_4_data::DATA_SET,
        transactions::released_data::DATA_SET,
        level_5_data::DATA_SET,
        level_6_data::DATA_SET,
    ] {
        kill_at_each_write(&data_set).await;
    }
}

#[tokio::test]
async fn running_broker_of_an_older_release_stops_the_controller_before_it_writes() {
    let host = released_data::DATA_SET.unpack(SETTINGS).remove(0);
    let checkpoints_before = checkpoints(&host);
    let before = stored(&host.metadata_dir());
    let broker_epoch = before.image.brokers().get(BrokerId(2)).unwrap().epoch;
    let heartbeat =
        BrokerHeartbeatRequest { broker_id: BrokerId(2), broker_epoch, ..Default::default() };

    let port = host.controller_port();
    let older_broker = tokio::spawn(async move {
        let options = client::ConnectionOptions::default();
        loop {
            let opened = client::Connection::open(&client::net::Tcp, "127.0.0.1", port, &options);
            if let Ok(connection) = opened.await {
                let _not_controller = connection.call(&heartbeat).await;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
    let Err((host, error)) = host.try_start().await else { panic!("the node has started") };
    older_broker.abort();

    let message = error.to_string();
    assert!(message.starts_with("node 2 runs an older release"), "{message}");
    assert!(message.contains("stop all nodes"), "{message}");

    let after = stored(&host.metadata_dir());
    assert_eq!((after.term, after.last_entry), (before.term, before.last_entry));
    assert!(!host.metadata_dir().join(BACKUP).exists());
    assert_eq!(checkpoints(&host), checkpoints_before);
}

#[tokio::test]
async fn added_voter_with_a_new_address_is_found() {
    let mut hosts = level_3_data::DATA_SET.unpack(SETTINGS);
    let original = stored(&hosts[0].metadata_dir()).last_image;
    for host in &mut hosts {
        // The stored addresses then lead nowhere.
        host.override_env(|env| env.net = Arc::new(client::net::Tcp));
    }

    assert_migrates(hosts, &original).await;
}

/// The checkpoints of a log directory with their copies, and the marker of missing checksums.
fn checkpoints(host: &Host) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(host.log_dir()).unwrap().map(|entry| entry.unwrap().path());
    let is_checkpoint =
        |path: &PathBuf| path.file_name().unwrap().to_string_lossy().contains("check");
    paths.filter(is_checkpoint).map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Migrates the data set once, and copies the three nodes' metadata before each write. Each copy is what
/// a kill of all nodes would leave, and must end as the same migrated cluster.
async fn kill_at_each_write(data_set: &DataSet) {
    let mut hosts = data_set.unpack(SETTINGS);
    let originals: Vec<_> = hosts.iter().map(|host| stored(&host.metadata_dir())).collect();
    let original = originals.into_iter().max_by_key(|stored| stored.last_entry).unwrap().last_image;
    assert!(original.needs_migration());

    let recorder = Arc::new(Recorder {
        metadata_dirs: hosts.iter().map(Host::metadata_dir).collect(),
        crashes: Mutex::default(),
    });
    for host in &mut hosts {
        let stores = Arc::new(RecordedStores(Arc::clone(&recorder)));
        host.override_env(move |env| env.stores = stores.clone());
    }
    assert_migrates(hosts, &original).await;

    let mut crashes = std::mem::take(&mut *recorder.crashes.lock().unwrap());
    let first_backed_up = crashes.iter().find(|crash| crash.backup().is_some()).unwrap();
    let during_backup = [0, 1, 2].map(|halves| first_backed_up.with_unfinished_backup(halves));
    crashes.extend(during_backup);

    let mut migrated = 0;
    for crash in &crashes {
        let hosts = data_set.unpack(SETTINGS);
        for (host, dir) in hosts.iter().zip(crash.dirs()) {
            fs::remove_dir_all(host.metadata_dir()).unwrap();
            copy(&dir, &host.metadata_dir());
        }

        if crash.dirs().any(|dir| !stored(&dir).last_image.needs_migration()) {
            assert!(crash.backup().is_some(), "the migration has come before its backup");
            migrated += 1;
        }
        assert_migrates(hosts, &original).await;
    }
    assert!(0 < migrated && migrated < crashes.len(), "{migrated} of {}", crashes.len());
}

/// Starts the cluster, and compares its metadata and its backups with `original`.
async fn assert_migrates(hosts: Vec<Host>, original: &ClusterImage) {
    let mut hosts_after = Vec::new();
    for node in cluster::start(hosts).await {
        hosts_after.push(node.kill().await);
    }

    let stores = hosts_after.iter().map(|host| stored(&host.metadata_dir()));
    let image = stores.max_by_key(|stored| stored.committed_index).unwrap().image;
    assert_eq!(image.metadata_version(), MetadataVersion::PREVIOUS);
    assert!(image.life().is_some());
    let kept = lasting_records(&image);
    for record in lasting_records(original) {
        assert!(kept.contains(&record), "the migration has lost {record:?}");
    }

    let paths = hosts_after.iter().map(|host| host.metadata_dir().join(BACKUP));
    let backups: Vec<_> = paths.filter(|path| path.exists()).collect();
    assert!(!backups.is_empty());
    for path in backups {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0);
        let backup = Backup::decode(&fs::read(path).unwrap().into()).unwrap();
        assert_eq!(*backup.image, *original);
    }
}

/// The metadata that no restart changes.
fn lasting_records(image: &ClusterImage) -> Vec<MetadataRecord> {
    use MetadataRecord::{Acl, ClientQuota, Config, DelegationToken, ScramCredential, Topic};

    let mut records = image.to_records();
    records.retain(|record| {
        matches!(
            record,
            Topic(_)
                | Config(_)
                | Acl(_)
                | ClientQuota(_)
                | ScramCredential(_)
                | DelegationToken(_)
        )
    });
    records
}

fn stored(metadata_dir: &Path) -> StoredMetadata {
    let store = RocksStores::default().open(&metadata_dir.join("controller")).unwrap();
    inspection::read(&store).unwrap().unwrap()
}

fn copy(from: &Path, to: &Path) {
    assert!(try_copy(from, to), "copying {}", from.display());
}

fn try_copy(from: &Path, to: &Path) -> bool {
    Command::new("cp").arg("-a").arg(from).arg(to).status().unwrap().success()
}

/// The metadata directories of three nodes, as a kill has left them.
#[derive(Debug)]
struct Crash(TempDir);

impl Crash {
    /// `None` if a file was renamed or deleted during the copy.
    fn copy_of(dirs: impl Iterator<Item = PathBuf>) -> Option<Self> {
        let crash = Self(tempfile::tempdir().unwrap());
        let is_complete = dirs.zip(crash.dirs()).all(|(from, to)| try_copy(&from, &to));
        is_complete.then_some(crash)
    }

    fn dirs(&self) -> impl Iterator<Item = PathBuf> {
        ["1", "2", "3"].into_iter().map(|node| self.0.path().join(node))
    }

    fn backup(&self) -> Option<PathBuf> {
        self.dirs().map(|dir| dir.join(BACKUP)).find(|path| path.exists())
    }

    /// The same state, but none, one or both halves of the backup are in its temporary file.
    fn with_unfinished_backup(&self, halves: u64) -> Self {
        let crash = Self::copy_of(self.dirs()).unwrap();
        let backup = crash.backup().unwrap();

        let file = fs::File::options().write(true).open(&backup).unwrap();
        file.set_len(file.metadata().unwrap().len() * halves / 2).unwrap();
        fs::rename(&backup, backup.with_extension("tmp")).unwrap();
        crash
    }
}

#[derive(Debug)]
struct Recorder {
    metadata_dirs: Vec<PathBuf>,
    /// Locked during each write, so that no store changes while it is copied.
    crashes: Mutex<Vec<Crash>>,
}

#[derive(Debug)]
struct RecordedStores(Arc<Recorder>);

#[derive(Debug)]
struct RecordedStore {
    store: Arc<dyn Store>,
    recorder: Arc<Recorder>,
}

impl Stores for RecordedStores {
    fn open(&self, path: &Path) -> Result<Arc<dyn Store>, store::Error> {
        // Opening a store rewrites its files.
        let _no_copy = self.0.crashes.lock().unwrap();
        let store = RocksStores::default().open(path)?;
        Ok(Arc::new(RecordedStore { store, recorder: Arc::clone(&self.0) }))
    }

    fn destroy(&self, path: &Path) -> Result<(), store::Error> {
        RocksStores::default().destroy(path)
    }
}

impl Store for RecordedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, store::Error> {
        self.store.get(key)
    }

    fn scan(
        &self,
        range: Range<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<store::Entry>, store::Error> {
        self.store.scan(range, order, limit)
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), store::Error> {
        let mut crashes = self.recorder.crashes.lock().unwrap();
        let backed_up = crashes.iter().filter(|crash| crash.backup().is_some()).count();
        if backed_up < WRITES_AFTER_BACKUP {
            let attempt = || Crash::copy_of(self.recorder.metadata_dirs.iter().cloned());
            crashes.push(attempt().or_else(attempt).expect("the directories are at rest"));
        }

        self.store.write(batch, durability)
    }
}
