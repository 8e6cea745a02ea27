//! The voters of the quorum whose metadata describes this broker's logs.
//!
//! Controllers that have all lost their disks can bootstrap a second quorum under the same cluster
//! id. Its metadata has none of the topics, so a broker that applied it would delete its logs or
//! rename them as stray. The voters of that quorum have new directory ids, whereas the original
//! quorum reports its initial voters, however its voters have changed since. A broker therefore
//! remembers those keys, reports them in each poll, and stops if a controller shares none of them.
//!
//! A node that formats itself also stores the keys in each log directory, because in its cluster
//! the controllers restart empty without any action of an operator.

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
use tracing::warn;

use super::voter_addresses::VoterAddresses;
use crate::{config::BrokerConfig, error::Error, runtime::blocking};

const FILE_NAME: &str = "quorum.properties";

/// The voter keys that each log directory belongs to.
#[derive(Debug)]
pub(crate) struct KnownVoters {
    /// `None` if the keys are kept in memory only.
    disk: Option<Arc<dyn Disk>>,
    /// A directory's list is empty until the broker has reached a quorum with it.
    by_dir: BTreeMap<PathBuf, Vec<VoterKey>>,
    pub(super) addresses: VoterAddresses,
}

impl KnownVoters {
    /// `dirs` are the log directories that the node has opened.
    pub(crate) fn new<'a>(
        config: &BrokerConfig,
        disk: &Arc<dyn Disk>,
        dirs: impl Iterator<Item = &'a Path>,
    ) -> Self {
        let dirs: Vec<_> = dirs.map(Path::to_owned).collect();
        Self {
            addresses: VoterAddresses::new(config, disk, dirs.clone()),
            disk: config.cluster_id.is_some().then(|| Arc::clone(disk)),
            by_dir: dirs.into_iter().map(|dir| (dir, Vec::new())).collect(),
        }
    }

    /// Reads the stored keys.
    ///
    /// # Errors
    /// A file is unreadable or malformed.
    pub(super) async fn load(&mut self) -> Result<(), Error> {
        let Some(disk) = &self.disk else { return Ok(()) };
        for (dir, known) in &mut self.by_dir {
            let (disk, path) = (Arc::clone(disk), dir.join(FILE_NAME));
            let read = blocking::spawn(move || read(&*disk, path)).await;
            *known = read.expect("reading a file doesn't panic")?;
        }
        Ok(())
    }

    /// The keys for a poll. Empty if this broker has never reached a quorum.
    pub(super) fn voters(&self) -> Vec<VoterKey> {
        self.by_dir.values().find(|known| !known.is_empty()).cloned().unwrap_or_default()
    }

    /// Checks a controller's voters before its metadata is applied, and remembers the first ones. An
    /// older controller reports none.
    ///
    /// # Errors
    /// [`Error::ForeignDirectory`] if a log directory belongs to another quorum.
    pub(super) async fn check(&mut self, voters: &[VoterKey]) -> Result<(), Error> {
        if voters.is_empty() {
            return Ok(());
        }
        if let Some((dir, _)) = self.by_dir.iter().find(|(_, known)| is_other_quorum(known, voters))
        {
            let reason = "belongs to an earlier quorum of this cluster id: the controllers have \
                          lost their disks and bootstrapped an empty cluster. The logs are \
                          unchanged. Restore the controllers' disks, or empty this directory to \
                          discard its records and join the new cluster";
            return Err(Error::ForeignDirectory { path: dir.clone(), reason: reason.to_owned() });
        }
        for (dir, known) in self.by_dir.iter_mut().filter(|(_, known)| known.is_empty()) {
            *known = voters.to_vec();
            let Some(disk) = &self.disk else { continue };
            let (disk, path, text) = (Arc::clone(disk), dir.join(FILE_NAME), format(voters));
            let written = blocking::spawn(move || replace_file(&*disk, &path, text.as_bytes()));
            // A full disk must not keep the broker from starting. The next start tries again.
            if let Err(error) = written.await.expect("writing a file doesn't panic") {
                warn!(path = %dir.display(), %error, "failed to write {FILE_NAME}");
            }
        }
        Ok(())
    }
}

fn is_other_quorum(known: &[VoterKey], voters: &[VoterKey]) -> bool {
    !known.is_empty() && !known.iter().any(|key| voters.contains(key))
}

fn read(disk: &dyn Disk, path: PathBuf) -> Result<Vec<VoterKey>, storage::Error> {
    match read_file(disk, &path) {
        Ok(None) => Ok(Vec::new()),
        Ok(Some(bytes)) => parse(&properties::decode(&bytes)).ok_or_else(|| {
            let reason = "expected version=1 and voters=ID:DIRECTORY-ID,..; delete the file to \
                          accept the current controllers";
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

    async fn start(dir: &Path, cluster_id: &str) -> KnownVoters {
        let environment = vec![("CLUSTER_ID".to_owned(), cluster_id.to_owned())];
        let config = BrokerConfig::load(&Sources { environment, ..Sources::default() });
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let mut known = KnownVoters::new(&config.unwrap().config, &disk, [dir].into_iter());
        known.load().await.unwrap();
        known
    }

    #[tokio::test]
    async fn second_quorum_is_refused_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        start(dir.path(), "c").await.check(&quorum(1)).await.unwrap();
        let mut known = start(dir.path(), "c").await;
        assert_eq!(known.voters(), quorum(1));
        assert!(matches!(known.check(&quorum(2)).await, Err(Error::ForeignDirectory { .. })));
        known.check(&[]).await.unwrap();
        known.check(&quorum(1)).await.unwrap();
    }

    #[tokio::test]
    async fn node_that_was_formatted_by_hand_remembers_the_voters_until_it_stops() {
        let dir = tempfile::tempdir().unwrap();
        let mut known = start(dir.path(), "").await;
        known.check(&quorum(1)).await.unwrap();
        assert!(known.check(&quorum(2)).await.is_err());
        assert!(start(dir.path(), "c").await.voters().is_empty());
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
