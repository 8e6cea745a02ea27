//! Formatting at start, for a node whose environment names its cluster, as Kafka's container images do.

use std::{collections::BTreeSet, path::Path};

use base::{
    config::{BrokerConfig, ClusterId},
    error::Error,
    runtime::Env,
};
use controller::format;
use tracing::{info, warn};

use crate::node::InitialControllers;

use super::{
    Directories, FormatMode, STORE_DIRECTORY, format_node, format_store, paths, store_path,
};

/// Formats the directories that have no `meta.properties`. Nothing is written unless all of them
/// can be formatted safely.
pub(super) fn format_empty_directories(
    config: &BrokerConfig,
    env: &Env,
    directories: Directories,
    cluster_id: &ClusterId,
) -> Result<(), Error> {
    let ClusterId { id, origin, .. } = cluster_id;
    let known = directories.cluster_id(config)?;

    let mut empty = BTreeSet::new();
    for (path, dir) in &directories.opened {
        match dir.meta_properties() {
            Some(meta) if meta.cluster_id != *id => {
                let reason = format!("belongs to cluster {}, not {id} ({origin})", meta.cluster_id);
                return Err(Error::ForeignDirectory { path: path.clone(), reason });
            }
            Some(_) => {}
            None => {
                check_unused(config, env, path, id)?;
                empty.insert(path.clone());
            }
        }
    }

    // A controller that knows only bootstrap servers cannot be an initial voter, but it can join.
    let joins = config.quorum_auto_join && InitialControllers::Configured.check(config).is_err();
    let initial = if joins { InitialControllers::Others } else { InitialControllers::Configured };
    if config.roles.controller && !joins && empty.contains(&config.metadata_log_dir) {
        initial.check(config).map_err(|reason| {
            Error::InitialControllers(format!(
                "to format itself, a controller needs controller.quorum.voters, or an entry in \
                 KAFKA_INITIAL_CONTROLLERS or STORAGE_FORMAT_ARGS, or \
                 controller.quorum.auto.join.enable to join an existing quorum; with `ottla format`, {reason}"
            ))
        })?;

        // A sole voter has no peer to restore its store from: a new store would orphan every log of
        // the node.
        let store = store_path(config);
        if config.is_quorum_of_one
            && known.is_some()
            && format::formatted(&*env.stores, &store)?.is_none()
        {
            return Err(Error::StoreLost { path: store });
        }
        format_voter_automatically(config, env, id)?;
    }

    drop(directories);
    // Keeps the store that was just formatted, and writes `meta.properties`.
    format_node(config, env, id, &initial, FormatMode::MissingOnly)?;

    for path in empty {
        let path = path.display();
        match known {
            Some(_) => warn!(%path, "formatted an empty directory beside formatted ones"),
            None => info!(%path, cluster_id = id, %origin, "formatted an empty directory"),
        }
    }
    Ok(())
}

/// Formats the controller store of a voter that starts with an empty `metadata.log.dir`. The quorum
/// is [`BrokerConfig::listed_voters`], or this node alone. A store that an interrupted attempt
/// has formatted is kept.
fn format_voter_automatically(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
) -> Result<(), Error> {
    format_store(config, env, cluster_id, &InitialControllers::Configured)?;
    // Before `meta.properties`, so that a crash in between repeats this.
    Ok(format::mark_automatic(&*env.stores, &store_path(config))?)
}

/// Refuses a directory without `meta.properties` that holds partition logs, whose cluster is
/// unknown, or the controller store of another cluster or node.
fn check_unused(
    config: &BrokerConfig,
    env: &Env,
    path: &Path,
    cluster_id: &str,
) -> Result<(), Error> {
    let refuse = |reason| Err(Error::ForeignDirectory { path: path.to_owned(), reason });
    let entries = env.disk.list(path);
    let entries = entries.map_err(|source| storage::Error::Io { path: path.to_owned(), source })?;

    for entry in entries.iter().filter(|entry| entry.is_dir) {
        let child = path.join(&entry.name);
        if paths(config).iter().any(|configured| configured.starts_with(&child)) {
            continue;
        }
        if let Some(log) = find_log(env, &child, &entry.name)? {
            return refuse(format!(
                "holds the log {log} but no meta.properties, so its cluster is unknown: run `ottla \
                 format` if the logs belong to cluster {cluster_id}, and otherwise choose another \
                 directory"
            ));
        }

        if entry.name == STORE_DIRECTORY
            && let Some(found) = format::formatted(&*env.stores, &child)?
            && (found.format.cluster_id != cluster_id || found.format.key.node_id != config.node_id)
        {
            return refuse(format!(
                "holds the controller store of node {} of cluster {}, not of node {} of cluster \
                 {cluster_id}",
                found.format.key.node_id, found.format.cluster_id, config.node_id
            ));
        }
    }
    Ok(())
}

/// The relative path of a log that the subdirectory `name`, at `path`, is or has.
fn find_log(env: &Env, path: &Path, name: &str) -> Result<Option<String>, storage::Error> {
    if name != storage::trash::DIRECTORY {
        return Ok(is_partition_directory(name).then(|| name.to_owned()));
    }

    let entries = env.disk.list(path);
    let entries = entries.map_err(|source| storage::Error::Io { path: path.to_owned(), source })?;
    Ok(entries.iter().find(|entry| entry.is_dir).map(|entry| format!("{name}/{}", entry.name)))
}

/// Whether a name is `topic-0`, or that of a log that is out of service.
fn is_partition_directory(name: &str) -> bool {
    const SUFFIXES: [&str; 7] =
        ["stray", "future", "source", "delete", "trash", "kept", "truncated"];
    name.rsplit_once('-')
        .is_some_and(|(_, suffix)| suffix.parse::<u32>().is_ok() || SUFFIXES.contains(&suffix))
}

#[cfg(test)]
mod tests;
