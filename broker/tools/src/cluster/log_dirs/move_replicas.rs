//! `ottla cluster log-dirs move`: moves replicas to another log directory of their broker.

use std::{collections::BTreeMap, path::Path, time::Duration};

use clap::Args;
use client::Admin;
use indicatif::BinaryBytes;
use protocol::{BrokerId, ErrorCode, PartitionIndex, TopicPartition};
use tokio::time::sleep;

use super::{live_broker, view::BrokerDirs};
use crate::{
    Context, Error, connect::Connect, outcomes::Outcomes, output::Output, printable::printable,
    progress::Progress,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster log-dirs move orders-0 orders-3 --broker 2 --to /disk2/ottla
  ottla cluster log-dirs move --broker 2 --from /disk1/ottla --to /disk2/ottla --wait";

/// How often `--wait` asks the broker.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct MoveReplicas {
    /// Each partition, such as `orders-0`.
    #[arg(value_name = "PARTITION", value_parser = partition, required_unless_present = "from")]
    partitions: Vec<TopicPartition>,
    /// The broker that has the replicas.
    #[arg(long, value_name = "ID")]
    broker: i32,
    /// Move every replica of this log directory.
    #[arg(long, value_name = "DIR", conflicts_with = "partitions")]
    from: Option<String>,
    /// The target log directory, as `ottla cluster log-dirs` shows it.
    #[arg(long, value_name = "DIR")]
    to: String,
    /// Wait until the replicas have moved. The moves go on if the command is interrupted.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

type Results = BTreeMap<TopicPartition, Result<(), client::Error>>;

impl MoveReplicas {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (admin, results) = self.connect.within(self.start()).await?;
        if results.is_empty() {
            context.note("the directory has no replicas");
        }
        let started = results.iter().filter(|(_, result)| result.is_ok());
        let started: Vec<_> = started.map(|(at, _)| at.clone()).collect();
        let view = self.observe(&admin, &started).await?;
        let (mut outcomes, to) = (Outcomes::new("partition"), printable(&self.to));
        for (at, result) in results {
            let name = at.to_string();
            let is_there = view.directory_of(&name).map(Path::new) == Some(Path::new(&self.to));
            match result {
                Err(error) => outcomes.failure(&at, self.advised(error)),
                Ok(()) if is_there => outcomes.success(&at, format!("{at} is in {to}"), "moved"),
                Ok(()) if view.moves.iter().any(|moving| moving.partition == name) => {
                    outcomes.success(&at, format!("{at} is moving to {to}"), "moving");
                }
                Ok(()) => {
                    let message = format!("{at}: the move was cancelled or dropped");
                    let tip = format!("the log of broker {} has the reason", self.broker);
                    outcomes.failure(&at, Error::Cluster(message).with_tip(tip));
                }
            }
        }
        outcomes.finish(context, &self.output)
    }

    async fn start(&self) -> Result<(Admin, Results), Error> {
        let cluster = self.connect.cluster(false).await?;
        let (broker, admin) = (live_broker(&cluster, self.broker)?, Admin::new(cluster));
        let wanted = self.from.is_none().then_some(&[][..]);
        let dirs = admin.describe_log_dirs(broker, wanted).await?;
        let find = |path: &str| {
            dirs.iter().find(|dir| Path::new(&dir.log_dir) == Path::new(path)).ok_or_else(|| {
                let known: Vec<_> = dirs.iter().map(|dir| printable(&dir.log_dir)).collect();
                Error::NotFound(format!("broker {broker} has no log directory {}", printable(path)))
                    .with_tip(format!("it has {}", known.join(", ")))
            })
        };
        let to = &find(&self.to)?.log_dir;
        let mut partitions = self.partitions.clone();
        if let Some(from) = self.from.as_deref().map(find).transpose()? {
            if !from.error_code.is_none() {
                let path = printable(&from.log_dir);
                return Err(Error::Cluster(format!("log directory {path} is offline")));
            }
            for topic in &from.topics {
                let logs = topic.partitions.iter().filter(|log| !log.is_future_key);
                partitions.extend(logs.map(|log| TopicPartition {
                    topic: topic.name.clone(),
                    partition: log.partition_index,
                }));
            }
        }
        let targets = partitions.into_iter().map(|at| (at, to.clone())).collect();
        let results = admin.alter_replica_log_dirs(broker, &targets).await.map_err(|error| {
            let is_old = matches!(error, client::Error::UnsupportedVersion { .. });
            let error = Error::from(error);
            if is_old { error.with_tip("upgrade that broker to move its replicas") } else { error }
        })?;
        Ok((admin, results))
    }

    /// Describes the replicas: at once, or with `--wait` when none of them is moving.
    async fn observe(
        &self,
        admin: &Admin,
        started: &[TopicPartition],
    ) -> Result<BrokerDirs, Error> {
        let broker = BrokerId(self.broker);
        let progress = self.wait.then(|| Progress::spinner("moving"));
        loop {
            let describe = async { Ok(admin.describe_log_dirs(broker, Some(started)).await?) };
            let view = BrokerDirs::of(broker, self.connect.within(describe).await?);
            let Some(progress) = progress.as_ref().filter(|_| !view.moves.is_empty()) else {
                return Ok(view);
            };
            let left = view.moves.iter().map(|it| it.total_bytes.saturating_sub(it.copied_bytes));
            let left = BinaryBytes(left.fold(0, u64::saturating_add));
            progress.set_message(format!("moving {} replica(s), {left} left", view.moves.len()));
            sleep(POLL_INTERVAL).await;
        }
    }

    fn advised(&self, error: client::Error) -> Error {
        let tip = match error.code() {
            Some(ErrorCode::ReplicaNotAvailable | ErrorCode::UnknownTopicOrPartition) => {
                format!(
                    "`ottla cluster log-dirs --broker {} --replicas` lists its replicas",
                    self.broker
                )
            }
            _ => return error.into(),
        };
        Error::from(error).with_tip(tip)
    }
}

fn partition(text: &str) -> Result<TopicPartition, &'static str> {
    let parts = text.rsplit_once('-').filter(|(topic, _)| !topic.is_empty());
    let parsed = parts.and_then(|(topic, index)| Some((topic, index.parse().ok()?)));
    let (topic, index) = parsed.ok_or("expected TOPIC-PARTITION, such as orders-0")?;
    Ok(TopicPartition { topic: topic.into(), partition: PartitionIndex(index) })
}
