//! Checks each of the node's directories: its permissions, its `meta.properties` and its lock.
//!
//! `LogDir::open` creates, locks and cleans a directory, so these checks only read instead.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use base::config::BrokerConfig;
use controller::join::join_all;
use protocol::Timestamp;
use rustix::fs::{Access, access};
use storage::{MetaProperties, disk::OsDisk};

use super::{
    DISK_TIME_MAX, NodeState, bounded,
    file_system::FileSystem,
    finding::Finding,
    lock::{self, Holder},
};
use crate::node::identity::store_path;

/// How many entries of a directory are inspected.
const ENTRIES_MAX: usize = 10_000;

/// The facts about one directory.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) path: PathBuf,
    /// The directory itself, or else its nearest ancestor that exists.
    pub(super) existing: PathBuf,
    pub(super) permissions: Permissions,
    pub(super) file_system: Option<FileSystem>,
    pub(super) meta: Result<Option<MetaProperties>, String>,
    /// Whether it is a controller's `metadata.log.dir`, and has no store.
    lacks_store: bool,
    pub(super) holder: Option<Holder>,
    /// The latest modification time of its entries.
    pub(super) last_write: Option<Timestamp>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Permissions {
    /// This user may write to it. Holds its owner.
    Writable(u32),
    /// This user may not write to this path, for this reason.
    Refused(PathBuf, String),
    /// Root has created this entry, so the directory's owner, this user id, cannot write to it.
    RootOwns(PathBuf, u32),
}

/// Inspects `log.dirs` and `metadata.log.dir`. The error is the finding for one that hangs.
pub(super) async fn inspect_all(config: &BrokerConfig) -> Vec<Result<Directory, Finding>> {
    let mut paths = config.log_dirs.clone();
    if !paths.contains(&config.metadata_log_dir) {
        paths.push(config.metadata_log_dir.clone());
    }
    let inspections = paths.into_iter().map(|path| async move {
        let about = Finding::of("directory", path.display());
        let has_store = config.roles.controller && path == config.metadata_log_dir;
        let store = has_store.then(|| store_path(config));
        bounded(DISK_TIME_MAX, move || Directory::inspect(path, store)).await.ok_or_else(|| {
            about.failure(
                format_args!("no response within {} s", DISK_TIME_MAX.as_secs()),
                "check the disk or the file server, and the kernel's log",
            )
        })
    });
    join_all(inspections).await
}

impl Directory {
    fn inspect(path: PathBuf, store: Option<PathBuf>) -> Self {
        let is_missing = |path: &Path| {
            fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        };
        let existing = path.ancestors().find(|path| !is_missing(path));
        let existing = existing.unwrap_or_else(|| Path::new(".")).to_owned();
        let listing = fs::read_dir(&path).into_iter().flatten().flatten().take(ENTRIES_MAX);
        // A running node deletes entries meanwhile.
        let entries: Vec<_> = listing
            .filter(|entry| entry.file_name() != "lost+found")
            .filter_map(|entry| Some((entry.path(), entry.metadata().ok()?)))
            .collect();
        let last_write = entries.iter().map(|(_, entry)| entry.mtime()).max();
        Self {
            permissions: permissions(&existing, &entries),
            file_system: FileSystem::of(&existing).ok(),
            meta: MetaProperties::read(&OsDisk, &path).map_err(|error| error.to_string()),
            lacks_store: store.is_some_and(|store| is_missing(&store)),
            holder: lock::holder(&path),
            last_write: last_write.map(|seconds| Timestamp(seconds.saturating_mul(1000))),
            path,
            existing,
        }
    }

    pub(super) fn findings(&self, config: &BrokerConfig, node: &NodeState) -> Vec<Finding> {
        let mut findings = vec![self.judge_permissions()];
        // A directory that cannot be read would fail both checks for one cause.
        if self.meta.is_ok() || !matches!(self.permissions, Permissions::Refused(..)) {
            findings.push(self.judge_format(config, node));
        }
        if let Some(system) = &self.file_system {
            let is_log_dir = config.roles.broker && config.log_dirs.contains(&self.path);
            let reserve = if is_log_dir { config.log_dir_reserve().bytes(system.total) } else { 0 };
            findings.extend(system.judge_kind(&self.path));
            findings.push(system.judge_space(&self.path, reserve));
        }
        findings
    }

    fn judge_permissions(&self) -> Finding {
        let about = Finding::of("directory", self.path.display());
        let usage = match self.holder {
            Some(Holder { pid: Some(pid) }) => format!("in use by process {pid}"),
            Some(Holder { pid: None }) => "in use by a running node".to_owned(),
            None => "not in use".to_owned(),
        };
        match &self.permissions {
            Permissions::Writable(_) if self.existing != self.path => {
                about.ok("does not exist yet, and can be created")
            }
            Permissions::Writable(owner) => {
                about.ok(format_args!("writable, owned by uid {owner}, {usage}"))
            }
            Permissions::Refused(path, reason) => about.failure(
                format_args!("cannot write to {}: {reason}", path.display()),
                "run this command as the node's user, and give that user a writable directory \
                 with all its files",
            ),
            Permissions::RootOwns(entry, owner) => about.warning(
                format_args!("owned by uid {owner}, but {} belongs to root", entry.display()),
                format_args!("unless the node runs as root, run chown -R {owner} on the directory"),
            ),
        }
    }

