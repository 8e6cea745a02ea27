//! Keeps records from the machine's other users.
//!
//! The process's umask covers every new file, also those of RocksDB and of child processes. What
//! earlier releases or the operator have created is closed at its top when a node starts.

use std::{
    fs::{self, DirEntry, Metadata, Permissions},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::Path,
};

use base::config::{BrokerConfig, remote_storage::StoreKind};
use rustix::{
    fs::Mode,
    process::{geteuid, umask},
};
use tracing::{debug, info};

/// The key, and its variable, for the commands that read no node's configuration.
const KEY: &str = "ottla.files.private.enable";
const VARIABLE: &str = "OTTLA_FILES_PRIVATE_ENABLE";

const OTHERS_BITS: u32 = 0o007;

/// The marks of a directory that users share, such as `/tmp`: sticky, or writable by all.
const SHARED_BITS: u32 = 0o1002;

/// The directories of a node that are not partitions.
const NODE_DIRECTORIES: [&str; 6] =
    ["controller", "groups", "schemas", "shares", "transactions", "trash"];

/// Parts of the names of a node's files that hold no records.
const BOOKKEEPING: [&str; 6] =
    [".lock", ".kafka_cleanshutdown", ".properties", "-checkpoint", ".tmp", "logs-without-"];

/// The role of an entry in a top directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Content {
    Records,
    Bookkeeping,
    Foreign,
}

/// Adds 027 to the umask. A stricter one stays.
pub(super) fn restrict_umask() {
    // It can only be read by setting it, so the value in between is the strictest usable one.
    let inherited = umask(Mode::RWXG | Mode::RWXO);
    umask(inherited | Mode::WGRP | Mode::RWXO);
}

/// Like [`restrict_umask`], unless the environment or a `--set` turns that off.
pub(super) fn restrict_umask_by_default(environment: &[(String, String)], sets: &[String]) {
    let variable = environment.iter().find(|(name, _)| name == VARIABLE);
    let set = sets.iter().rev().find_map(|set| set.strip_prefix(KEY)?.strip_prefix('='));
    let value = set.or_else(|| variable.map(|(_, value)| value.as_str()));

    if !value.is_some_and(|value| value.trim().eq_ignore_ascii_case("false")) {
        restrict_umask();
    }
}

/// Closes a node's existing log and metadata directories.
pub(super) fn close_node_directories(config: &BrokerConfig) {
    if config.has_private_files {
        for top in config.log_dirs.iter().chain([&config.metadata_log_dir]) {
            close_top(top, content_of_node);
        }
    }
}

/// Closes the cluster's part of a `file://` store, which other clusters may use too.
pub(super) fn close_store(config: &BrokerConfig, cluster_id: &str) {
    let url = config.remote_storage.as_ref().map(|remote| &remote.url);
    let Some(url) = url.filter(|url| config.has_private_files && url.kind == StoreKind::Directory)
    else {
        return;
    };

    close_top(&url.directory(), |entry| match entry.file_name() == cluster_id {
        true => Content::Records,
        false => Content::Foreign,
    });
}

fn content_of_node(entry: &DirEntry) -> Content {
    let name = entry.file_name();
    let name = name.to_string_lossy();
    let has_records = NODE_DIRECTORIES.contains(&&*name)
        || name.starts_with("journal-")
        || name == "metadata-before-migration.backup"
        || entry.path().join("partition.metadata").exists();

    if has_records {
        Content::Records
    } else if BOOKKEEPING.iter().any(|part| name.contains(part)) {
        Content::Bookkeeping
    } else {
        Content::Foreign
    }
}

/// Closes a directory that is this node's alone. In any other, such as a volume that belongs to
/// root, it closes the node's own entries instead. No failure matters to the node.
fn close_top(top: &Path, content: impl Fn(&DirEntry) -> Content) {
    let Ok(metadata) = fs::metadata(top) else { return };
    if metadata.mode() & OTHERS_BITS == 0 {
        return;
    }
    let Ok(entries) = fs::read_dir(top) else { return };

    let mut is_shared = !is_owned(&metadata) || metadata.mode() & SHARED_BITS != 0;
    let mut with_records = Vec::new();
    for entry in entries.flatten().filter(|entry| entry.file_name() != "lost+found") {
        // This does not follow a link, whose target may be anything.
        let Ok(metadata) = entry.metadata() else { continue };
        match content(&entry) {
            _ if !is_owned(&metadata) => is_shared = true,
            Content::Foreign => is_shared = true,
            Content::Records if !metadata.is_symlink() => with_records.push((entry, metadata)),
            Content::Records | Content::Bookkeeping => {}
        }
    }

    let closed = match is_shared {
        true => with_records.iter().filter(|(entry, found)| close(&entry.path(), found)).count(),
        false => usize::from(close(top, &metadata)),
    };
    if closed > 0 {
        info!(path = %top.display(), "closed the data to other users ({KEY})");
    }
}

fn is_owned(metadata: &Metadata) -> bool {
    metadata.uid() == geteuid().as_raw()
}

/// Returns whether the mode has changed. The group's bits stay, because `fsGroup` relies on them.
fn close(path: &Path, metadata: &Metadata) -> bool {
    if metadata.mode() & OTHERS_BITS == 0 {
        return false;
    }

    let result = fs::set_permissions(path, Permissions::from_mode(metadata.mode() & !OTHERS_BITS));
    if let Err(error) = &result {
        debug!(path = %path.display(), %error, "cannot close to other users");
    }
    result.is_ok()
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)] // The tests use real directories.
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o7777
    }

    fn directory(path: &Path, mode: u32) {
        fs::create_dir_all(path).unwrap();
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    fn log_dir(mode: u32) -> tempfile::TempDir {
        let top = tempfile::tempdir().unwrap();
        directory(&top.path().join("orders-0"), 0o755);
        for file in ["orders-0/partition.metadata", "meta.properties", ".lock"] {
            fs::write(top.path().join(file), "").unwrap();
        }
        directory(top.path(), mode);
        top
    }

    #[test]
    fn own_directory_is_closed_and_keeps_the_bits_of_its_group() {
        for (before, after) in [(0o755, 0o750), (0o2775, 0o2770), (0o700, 0o700)] {
            let top = log_dir(before);
            close_top(top.path(), content_of_node);
            assert_eq!(mode(top.path()), after);
        }
    }

    #[test]
    fn shared_directory_stays_and_only_the_logs_in_it_are_closed() {
        let (sticky, mixed) = (log_dir(0o1777), log_dir(0o755));
        directory(&mixed.path().join("photos-2024"), 0o755);

        for (top, before) in [(sticky.path(), 0o1777), (mixed.path(), 0o755)] {
            close_top(top, content_of_node);
            assert_eq!((mode(top), mode(&top.join("orders-0"))), (before, 0o750));
        }
        assert_eq!(mode(&mixed.path().join("photos-2024")), 0o755);
    }
}
