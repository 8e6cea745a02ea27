//! The node's identity, on which all its directories must agree.
//!
//! Each log directory records its cluster id and node id in `meta.properties`, and a controller's
//! store records them too. An unformatted node does not start: two wiped disks must not elect an
//! empty cluster. There are two exceptions. A node whose environment gives a cluster id formats its
//! empty directories (`auto_format`). A single-voter node without a configuration file formats
//! itself with a random id, but only once, since a directory that is empty later may be an
//! unmounted disk.
//!
//! As in Kafka, a failed log directory does not prevent startup if another one is usable.

mod auto_format;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use base::{
    config::{BrokerConfig, ConfigError, Origin},
    error::Error,
    runtime::Env,
    security::initial_credential,
};
use controller::{Format, VoterEndpoint, VoterKey, format};
use metadata::ClusterImage;
use protocol::{BrokerId, DirectoryId};
use storage::{LogDir, MetaProperties};
use tracing::{error, info, warn};

use crate::node::{InitialController, InitialControllers};

/// The directory of the controller's store, within `metadata.log.dir`.
const STORE_DIRECTORY: &str = "controller";

/// The path of the controller's store.
pub(crate) fn store_path(config: &BrokerConfig) -> PathBuf {
    config.metadata_log_dir.join(STORE_DIRECTORY)
}

/// The brokers that must report before this controller bootstraps a quorum. They include its own, if
/// a log directory may have outlived a store that was formatted automatically.
pub(crate) fn bootstrap_brokers(config: &BrokerConfig) -> BTreeSet<BrokerId> {
    let may_have_logs =
        config.roles.broker && config.cluster_id.is_some() && paths(config).len() > 1;
    let own = may_have_logs.then_some(config.node_id);
    config.quorum_bootstrap_brokers.iter().copied().chain(own).collect()
}

/// The address at which the other controllers reach this one: its entry in the configured voters, or
/// else its advertised listener.
pub(crate) fn controller_endpoint(config: &BrokerConfig) -> Option<VoterEndpoint> {
    let listed = config.listed_voters().iter().find(|voter| voter.id == config.node_id);
    let listed = listed.map(|voter| (voter.address.host.clone(), voter.address.port));
    // A sole voter's entry is often a loopback address, since only the node itself has needed it.
    let listed = listed.filter(|_| !config.is_quorum_of_one);
    let (host, port) = listed.or_else(|| config.own_controller_address())?;
    Some(VoterEndpoint { host, port })
}

/// A node's directories, locked and known to belong to it.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) cluster_id: String,
    /// The directories of `log.dirs`, in their order, with their ids.
    pub(crate) log_dirs: Vec<(Arc<LogDir>, DirectoryId)>,
    /// Whether any directory of `log.dirs` failed to open.
    pub(crate) has_failed_log_dirs: bool,
    /// Holds the lock of `metadata.log.dir`, if that is not in `log.dirs`.
    pub(crate) metadata_dir: Option<Arc<LogDir>>,
}

