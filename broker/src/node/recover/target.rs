//! The stopped node whose store a recovery rewrites.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use base::{
    cluster::GenerationFile,
    config::BrokerConfig,
    runtime::{Env, blocking},
};
use controller::{
    VoterEndpoint, VoterKey,
    disaster_recovery::backup::Backup,
    format,
    inspection::{self, StoredMetadata},
    rebuild::{self, RebuiltQuorum},
};
use metadata::record::QuorumGeneration;
use protocol::BrokerId;
use storage::{LogDir, MetaProperties, disk::Lock};
use store::Store;

use super::RecoverError;
use crate::node::identity::store_path;

/// The directory, within `metadata.log.dir`, of the stores that were replaced.
const OLD_STORES: &str = "old-controllers";

/// The content of a node's directories.
#[derive(Debug)]
pub(super) struct Target {
    config: BrokerConfig,
    env: Env,
    /// `None` if no directory is formatted.
    pub(super) cluster_id: Option<String>,
    pub(super) key: VoterKey,
    pub(super) endpoint: VoterEndpoint,
    /// The store's metadata, if it has any.
    pub(super) backup: Option<Backup>,
    /// The voters in the store, with their addresses.
    pub(super) voters: BTreeMap<BrokerId, (String, u16)>,
    /// The newest generation that the store or a log directory knows.
    pub(super) generation: QuorumGeneration,
    is_metadata_dir_formatted: bool,
    locks: Vec<Box<dyn Lock>>,
}

impl Target {
    /// Locks and reads the formatted directories.
    pub(super) async fn open(config: &BrokerConfig, env: &Env) -> Result<Self, RecoverError> {
        let address = config.own_controller_address().filter(|_| config.roles.controller);
        let (host, port) = address.ok_or(RecoverError::NotController)?;
        let mut target = Self {
            config: config.clone(),
            env: env.clone(),
            cluster_id: None,
            key: VoterKey { node_id: config.node_id, directory_id: env.entropy.uuid() },
            endpoint: VoterEndpoint { host, port },
            backup: None,
            voters: BTreeMap::new(),
            generation: QuorumGeneration::default(),
            is_metadata_dir_formatted: false,
            locks: Vec::new(),
        };
        let path = target.store_path();
        let read = blocking::spawn(move || {
            target.directories().iter().try_for_each(|path| target.read_directory(path))?;
            if target.is_metadata_dir_formatted {
                target.read_store()?;
            }
            Ok(target)
        });
        // A replay panics on a record that contradicts the image.
        let source = controller::Error::Bug { place: "the replay of its log".to_owned() };
        read.await.unwrap_or(Err(RecoverError::Unreadable { path, source }))
    }

    pub(super) fn store_path(&self) -> PathBuf {
        store_path(&self.config)
    }

    /// The log directories, and then `metadata.log.dir`.
    fn directories(&self) -> Vec<PathBuf> {
        let BrokerConfig { log_dirs, metadata_log_dir, .. } = &self.config;
        let others = log_dirs.iter().filter(|path| *path != metadata_log_dir);
        others.chain([metadata_log_dir]).cloned().collect()
    }

    fn read_directory(&mut self, path: &Path) -> Result<(), RecoverError> {
        let disk = Arc::clone(&self.env.disk);
        let Some(meta) = MetaProperties::read(&*disk, path)? else { return Ok(()) };
        self.locks.push(disk.lock(&path.join(".lock")).map_err(|source| match source.kind() {
            io::ErrorKind::WouldBlock => RecoverError::Running(path.to_owned()),
            _ => storage::Error::Io { path: path.to_owned(), source }.into(),
        })?);
        self.check_owner(path, meta.node_id, &meta.cluster_id)?;
        self.learn(GenerationFile::ACCEPTED.read(&*disk, path)?);
        if path == self.config.metadata_log_dir {
            self.is_metadata_dir_formatted = true;
            self.key.directory_id = meta.directory_id.unwrap_or(self.key.directory_id);
        }
        Ok(())
    }

    fn read_store(&mut self) -> Result<(), RecoverError> {
        let path = self.store_path();
        let store = self.env.stores.open(&path).map_err(controller::Error::from);
        let stored: Option<StoredMetadata> = match store.and_then(|store| inspection::read(&store))
        {
            Err(controller::Error::Store(store::Error::InUse { path })) => {
                return Err(RecoverError::Running(path));
            }
            read => {
                read.map_err(|source| RecoverError::Unreadable { path: path.clone(), source })?
            }
        };
        let Some(stored) = stored else { return Ok(()) };
        self.check_owner(&path, stored.format.key.node_id, &stored.format.cluster_id)?;
        self.key = stored.format.key;
        let voters = stored.voters.iter();
        self.voters = voters.map(|(key, at)| (key.node_id, (at.host.clone(), at.port))).collect();
        let backup = Backup::of_store(&stored, self.env.clock.now());
        self.learn(backup.latest_generation);
        let has_metadata = backup.image.features().iter().len() > 0;
        self.backup = has_metadata.then_some(backup);
        Ok(())
    }

