//! `ottla consume --group`: consuming as a member of a consumer group.

use std::time::Duration;

use clap::ValueEnum;
use client::{Admin, GroupConsumer, GroupOptions, GroupProtocol, OffsetSpec};
use tokio::{select, time::Instant};

use super::{
    Consume, POLL_TIMEOUT,
    omissions::{self, Omissions},
    options,
    printing::{Polled, Printing},
};
use crate::Error;

/// A `group.protocol`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Protocol {
    Classic,
    Consumer,
}

impl Consume {
    /// Prints the records of this member's partitions until an end condition or `stop`, then leaves
    /// the group.
    pub(super) async fn print_as_member(
        &self,
        group: &str,
        stop: impl Future<Output = Result<(), Error>>,
        printing: &mut Printing,
    ) -> Result<(), Error> {
        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            // A group consumer would wait for a missing topic. On the command line, that is likely
            // a typo.
            let admin = Admin::new(cluster.clone());
            let topics = self.subscription(&admin).await?;

            // If the lookup fails, so does the member, with a better message.
            let starts_at_end = !self.range.is_from_beginning()
                && admin
                    .list_consumer_group_offsets(&group.into())
                    .await
                    .is_ok_and(|offsets| offsets.is_empty());
            Ok((cluster, topics, starts_at_end))
        };
        let (cluster, topics, starts_at_end) = self.connect.within(setup).await?;
        // The group may not be new: its offsets may have expired, or gone with a deleted topic.
        if starts_at_end {
            printing.warn(format_args!(
                "group {group} has no offsets, and starts after the stored records; --from-beginning includes them"
            ));
        }

        let options = GroupOptions {
            protocol: match self.group_protocol {
                Protocol::Classic => GroupProtocol::Classic,
                Protocol::Consumer => GroupProtocol::Consumer { assignor: None },
            },
            consumer: options(self.isolation(), self.range.offset_reset()),
            ..GroupOptions::new(group)
        };
        let mut consumer = GroupConsumer::new(cluster.clone(), options).with_rack(self.rack());
        consumer.subscribe(topics);
        let mut polled = Polled::default();
        let print = Box::pin(self.print_from(&mut consumer, &mut polled, printing));
        let result = select! {
            biased;
            stopped = stop => stopped,
            result = self.connect.while_reachable(&cluster, print) => result,
        };
        // Seek back to each partition's first unprinted record, so that it is not committed. A
        // signal may have come while the records waited for the registry.
        for record in polled.rest().iter().rev() {
            consumer.seek(&record.partition, OffsetSpec::At(record.offset))?;
        }
        let closed = self.connect.within(async { Ok(consumer.close().await?) }).await;
        result.and(closed)
    }

    /// Polls auto-commit the records printed before them, and closing the consumer commits the
    /// rest.
    async fn print_from(
        &self,
        consumer: &mut GroupConsumer,
        polled: &mut Polled,
        printing: &mut Printing,
    ) -> Result<(), Error> {
        let idle_max = self.timeout_ms.map(Duration::from_millis);
        let started = Instant::now();
        let mut last_record_at = started;
        let mut omissions = Omissions::new(idle_max);
        while printing.remaining() > 0 {
            let records = consumer.poll(idle_max.unwrap_or(POLL_TIMEOUT).min(POLL_TIMEOUT)).await?;
            omissions::report_resets(consumer.take_resets(), printing);
            let idle = last_record_at.elapsed();
            omissions.report_wait(idle, consumer.held_back(), printing);

            // A rebalance may delay the first assignment, and that wait does not count as idle
            // time.
            let is_joining = consumer.assignment().next().is_none()
                && started.elapsed() < self.connect.timeout.retry_for();
            if !records.is_empty() || is_joining {
                *polled = Polled::new(records, &[]);
                printing.print(polled).await?;
                last_record_at = Instant::now();
            } else if idle_max.is_some_and(|max| idle >= max) {
                break;
            }
        }
        Ok(())
    }
}
