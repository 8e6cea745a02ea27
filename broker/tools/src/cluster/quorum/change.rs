//! `ottla cluster quorum add`, `remove` and `unregister`: change the quorum's members.

use std::time::Duration;

use clap::{Args, Subcommand};
use client::{Admin, Endpoint, admin::Quorum};
use protocol::{
    BrokerId, DirectoryId, ErrorCode,
    api::{add_raft_voter::AddRaftVoterListener, describe_quorum::QuorumReplica},
};
use tokio::time::{Instant, sleep};

use crate::{Context, Error, connect::Connect, outcomes::Outcomes, output::Output};

/// How long `add` waits for a controller that has just started to register.
const REGISTRATION_WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const ADD_EXAMPLES: &str = "\
Examples:
  ottla cluster quorum add 4
  ottla cluster quorum add 4 --directory-id MkU3OEVBNTcwNTJENDM2Qg --address host:9093";

const REMOVE_EXAMPLES: &str = "\
Examples:
  ottla cluster quorum remove 2";

const UNREGISTER_EXAMPLES: &str = "\
Examples:
  ottla cluster quorum unregister 2";

#[derive(Debug, Subcommand)]
pub(super) enum Change {
    /// Make a running controller a voter, once it has caught up.
    #[command(after_help = ADD_EXAMPLES)]
    Add {
        #[command(flatten)]
        target: Target,
        /// The controller's directory id. Default: that of the observer with this node id.
        #[arg(long, value_name = "ID", allow_hyphen_values = true)]
        directory_id: Option<DirectoryId>,
        /// The address of its controller listener. Default: the one that it registered.
        #[arg(long, value_name = "HOST:PORT")]
        address: Option<String>,
    },
    /// Remove a voter, alive or dead. It stays an observer until it is unregistered.
    #[command(after_help = REMOVE_EXAMPLES)]
    Remove {
        #[command(flatten)]
        target: Target,
        /// Remove the voter only if it has this directory id.
        #[arg(long, value_name = "ID", allow_hyphen_values = true)]
        directory_id: Option<DirectoryId>,
    },
    /// Unregister a controller that is no voter and has stopped for good.
    #[command(after_help = UNREGISTER_EXAMPLES)]
    Unregister {
        #[command(flatten)]
        target: Target,
    },
}

#[derive(Debug, Args)]
pub(super) struct Target {
    /// The controller's `node.id`.
    #[arg(value_name = "ID")]
    id: i32,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Change {
    fn target(&self) -> &Target {
        let (Self::Add { target, .. } | Self::Remove { target, .. } | Self::Unregister { target }) =
            self;
        target
    }

    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let Target { id, connect, output } = self.target();
        connect.announce(&mut context);
        let mut outcomes = Outcomes::new("controller");
        match connect.within(Box::pin(self.apply())).await {
            Ok((line, outcome)) => outcomes.success(id, format!("controller {id} {line}"), outcome),
            Err(error) => outcomes.failure(id, error),
        }
        outcomes.finish(context, output)
    }

    /// Returns the result as text, and as an identifier for JSON.
    async fn apply(&self) -> Result<(&'static str, &'static str), Error> {
        let Target { id, connect, .. } = self.target();
        let address = match self {
            Self::Add { address: Some(address), .. } => Some(parse_address(address)?),
            _ => None,
        };
        let (id, admin) = (BrokerId(*id), Admin::new(connect.cluster(false).await?));
        match self {
            Self::Add { directory_id, .. } => {
                let wait = REGISTRATION_WAIT_MAX.min(connect.timeout.limit() / 4);
                add(&admin, id, *directory_id, address, Instant::now() + wait).await?;
                Ok(("is now a voter", "added"))
            }
            Self::Remove { directory_id, .. } => {
                remove(&admin, id, *directory_id).await?;
                Ok(("is no longer a voter", "removed"))
            }
            Self::Unregister { .. } => {
                admin.unregister_controller(id).await?;
                Ok(("unregistered", "unregistered"))
            }
        }
    }
}

fn parse_address(text: &str) -> Result<Endpoint, Error> {
    match Endpoint::parse_list(text).as_deref() {
        Ok([only]) => Ok(only.clone()),
        _ => Err(Error::Usage(format!("--address {text:?} isn't of the form host:port"))),
    }
}

