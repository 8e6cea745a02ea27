//! Loads the metadata tree from the directory of a stopped controller, without changing any file.
#![allow(clippy::disallowed_methods, reason = "a command reads the real disk")]

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use controller::inspection::{self, StoredMetadata};
use metadata::config::ConfigDef;
use protocol::DecodeError;
use rustix::fs::{FlockOperation, flock};
use store::RocksStores;

use super::{Loaded, layout, tree::Node};
use crate::{Error, time::rfc3339};

/// The controller's store, within `metadata.log.dir`.
const STORE: &str = "controller";

/// The metadata log of Apache Kafka, on its brokers and controllers.
const KAFKA_METADATA_LOG: &str = "__cluster_metadata-0";

/// How many subdirectories are searched for a tip.
const SUBDIRECTORIES_MAX: usize = 100;

/// Reads the store in a `metadata.log.dir`, and returns it with that directory. Blocks.
pub(in crate::cluster) fn read(dir: &Path) -> Result<(&Path, StoredMetadata), Error> {
    let is_store = dir.ends_with(STORE) && dir.join("CURRENT").exists();
    let dir = match dir.parent().filter(|_| is_store) {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        parent => parent.unwrap_or(dir),
    };
    check_kind(dir)?;
    // The lock is only tested, so that this command never keeps a node from starting.
    check_stopped(dir)?;
    let store = RocksStores::default().open_read_only(&dir.join(STORE));
    let read = store.map_err(controller::Error::from).and_then(|store| inspection::read(&store));
    check_stopped(dir)?;
    let unformatted = || Error::Usage(format!("{} is not formatted", dir.display()));
    Ok((dir, read.map_err(explain)?.ok_or_else(unformatted)?))
}

/// Blocks.
pub(super) fn load(dir: &Path, broker_keys: &[&ConfigDef]) -> Result<Loaded, Error> {
    let (dir, stored) = read(dir)?;
    let image = &stored.image;
    let key = |name: &str| broker_keys.iter().copied().find(|def| def.name == name);
    let mut records = image.redacted_cluster_records(key);
    records.extend(image.topics().iter().flat_map(|topic| image.redacted_topic_records(topic)));
    let root = layout::root(records, source(dir, &stored), quorum(&stored));
    Ok(Loaded { root, origin: origin(&stored), warnings: warnings(&stored) })
}

/// Checks that the directory is the `metadata.log.dir` of an Ottla controller.
fn check_kind(dir: &Path) -> Result<(), Error> {
    let name = dir.display();
    let entries =
        fs::read_dir(dir).map_err(|error| Error::Usage(format!("--dir {name}: {error}")))?;
    if dir.join(STORE).is_dir() {
        return Ok(());
    }
    if dir.join(KAFKA_METADATA_LOG).is_dir() || dir.ends_with(KAFKA_METADATA_LOG) {
        return Err(Error::Usage(format!("{name} has Apache Kafka's metadata log, not Ottla's"))
            .with_tip("kafka-metadata-shell.sh reads it"));
    }
    if dir.join("meta.properties").exists() {
        return Err(Error::Usage(format!("{name} is a broker's log directory, without metadata"))
            .with_tip("only controllers store the metadata, in their metadata.log.dir"));
    }
    let mut below = entries.flatten().take(SUBDIRECTORIES_MAX).map(|entry| entry.path());
    let tip = match below.find(|path| path.join(STORE).is_dir()) {
        Some(path) => format!("did you mean {}?", path.display()),
        None => "--dir takes a controller's metadata.log.dir, by default the first of its log.dirs"
            .to_owned(),
    };
    Err(Error::Usage(format!("{name} is not a node's directory")).with_tip(tip))
}

/// A running node holds an exclusive lock on `.lock`. Its store changes while it is read.
fn check_stopped(dir: &Path) -> Result<(), Error> {
    let path = dir.join(".lock");
    let tested =
        File::open(&path).and_then(|file| Ok(flock(&file, FlockOperation::NonBlockingLockShared)?));
    match tested {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            Err(Error::Cluster(format!("a running node uses {}", dir.display()))
                .with_tip("without --dir, this command reads the metadata from a running broker"))
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(Error::Cluster(format!("{}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}

fn explain(error: controller::Error) -> Error {
    use controller::Error::{Entry, Level, Store, Value};
    let is_newer = |source: &DecodeError| {
        matches!(source, DecodeError::UnknownType(_) | DecodeError::UnknownVersion { .. })
    };
    let tip = match &error {
        Level { .. } => "read the directory with the version of ottla that wrote it",
        Entry { source, .. } | Value { source, .. } if is_newer(source) => {
            "read the directory with the version of ottla that wrote it"
        }
        Store(error) if !error.is_damage() => "check that this user may read the directory",
        _ => "the store is damaged, and was not changed: read another controller's directory",
    };
    Error::Cluster(error.to_string()).with_tip(tip)
}

fn origin(stored: &StoredMetadata) -> String {
    let node = stored.format.key.node_id;
    let Some(index) = stored.committed_index else {
        return format!("controller {node} is formatted, but has no committed metadata");
    };
    let changed = stored.changed_at.map(|at| format!(", last changed at {}", rfc3339(at.0)));
    let others = if stored.voters.len() > 1 { "; other controllers may have more" } else { "" };
    format!(
        "from the disk of controller {node}, committed up to metadata log index {index}{}{others}",
        changed.unwrap_or_default()
    )
}

fn warnings(stored: &StoredMetadata) -> Vec<String> {
    let mut warnings = Vec::new();
    if stored.uncommitted_entries > 0 {
        warnings.push(format!(
            "later log entries are not shown, because this controller did not know them to be \
             committed: {}",
            stored.uncommitted_entries
        ));
    }
    if stored.is_catching_up {
        warnings.push("this controller joined with an empty disk and had not caught up".to_owned());
    }
    warnings
}

fn source(dir: &Path, stored: &StoredMetadata) -> Node {
    Node::fields([
        ("cluster_id", Node::value(stored.format.cluster_id.as_str())),
        ("directory", Node::value(dir.display().to_string())),
        ("node_id", Node::value(stored.format.key.node_id.0)),
        ("index", Node::value(stored.committed_index)),
        ("changed_at", Node::value(stored.changed_at.map(|at| rfc3339(at.0)))),
        ("snapshot_index", Node::value(stored.snapshot_index)),
        ("uncommitted_entries", Node::value(stored.uncommitted_entries)),
    ])
}

fn quorum(stored: &StoredMetadata) -> Node {
    let voters = stored.voters.iter().map(|(key, endpoint)| {
        let fields = Node::fields([
            ("directory_id", Node::value(key.directory_id.to_string())),
            ("endpoint", Node::value(endpoint.to_string())),
        ]);
        (key.node_id, fields)
    });
    let ids: Vec<_> = stored.voters.keys().map(|key| key.node_id.to_string()).collect();
    Node::fields([
        ("leader", Node::value(stored.leader.map(|id| id.0))),
        ("leader_epoch", Node::value(stored.term)),
        ("voters", Node::list(voters).with_summary(ids.join(","))),
    ])
}
