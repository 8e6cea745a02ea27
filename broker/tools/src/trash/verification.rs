//! Waits until the partitions of a topic that left the trash have leaders, and checks their offsets.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::{Admin, Cluster, metadata_cache::Topic};
use protocol::{
    PartitionIndex, TopicId, TopicName, TopicPartition,
    api::list_offsets::{EARLIEST, LATEST},
};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout_at};

use super::RETRY_PAUSE;
use crate::{
    Context, Error,
    best_effort::{BestEffort, Leaders},
    cluster::counted,
    connect::Connect,
    output::{Table, optional_cell},
    printable::{printable, shell_word},
    record_count::RecordCount,
    wait::WaitNotes,
};

/// The default limit of the whole command.
const TIME_MAX: Duration = Duration::from_secs(90);

/// The limit for one round of ListOffsets requests.
const ROUND_TIME_MAX: Duration = Duration::from_secs(10);

/// How many partitions a report's table shows.
pub(crate) const ROWS_MAX: usize = 50;

/// The offsets that a topic serves now, compared with those of its entries in the trash.
#[derive(Debug, Serialize)]
pub(crate) struct Verification {
    /// Whether every partition has a leader that serves up to its expected end offset.
    verified: bool,
    partitions: Vec<ReturnedPartition>,
}

#[derive(Debug, Serialize)]
struct ReturnedPartition {
    partition: i32,
    leader: Option<i32>,
    start_offset: Option<i64>,
    /// The high watermark. Transaction markers and new records put it beyond the expected end.
    end_offset: Option<i64>,
    expected_end_offset: i64,
}

/// The time at which a command that starts now stops waiting for leaders.
pub(crate) fn deadline(connect: &Connect) -> Instant {
    Instant::now() + connect.timeout.explicit().unwrap_or(TIME_MAX)
}

impl ReturnedPartition {
    fn is_back(&self) -> bool {
        self.end_offset.is_some_and(|end| end >= self.expected_end_offset)
    }
}

impl Verification {
    /// Waits until every partition has reached its expected end offset, or until the deadline.
    pub(crate) async fn wait(
        context: &mut Context,
        cluster: &Cluster,
        name: &TopicName,
        topic_id: TopicId,
        expected_ends: &BTreeMap<PartitionIndex, i64>,
        deadline: Instant,
    ) -> Self {
        let unknown = |(partition, end): (&PartitionIndex, &i64)| ReturnedPartition {
            partition: partition.0,
            leader: None,
            start_offset: None,
            end_offset: None,
            expected_end_offset: *end,
        };
        let mut state =
            Self { verified: false, partitions: expected_ends.iter().map(unknown).collect() };

        let admin = Admin::new(cluster.clone());
        let rounds = async {
            let mut notes = WaitNotes::default();
            loop {
                // The broker may not know the topic yet, or still have the one that it replaces.
                let topic = admin.describe_topic(name).await.ok();
                if let Some(topic) = topic.filter(|topic| topic.id == Some(topic_id)) {
                    state.update(cluster, &topic).await;
                }
                if state.verified {
                    break;
                }
                notes.note(context, [state.shortfall()]);
                sleep(RETRY_PAUSE).await;
            }
        };
        let _ = timeout_at(deadline, Box::pin(rounds)).await;
        state
    }

    async fn update(&mut self, cluster: &Cluster, topic: &Arc<Topic>) {
        let requests = BestEffort::new(cluster.clone(), ROUND_TIME_MAX);
        let leaders = Leaders::of([topic]);
        let starts = requests.offsets(&leaders, EARLIEST).await;
        let ends = requests.offsets(&leaders, LATEST).await;

        for returned in &mut self.partitions {
            let partition = PartitionIndex(returned.partition);
            let at = TopicPartition { topic: topic.name.clone(), partition };
            let leader = topic.partitions.get(&partition).and_then(|described| described.leader);
            returned.leader = leader.map(|leader| leader.0);
            returned.start_offset = starts.get(&at).copied();
            returned.end_offset = returned.start_offset.and_then(|_| ends.get(&at).copied());
        }
        self.verified = self.partitions.iter().all(ReturnedPartition::is_back);
    }

    /// The index and the high watermark of each partition that has a leader.
    pub(crate) fn end_offsets(&self) -> impl Iterator<Item = (i32, i64)> {
        self.partitions
            .iter()
            .filter_map(|returned| Some((returned.partition, returned.end_offset?)))
    }

    fn shortfall(&self) -> String {
        let missing = self.partitions.iter().filter(|partition| !partition.is_back()).count();
        format!(
            "{} without a leader that serves the expected records",
            counted(missing, "partition")
        )
    }

    /// A sentence on what has come back, after a table of the partitions that have not.
    pub(crate) fn text(&self) -> String {
        let records = self.partitions.iter().filter_map(|partition| {
            // Without a local log, the records come from the bucket.
            let end = match partition.expected_end_offset {
                0 => partition.end_offset?,
                expected => partition.end_offset?.min(expected),
            };
            u64::try_from(end.saturating_sub(partition.start_offset?)).ok()
        });
        let records = records.fold(0, u64::saturating_add);

        // The offsets include transaction markers and the gaps of compaction.
        let records = RecordCount::exact(i64::try_from(records).unwrap_or(i64::MAX)).at_most();
        if self.verified {
            return format!("Verified: every partition has a leader; {records} returned.\n");
        }

        let mut table = Table::new(["PARTITION", "LEADER", "END", "EXPECTED END"]);
        for partition in self.partitions.iter().filter(|it| !it.is_back()).take(ROWS_MAX) {
            table.row([
                partition.partition.to_string(),
                optional_cell(partition.leader),
                optional_cell(partition.end_offset),
                partition.expected_end_offset.to_string(),
            ]);
        }
        format!("Not verified: {}; {records} returned so far.\n{table}", self.shortfall())
    }

    /// The command's result.
    pub(crate) fn result(&self, name: &TopicName) -> Result<(), Error> {
        if self.verified {
            return Ok(());
        }

        let name = printable(name.as_str());
        Err(Error::Cluster(format!("topic {name} exists now, but has {}", self.shortfall()))
            .with_tip(format!(
                "`ottla topic explain {}` shows what they wait for",
                shell_word(&name)
            )))
    }
}
