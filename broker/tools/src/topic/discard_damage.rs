//! `ottla topic discard-damage`: gives up the damaged records that no replica can supply.

use std::time::Duration;

use clap::Args;
use client::{Admin, Cluster, cluster::Pool};
use protocol::{
    BrokerId, ErrorCode, Offset, PartitionIndex, api::discard_damage::DiscardDamageRequest,
};
use serde::Serialize;
use tokio::time::sleep;

use super::{explain::gather::describe, partition_list::PartitionList};
use crate::{
    Context, Error,
    cluster::MetadataSource,
    connect::{Connect, TopicArgument},
    damage::{self, Damage, State},
    output::{Output, ignore_broken_pipe},
    printable::printable,
    record_count::RecordCount,
};

const EXAMPLES: &str = "\
Examples:
  ottla topic discard-damage orders
  ottla topic discard-damage orders --partition 3 --execute

Consumers then skip the offsets, as after compaction. The damaged bytes are deleted.
If they may hold a transaction marker, the transactions that are open there are aborted.";

/// The time between two looks at the metadata, until the damage is gone.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DiscardDamage {
    #[command(flatten)]
    topic: TopicArgument,
    /// Only these partitions, such as 3 or 0,4-7 [default: all].
    #[arg(long = "partition", short, value_name = "LIST")]
    partitions: Vec<PartitionList>,
    /// Give up the records. Without it, the command only lists them.
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Discarded {
    topic: String,
    executed: bool,
    damage: Vec<Damage>,
    records: RecordCount,
}

impl DiscardDamage {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (name, selected) = (self.topic.name(), PartitionList::union(&self.partitions));
        let source = MetadataSource::find(&self.connect, self.connect.timeout.limit() / 4).await?;
        let topic = describe(&Admin::new(source.cluster.clone()), &name, selected.as_ref()).await?;
        let list = async || damage::list(&source.cluster, Some(vec![name.clone()])).await;
        let mut damage = list().await?;
        // A log that has lost its end is readable, and follows its leader.
        damage.retain(|it| {
            matches!(it.state, State::Repairing | State::NoCopy | State::NoSpace)
                && selected.as_ref().is_none_or(|list| list.contains(it.partition))
        });
        if self.execute {
            let is_offline = |range: &Damage| {
                topic.partitions.iter().any(|partition| {
                    partition.partition_index.0 == range.partition
                        && partition.offline_replicas.contains(&BrokerId(range.broker))
                })
            };
            let (down, up): (Vec<_>, Vec<_>) = damage.into_iter().partition(is_offline);
            for Damage { broker, partition, .. } in down {
                context.warn(format!(
                    "broker {broker} or its log directory is down, so partition {partition} keeps its damage there"
                ));
            }
            damage = up;
            discard(&source.cluster, &damage).await?;
            while list().await?.iter().any(|listed| damage.iter().any(|it| overlaps(it, listed))) {
                sleep(POLL_INTERVAL).await;
            }
        }

        let records = count(&damage);
        let discarded =
            Discarded { topic: name.to_string(), executed: self.execute, damage, records };
        ignore_broken_pipe(self.output.print_text(
            &mut *context.output,
            &discarded,
            Discarded::text,
        ))
    }
}

/// The number of offsets in the ranges. It is an upper bound, because replicas may complete each
/// other's ranges.
fn count(damage: &[Damage]) -> RecordCount {
    let mut ranges: Vec<_> = damage.iter().collect();
    ranges.sort_by_key(|range| (range.partition, range.start_offset));

    // Several replicas may lack the same offsets, which count once.
    let mut total = RecordCount::default();
    for of_partition in ranges.chunk_by(|a, b| a.partition == b.partition) {
        let mut counted_to = 0;
        for range in of_partition {
            let start = range.start_offset.max(counted_to);
            total += RecordCount::exact(range.end_offset.saturating_sub(start));
            counted_to = counted_to.max(range.end_offset);
        }
    }
    total.at_most()
}

fn overlaps(a: &Damage, b: &Damage) -> bool {
    (a.partition, a.broker) == (b.partition, b.broker)
        && a.start_offset < b.end_offset
        && b.start_offset < a.end_offset
}

async fn discard(cluster: &Cluster, damage: &[Damage]) -> Result<(), Error> {
    // If a broker cannot be reached, the command fails before any other has discarded records.
    let pool = Pool::new(cluster.clone());
    for range in damage {
        pool.connection(BrokerId(range.broker)).await?;
    }

    for it in damage {
        let request = DiscardDamageRequest {
            topic_id: it.topic_id,
            partition_index: PartitionIndex(it.partition),
            start_offset: Offset(it.start_offset),
            end_offset: Offset(it.end_offset),
        };
        match pool.connection(BrokerId(it.broker)).await?.call(&request).await?.error_code {
            // The second code means that the range has been repaired since it was listed.
            ErrorCode::None | ErrorCode::OffsetOutOfRange => {}
            code => {
                let subject = format!("{}-{} on broker {}", it.topic, it.partition, it.broker);
                return Err(
                    client::Error::Answer { subject: subject.into(), code, message: None }.into()
                );
            }
        }
    }
    Ok(())
}

impl Discarded {
    fn text(&self) -> String {
        if self.damage.is_empty() {
            return format!("topic {}: no damaged records to give up\n", printable(&self.topic));
        }
        let is_any_open = self.damage.iter().any(|it| it.state != State::NoCopy);
        let conclusion = match (self.executed, is_any_open) {
            (true, _) => "The records in these ranges that no running replica had are given up.",
            (false, false) => {
                "Nothing was changed. With --execute, these records are lost for good."
            }
            (false, true) => {
                "Nothing was changed. A replica that is down may still have a copy: start it first.\n\
                 With --execute, the records that no running replica has are lost for good."
            }
        };
        let transactions = "A transaction whose marker may be in such a range is aborted, also its intact records.";
        let (table, records) = (damage::table(&self.damage), self.records);
        format!("{table}\nThe ranges hold {records}.\n{conclusion}\n{transactions}\n")
    }
}

#[cfg(test)]
mod tests {
    use protocol::TopicId;

    use super::*;

    #[test]
    fn offsets_that_several_replicas_lack_count_once() {
        let range = |partition, broker, start_offset, end_offset| Damage {
            topic: "t".to_owned(),
            topic_id: TopicId::ZERO,
            partition,
            broker,
            start_offset,
            end_offset,
            state: State::NoCopy,
        };
        let damage =
            [range(0, 1, 10, 20), range(1, 1, 0, 3), range(0, 2, 15, 25), range(0, 3, 11, 12)];
        assert_eq!(count(&damage).to_string(), "up to 18 records");
    }
}
