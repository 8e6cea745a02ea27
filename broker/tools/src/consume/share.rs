//! `ottla consume --share-group`: consuming as a member of a share group.

use std::time::Duration;

use client::{Acknowledgement, AcquireMode, Admin, ShareConsumer, ShareConsumerOptions};
use protocol::ErrorCode;
use tokio::{select, time::Instant};

use super::{
    Consume, POLL_TIMEOUT,
    printing::{Polled, Printing},
};
use crate::{Error, advice::explain_share_error};

/// The maximum number of records per poll. All of them must be printed within one lock duration.
const POLL_RECORDS_MAX: usize = 500;

impl Consume {
    /// Prints records until an end condition or `stop`, then releases the unprinted ones and leaves
    /// the group.
    pub(super) async fn print_as_share_member(
        &self,
        group: &str,
        stop: impl Future<Output = Result<(), Error>>,
        printing: &mut Printing,
    ) -> Result<(), Error> {
        self.refuse_group_configs(group)?;
        let setup = async {
            let cluster = self.connect.cluster(false).await?;
            let topics = self.subscription(&Admin::new(cluster.clone())).await?;
            Ok((cluster, topics))
        };
        let (cluster, topics) = self.connect.within(setup).await?;
        let mut options = ShareConsumerOptions::default();
        if self.count.is_some() {
            // A record that is acquired and not printed loses one of its delivery attempts.
            options.acquire_mode = AcquireMode::RecordLimit;
        }
        let mut consumer = ShareConsumer::new(cluster.clone(), group, topics, options);
        let print = Box::pin(self.print_acquired(group, &mut consumer, printing));
        let result = select! {
            biased;
            stopped = stop => stopped,
            result = self.connect.while_reachable(&cluster, print) => result,
        };
        let close = async {
            let results = consumer.close().await;
            let Some(error) = results.iter().find_map(|it| it.outcome.error()) else {
                return Ok(());
            };
            let tip = "the last printed records may be delivered again";
            Err(Error::from(error.clone()).with_tip(tip))
        };
        result.and(self.connect.within(Box::pin(close)).await)
    }

    /// Refuses the flags whose meaning a share group takes from its configuration.
    fn refuse_group_configs(&self, group: &str) -> Result<(), Error> {
        let (flag, setting) = if self.range.is_from_beginning() {
            ("--from-beginning", "share.auto.offset.reset=earliest")
        } else if self.read_committed {
            ("--read-committed", "share.isolation.level=read_committed")
        } else if self.isolation_level.is_some() {
            ("--isolation-level", "share.isolation.level=LEVEL")
        } else {
            return Ok(());
        };
        let message =
            format!("{flag} does not apply to a share group, whose members share one setting");
        Err(Error::Usage(message).with_tip(format!("`ottla config set group {group} {setting}`")))
    }

    /// Each poll sends the acknowledgements of the records before it, and closing sends the rest.
    async fn print_acquired(
        &self,
        group: &str,
        consumer: &mut ShareConsumer,
        printing: &mut Printing,
    ) -> Result<(), Error> {
        let idle_max = self.timeout_ms.map(Duration::from_millis);
        let wait_max = idle_max.unwrap_or(POLL_TIMEOUT).min(POLL_TIMEOUT);
        let started = Instant::now();
        let mut last_record_at = started;
        while printing.remaining() > 0 {
            let remaining = usize::try_from(printing.remaining()).unwrap_or(usize::MAX);
            consumer.set_poll_records_max(remaining.min(POLL_RECORDS_MAX));
            // The wait for the first assignment and its first fetch does not count as idle time.
            let is_joining = consumer.lock_duration().is_none()
                && started.elapsed() < self.connect.timeout.retry_for();
            let records = consumer.poll(wait_max).await.map_err(|error| explain(group, error))?;
            let (plain, delivery_counts): (_, Vec<_>) =
                records.iter().map(|it| (it.record.clone(), it.delivery_count)).unzip();
            let mut polled = Polled::new(plain, &delivery_counts);
            while let Some(printed) = printing.print_chunk(&mut polled).await? {
                for record in &records[printed] {
                    consumer.acknowledge(record, Acknowledgement::Accept);
                }
            }
            if !records.is_empty() || is_joining {
                last_record_at = Instant::now();
            } else if idle_max.is_some_and(|max| last_record_at.elapsed() >= max) {
                break;
            }
            for result in consumer.take_results() {
                if let Some(error) = result.outcome.error() {
                    let records = result.acknowledgements.len();
                    tracing::warn!(%group, records, %error, "printed records may be delivered again");
                }
            }
        }
        Ok(())
    }
}

fn explain(group: &str, error: client::Error) -> Error {
    match error.code() {
        Some(ErrorCode::GroupIdNotFound) => {
            let message = format!("group {group} exists, and is not a share group");
            Error::Usage(message).with_tip("use another name: `ottla group list` lists the groups")
        }
        _ => explain_share_error(error),
    }
}
