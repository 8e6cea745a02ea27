//! The quorum generation that this broker has accepted.
//!
//! Every connection to a controller starts with an exchange of generations. No request goes to, and no
//! response is taken from, a controller of another one. A newer generation is only an offer, on which
//! [`GenerationOffers`](super::GenerationOffers) decides. Once it is stored in the log directories,
//! controllers from before that disaster recovery have no effect on this broker, even if they form a
//! majority. The same exchange refuses a controller of another cluster or quorum: see [`OwnQuorum`].

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use client::{Connection, warnings::Warnings};
use controller::disaster_recovery::generation::QuorumGenerationRequest;
use metadata::{generation::JoinedBroker, record::QuorumGeneration};
use protocol::{DirectoryId, ErrorCode, bug, sync::Mutex};
use storage::{
    disk::{Disk, read_file, replace_file},
    properties,
};
use tokio::sync::Notify;

use super::own_quorum::{OwnQuorum, directories};
use crate::{
    error::Error,
    runtime::{blocking, log::warn},
};

/// A file that holds one generation, in each log directory.
#[derive(Clone, Copy, Debug)]
pub struct GenerationFile(&'static str);

impl GenerationFile {
    /// The generation that the broker has accepted.
    pub const ACCEPTED: Self = Self("quorum-generation.properties");
    /// The generation whose metadata the directory's logs were last compared with.
    pub const APPLIED: Self = Self("applied-generation.properties");

    /// Generation 0 if the file is missing. Blocks.
    pub fn read(self, disk: &dyn Disk, dir: &Path) -> Result<QuorumGeneration, storage::Error> {
        let path = dir.join(self.0);
        match read_file(disk, &path) {
            Ok(None) => Ok(QuorumGeneration::default()),
            Ok(Some(bytes)) => parse(&properties::decode(&bytes)).ok_or_else(|| {
                let reason = "expected version=1, number=NUMBER and id=ID; copy the file from \
                              another broker";
                storage::Error::Malformed { path, reason: reason.to_owned() }
            }),
            Err(source) => Err(storage::Error::Io { path, source }),
        }
    }

    /// Logs a failure, and returns whether the file is durable. Blocks.
    pub fn write(self, disk: &dyn Disk, dir: &Path, generation: QuorumGeneration) -> bool {
        let text = format!("version=1\nnumber={}\nid={}\n", generation.number, generation.id);
        let written = replace_file(disk, &dir.join(self.0), text.as_bytes());
        let log =
            |error: &io::Error| warn!(path = %dir.display(), %error, "failed to write {}", self.0);
        written.inspect_err(log).is_ok()
    }
}

fn parse(text: &str) -> Option<QuorumGeneration> {
    let properties = properties::parse(text).ok()?;
    let value = |key: &str| Some(properties.iter().find(|found| found.key == key)?.value.as_str());
    value("version").filter(|version| *version == "1")?;
    Some(QuorumGeneration {
        number: value("number")?.parse().ok()?,
        id: value("id")?.parse().ok()?,
    })
}

/// The quorum that a controller belonged to when a connection to it was opened.
#[derive(Clone, Debug, Default)]
pub(super) struct Admission {
    generation: QuorumGeneration,
    initial_voters: Arc<[DirectoryId]>,
}

/// Admits the controllers of one quorum and generation.
#[derive(Debug, Default)]
pub struct GenerationGate {
    cluster_id: String,
    pub quorum: OwnQuorum,
    accepted: Mutex<QuorumGeneration>,
    /// A newer generation that a controller has presented, and that is yet to be decided on.
    offer: Mutex<Option<QuorumGeneration>>,
    offered: Notify,
    /// Unset on a node without the broker role.
    description: OnceLock<JoinedBroker>,
    /// Held while the files are written. `None` on a node without the broker role.
    dirs: Mutex<Option<Dirs>>,
    refusals: Mutex<Warnings>,
}

#[derive(Debug)]
struct Dirs {
    disk: Arc<dyn Disk>,
    paths: Vec<PathBuf>,
}

impl GenerationGate {
    pub(super) fn new(cluster_id: String) -> Self {
        Self { cluster_id, ..Self::default() }
    }

    pub fn accepted(&self) -> QuorumGeneration {
        *self.accepted.lock()
    }

    /// Sets the id, disks and addresses by which a former quorum recognises this broker.
    pub fn describe_as(&self, broker: JoinedBroker) {
        self.description.get_or_init(|| broker);
    }

    /// This broker, if it has joined the generation of a disaster recovery.
    pub fn joined(&self) -> Vec<JoinedBroker> {
        let description = self.description.get().filter(|_| self.accepted().is_recovered());
        description.cloned().into_iter().collect()
    }

    /// Takes the newest generation of the log directories, and stores it in the others.
    ///
    /// # Errors
    /// A file is unreadable or malformed.
    pub async fn load(
        self: &Arc<Self>,
        disk: Arc<dyn Disk>,
        paths: Vec<PathBuf>,
    ) -> Result<(), Error> {
        let gate = Arc::clone(self);
        let loaded = blocking::spawn(move || {
            let mut dirs = gate.dirs.lock();
            let read = |path: &PathBuf| GenerationFile::ACCEPTED.read(&*disk, path);
            let stored = paths.iter().map(read).collect::<Result<Vec<_>, _>>()?;
            let known = [gate.accepted()].into_iter().chain(stored.iter().copied());
            let newest = known.max_by_key(|generation| generation.number).unwrap_or_default();
            for (path, _) in paths.iter().zip(&stored).filter(|(_, stored)| **stored != newest) {
                GenerationFile::ACCEPTED.write(&*disk, path, newest);
            }
            *gate.accepted.lock() = newest;
            *dirs = Some(Dirs { disk, paths });
            Ok::<_, storage::Error>(())
        });
        Ok(loaded.await.expect("reading a file doesn't panic")?)
    }

    /// Exchanges generations on a new connection, and returns the quorum that it belongs to.
    ///
    /// # Errors
    /// The request failed, or the controller must not be used.
    pub(super) async fn exchange(
        &self,
        connection: &Connection,
    ) -> Result<Admission, client::Error> {
        let (cluster_id, own) = (self.cluster_id.clone(), self.accepted());
        let theirs = match connection.version_of::<QuorumGenerationRequest>() {
            // Release 0.0.0 lacks this API. It refuses the registration, whose error has the way out.
            Err(_) => Ok(Admission::default()),
            Ok(_) if bug!(BrokerAcceptsOlderGeneration) => {
                Ok(Admission { generation: own, ..Admission::default() })
            }
            Ok(_) => {
                let request = QuorumGenerationRequest {
                    cluster_id,
                    announced: own,
                    joined: self.joined(),
                    ..QuorumGenerationRequest::default()
                };
                let response = connection.call(&request).await?;
                let is_other_cluster = response.error_code == ErrorCode::InconsistentClusterId;
                let refusal = is_other_cluster.then(|| self.other_cluster(&response.cluster_id));
                self.quorum.record_cluster(connection.address(), refusal.as_deref());
                match response.error_code {
                    ErrorCode::None => Ok(Admission {
                        generation: response.generation,
                        initial_voters: directories(&response.initial_voters).into(),
                    }),
                    error => Err(refusal.unwrap_or_else(|| error.to_string())),
                }
            }
        };

        let admitted = theirs.and_then(|theirs| {
            self.check_generation(theirs.generation)?;
            self.check_quorum(theirs.generation, &theirs.initial_voters)?;
            Ok(theirs)
        });
        admitted.map_err(|reason| {
            self.report_refusal(connection.address(), &reason);
            let source = Arc::new(io::Error::other(reason));
            client::Error::Connect { address: connection.address().into(), source }
        })
    }

    fn other_cluster(&self, theirs: &str) -> String {
        format!(
            "it belongs to cluster {theirs}, but this node was formatted for {}",
            self.cluster_id
        )
    }

    pub(super) fn report_refusal(&self, controller: &str, reason: &str) {
        if self.refusals.lock().are_due() {
            warn!(controller, reason, "controller refused");
        }
    }

    /// The id of a recovered generation identifies its quorum, whose voters are new.
    ///
    /// # Errors
    /// The reason why the controller must not be used.
    pub fn check_quorum(
        &self,
        generation: QuorumGeneration,
        initial_voters: &[DirectoryId],
    ) -> Result<(), String> {
        if generation.is_recovered() { Ok(()) } else { self.quorum.check(initial_voters) }
    }

    /// Whether a controller may still be used. The broker may have accepted a newer generation since,
    /// or have reached its first quorum.
    pub(super) fn still_admits(&self, admission: &Admission) -> bool {
        admission.generation == self.accepted()
            && self.check_quorum(admission.generation, &admission.initial_voters).is_ok()
    }

    /// Checks a controller's generation. A newer one is noted as an offer.
    ///
    /// # Errors
    /// The reason why the controller must not be used.
    pub(super) fn check_generation(&self, theirs: QuorumGeneration) -> Result<(), String> {
        match self.accepted() {
            own if own == theirs => Ok(()),
            own if theirs.supersedes(own) => {
                self.note_offer(theirs);
                Err(format!(
                    "it has quorum generation {theirs}, which this broker joins only while \
                     the quorum of generation {own} is down"
                ))
            }
            own if own.supersedes(theirs) => Err(format!(
                "it has no metadata of quorum generation {own}, which this broker has accepted"
            )),
            own => Err(format!(
                "its quorum generation {theirs} and this broker's, {own}, come from different \
                 recoveries. If it was recovered for a drill, stop it. Otherwise run `ottla \
                 recover` once more, on the only controller"
            )),
        }
    }

    /// Of several offers the oldest is kept, so that a drill's does not hide that of its original.
    fn note_offer(&self, generation: QuorumGeneration) {
        let mut offer = self.offer.lock();
        if offer.is_none_or(|pending| !generation.supersedes(pending)) {
            *offer = Some(generation);
        }
        self.offered.notify_one();
    }

    /// Waits until a controller presents a newer generation. Supports only one waiter.
    pub(super) async fn next_offer(&self) -> QuorumGeneration {
        loop {
            let offer = self.offer.lock().take();
            match offer {
                Some(generation) if generation.supersedes(self.accepted()) => return generation,
                _ => self.offered.notified().await,
            }
        }
    }

    /// Accepts a generation for good, if it is newer and at least one log directory stores it.
    pub async fn accept(self: &Arc<Self>, generation: QuorumGeneration) {
        if generation.supersedes(self.accepted()) {
            let gate = Arc::clone(self);
            let stored = blocking::spawn(move || gate.store(generation)).await;
            stored.expect("writing a file doesn't panic");
        }
    }

    /// The blocking part of [`Self::accept`].
    fn store(&self, generation: QuorumGeneration) {
        let dirs = self.dirs.lock();
        let before = self.accepted();
        if !generation.supersedes(before) {
            return;
        }
        let is_durable = dirs.as_ref().is_none_or(|Dirs { disk, paths }| {
            let write = |path: &&PathBuf| GenerationFile::ACCEPTED.write(&**disk, path, generation);
            paths.iter().filter(write).count() > 0
        });
        if is_durable {
            *self.accepted.lock() = generation;
            warn!(%generation, %before, "accepted the quorum generation of a disaster recovery");
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;
    use storage::disk::OsDisk;

    use super::*;

    fn generation(number: i32, id: u8) -> QuorumGeneration {
        QuorumGeneration { number, id: Uuid([id; 16]) }
    }

    async fn start(dirs: &[&Path]) -> Arc<GenerationGate> {
        let gate = Arc::<GenerationGate>::default();
        let paths = dirs.iter().map(|dir| dir.to_path_buf()).collect();
        gate.load(Arc::new(OsDisk), paths).await.unwrap();
        gate
    }

    #[tokio::test]
    async fn older_and_rival_generations_are_refused_after_a_restart() {
        let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        start(&[old.path()]).await.accept(generation(2, 1)).await;
        // The first directory is replaced after the second one was added.
        drop(start(&[old.path(), new.path()]).await);
        let gate = start(&[new.path()]).await;
        for refused in [QuorumGeneration::default(), generation(1, 1), generation(2, 9)] {
            gate.accept(refused).await;
            assert!(gate.check_generation(refused).is_err(), "{refused}");
        }
        assert_eq!(gate.check_generation(generation(2, 1)), Ok(()));
    }

    #[tokio::test]
    async fn newer_generation_is_only_an_offer_until_it_is_accepted() {
        let dir = tempfile::tempdir().unwrap();
        let gate = start(&[dir.path()]).await;
        for newer in [generation(2, 1), generation(1, 1), generation(3, 1)] {
            assert!(gate.check_generation(newer).is_err(), "{newer}");
        }
        assert_eq!(gate.next_offer().await, generation(1, 1));
        assert_eq!(start(&[dir.path()]).await.accepted(), QuorumGeneration::default());

        gate.accept(generation(1, 1)).await;
        assert_eq!(gate.check_generation(generation(1, 1)), Ok(()));
    }

    #[tokio::test]
    async fn generation_that_cannot_be_stored_is_not_accepted() {
        let dir = tempfile::tempdir().unwrap();
        let gate = start(&[&dir.path().join("missing")]).await;
        gate.accept(generation(1, 1)).await;
        assert_eq!(gate.accepted(), QuorumGeneration::default());
    }

    #[test]
    fn malformed_files_are_refused() {
        let id = Uuid([1; 16]);
        assert_eq!(parse(&format!("version=1\nnumber=4\nid={id}\n")), Some(generation(4, 1)));
        for text in ["", "version=1\nnumber=4\n", &format!("version=2\nnumber=4\nid={id}\n")] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
