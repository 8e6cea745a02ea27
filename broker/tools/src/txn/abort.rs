//! `ottla txn abort`: ends a hanging transaction with a marker, or any other through its
//! coordinator.

use std::collections::BTreeSet;

use clap::Args;
use client::{Admin, admin::OpenTransaction};
use protocol::{Offset, PartitionIndex, TopicPartition, TransactionalId};

use super::explain;
use crate::{
    Context, Error, advice::describe_topic, connect::Connect, consume::no_such_partition,
    outcomes::Outcomes, output::Output,
};

const USAGE: &str = "\
ottla txn abort [OPTIONS] --topic <TOPIC> --partition <PARTITION> --start-offset <OFFSET>
       ottla txn abort [OPTIONS] --transactional-id <ID>";

const EXAMPLES: &str = "\
Examples:
  ottla txn abort --topic orders --partition 3 --start-offset 1200    a hanging transaction
  ottla txn abort --transactional-id billing-1                        also fences its producer";

#[derive(Debug, Args)]
#[command(override_usage = USAGE, after_help = EXAMPLES)]
pub(super) struct Abort {
    /// The topic of a hanging transaction, as `ottla txn find-hanging` shows it.
    #[arg(long, short, required_unless_present = "transactional_id")]
    #[arg(requires_all = ["partition", "start_offset"])]
    topic: Option<String>,
    /// Its partition.
    #[arg(long, short, requires = "topic")]
    partition: Option<i32>,
    /// The offset of its first record.
    #[arg(long, value_name = "OFFSET", requires = "topic")]
    start_offset: Option<i64>,
    /// Fence this id's producer instead, which aborts its open transaction in all partitions.
    #[arg(long, value_name = "ID", conflicts_with_all = ["topic", "partition", "start_offset"])]
    transactional_id: Option<String>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Abort {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let outcomes = match (self.transactional_id, self.topic, self.partition, self.start_offset)
        {
            (Some(id), ..) => fence(&admin, &id.as_str().into()).await,
            (None, Some(topic), Some(partition), Some(offset)) => {
                let (topic, partition) = (topic.as_str().into(), PartitionIndex(partition));
                abort(&admin, &TopicPartition { topic, partition }, Offset(offset)).await
            }
            _ => unreachable!("clap requires one of the two forms"),
        };
        outcomes.finish(context, &self.output)
    }
}

async fn fence(admin: &Admin, id: &TransactionalId) -> Outcomes {
    let mut outcomes = Outcomes::new("transactional_id");
    match admin.fence_producer(id).await {
        Ok(()) => {
            let line = format!("producer of {id} fenced; it has no open transaction now");
            outcomes.success(id, line, "fenced");
        }
        Err(error) => outcomes.failure(id, explain(id, error)),
    }
    outcomes
}

async fn abort(admin: &Admin, at: &TopicPartition, start: Offset) -> Outcomes {
    let abort = async {
        let hanging = find_hanging(admin, at, start).await?;
        Ok(admin.abort_transaction(&hanging).await?)
    };
    let mut outcomes = Outcomes::new("partition");
    match abort.await {
        Ok(()) => {
            outcomes.success(
                at,
                format!("transaction at offset {start} of {at} aborted"),
                "aborted",
            );
        }
        Err(error) => outcomes.failure(at, error),
    }
    outcomes
}

/// The transaction that starts at this offset, if it hangs. Aborting any other in one partition
/// would break its atomicity.
async fn find_hanging(
    admin: &Admin,
    at: &TopicPartition,
    start: Offset,
) -> Result<OpenTransaction, Error> {
    let topic = describe_topic(admin, &at.topic).await?;
    if !topic.partitions.contains_key(&at.partition) {
        return Err(no_such_partition(&topic, at.partition));
    }
    let mut search = admin.find_hanging_transactions(&BTreeSet::from([at.clone()])).await?;
    if let Some(error) = search.unchecked.remove(at) {
        return Err(error.into());
    }
    if let Some((_, id)) = search.coordinated.iter().find(|(open, _)| open.first_offset == start) {
        let refusal = format!(
            "the transaction at offset {start} of {at} is not hanging: it belongs to transactional \
             id {id}, and may still commit"
        );
        return Err(Error::Cluster(refusal).with_tip(format!(
            "its coordinator aborts it at its timeout; `ottla txn abort --transactional-id {id}` \
             aborts it now, and fences its producer"
        )));
    }
    search.hanging.into_iter().find(|open| open.first_offset == start).ok_or_else(|| {
        Error::NotFound(format!("no open transaction starts at offset {start} of {at}"))
            .with_tip("`ottla txn find-hanging` lists the hanging transactions")
    })
}
