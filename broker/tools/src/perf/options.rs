//! The flags that the benchmarks share.

use std::{num::NonZeroU64, time::Duration};

use clap::Args;
use client::{Admin, Cluster, NewTopic, metadata_cache::Topic};
use protocol::{ErrorCode, TopicName};

use crate::{Error, advice::describe_topic, time::duration};

/// The duration of a benchmark that has neither `--count` nor `--duration`.
pub(super) const DURATION_DEFAULT: Duration = Duration::from_secs(10);

/// The limits of a benchmark. It stops at the first one reached.
#[derive(Debug, Args)]
pub(super) struct Limits {
    /// Stop after this many records.
    #[arg(
        long,
        short = 'n',
        visible_alias = "num-records",
        alias = "messages",
        value_name = "N",
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    pub(super) count: Option<u64>,
    /// Stop after this long, such as 500ms, 30s or 5m.
    #[arg(long, short = 'd', value_name = "TIME", value_parser = duration)]
    pub(super) duration: Option<Duration>,
}

impl Limits {
    /// The maximum duration. A benchmark without any limit gets the default, so that it still ends.
    pub(super) fn duration_or_default(&self) -> Option<Duration> {
        match self.count {
            Some(_) => self.duration,
            None => Some(self.duration.unwrap_or(DURATION_DEFAULT)),
        }
    }
}

/// Whether to create the topic.
#[derive(Debug, Args)]
pub(super) struct TopicCreation {
    /// Create the topic if it does not exist.
    #[arg(long)]
    create: bool,
    /// With --create: number of partitions [default: the cluster's num.partitions].
    #[arg(long, value_name = "N", requires = "create")]
    partitions: Option<i32>,
    /// With --create: replication factor [default: the cluster's default.replication.factor].
    #[arg(long, value_name = "N", requires = "create")]
    replication_factor: Option<i16>,
}

impl TopicCreation {
    /// Describes the topic, after creating it if `--create` is given.
    pub(super) async fn topic(&self, cluster: &Cluster, name: TopicName) -> Result<Topic, Error> {
        let admin = Admin::new(cluster.clone());
        if self.create {
            let topic = NewTopic::new(name.clone())
                .partitions(self.partitions)
                .replication_factor(self.replication_factor);
            for result in admin.create_topics(&[topic], false).await?.into_values() {
                match result {
                    Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                    result => result?,
                }
            }
            cluster.wait_for_topic(&name).await?;
        }
        let topic = describe_topic(&admin, &name).await?;
        let count = topic.partitions.len();
        match self.partitions {
            Some(wanted) if usize::try_from(wanted) != Ok(count) => Err(Error::Usage(format!(
                "--partitions {wanted}: topic {name} already exists with {count} partitions; \
                 use {count}, or another topic"
            ))),
            _ => Ok(Topic::clone(&topic)),
        }
    }
}

/// Parses records per second, or `max`. As in Kafka's tools, -1 also means no limit.
pub(super) fn rate(text: &str) -> Result<Rate, String> {
    if ["-1", "max"].contains(&text) {
        return Ok(Rate(None));
    }
    let steady = steady_rate(text).map_err(|error| format!("{error}, or max"))?;
    Ok(Rate(Some(steady)))
}

/// Parses a positive number of records per second.
pub(super) fn steady_rate(text: &str) -> Result<NonZeroU64, String> {
    let number = text.strip_suffix("/s").unwrap_or(text);
    number.parse().map_err(|_| "expected records per second, such as 500 or 500/s".to_owned())
}

/// Records per second, or `None` for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rate(pub(super) Option<NonZeroU64>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_positive_or_unlimited() {
        assert_eq!(rate("1000"), Ok(Rate(NonZeroU64::new(1000))));
        assert_eq!(rate("500/s"), Ok(Rate(NonZeroU64::new(500))));
        assert_eq!(rate("-1"), Ok(Rate(None)));
        assert_eq!(rate("max"), Ok(Rate(None)));
        for text in ["0", "-2", "1.5", "fast", ""] {
            assert!(rate(text).is_err(), "{text}");
        }
    }

    #[test]
    fn duration_defaults_only_without_count() {
        let amount = |count, duration| Limits { count, duration }.duration_or_default();
        assert_eq!(amount(None, None), Some(DURATION_DEFAULT));
        assert_eq!(amount(Some(5), None), None);
        let second = Some(Duration::from_secs(1));
        assert_eq!(amount(None, second), second);
        assert_eq!(amount(Some(5), second), second);
    }
}