impl Identity {
    /// Opens and checks the directories. Formats empty ones where that is allowed. Blocks.
    pub(crate) fn load_or_format(config: &BrokerConfig, env: &Env) -> Result<Self, Error> {
        let mut directories = Directories::open(config, env)?;

        // The container image's default cluster id applies only to new nodes, since the operator
        // did not choose it.
        let is_new = directories.cluster_id(config)?.is_none();
        let given = config.cluster_id.as_ref().filter(|id| is_new || id.origin != Origin::Default);
        if let Some(given) = given.filter(|_| directories.unformatted().is_some()) {
            auto_format::format_empty_directories(config, env, directories, given)?;
            directories = Directories::open(config, env)?;
        }

        // A directory that is still empty stops the start, unless a sole voter may format itself.
        if let Some(path) = directories.unformatted() {
            let known = directories.cluster_id(config)?;
            let empty_directory_error = |path: PathBuf, cluster_id| {
                let advice = directories.format_command(config, cluster_id);
                Error::EmptyDirectory { path, node_id: config.node_id, advice }
            };
            if !config.is_quorum_of_one {
                return Err(match known {
                    Some(cluster_id) => empty_directory_error(path, &cluster_id),
                    None => Error::Unformatted { path },
                });
            }

            // The store is formatted before the directories, so an interrupted format may have
            // chosen the cluster id already.
            let store = format::formatted(&*env.stores, &store_path(config))?;
            let has_voted = format::has_voted(&*env.stores, &store_path(config))?;
            let cluster_id = match (known, store) {
                (Some(_), None) => return Err(Error::StoreLost { path: store_path(config) }),
                // After a vote, an empty directory may be an unmounted disk with data.
                (Some(cluster_id), Some(_)) if has_voted || !config.formats_itself => {
                    return Err(empty_directory_error(path, &cluster_id));
                }
                (Some(cluster_id), Some(_)) => cluster_id,
                (None, _) if !config.formats_itself => return Err(Error::Unformatted { path }),
                (None, Some(store)) => store.format.cluster_id,
                (None, None) => env.entropy.uuid().to_string(),
            };

            // Formatting opens the directories itself, and needs their locks.
            drop(directories);
            let initial = InitialControllers::Configured;
            format_node(config, env, &cluster_id, &initial, FormatMode::MissingOnly)?;
            info!(cluster_id, "formatted a new single-node cluster");
            directories = Directories::open(config, env)?;
        }

        let cluster_id = directories.cluster_id(config)?.expect("formatted, as checked above");
        if let Some(given) = given.filter(|given| given.id != cluster_id) {
            warn!(
                cluster_id,
                ignored = given.id,
                origin = %given.origin,
                "the directories are formatted with another cluster id, which is kept"
            );
        }

        if directories.assign_missing_ids(config, env, &cluster_id)? {
            directories = Directories::open(config, env)?;
        }

        let Directories { mut opened, failed } = directories;
        for (path, fault) in &failed {
            error!(
                path = %path.display(),
                error = %fault,
                "log directory failed to open; starting without it"
            );
        }

        let log_dirs = config.log_dirs.iter().filter_map(|path| {
            let dir = opened.remove(path)?;
            let id = dir.meta_properties().and_then(|meta| meta.directory_id);
            Some((dir, id.unwrap_or(DirectoryId::ZERO)))
        });
        let log_dirs = log_dirs.collect();
        let has_failed_log_dirs = failed.iter().any(|(path, _)| config.log_dirs.contains(path));

        // Only a `metadata.log.dir` outside `log.dirs` can be left.
        let metadata_dir = opened.into_values().next();
        Ok(Self { cluster_id, log_dirs, has_failed_log_dirs, metadata_dir })
    }
}

struct Directories {
    opened: BTreeMap<PathBuf, Arc<LogDir>>,
    /// The log directories that failed to open with an I/O error.
    failed: Vec<(PathBuf, storage::Error)>,
}

/// `log.dirs` and `metadata.log.dir`, each once.
fn paths(config: &BrokerConfig) -> BTreeSet<&Path> {
    let all = config.log_dirs.iter().chain([&config.metadata_log_dir]);
    all.map(PathBuf::as_path).collect()
}

impl Directories {
    fn open(config: &BrokerConfig, env: &Env) -> Result<Self, Error> {
        let (mut opened, mut failed) = (BTreeMap::new(), Vec::new());
        for path in paths(config) {
            match LogDir::open(Arc::clone(&env.disk), path) {
                Ok(dir) => drop(opened.insert(path.to_owned(), dir)),
                Err(fault @ storage::Error::Io { .. })
                    if !config.roles.controller || *path != config.metadata_log_dir =>
                {
                    failed.push((path.to_owned(), fault));
                }
                Err(fault) => return Err(fault.into()),
            }
        }
        if !config.log_dirs.iter().any(|path| opened.contains_key(path)) {
            return Err(failed.remove(0).1.into());
        }
        Ok(Self { opened, failed })
    }

    /// The first unformatted directory.
    fn unformatted(&self) -> Option<PathBuf> {
        let mut unformatted = self.opened.iter().filter(|(_, dir)| dir.meta_properties().is_none());
        unformatted.next().map(|(path, _)| path.clone())
    }

    /// The command that formats the empty directories of a node that was formatted before.
    fn format_command(&self, config: &BrokerConfig, cluster_id: &str) -> String {
        let store = self.opened.get(&config.metadata_log_dir);
        let lacks_store =
            config.roles.controller && store.is_some_and(|dir| dir.meta_properties().is_none());
        // The quorum restores a lost store if the node keeps its old directory id.
        let quorum_flags = if lacks_store && !config.is_quorum_of_one {
            "--no-initial-controllers --directory-id ID_IN_CLUSTER_QUORUM "
        } else {
            ""
        };
        format!(
            "ottla format --ignore-formatted {quorum_flags}--cluster-id {cluster_id} --config FILE"
        )
    }