    fn judge_format(&self, config: &BrokerConfig, node: &NodeState) -> Finding {
        let about = Finding::of("format", self.path.display());
        let known = node.cluster_id.as_deref();
        let meta = match (&self.meta, known) {
            (Ok(Some(meta)), _) => meta,
            (Err(error), _) => {
                return about.failure(error, "restore the file from another directory or a backup");
            }
            (Ok(None), None) if config.cluster_id.is_some() || config.formats_itself => {
                return about.ok("not formatted; the node formats it at its first start");
            }
            (Ok(None), None) => {
                return about.failure(
                    "not formatted",
                    "if its volume is not mounted, mount it; on a new node, run `ottla format`",
                );
            }
            (Ok(None), Some(id)) => {
                let message = "not formatted, unlike the node's other directories";
                let remedy = "if its volume is not mounted, mount it; for a new disk,";
                return match config.cluster_id.as_ref().is_some_and(|given| given.id == id) {
                    true => about.warning(message, format_args!("{remedy} start the node")),
                    false => about.failure(
                        message,
                        format_args!("{remedy} `ottla start` prints the format command"),
                    ),
                };
            }
        };
        let MetaProperties { cluster_id, node_id, .. } = meta;
        let has = format!("formatted for node {node_id} of cluster {cluster_id}");
        if *node_id != config.node_id {
            about.failure(
                format_args!("{has}, but node.id is {}", config.node_id),
                format_args!("set node.id={node_id}, or change log.dirs"),
            )
        } else if let Some(other) = known.filter(|known| known != cluster_id) {
            about.failure(
                format_args!("{has}, but another directory belongs to cluster {other}"),
                "remove one of them from log.dirs",
            )
        } else if self.lacks_store {
            about.failure(
                format_args!("{has}, but the controller's store is missing"),
                "check metadata.log.dir; if the store is lost, see \
                 docs/operate/disks.md#a-controller-that-lost-its-disk",
            )
        } else {
            about.ok(has)
        }
    }
}

fn permissions(directory: &Path, entries: &[(PathBuf, fs::Metadata)]) -> Permissions {
    let refused =
        |path: &Path, error: io::Error| Permissions::Refused(path.to_owned(), error.to_string());
    let owner = match fs::metadata(directory) {
        Ok(metadata) if metadata.is_dir() => metadata.uid(),
        Ok(_) => return refused(directory, io::ErrorKind::NotADirectory.into()),
        Err(error) => return refused(directory, error),
    };
    if let Err(error) = access(directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK) {
        return refused(directory, error.into());
    }
    // A node replaces the directory's other files by renaming, whoever owns them.
    let written = entries.iter().filter(|(path, entry)| entry.is_dir() || path.ends_with(".lock"));
    for (path, entry) in written {
        match access(path, Access::WRITE_OK).map_err(io::Error::from) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return refused(path, error),
            _ if entry.uid() == 0 && owner != 0 && entry.mode() & 0o022 == 0 => {
                return Permissions::RootOwns(path.clone(), owner);
            }
            _ => {}
        }
    }
    Permissions::Writable(owner)
}

#[cfg(test)]
mod tests {
    use protocol::BrokerId;

    use super::{
        super::{finding::Status, tests::config},
        *,
    };

    fn directory(meta: Option<(i32, &str)>) -> Directory {
        let meta = meta.map(|(node, cluster)| MetaProperties {
            cluster_id: cluster.to_owned(),
            node_id: BrokerId(node),
            directory_id: None,
        });
        Directory {
            path: "d".into(),
            existing: "d".into(),
            permissions: Permissions::Writable(7),
            file_system: None,
            meta: Ok(meta),
            lacks_store: false,
            holder: None,
            last_write: None,
        }
    }

    fn status(directory: &Directory, config: &BrokerConfig, cluster_id: Option<&str>) -> Status {
        let node = NodeState { is_running: false, cluster_id: cluster_id.map(str::to_owned) };
        directory.judge_format(config, &node).status
    }

    #[test]
    fn empty_directory_is_ok_only_if_the_node_will_format_it() {
        let (single, empty) = (config(&[]), directory(None));
        let member = BrokerConfig { formats_itself: false, ..single.clone() };
        assert_eq!(status(&empty, &single, None), Status::Ok);
        assert_eq!(status(&empty, &member, None), Status::Failure);
        assert_eq!(status(&empty, &single, Some("a")), Status::Failure);
    }

    #[test]
    fn directory_of_another_node_or_cluster_or_without_its_store_fails() {
        let status = |directory| status(&directory, &config(&[]), Some("a"));
        assert_eq!(status(directory(Some((1, "a")))), Status::Ok);
        let without_store = Directory { lacks_store: true, ..directory(Some((1, "a"))) };
        let faulty = [directory(Some((2, "a"))), directory(Some((1, "b"))), without_store];
        assert_eq!(faulty.map(status), [Status::Failure; 3]);
    }

    #[test]
    fn files_of_root_warn_and_a_refused_write_fails() {
        let status =
            |permissions| Directory { permissions, ..directory(None) }.judge_permissions().status;
        assert_eq!(status(Permissions::RootOwns("d/.lock".into(), 7)), Status::Warning);
        assert_eq!(status(Permissions::Refused("d".into(), String::new())), Status::Failure);
    }
}
