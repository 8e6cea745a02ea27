//! Tells a log directory that is left out of `log.dirs` from one whose disk was replaced. Each directory of a broker
//! with several lists them all, by id and path.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use base::{
    config::BrokerConfig,
    runtime::log::{error, warn},
};
use protocol::{DirectoryId, TopicPartition};
use storage::{
    LogDir,
    disk::{Disk, read_file, replace_file},
    properties,
};

use super::LogManager;

const FILE_NAME: &str = "log-dirs.properties";

/// Updates the lists. Returns the former directories that are neither in use, nor replaced, nor given up. Blocks.
pub(super) fn find(
    disk: &dyn Disk,
    dirs: &[(Arc<LogDir>, DirectoryId)],
    config: &BrokerConfig,
) -> BTreeMap<DirectoryId, PathBuf> {
    let read = |dir: &LogDir| {
        properties::decode(
            &read_file(disk, &dir.path().join(FILE_NAME)).ok().flatten().unwrap_or_default(),
        )
    };
    let lists: Vec<String> = dirs.iter().map(|(dir, _)| read(dir)).collect();
    let entries = lists.iter().flat_map(|text| properties::parse(text)).flatten();
    let mut absent: BTreeMap<DirectoryId, PathBuf> =
        entries.filter_map(|it| Some((it.key.parse().ok()?, it.value.into()))).collect();
    let known: Vec<_> = absent.keys().copied().collect();
    absent.retain(|id, path| {
        let is_replaced = dirs.iter().any(|(dir, own)| dir.path() == path && !known.contains(own));
        !is_replaced
            && dirs.iter().all(|(_, own)| own != id)
            && !config.lost_log_dirs.contains(&id.to_string())
    });
    let all = dirs
        .iter()
        .map(|(dir, id)| (id, dir.path()))
        .chain(absent.iter().map(|(id, path)| (id, &**path)));
    let lines: Vec<_> = all
        .map(|(id, path)| format!("{id}={}\n", properties::escape(&path.to_string_lossy())))
        .collect();
    let text = format!("version=1\n{}", lines.concat());
    for ((dir, _), list) in dirs.iter().zip(lists) {
        if list != text
            && (lines.len() > 1 || !list.is_empty())
            && let Err(error) = replace_file(disk, &dir.path().join(FILE_NAME), text.as_bytes())
        {
            warn!(path = %dir.path().display(), %error, "failed to write {FILE_NAME}");
        }
    }
    absent
}

impl LogManager {
    pub(crate) fn is_left_out(&self, id: DirectoryId) -> bool {
        self.left_out.contains_key(&id)
    }

    /// Whether a replica stays offline, because its directory is left out and there is no leader to copy from.
    pub(crate) fn awaits_left_out_dir(
        &self,
        name: &TopicPartition,
        state: &metadata::Partition,
    ) -> bool {
        let local = self.config.node_id;
        let Some((id, path)) =
            state.directory(local).and_then(|id| self.left_out.get_key_value(&id))
        else {
            return false;
        };
        let waits = state.leader.is_none_or(|it| it == local) && !self.has_log(name);
        if waits {
            error!(partition = %name, path = %path.display(), "the replica is offline: its directory is missing from log.dirs; add it again, or give up its records with ottla.lost.log.dirs={id}");
        }
        waits
    }
}
