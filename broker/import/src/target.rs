//! Checks the directories of the local nodes: their place, their content and their free space.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, ErrorKind},
    os::unix::fs::MetadataExt as _,
    path::{self, Component, Path, PathBuf},
};

use protocol::{BrokerId, DirectoryId};
use storage::{
    MetaProperties,
    disk::{Disk as _, OsDisk},
    formats,
};

use crate::{Error, Layout, Node, Problem, error::at, source};

/// The entries that do not make a directory non-empty. The last is left by a crash in its first
/// write.
pub(crate) const IGNORED_ENTRIES: [&str; 3] = ["lost+found", formats::LOCK, "meta.properties.tmp"];

/// The space for the indexes, as a fraction of the segments.
const INDEX_DIVISOR: u64 = 100;
/// The space for the small files of one replica.
const BYTES_PER_REPLICA: u64 = 32 << 10;
/// The space that a node needs for its first start.
const BYTES_PER_FILE_SYSTEM: u64 = 64 << 20;

/// The content of a target directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Empty,
    /// An import did not finish in it.
    Incomplete,
    Formatted(DirectoryId),
    Other,
}

impl State {
    pub(crate) fn of(path: &Path) -> Result<Self, Error> {
        let mut entries = match fs::read_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::Empty),
            listed => listed.map_err(at(path))?,
        };
        let meta = source::read(&path.join(formats::META_PROPERTIES))?;
        if meta.as_deref() == Some(formats::INCOMPLETE_IMPORT.as_bytes()) {
            return Ok(Self::Incomplete);
        }
        if let Ok(Some(MetaProperties { directory_id: Some(id), .. })) =
            MetaProperties::read(&OsDisk, path)
        {
            return Ok(Self::Formatted(id));
        }
        let is_ignored =
            |entry: fs::DirEntry| IGNORED_ENTRIES.iter().any(|it| entry.file_name() == *it);
        Ok(if entries.all(|entry| entry.is_ok_and(is_ignored)) { Self::Empty } else { Self::Other })
    }
}

/// Whether a node must be written, given each directory's state and planned id. The error is the
/// index of a directory that must not be overwritten.
///
/// A formatted directory is overwritten only beside an incomplete one, which proves that the node
/// has never started.
fn must_write(dirs: &[(State, DirectoryId)]) -> Result<bool, usize> {
    let is_imported = |(state, id): &(State, DirectoryId)| *state == State::Formatted(*id);
    if dirs.iter().all(is_imported) {
        return Ok(false);
    }
    let is_incomplete = dirs.iter().any(|(state, _)| *state == State::Incomplete);
    let is_writable = |dir: &(State, DirectoryId)| {
        matches!(dir.0, State::Empty | State::Incomplete) || (is_incomplete && is_imported(dir))
    };
    dirs.iter().position(|dir| !is_writable(dir)).map_or(Ok(true), Err)
}

/// Whether a node must be written: false if an earlier run finished it.
pub(crate) fn is_pending(layout: &Layout, node: &Node) -> Result<bool, Error> {
    let paths: Vec<_> = node.directories().collect();
    let dirs = paths.iter().enumerate().map(|(index, path)| {
        State::of(path).map(|state| (state, layout.directory_id(node.id, index)))
    });
    let dirs = dirs.collect::<Result<Vec<_>, _>>()?;
    must_write(&dirs).map_err(|index| Problem::NotEmpty(paths[index].clone()).into())
}

/// The checks that need no plan, so that they fail before the source is read.
pub(crate) fn check_early(nodes: &[Node], sources: &[PathBuf]) -> Result<(), Error> {
    let local = nodes.iter().filter(|node| node.is_local);
    let targets: Vec<_> = local.flat_map(Node::directories).collect();
    let resolved = |path: &PathBuf| resolve(path).map_err(at(path));
    let all =
        targets.iter().copied().chain(sources).map(resolved).collect::<Result<Vec<_>, _>>()?;
    if let Some((first, second)) = overlap(&all, targets.len()) {
        return Err(Problem::Overlap(first.clone(), second.clone()).into());
    }
    let states = targets.iter().map(|path| State::of(path)).collect::<Result<Vec<_>, _>>()?;
    let is_finished = states.iter().all(|state| matches!(state, State::Formatted(_)));
    let used =
        targets.iter().zip(states).filter(|(_, state)| is_finished || *state == State::Other);
    let problems: Vec<_> = used.map(|(path, _)| Problem::NotEmpty((*path).clone())).collect();
    if problems.is_empty() { Ok(()) } else { Err(Error::Refused(problems)) }
}