    /// Assigns ids to directories that Kafka formatted before KIP-858. Returns whether there were
    /// any, in which case all directories are closed and must be reopened.
    fn assign_missing_ids(
        &mut self,
        config: &BrokerConfig,
        env: &Env,
        cluster_id: &str,
    ) -> Result<bool, Error> {
        let has_id = |dir: &LogDir| dir.meta_properties().is_some_and(|m| m.directory_id.is_some());
        let without_id: Vec<_> = self.opened.extract_if(.., |_, dir| !has_id(dir)).collect();
        for (path, _) in &without_id {
            write_meta(config, env, cluster_id, path, env.entropy.uuid())?;
        }
        if !without_id.is_empty() {
            self.opened.clear();
        }
        Ok(!without_id.is_empty())
    }

    /// The cluster id of the formatted directories, or `None` if none is formatted. Fails if they
    /// disagree, or belong to another node.
    fn cluster_id(&self, config: &BrokerConfig) -> Result<Option<String>, Error> {
        let mut cluster_id: Option<String> = None;
        for (path, dir) in &self.opened {
            let Some(meta) = dir.meta_properties() else { continue };
            let foreign = |reason| Error::ForeignDirectory { path: path.clone(), reason };
            if meta.node_id != config.node_id {
                return Err(foreign(format!(
                    "belongs to node {}, but node.id is {}: set node.id={}, or change log.dirs",
                    meta.node_id, config.node_id, meta.node_id
                )));
            }
            let expected = cluster_id.get_or_insert_with(|| meta.cluster_id.clone());
            if meta.cluster_id != *expected {
                return Err(foreign(format!(
                    "belongs to cluster {}, but other directories belong to {expected}: remove \
                     one of them from log.dirs",
                    meta.cluster_id
                )));
            }
        }
        Ok(cluster_id)
    }
}

/// The cluster id that a node is formatted with, or `None` if it is unformatted. Blocks.
///
/// # Errors
/// A directory is unusable, is locked, or belongs to another node or cluster.
#[cfg(feature = "cli")]
pub(crate) fn stored_cluster_id(config: &BrokerConfig, env: &Env) -> Result<Option<String>, Error> {
    Directories::open(config, env)?.cluster_id(config)
}

/// Which directories to format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormatMode {
    /// All of them. Fails if any is already formatted.
    All,
    /// Only the unformatted ones.
    MissingOnly,
}

/// The result of formatting one directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryFormatted {
    /// The directory was formatted by this call.
    Formatted(PathBuf),
    /// The directory was already formatted, and is unchanged.
    AlreadyFormatted(PathBuf),
}

/// Formats a node's directories for a cluster, as `ottla format` does: first the controller's
/// store, if the node has that role, then `meta.properties` in each directory. With this order, a
/// crash in between leaves the node visibly unformatted. Blocks.
///
/// # Errors
/// A directory is unusable, is locked, belongs to another node or cluster, or is already formatted
/// in [`FormatMode::All`]; or the initial controllers do not match the configuration.
pub fn format_node(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
    initial: &InitialControllers,
    mode: FormatMode,
) -> Result<Vec<DirectoryFormatted>, Error> {
    let mut directories = Directories::open(config, env)?;
    if let Some((_, fault)) = directories.failed.pop() {
        return Err(fault.into());
    }
    let known = directories.cluster_id(config)?;
    for (path, dir) in &directories.opened {
        let foreign = |reason| Err(Error::ForeignDirectory { path: path.clone(), reason });
        match &known {
            _ if dir.meta_properties().is_none() => {}
            Some(known) if known != cluster_id => {
                return foreign(format!("belongs to cluster {known}, not {cluster_id}"));
            }
            _ if mode == FormatMode::All => {
                let advice = "is formatted already: add --ignore-formatted to leave it as it is";
                return foreign(advice.to_owned());
            }
            _ => {}
        }
    }
    let metadata_meta = directories.opened[&config.metadata_log_dir].meta_properties();
    if metadata_meta.is_none() {
        initial.check(config).map_err(Error::InitialControllers)?;
    }
    let metadata_id = match metadata_meta {
        // The store was created with this directory. A missing store is not recreated: its data is
        // lost, and startup reports that.
        Some(meta) => meta.directory_id.unwrap_or(DirectoryId::ZERO),
        None if config.roles.controller => format_store(config, env, cluster_id, initial)?,
        None => env.entropy.uuid(),
    };
    let mut done = Vec::new();
    for (path, dir) in &directories.opened {
        if dir.meta_properties().is_some() {
            done.push(DirectoryFormatted::AlreadyFormatted(path.clone()));
            continue;
        }
        // A controller with a replaced disk keeps its old directory id in the quorum only. The log
        // directory gets a new id, so that the loss of its replicas is detected. Any other has
        // its voter's id in `meta.properties`, where Kafka's tools read it.
        let is_replaced = matches!(initial, InitialControllers::Replaced(_));
        let uses_store_id = *path == config.metadata_log_dir && !is_replaced;
        let id = if uses_store_id { metadata_id } else { env.entropy.uuid() };
        write_meta(config, env, cluster_id, path, id)?;
        done.push(DirectoryFormatted::Formatted(path.clone()));
    }
    Ok(done)
}

