//! Stores the initial voters of the quorum whose metadata describes this broker's logs.
//!
//! Controllers that have lost their disks can bootstrap a second quorum under the same cluster id. Its
//! metadata has none of the topics, so a broker that applied it would delete its logs or rename them
//! as stray. A broker therefore keeps its quorum's identity in each log directory, reports it in each
//! poll, and refuses any other: see [`OwnQuorum`].

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use controller::VoterKey;
use protocol::BrokerId;
use storage::{
    disk::{Disk, read_file, replace_file},
    properties,
};

use super::{
    own_quorum::{OwnQuorum, directories},
    voter_addresses::VoterAddresses,
};
use crate::{
    config::BrokerConfig,
    error::Error,
    runtime::{blocking, log::warn},
};

const FILE_NAME: &str = "quorum.properties";

/// The voter keys that each log directory belongs to.
#[derive(Debug)]
pub struct KnownVoters {
    disk: Arc<dyn Disk>,
    /// A directory's list is empty until the broker has reached a quorum with it.
    by_dir: BTreeMap<PathBuf, Vec<VoterKey>>,
    pub(super) addresses: VoterAddresses,
}

impl KnownVoters {
    /// `dirs` are the log directories that the node has opened.
    pub fn new<'a>(
        config: &BrokerConfig,
        disk: &Arc<dyn Disk>,
        dirs: impl Iterator<Item = &'a Path>,
    ) -> Self {
        let dirs: Vec<_> = dirs.map(Path::to_owned).collect();
        Self {
            addresses: VoterAddresses::new(config, disk, dirs.clone()),
            disk: Arc::clone(disk),
            by_dir: dirs.into_iter().map(|dir| (dir, Vec::new())).collect(),
        }
    }

    /// Reads the stored keys, and makes them those of `quorum`.
    ///
    /// # Errors
    /// A file is unreadable or malformed, or the directories belong to different quorums.
    pub async fn load(&mut self, quorum: &OwnQuorum) -> Result<(), Error> {
        for (dir, known) in &mut self.by_dir {
            let (disk, path) = (Arc::clone(&self.disk), dir.join(FILE_NAME));
            let read = blocking::spawn(move || read(&*disk, path)).await;
            *known = read.expect("reading a file doesn't panic")?;
            if quorum.is_other(&directories(known)) {
                let reason = "belongs to another quorum of this cluster id than the other log \
                              directories: remove it from log.dirs, or remove those";
                return Err(Error::ForeignDirectory {
                    path: dir.clone(),
                    reason: reason.to_owned(),
                });
            }
            quorum.adopt(known);
        }
        Ok(())
    }

    /// The keys for a poll. Empty if this broker has never reached a quorum.
    pub(super) fn voters(&self) -> Vec<VoterKey> {
        self.by_dir.values().find(|known| !known.is_empty()).cloned().unwrap_or_default()
    }

    /// Stores the voters of the broker's quorum in the directories that lack them, before its metadata
    /// is applied.
    pub(super) async fn remember(&mut self, voters: &[VoterKey]) {
        let lacks_them = |(_, known): &(_, &mut Vec<_>)| known.is_empty() && !voters.is_empty();
        for (dir, known) in self.by_dir.iter_mut().filter(lacks_them) {
            *known = voters.to_vec();
            let (disk, path, text) = (Arc::clone(&self.disk), dir.join(FILE_NAME), format(voters));
            let written = blocking::spawn(move || replace_file(&*disk, &path, text.as_bytes()));
            // A full disk must not keep the broker from starting. The next start tries again.
            if let Err(error) = written.await.expect("writing a file doesn't panic") {
                warn!(path = %dir.display(), %error, "failed to write {FILE_NAME}");
            }
        }
    }
}

fn read(disk: &dyn Disk, path: PathBuf) -> Result<Vec<VoterKey>, storage::Error> {
    match read_file(disk, &path) {
        Ok(None) => Ok(Vec::new()),
        Ok(Some(bytes)) => parse(&properties::decode(&bytes)).ok_or_else(|| {
            let reason = "expected version=1 and voters=ID:DIRECTORY-ID,..; copy the file from \
                          another broker";
            storage::Error::Malformed { path, reason: reason.to_owned() }
        }),
        Err(source) => Err(storage::Error::Io { path, source }),
    }
}

fn format(voters: &[VoterKey]) -> String {
    let key = |key: &VoterKey| format!("{}:{}", key.node_id, key.directory_id);
    format!("version=1\nvoters={}\n", voters.iter().map(key).collect::<Vec<_>>().join(","))
}

fn parse(text: &str) -> Option<Vec<VoterKey>> {
    let properties = properties::parse(text).ok()?;
    let value = |key: &str| Some(properties.iter().find(|found| found.key == key)?.value.as_str());
    let key = |text: &str| {
        let (id, directory) = text.split_once(':')?;
        Some(VoterKey {
            node_id: BrokerId(id.parse().ok()?),
            directory_id: directory.parse().ok()?,
        })
    };
    value("version").filter(|version| *version == "1")?;
    value("voters")?.split(',').map(key).collect()
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;
    use storage::disk::OsDisk;

    use super::*;
    use crate::config::Sources;

    fn quorum(directory: u8) -> Vec<VoterKey> {
        let key = |id| VoterKey { node_id: BrokerId(id), directory_id: Uuid([directory; 16]) };
        (1..=3).map(key).collect()
    }

    async fn start(dirs: &[&Path]) -> Result<(KnownVoters, OwnQuorum), Error> {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let (disk, own): (Arc<dyn Disk>, _) = (Arc::new(OsDisk), OwnQuorum::default());
        let mut known = KnownVoters::new(&config, &disk, dirs.iter().copied());
        known.load(&own).await.map(|()| (known, own))
    }

    #[tokio::test]
    async fn second_quorum_is_refused_after_a_restart() {
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        start(&[first.path()]).await.unwrap().0.remember(&quorum(1)).await;
        let (known, own) = start(&[first.path(), second.path()]).await.unwrap();
        assert_eq!(known.voters(), quorum(1));
        assert!(own.is_other(&directories(&quorum(2))) && !own.is_other(&directories(&quorum(1))));

        start(&[second.path()]).await.unwrap().0.remember(&quorum(2)).await;
        let mixed = start(&[first.path(), second.path()]).await;
        assert!(matches!(mixed, Err(Error::ForeignDirectory { .. })));
    }

    #[test]
    fn malformed_files_are_refused() {
        assert_eq!(parse(&format(&quorum(7))), Some(quorum(7)));
        let newer = format(&quorum(7)).replace("version=1", "version=2");
        for text in ["", "version=1\n", "version=1\nvoters=\n", "version=1\nvoters=1:x", &newer] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