    fn check_owner(
        &mut self,
        path: &Path,
        node_id: BrokerId,
        cluster_id: &str,
    ) -> Result<(), RecoverError> {
        let own_cluster = self.cluster_id.get_or_insert_with(|| cluster_id.to_owned());
        let (found, expected) = if node_id != self.config.node_id {
            (format!("node {node_id}"), self.config.node_id.to_string())
        } else if cluster_id != own_cluster {
            (format!("cluster {cluster_id}"), own_cluster.clone())
        } else {
            return Ok(());
        };
        Err(RecoverError::Foreign { what: path.display().to_string(), found, expected })
    }

    fn learn(&mut self, generation: QuorumGeneration) {
        if generation.supersedes(self.generation) {
            self.generation = generation;
        }
    }

    pub(super) async fn write_quorum(
        self,
        quorum: RebuiltQuorum,
    ) -> Result<Option<PathBuf>, RecoverError> {
        let cluster_id = quorum.cluster_id.clone();
        self.rewrite(cluster_id, move |store| rebuild::write_quorum(store, &quorum)).await
    }

    pub(super) async fn write_newcomer(
        self,
        cluster_id: String,
    ) -> Result<Option<PathBuf>, RecoverError> {
        let (id, key) = (cluster_id.clone(), self.key);
        self.rewrite(cluster_id, move |store| rebuild::write_newcomer(store, &id, key)).await
    }

    /// Copies the store aside, rewrites it, and only then formats a new node, so that a crash
    /// leaves no node that could start an empty cluster.
    async fn rewrite(
        self,
        cluster_id: String,
        write: impl FnOnce(&dyn Store) -> Result<(), controller::Error> + Send + 'static,
    ) -> Result<Option<PathBuf>, RecoverError> {
        let rewritten = blocking::spawn(move || {
            let Env { disk, stores, entropy, .. } = &self.env;
            let is_new = |path: &PathBuf| {
                self.cluster_id.is_none()
                    || *path == self.config.metadata_log_dir && !self.is_metadata_dir_formatted
            };
            let new = self.directories().into_iter().filter(is_new);
            let new = new.map(|path| LogDir::open(Arc::clone(disk), &path));
            let new = new.collect::<Result<Vec<_>, _>>()?;
            let store = stores.open(&self.store_path()).map_err(controller::Error::from)?;
            let aside = self.copy_aside(&store)?;
            write(&*store)?;
            for dir in new {
                let path = dir.path().to_owned();
                let is_metadata_dir = path == self.config.metadata_log_dir;
                let id = if is_metadata_dir { self.key.directory_id } else { entropy.uuid() };
                let (cluster_id, node_id) = (cluster_id.clone(), self.config.node_id);
                let meta = MetaProperties { cluster_id, node_id, directory_id: Some(id) };
                meta.write(&**disk, &path).map_err(|source| storage::Error::Io { path, source })?;
            }
            Ok(aside)
        });
        rewritten.await.expect("rewriting a store doesn't panic")
    }

    /// Copies a store that has a log to the first free `old-controllers/N/controller`.
    fn copy_aside(&self, store: &Arc<dyn Store>) -> Result<Option<PathBuf>, RecoverError> {
        if inspection::read(store)?.is_none_or(|stored| stored.last_entry.is_none()) {
            return Ok(None);
        }
        let (disk, stores) = (&*self.env.disk, &*self.env.stores);
        let root = self.config.metadata_log_dir.join(OLD_STORES);
        let mut number = 1_u32;
        while format::formatted(stores, &root.join(format!("{number}/controller")))?.is_some() {
            number += 1;
        }
        let dir = root.join(number.to_string());
        let copy = stores.open(&dir.join("controller")).map_err(controller::Error::from)?;
        rebuild::copy(&**store, &*copy)?;
        // The store syncs only its own directory.
        let synced = disk.create_dir_all(&dir).and_then(|()| {
            [&dir, &root, &self.config.metadata_log_dir].iter().try_for_each(|it| disk.sync_dir(it))
        });
        synced.map_err(|source| storage::Error::Io { path: dir.clone(), source })?;
        Ok(Some(dir))
    }
}
