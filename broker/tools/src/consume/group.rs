//! `ottla consume --group`: consuming as a member of a consumer group.

use std::{io, time::Duration};

use clap::ValueEnum;
use client::{Admin, ConsumerRecord, GroupConsumer, GroupOptions, GroupProtocol, OffsetSpec};
use tokio::{select, time::Instant};

use super::{Consume, POLL_TIMEOUT, layout::Printer, options};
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
        out: &mut impl io::Write,
    ) -> Result<(), Error> {
        let printer = self.printer()?;
        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            // A group consumer would wait for a missing topic. On the command line, that is likely
            // a typo.
            self.partitions(&Admin::new(cluster.clone())).await?;
            Ok(cluster)
        };
        let cluster = self.connect.within(setup).await?;
        let options = GroupOptions {
            protocol: match self.group_protocol {
                Protocol::Classic => GroupProtocol::Classic,
                Protocol::Consumer => GroupProtocol::Consumer { assignor: None },
            },
            consumer: options(self.isolation(), self.range.offset_reset()),
            ..GroupOptions::new(group)
        };
        let mut consumer = GroupConsumer::new(cluster.clone(), options).with_rack(self.rack());
        consumer.subscribe(self.topics.names());
        let print = Box::pin(self.print_from(&mut consumer, &printer, out));
        let result = select! {
            biased;
            stopped = stop => stopped,
            result = self.connect.while_reachable(&cluster, print) => result,
        };
        let closed = self.connect.within(async { Ok(consumer.close().await?) }).await;
        result.and(closed)
    }

    /// Polls auto-commit the records printed before them, and closing the consumer commits the
    /// rest.
    async fn print_from(
        &self,
        consumer: &mut GroupConsumer,
        printer: &Printer,
        out: &mut impl io::Write,
    ) -> Result<(), Error> {
        let idle_max = self.timeout_ms.map(Duration::from_millis);
        let mut remaining = self.count.unwrap_or(u64::MAX);
        let started = Instant::now();
        let mut last_record_at = started;
        while remaining > 0 {
            let records = consumer.poll(idle_max.unwrap_or(POLL_TIMEOUT).min(POLL_TIMEOUT)).await?;
            // A rebalance may delay the first assignment, and that wait does not count as idle
            // time.
            let is_joining = consumer.assignment().next().is_none()
                && started.elapsed() < self.connect.timeout.retry_for();
            if !records.is_empty() || is_joining {
                last_record_at = Instant::now();
            } else if idle_max.is_some_and(|max| last_record_at.elapsed() >= max) {
                break;
            }
            let wanted = usize::try_from(remaining).unwrap_or(usize::MAX).min(records.len());
            let printed = print_all(&records[..wanted], printer, out);
            // Seek back to each partition's first unprinted record, so that it is not committed.
            // After a write error, no record of this poll is known to be printed.
            let unprinted = if printed.is_ok() { &records[wanted..] } else { &records[..] };
            for record in unprinted.iter().rev() {
                consumer.seek(&record.partition, OffsetSpec::At(record.offset))?;
            }
            printed?;
            remaining -= u64::try_from(wanted).expect("the count is at most the remaining u64");
        }
        Ok(())
    }
}

fn print_all(
    records: &[ConsumerRecord],
    printer: &Printer,
    out: &mut impl io::Write,
) -> Result<(), Error> {
    for record in records {
        printer.print(record, None, out)?;
    }
    Ok(out.flush()?)
}
