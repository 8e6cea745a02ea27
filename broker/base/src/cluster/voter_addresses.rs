//! Follows the addresses of the current voters, so that a broker finds the quorum when none of its
//! configured controllers is a voter any more.
//!
//! Once the quorum's members have changed, the addresses are kept in `controllers.properties` in
//! each log directory. They are only a hint: a file that cannot be read or written is skipped.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use controller::{metadata_poll::MetadataPollResponse, voter_list_difference};
use protocol::BrokerId;
use storage::{
    disk::{Disk, read_file, replace_file},
    properties,
};
use tokio::time::timeout;

use super::active_controller::{ActiveController, Address};
use crate::{
    config::{self, BrokerConfig},
    runtime::{blocking, log::warn},
};

const FILE_NAME: &str = "controllers.properties";

/// The most addresses that are collected from files and standby controllers.
const ADDRESSES_MAX: usize = 32;

/// How long a write may delay the metadata. It then goes on in the background.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct VoterAddresses {
    disk: Arc<dyn Disk>,
    dirs: Vec<PathBuf>,
    /// The addresses that this process has written last.
    written: Vec<Address>,
    /// The ids of `controller.quorum.voters`. Empty if this node's controller checks them.
    listed: BTreeSet<BrokerId>,
    /// The voters that `listed` was last compared with.
    compared: BTreeSet<BrokerId>,
}

impl VoterAddresses {
    pub(super) fn new(config: &BrokerConfig, disk: &Arc<dyn Disk>, dirs: Vec<PathBuf>) -> Self {
        let listed = config.listed_voters().iter().filter(|_| !config.roles.controller);
        Self {
            disk: Arc::clone(disk),
            dirs,
            written: Vec::new(),
            listed: listed.map(|voter| voter.id).collect(),
            compared: BTreeSet::new(),
        }
    }

    /// Passes the stored addresses to the controller channels.
    pub(super) async fn load(&self, active: &ActiveController) {
        let (disk, dirs) = (Arc::clone(&self.disk), self.dirs.clone());
        let reading = blocking::spawn(move || {
            // A directory that was offline has an older list.
            extended(Vec::new(), dirs.iter().flat_map(|dir| read(&*disk, &dir.join(FILE_NAME))))
        });
        active.set_voters(reading.await.expect("reading a file doesn't panic"));
    }

    /// Takes the voters from a response. A standby controller may be out of date, so its voters are
    /// only tried in addition: one of them may be a leader that has moved.
    pub(super) async fn update(
        &mut self,
        response: &MetadataPollResponse,
        active: &ActiveController,
    ) {
        let voters = response.current_voters.iter().map(|voter| &voter.endpoint);
        let addresses: Vec<_> = voters.map(|at| (at.host.clone(), at.port)).collect();
        if !response.is_active {
            active.set_voters(extended(active.voters(), addresses));
            return;
        }
        self.compare_with_configuration(response);
        if addresses.is_empty() {
            return;
        }
        active.set_voters(addresses.clone());
        if addresses == self.written {
            return;
        }
        let (disk, dirs, text) = (Arc::clone(&self.disk), self.dirs.clone(), format(&addresses));
        self.written = addresses;
        let writing = blocking::spawn(move || {
            for dir in dirs {
                if let Err(error) = replace_file(&*disk, &dir.join(FILE_NAME), text.as_bytes()) {
                    warn!(path = %dir.display(), %error, "failed to write {FILE_NAME}");
                }
            }
        });
        let _finished = timeout(WRITE_WAIT_MAX, writing).await;
    }

    fn compare_with_configuration(&mut self, response: &MetadataPollResponse) {
        let voters: BTreeSet<_> = match response.current_voters.is_empty() {
            true => response.voters.iter().map(|key| key.node_id).collect(),
            false => response.current_voters.iter().map(|voter| voter.key.node_id).collect(),
        };
        if voters == self.compared {
            return;
        }
        if let Some(difference) = voter_list_difference(&self.listed, false, &voters) {
            warn!("{difference}. This broker follows the voters; correct its configuration");
        }
        self.compared = voters;
    }
}

/// Appends the addresses that `known` lacks, and drops the oldest beyond the limit.
fn extended(mut known: Vec<Address>, more: impl IntoIterator<Item = Address>) -> Vec<Address> {
    for address in more {
        if !known.contains(&address) {
            known.push(address);
        }
    }
    known.split_off(known.len().saturating_sub(ADDRESSES_MAX))
}

fn read(disk: &dyn Disk, path: &Path) -> Vec<Address> {
    let parsed = match read_file(disk, path) {
        Ok(None) => return Vec::new(),
        Ok(Some(bytes)) => parse(&properties::decode(&bytes)),
        Err(_) => None,
    };
    parsed.unwrap_or_else(|| {
        warn!(path = %path.display(), "ignoring an unreadable list of the voters' addresses");
        Vec::new()
    })
}

fn format(addresses: &[Address]) -> String {
    let text = |(host, port): &Address| config::Address::new(host, *port).to_string();
    format!("version=1\naddresses={}\n", addresses.iter().map(text).collect::<Vec<_>>().join(","))
}

fn parse(text: &str) -> Option<Vec<Address>> {
    let properties = properties::parse(text).ok()?;
    let value = |key: &str| Some(properties.iter().find(|found| found.key == key)?.value.as_str());
    value("version").filter(|version| *version == "1")?;
    let address = |text: &str| config::Address::parse(text).map(|at| (at.host, at.port));
    value("addresses")?.split(',').map(address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_addresses_are_appended_once_and_limited() {
        let at = |port| ("host".to_owned(), port);
        assert_eq!(extended(vec![at(2), at(1)], [at(1), at(3)]), [at(2), at(1), at(3)]);
        let many = extended(Vec::new(), (0..100).map(at));
        assert_eq!((many.len(), many.last()), (ADDRESSES_MAX, Some(&at(99))));
    }

    #[test]
    fn addresses_round_trip_and_malformed_files_are_skipped() {
        let addresses = vec![("::1".to_owned(), 9093), ("host".to_owned(), 1)];
        assert_eq!(parse(&format(&addresses)), Some(addresses));
        for text in ["", "version=1\n", "version=1\naddresses=a", "version=2\naddresses=a:1"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
