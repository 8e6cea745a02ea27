//! `ottla cluster unregister`: removes the registrations of brokers that are permanently gone.

use clap::Args;
use client::{Admin, Cluster};
use metadata::record::PartitionRecord;
use protocol::BrokerId;
use tokio::time::timeout;

use super::{counted, current::describe_cluster, describe_metadata};
use crate::{
    Context, Error, connect::Connect, outcomes::Outcomes, output::Output, printable::printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster unregister 4 --dry-run
  ottla cluster unregister 4

The broker's replicas stay assigned to it. `ottla cluster decommission` moves them first. A partition
without another complete replica stays offline until the broker returns, or until an unclean election.";

/// The most partitions that the warning names.
const PARTITIONS_NAMED_MAX: usize = 10;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Unregister {
    /// The `node.id` of each broker. A broker that is still running registers again.
    #[arg(value_name = "ID", required = true)]
    ids: Vec<i32>,
    /// Only name the partitions that would be offline without these brokers.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Unregister {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        self.connect.announce(&mut context);
        let cluster = self.connect.cluster(false).await?;
        let ids: Vec<_> = self.ids.iter().copied().map(BrokerId).collect();
        Box::pin(self.warn_of_last_copies(&cluster, &ids, &mut context)).await;

        let mut outcomes = Outcomes::new("broker");
        if self.dry_run {
            let registered = describe_cluster(&cluster, false).await?.brokers;
            for id in ids {
                if registered.iter().any(|broker| broker.broker_id == id) {
                    outcomes.success(&id, format!("broker {id} would be unregistered"), "planned");
                } else {
                    outcomes
                        .failure(&id, Error::NotFound(format!("broker {id} is not registered")));
                }
            }
            return outcomes.finish(context, &self.output);
        }

        let admin = Admin::new(cluster);
        for id in ids {
            match admin.unregister_broker(id).await {
                Ok(()) => outcomes.success(&id, format!("broker {id} unregistered"), "forgotten"),
                Err(error) => outcomes.failure(&id, error.into()),
            }
        }
        outcomes.finish(context, &self.output)
    }

    /// Names the partitions whose committed records may be only on these brokers.
    async fn warn_of_last_copies(
        &self,
        cluster: &Cluster,
        ids: &[BrokerId],
        context: &mut Context,
    ) {
        let limit = self.connect.timeout.limit() / 4;
        let failure = match timeout(limit, describe_metadata(cluster, None)).await {
            Ok(Ok(described)) => {
                let mut names = Vec::new();
                for (topic, partition) in described.partitions() {
                    if relies_on(partition, ids) {
                        names.push(format!(
                            "{}-{}",
                            printable(topic.as_str()),
                            partition.partition
                        ));
                    }
                }
                if !names.is_empty() {
                    context.warn(last_copies_warning(&names));
                }
                return;
            }
            // Apache Kafka does not describe its metadata.
            Ok(Err(Error::Client(client::Error::UnsupportedVersion { .. }))) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_elapsed) => "the broker did not describe the metadata in time".to_owned(),
        };

        context.warn(format!("can't check for partitions without another replica: {failure}"));
    }
}

/// Whether no other broker is known to have all committed records, and one of `ids` may have them.
fn relies_on(partition: &PartitionRecord, ids: &[BrokerId]) -> bool {
    let PartitionRecord { isr, elr, former_elr, last_known_elr, .. } = partition;
    if isr.is_empty() && elr.is_empty() {
        former_elr.iter().chain(last_known_elr.first()).any(|id| ids.contains(id))
    } else {
        isr.iter().chain(elr).all(|id| ids.contains(id))
    }
}

fn last_copies_warning(partitions: &[String]) -> String {
    let mut names = partitions[..partitions.len().min(PARTITIONS_NAMED_MAX)].join(", ");
    if partitions.len() > PARTITIONS_NAMED_MAX {
        names.push_str(", ...");
    }

    format!(
        "no other broker is known to have all records of {}: {names}. Such a partition is offline \
         until its broker starts again with its disks, or until an unclean election gives up the \
         records; `ottla topic explain` shows both ways",
        counted(partitions.len(), "partition")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    #[test]
    fn partition_relies_on_the_brokers_unless_another_is_complete() {
        let mut partition =
            PartitionRecord { isr: ids(&[1]), elr: ids(&[2]), ..Default::default() };
        assert!(!relies_on(&partition, &ids(&[1])));
        assert!(relies_on(&partition, &ids(&[1, 2])));

        partition = PartitionRecord { former_elr: ids(&[1, 2]), ..Default::default() };
        assert!(relies_on(&partition, &ids(&[2])));
        assert!(!relies_on(&partition, &ids(&[3])));
    }
}