fn write_meta(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
    path: &Path,
    id: DirectoryId,
) -> Result<(), Error> {
    let meta = MetaProperties {
        cluster_id: cluster_id.to_owned(),
        node_id: config.node_id,
        directory_id: Some(id),
    };
    let written = meta.write(&*env.disk, path);
    Ok(written.map_err(|source| storage::Error::Io { path: path.to_owned(), source })?)
}

/// Formats the controller's store, unless an interrupted format has already done so. Returns the
/// store's directory id.
fn format_store(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
    initial: &InitialControllers,
) -> Result<DirectoryId, Error> {
    let path = store_path(config);
    for other in config.log_dirs.iter().filter(|other| **other != config.metadata_log_dir) {
        let store = other.join(STORE_DIRECTORY);
        let exists = env.disk.exists(&store);
        let exists = exists.map_err(|source| storage::Error::Io { path: other.clone(), source })?;
        // An unformatted store is only a leftover of an interrupted format.
        if exists && format::formatted(&*env.stores, &store)?.is_some() {
            // `metadata.log.dir` defaults to the first entry of `log.dirs`.
            let reason =
                format!("holds the controller's store: set metadata.log.dir={}", other.display());
            return Err(Error::ForeignDirectory { path: other.clone(), reason });
        }
    }

    if let Some(found) = format::formatted(&*env.stores, &path)?
        && found.format.cluster_id == cluster_id
        && found.format.key.node_id == config.node_id
    {
        let directory_id = found.format.key.directory_id;
        let has_other_id =
            initial.directory_of(config.node_id).is_some_and(|id| id != directory_id);
        let (is_initial_voter, may_be_initial_voter) =
            (!found.format.voters.is_empty(), initial.may_be_initial_voter());
        if has_other_id || is_initial_voter && !may_be_initial_voter {
            let reason =
                "was left by an interrupted format with different options: remove it, and \
                 format again"
                    .to_owned();
            return Err(Error::ForeignDirectory { path, reason });
        }
        return Ok(directory_id);
    }

    let (host, port) = config.own_controller_address().ok_or_else(|| Error::ForeignDirectory {
        path: path.clone(),
        reason: "a controller needs a listener that is named in controller.listener.names"
            .to_owned(),
    })?;
    let directory_id = initial.directory_of(config.node_id).unwrap_or_else(|| env.entropy.uuid());
    let key = VoterKey { node_id: config.node_id, directory_id };

    // A store that lists its voters is bootstrapped as soon as it is opened.
    let awaits_brokers =
        !config.quorum_bootstrap_brokers.is_empty() && !config.listed_voters().is_empty();
    let voters = match initial {
        InitialControllers::Known(all) => all.iter().map(InitialController::voter).collect(),
        InitialControllers::Configured if !config.is_quorum_of_one || awaits_brokers => {
            BTreeMap::new()
        }
        InitialControllers::Configured | InitialControllers::Standalone => {
            BTreeMap::from([(key, VoterEndpoint { host, port })])
        }
        InitialControllers::Others | InitialControllers::Replaced(_) => BTreeMap::new(),
    };
    let format = Format { cluster_id: cluster_id.to_owned(), key, voters };

    match initial.may_be_initial_voter() {
        true => {
            let mut records = ClusterImage::bootstrap_records();
            for user in &config.initial_users {
                let record = initial_credential(user, &*env.entropy).map_err(ConfigError::Rule)?;
                records.push(record.into());
            }
            format::format_with_records(&*env.stores, &path, &format, &records)?;
        }
        false => format::format_newcomer(&*env.stores, &path, &format)?,
    }
    Ok(directory_id)
}