/// One of the first `targets` paths, and a later path that contains it or lies within it.
fn overlap(paths: &[PathBuf], targets: usize) -> Option<(&PathBuf, &PathBuf)> {
    paths[..targets].iter().enumerate().find_map(|(index, target)| {
        let mut later = paths[index + 1..].iter();
        Some((target, later.find(|other| other.starts_with(target) || target.starts_with(other))?))
    })
}

/// The absolute path without symbolic links. Its last components need not exist.
pub(crate) fn resolve(path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    for component in path::absolute(path)?.components() {
        match component {
            Component::ParentDir => drop(resolved.pop()),
            other => resolved.push(other),
        }
        match fs::canonicalize(&resolved) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            canonical => resolved = canonical?,
        }
    }
    Ok(resolved)
}

/// Checks that each file system has room for the directories of these nodes.
pub(crate) fn check_space(layout: &Layout, pending: &[BrokerId]) -> Result<(), Error> {
    let mut file_systems: BTreeMap<u64, (PathBuf, u64, u64)> = BTreeMap::new();
    for node in layout.nodes.iter().filter(|node| pending.contains(&node.id)) {
        for (index, path) in node.directories().enumerate() {
            let resolved = resolve(path).map_err(at(path))?;
            let existing = resolved.ancestors().find(|it| it.exists()).unwrap_or(&resolved);
            let device = fs::metadata(existing).map_err(at(existing))?.dev();
            let available = OsDisk.space(existing).map_err(at(existing))?.usable();
            let new = || (path.clone(), available, BYTES_PER_FILE_SYSTEM);
            let (_, free, needed) = file_systems.entry(device).or_insert_with(new);
            if existing == resolved {
                // The files of an unfinished import are removed first.
                *free = free.saturating_add(size_of_contents(path).map_err(at(path))?);
            }
            for (_, _, partition) in layout.hosted(node.id, index) {
                *needed += partition.bytes + partition.bytes / INDEX_DIVISOR + BYTES_PER_REPLICA;
            }
        }
    }
    let full = file_systems.into_values().filter(|(_, free, needed)| needed > free);
    let problems: Vec<_> =
        full.map(|(path, free, needed)| Problem::NoSpace { path, free, needed }).collect();
    if problems.is_empty() { Ok(()) } else { Err(Error::Refused(problems)) }
}

fn size_of_contents(directory: &Path) -> io::Result<u64> {
    let mut size = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !IGNORED_ENTRIES.iter().any(|name| entry.file_name() == *name) {
            let metadata = entry.metadata()?;
            size +=
                if metadata.is_dir() { size_of_contents(&entry.path())? } else { metadata.len() };
        }
    }
    Ok(size)
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::{State::*, *};

    #[test]
    fn only_an_unfinished_import_is_overwritten() {
        let (own, foreign) = (Formatted(Uuid([1; 16])), Formatted(Uuid([2; 16])));
        let check = |states: [State; 2]| must_write(&states.map(|state| (state, Uuid([1; 16]))));
        for states in [[Empty, Empty], [Incomplete, Empty], [own, Incomplete]] {
            assert_eq!(check(states), Ok(true), "{states:?}");
        }
        assert_eq!(check([own, own]), Ok(false));
        for states in [[Empty, own], [Incomplete, foreign], [Incomplete, Other]] {
            assert_eq!(check(states), Err(1), "{states:?}");
        }
    }

    #[test]
    fn target_overlaps_no_source_and_no_other_target() {
        let overlaps = |paths: [&str; 3]| overlap(&paths.map(PathBuf::from), 2).is_some();
        assert!(!overlaps(["/a", "/ab", "/kafka"]));
        assert!(overlaps(["/a", "/a", "/kafka"]));
        assert!(overlaps(["/a", "/kafka/new", "/kafka"]));
        assert!(overlaps(["/a", "/b", "/b/kafka"]));
    }

    #[test]
    fn path_is_resolved_beyond_its_existing_part() {
        assert_eq!(resolve("/no-such-dir/a/../b/.".as_ref()).unwrap(), Path::new("/no-such-dir/b"));
    }
}