pub(crate) async fn add(
    admin: &Admin,
    id: BrokerId,
    directory_id: Option<DirectoryId>,
    address: Option<Endpoint>,
    deadline: Instant,
) -> Result<(), Error> {
    let (quorum, directory_id, listener) = loop {
        let quorum = admin.describe_quorum().await?;
        let directory_id = directory_id.or_else(|| directory_to_add(&quorum, id));
        if let Some((directory_id, listener)) =
            directory_id.zip(listener_of(&quorum, id, address.as_ref()))
        {
            break (quorum, directory_id, listener);
        }
        if Instant::now() >= deadline {
            let error = Error::NotFound(format!("controller {id} has not registered"));
            let tip = "format it with --no-initial-controllers and start it, or give \
                       --directory-id and --address";
            return Err(Error::Advised { error: Box::new(error), tip: tip.to_owned() });
        }
        sleep(POLL_INTERVAL).await;
    };

    let added = admin.add_raft_voter(id, directory_id, vec![listener]).await;
    let is_voter = |quorum: &Quorum| voter_directory(quorum, id) == Some(directory_id);
    // A request that is repeated after a change of the leader finds its own result.
    if has_code(&added, ErrorCode::DuplicateVoter)
        && !is_voter(&quorum)
        && is_voter(&admin.describe_quorum().await?)
    {
        return Ok(());
    }
    Ok(added?)
}

pub(crate) async fn remove(
    admin: &Admin,
    id: BrokerId,
    given: Option<DirectoryId>,
) -> Result<(), Error> {
    let quorum = admin.describe_quorum().await?;
    let Some(known) = voter_directory(&quorum, id) else {
        let voters: Vec<_> = quorum.voters.iter().map(|it| it.replica_id.to_string()).collect();
        let voters = voters.join(", ");
        return Err(Error::NotFound(format!("controller {id} is not a voter; they are {voters}")));
    };
    let directory_id = given.unwrap_or(known);
    let removed = admin.remove_raft_voter(id, directory_id).await;
    // As in `add`.
    if has_code(&removed, ErrorCode::VoterNotFound) && directory_id == known {
        return Ok(());
    }
    Ok(removed?)
}

fn has_code(result: &Result<(), client::Error>, code: ErrorCode) -> bool {
    result.as_ref().is_err_and(|error| error.code() == Some(code))
}

fn voter_directory(quorum: &Quorum, id: BrokerId) -> Option<DirectoryId> {
    let voter = quorum.voters.iter().find(|voter| voter.replica_id == id)?;
    Some(voter.replica_directory_id)
}

/// The directory of the node's observer, or else of its voter, which the controller refuses with
/// the reason.
fn directory_to_add(quorum: &Quorum, id: BrokerId) -> Option<DirectoryId> {
    latest_directory(&quorum.observers, id).or_else(|| voter_directory(quorum, id))
}

/// After a disk was replaced, the node's old directory is a silent observer for a while.
fn latest_directory(observers: &[QuorumReplica], id: BrokerId) -> Option<DirectoryId> {
    let is_controller =
        |it: &&QuorumReplica| it.replica_id == id && it.replica_directory_id != DirectoryId::ZERO;
    let latest = observers.iter().filter(is_controller).max_by_key(|it| it.last_fetch_timestamp.0);
    latest.map(|observer| observer.replica_directory_id)
}

/// The given or registered address, under the name of the leader's listener.
fn listener_of(
    quorum: &Quorum,
    id: BrokerId,
    address: Option<&Endpoint>,
) -> Option<AddRaftVoterListener> {
    let first = |id: BrokerId| quorum.nodes.get(&id)?.first();
    let (host, port) = match address {
        Some(address) => (address.host.clone(), address.port),
        None => first(id).map(|at| (at.host.clone(), at.port))?,
    };
    let name = first(quorum.leader).map_or("CONTROLLER", |at| at.name.as_str()).to_owned();
    Some(AddRaftVoterListener { name, host, port })
}

#[cfg(test)]
mod tests {
    use protocol::{Timestamp, Uuid};

    use super::*;

    #[test]
    fn observer_with_the_latest_contact_is_added() {
        let observer = |id, disk, at| QuorumReplica {
            replica_id: BrokerId(id),
            replica_directory_id: Uuid([disk; 16]),
            last_fetch_timestamp: Timestamp(at),
            ..QuorumReplica::default()
        };
        let observers =
            [observer(1, 1, 5), observer(1, 2, 9), observer(1, 3, -1), observer(2, 0, 9)];
        assert_eq!(latest_directory(&observers, BrokerId(1)), Some(Uuid([2; 16])));
        assert_eq!(latest_directory(&observers, BrokerId(2)), None, "a broker has no directory");
    }
}
