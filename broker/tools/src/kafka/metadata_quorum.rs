//! `kafka-metadata-quorum`, a front of `ottla cluster quorum`.

use std::path::Path;

use clap::{ArgGroup, Args, Subcommand};
use client::{
    Admin, Endpoint,
    admin::Quorum,
    env::{Clock as _, SystemClock},
};
use protocol::{BrokerId, DirectoryId, Timestamp, api::describe_quorum::QuorumReplica};
use storage::{MetaProperties, disk::OsDisk};
use tokio::time::Instant;

use super::{
    connection::{AdminConnection, Properties},
    text::join,
};
use crate::{Context, Error, cluster::quorum::change, printable, producer_flags::parse_value};

const REPLICATION_HEADINGS: [&str; 7] = [
    "NodeId",
    "DirectoryId",
    "LogEndOffset",
    "Lag",
    "LastFetchTimestamp",
    "LastCaughtUpTimestamp",
    "Status",
];

#[derive(Debug, Args)]
pub struct MetadataQuorum {
    #[command(flatten)]
    connection: AdminConnection,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Describe the quorum.
    #[command(group = ArgGroup::new("view").required(true))]
    Describe {
        /// A summary.
        #[arg(long, group = "view")]
        status: bool,
        /// The progress of each voter and observer.
        #[arg(long, group = "view")]
        replication: bool,
        /// Show how long ago, instead of timestamps.
        #[arg(long, conflicts_with = "status")]
        human_readable: bool,
    },
    /// Make the controller whose server.properties is in --command-config a voter.
    AddController {
        /// Change nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Remove a voter.
    RemoveController {
        /// Its node.id.
        #[arg(long, short = 'i', value_parser = clap::value_parser!(i32).range(0..))]
        controller_id: i32,
        /// Its directory id.
        #[arg(long, short = 'd', allow_hyphen_values = true)]
        controller_directory_id: DirectoryId,
        /// Unregister it too.
        #[arg(long)]
        unregister: bool,
        /// Change nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

impl MetadataQuorum {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connection.open(&context).await?);
        match self.action {
            Action::Describe { status: true, .. } => {
                let cluster_id = admin.describe_cluster().await?.cluster_id;
                let quorum = admin.describe_quorum().await?;
                context.line(status(&cluster_id, &quorum))
            }
            Action::Describe { human_readable, .. } => {
                let quorum = admin.describe_quorum().await?;
                context.line(replication(&quorum, human_readable.then(|| SystemClock.now())))
            }
            Action::AddController { dry_run } => {
                add(&admin, &self.connection.flags.properties(&[])?, dry_run, &mut context).await
            }
            Action::RemoveController {
                controller_id,
                controller_directory_id: directory,
                unregister,
                dry_run,
            } => {
                let id = BrokerId(controller_id);
                if !dry_run {
                    change::remove(&admin, id, Some(directory)).await?;
                }
                let verb = if dry_run { "DRY RUN of removing" } else { "Removed" };
                context.line(format_args!(
                    "{verb} KRaft controller {id} with directory id {directory}"
                ))?;
                if !unregister {
                    return Ok(());
                }

                if !dry_run {
                    admin.unregister_controller(id).await?;
                }
                let verb = if dry_run { "DRY RUN of unregistering" } else { "Unregistered" };
                context.line(format_args!("{verb} KRaft controller {id}"))
            }
        }
    }
}

fn leader(quorum: &Quorum) -> Option<&QuorumReplica> {
    quorum.voters.iter().find(|voter| voter.replica_id == quorum.leader)
}

/// Unlike [`Quorum::lag`], this counts an unknown log end offset as -1.
fn lag(quorum: &Quorum, replica: &QuorumReplica) -> i64 {
    let end = leader(quorum).map_or(quorum.high_watermark, |leader| leader.log_end_offset);
    end.0.saturating_sub(replica.log_end_offset.0)
}

fn status(cluster_id: &str, quorum: &Quorum) -> String {
    let slowest = quorum.voters.iter().min_by_key(|voter| voter.log_end_offset);
    let caught_up_at = |replica: Option<&QuorumReplica>| {
        replica.map(|replica| replica.last_caught_up_timestamp.0).filter(|time| *time >= 0)
    };
    let lag_ms = match caught_up_at(leader(quorum)).zip(caught_up_at(slowest)) {
        _ if slowest.is_some_and(|voter| voter.replica_id == quorum.leader) => 0,
        Some((of_leader, of_slowest)) => of_leader - of_slowest,
        None => -1,
    };
    let list = |replicas: &[QuorumReplica]| {
        format!("[{}]", join(replicas.iter().map(|replica| replica_json(quorum, replica)), ", "))
    };

    let fields = [
        ("ClusterId:", cluster_id.to_owned()),
        ("LeaderId:", quorum.leader.to_string()),
        ("LeaderEpoch:", quorum.leader_epoch.to_string()),
        ("HighWatermark:", quorum.high_watermark.to_string()),
        ("MaxFollowerLag:", slowest.map_or(0, |voter| lag(quorum, voter)).to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", list(&quorum.voters)),
        ("CurrentObservers:", list(&quorum.observers)),
    ];
    join(fields.map(|(name, value)| format!("{name:24}{}", printable(&value))), "\n")
}

fn replica_json(quorum: &Quorum, replica: &QuorumReplica) -> String {
    let mut fields = vec![format!("\"id\": {}", replica.replica_id)];
    if replica.replica_directory_id != DirectoryId::ZERO {
        fields.push(format!("\"directoryId\": \"{}\"", replica.replica_directory_id));
    }

    if let Some(listeners) = quorum.nodes.get(&replica.replica_id).filter(|all| !all.is_empty()) {
        let urls = listeners.iter().map(|at| format!("\"{}\"", url(&at.name, &at.host, at.port)));
        fields.push(format!("\"endpoints\": [{}]", join(urls, ", ")));
    }
    format!("{{{}}}", join(fields, ", "))
}

fn url(listener: &str, host: &str, port: u16) -> String {
    match host.contains(':') {
        true => format!("{listener}://[{host}]:{port}"),
        false => format!("{listener}://{host}:{port}"),
    }
}

/// With `now`, times are relative to it.
fn replication(quorum: &Quorum, now: Option<Timestamp>) -> String {
    let time = |time: Timestamp| match now {
        Some(now) if time.0 >= 0 => format!("{} ms ago", now.0.saturating_sub(time.0).max(0)),
        _ => time.to_string(),
    };
    let row = |replica: &QuorumReplica, role: &str| {
        [
            replica.replica_id.to_string(),
            replica.replica_directory_id.to_string(),
            replica.log_end_offset.to_string(),
            lag(quorum, replica).to_string(),
            time(replica.last_fetch_timestamp),
            time(replica.last_caught_up_timestamp),
            role.to_owned(),
        ]
    };

    let followers = quorum.voters.iter().filter(|voter| voter.replica_id != quorum.leader);
    let mut rows = vec![REPLICATION_HEADINGS.map(str::to_owned)];
    rows.extend(leader(quorum).map(|leader| row(leader, "Leader")));
    rows.extend(followers.map(|follower| row(follower, "Follower")));
    rows.extend(quorum.observers.iter().map(|observer| row(observer, "Observer")));

    // Each cell is padded, and followed by a tab.
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let lines = rows.iter().map(|row| {
        let cells = row.iter().enumerate();
        join(cells.map(|(column, cell)| format!("{cell:width$}\t", width = width(column))), "")
    });
    join(lines, "\n")
}

async fn add(
    admin: &Admin,
    config: &Properties,
    dry_run: bool,
    context: &mut Context,
) -> Result<(), Error> {
    let invalid = |reason: String| {
        let expected = "--command-config must be the server.properties of the new controller";
        Error::Usage(printable(&format!("{expected}: {reason}")))
    };
    let NewVoter { id, directory, listener, endpoint } = NewVoter::of(config).map_err(invalid)?;
    let meta = MetaProperties::read(&OsDisk, Path::new(directory));
    let directory_id = meta
        .map_err(|error| invalid(error.to_string()))?
        .and_then(|meta| meta.directory_id)
        .ok_or_else(|| invalid(format!("{directory} is not formatted")))?;

    let url = url(&listener, &endpoint.host, endpoint.port);
    if !dry_run {
        change::add(admin, id, Some(directory_id), Some(endpoint), Instant::now()).await?;
    }
    let verb = if dry_run { "DRY RUN of adding" } else { "Added" };
    context.line(format_args!(
        "{verb} controller {id} with directory id {directory_id} and endpoints: {url}"
    ))
}

/// A controller, as its configuration file describes it.
#[derive(Debug)]
struct NewVoter<'a> {
    id: BrokerId,
    /// The metadata directory.
    directory: &'a str,
    /// The name of its first controller listener, to which the other voters connect.
    listener: String,
    endpoint: Endpoint,
}

impl<'a> NewVoter<'a> {
    fn of(config: &'a Properties) -> Result<Self, String> {
        let items = |key: &str| {
            let list = config.get(key).map_or("", String::as_str);
            list.split(',').map(str::trim).filter(|item| !item.is_empty()).collect::<Vec<&'a str>>()
        };
        let first =
            |key: &str| items(key).first().copied().ok_or_else(|| format!("it has no {key}"));

        let id = BrokerId(parse_value("node.id", first("node.id")?)?);
        if !items("process.roles").contains(&"controller") {
            return Err("its process.roles lacks controller".to_owned());
        }
        let directory = first("metadata.log.dir").or_else(|_| first("log.dirs"))?;

        let listener = first("controller.listener.names")?.to_uppercase();
        let address = items("advertised.listeners")
            .into_iter()
            .chain(items("listeners"))
            .filter_map(|url| url.split_once("://"))
            .find_map(|(name, address)| name.eq_ignore_ascii_case(&listener).then_some(address))
            .ok_or_else(|| format!("it has no listener {listener}"))?;
        let default_host = if address.starts_with(':') { "localhost" } else { "" };
        let endpoint = Endpoint::parse_list(&format!("{default_host}{address}"))
            .ok()
            .and_then(|mut endpoints| endpoints.pop())
            .ok_or_else(|| format!("the listener {listener} has the invalid address {address}"))?;
        Ok(Self { id, directory, listener, endpoint })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertised_controller_listener_overrides_the_bound_one() {
        let mut config = Properties::from(
            [
                ("node.id", "4"),
                ("process.roles", "broker, controller"),
                ("log.dirs", "/a,/b"),
                ("controller.listener.names", "ctl"),
                ("listeners", "PLAINTEXT://:9092,CTL://:9093"),
            ]
            .map(|(key, value)| (key.to_owned(), value.to_owned())),
        );
        let voter = NewVoter::of(&config).unwrap();
        assert_eq!((voter.id, voter.directory), (BrokerId(4), "/a"));
        assert_eq!(voter.endpoint.to_string(), "localhost:9093");

        config.insert("advertised.listeners".to_owned(), "CTL://four:1".to_owned());
        assert_eq!(NewVoter::of(&config).unwrap().endpoint.to_string(), "four:1");

        config.remove("process.roles");
        assert!(NewVoter::of(&config).unwrap_err().contains("process.roles"));
    }
}
