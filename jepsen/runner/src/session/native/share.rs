//! A member of a share group.

use std::{collections::BTreeMap, time::Duration};

use client::{
    Acknowledgement, AcknowledgementOutcome, Cluster, ShareConsumer, ShareConsumerOptions,
    ShareRecord,
};
use protocol::TopicName;

use super::{Failure, by_error, consumed, no_effect};
use crate::session::Delivered;

/// Short, because acknowledgements wait behind a fetch from their leader. Longer than a poll of the
/// workload, so that fetches also outlive their polls.
const FETCH_WAIT_MAX: Duration = Duration::from_millis(50);

pub(super) struct ShareMember {
    consumer: ShareConsumer,
    /// The records of the last poll, by partition and offset.
    polled: BTreeMap<(i32, i64), ShareRecord>,
}

impl ShareMember {
    pub(super) fn new(cluster: Cluster, group: &str, topic: TopicName) -> Self {
        let mut options = ShareConsumerOptions::default();
        options.max_wait = FETCH_WAIT_MAX;
        let consumer = ShareConsumer::new(cluster, group, [topic], options);
        Self { consumer, polled: BTreeMap::new() }
    }

    pub(super) async fn poll(&mut self, wait: Duration) -> Result<Vec<Delivered>, Failure> {
        let records = self.consumer.poll(wait).await.map_err(no_effect)?;
        let delivered = |record: &ShareRecord| Delivered {
            record: consumed(record),
            count: record.delivery_count.try_into().unwrap_or(0),
            fetched_at: record.fetch_sent_at,
        };
        let deliveries = records.iter().map(delivered).collect();
        let place = |record: &ShareRecord| (record.partition.partition.0, record.offset.0);
        self.polled = records.into_iter().map(|record| (place(&record), record)).collect();
        Ok(deliveries)
    }

    /// One request carries all acknowledgements of a partition, so they have one outcome.
    pub(super) async fn acknowledge(
        &mut self,
        partition: i32,
        accepts: &BTreeMap<i64, bool>,
    ) -> Result<(), Failure> {
        for (&offset, &is_accept) in accepts {
            let Some(record) = self.polled.get(&(partition, offset)) else {
                return Err(Failure::fatal(format_args!("the last poll had no offset {offset}")));
            };
            let kind = if is_accept { Acknowledgement::Accept } else { Acknowledgement::Release };
            self.consumer.acknowledge(record, kind);
        }
        let mut results = self.consumer.commit().await.into_iter();
        // Records from two sessions have two results, and neither covers the operation.
        let result = results.find(|result| result.acknowledgements.len() == accepts.len());
        match result.map(|result| result.outcome) {
            Some(AcknowledgementOutcome::Confirmed) => Ok(()),
            Some(AcknowledgementOutcome::Refused(error)) => Err(no_effect(error)),
            Some(AcknowledgementOutcome::Unknown(error)) => Err(by_error(error).with_doubt(true)),
            None => Err(Failure::indeterminate("the acknowledgements have no common result")),
        }
    }

    /// Releases the records without an acknowledgement, and leaves the group.
    pub(super) async fn close(self) {
        self.consumer.close().await;
    }
}
