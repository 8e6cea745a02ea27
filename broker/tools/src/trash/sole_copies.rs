//! Warns of the records that only one broker's trash may have, before that broker is retired.

use std::{collections::BTreeSet, time::Duration};

use client::Cluster;
use protocol::{BrokerId, api::describe_trash::DELETED_TOPIC};

use super::survey::{Entry, Survey};
use crate::Context;

/// How long a broker that does not respond delays the command.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(2);

/// How many partitions the warning names.
const NAMED_MAX: usize = 5;

/// Says nothing if the broker does not describe its trash.
pub(crate) async fn warn(context: &mut Context, cluster: &Cluster, broker: BrokerId) {
    let Ok(survey) = Survey::fetch(cluster, None, SURVEY_TIME_MAX).await else { return };
    let labels = sole_copies(&survey.entries, broker);
    if labels.is_empty() {
        return;
    }

    let named: Vec<_> = labels.iter().take(NAMED_MAX).map(String::as_str).collect();
    let more = if labels.len() > NAMED_MAX { " and more" } else { "" };
    context.warn(format_args!(
        "the trash does not move, and that of broker {broker} may have the only copy of records of \
         {}{more}: see `ottla trash list`, and undelete or restore what you need first",
        named.join(", ")
    ));
}

/// The labels of the broker's entries, except for the deleted logs that another broker has too.
fn sole_copies(entries: &[Entry], broker: BrokerId) -> BTreeSet<String> {
    let partition = |entry: &Entry| (entry.log.topic_id, entry.log.partition_index);
    let others = entries.iter().filter(|entry| entry.broker != broker && entry.is_deleted_log());
    let elsewhere: BTreeSet<_> = others.map(partition).collect();

    let own = entries.iter().filter(|entry| entry.broker == broker);
    own.filter(|entry| entry.log.class != DELETED_TOPIC || !elsewhere.contains(&partition(entry)))
        .map(Entry::label)
        .collect()
}

#[cfg(test)]
mod tests {
    use protocol::{
        PartitionIndex,
        api::describe_trash::{POSSIBLE_LAST_COPY, TrashEntryDescription},
    };

    use super::*;

    #[test]
    fn deleted_log_counts_only_without_a_copy_on_another_broker() {
        let entry = |broker, partition, class| Entry {
            broker: BrokerId(broker),
            log: TrashEntryDescription {
                topic: "t".into(),
                partition_index: PartitionIndex(partition),
                class,
                ..Default::default()
            },
            ..Default::default()
        };
        let entries = [
            entry(1, 0, DELETED_TOPIC),
            entry(2, 0, DELETED_TOPIC),
            entry(2, 1, DELETED_TOPIC),
            entry(1, 2, DELETED_TOPIC),
            entry(2, 2, POSSIBLE_LAST_COPY),
        ];

        assert_eq!(Vec::from_iter(sole_copies(&entries, BrokerId(2))), ["t-1", "t-2"]);
    }
}
