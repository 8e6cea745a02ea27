//! Changes the voters of the quorum, as an operator would.

use std::time::Duration;

use anyhow::Result;
use client::Admin;
use protocol::{BrokerId, api::add_raft_voter::AddRaftVoterListener};

use super::World;
use crate::{cluster_spec::CONTROLLER_PORT, machine::Machine};

/// How long a change is retried while no controller is active.
const RETRY_FOR: Duration = Duration::from_secs(10);

impl World {
    /// The controllers that are voters in the latest applied membership.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &Machine> {
        let voters = self.view.voters();
        self.controllers().filter(move |machine| match voters.is_empty() {
            true => !machine.spec().is_spare(),
            false => voters.contains(&machine.id()),
        })
    }

    /// The other controllers.
    pub(crate) fn observers(&self) -> impl Iterator<Item = &Machine> {
        self.controllers().filter(|machine| self.voters().all(|voter| voter.id() != machine.id()))
    }

    /// Requests that an observer become a voter. `false` if that was refused, or the outcome is
    /// unknown.
    ///
    /// # Errors
    /// None so far: a cluster under faults may refuse any change.
    pub(crate) async fn add_voter(&self, id: BrokerId) -> Result<bool> {
        let adding = async {
            let admin = self.operator().await?;
            let observers = admin.describe_quorum().await?.observers;
            let of_node = observers.iter().filter(|observer| observer.replica_id == id);
            let observer = of_node.max_by_key(|observer| observer.last_fetch_timestamp.0);
            let directory = observer.map(|it| it.replica_directory_id).unwrap_or_default();
            let listener = AddRaftVoterListener {
                name: "CONTROLLER".to_owned(),
                host: self.spec.host_of(self.machine(id).spec()),
                port: CONTROLLER_PORT,
            };
            Ok(admin.add_raft_voter(id, directory, vec![listener]).await?)
        };
        Ok(self.note_change("add", id, adding.await))
    }

    /// Requests that a voter become an observer. `false` if that was refused, or the outcome is
    /// unknown.
    ///
    /// # Errors
    /// As [`World::add_voter`].
    pub(crate) async fn remove_voter(&self, id: BrokerId) -> Result<bool> {
        let removing = async {
            let admin = self.operator().await?;
            let voters = admin.describe_quorum().await?.voters;
            let voter = voters.iter().find(|voter| voter.replica_id == id);
            let directory = voter.map(|it| it.replica_directory_id).unwrap_or_default();
            Ok(admin.remove_raft_voter(id, directory).await?)
        };
        Ok(self.note_change("remove", id, removing.await))
    }

    async fn operator(&self) -> Result<Admin> {
        let brokers = self.brokers().map(Machine::address).collect();
        Ok(Admin::new(self.connect_client(brokers, RETRY_FOR).await?))
    }

    fn note_change(&self, action: &str, id: BrokerId, result: Result<()>) -> bool {
        match &result {
            Ok(()) => self.trace.note(format_args!("{action} voter {id}: done")),
            Err(error) => self.trace.note(format_args!("{action} voter {id}: {error:#}")),
        }
        result.is_ok()
    }
}
