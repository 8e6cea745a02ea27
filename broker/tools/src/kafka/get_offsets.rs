//! `kafka-get-offsets`.
//!
//! It sends ListOffsets itself, because the client has no names for the positions of tiered storage,
//! and because a partition that fails must not hide the others.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use clap::Args;
use client::{Admin, Cluster, cluster::Pool, metadata_cache::Topic};
use metadata::config::NamePattern;
use protocol::{
    BrokerId, ErrorCode, Offset, Timestamp, TopicPartition,
    api::list_offsets::{self, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
};
use tokio::time::{Instant, sleep};

use super::{connection::Connection, text::message, topics::pattern};
use crate::{Context, Error};

/// For how long partitions without a leader are retried.
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

const ALL_PARTITIONS: Range<i64> = 0..i64::MAX;

const POSITIONS: [(&str, Timestamp); 6] = [
    ("latest", list_offsets::LATEST),
    ("earliest", list_offsets::EARLIEST),
    ("max-timestamp", list_offsets::MAX_TIMESTAMP),
    ("earliest-local", list_offsets::EARLIEST_LOCAL),
    ("latest-tiered", list_offsets::LATEST_TIERED),
    ("earliest-pending-upload", list_offsets::EARLIEST_PENDING_UPLOAD),
];

type Results = BTreeMap<TopicPartition, Result<Offset, client::Error>>;

#[derive(Debug, Args)]
pub struct GetOffsets {
    #[command(flatten)]
    connection: Connection,
    /// A regular expression for the topics [default: all].
    #[arg(long)]
    topic: Option<String>,
    /// Partitions, separated by commas [default: all].
    #[arg(long, value_delimiter = ',')]
    partitions: Vec<u32>,
    /// Patterns with partitions, such as orders:0,logs.*:2-5. A range excludes its end.
    #[arg(long, value_delimiter = ',', value_parser = rule, conflicts_with_all = ["topic", "partitions"])]
    topic_partitions: Vec<Rule>,
    /// Milliseconds since 1970, latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4),
    /// latest-tiered (-5) or earliest-pending-upload (-6).
    #[arg(long, default_value = "latest", value_parser = time, allow_negative_numbers = true)]
    time: Timestamp,
    /// Leave out the internal topics.
    #[arg(long)]
    exclude_internal_topics: bool,
}

/// Selects some partitions of some topics.
#[derive(Clone, Debug)]
struct Rule {
    topics: NamePattern,
    partitions: Range<i64>,
}

fn rule(text: &str) -> Result<Rule, String> {
    let (topics, partitions) = text.split_once(':').unwrap_or((text, ""));
    let bound = |text: &str, default: i64| match text {
        "" => Ok(default),
        _ => text.parse::<u32>().map(i64::from).map_err(|_| "expected TOPIC:N or TOPIC:FROM-TO"),
    };
    let partitions = match partitions.split_once('-') {
        Some((start, end)) => bound(start, 0)?..bound(end, i64::MAX)?,
        None => bound(partitions, 0)?..bound(partitions, i64::MAX)?.saturating_add(1),
    };

    let topics = pattern(if topics.is_empty() { ".*" } else { topics });
    Ok(Rule { topics: topics.map_err(|error| error.to_string())?, partitions })
}

fn time(text: &str) -> Result<Timestamp, String> {
    let named = POSITIONS.iter().find(|(name, _)| *name == text).map(|(_, time)| *time);
    named
        .or_else(|| text.parse().ok().map(Timestamp))
        .filter(|time| *time >= list_offsets::EARLIEST_PENDING_UPLOAD)
        .ok_or_else(|| "expected a timestamp, or a position such as latest or earliest".to_owned())
}

impl GetOffsets {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let rules = self.rules()?;
        let cluster = self.connection.open(&context).await?;

        let deadline = Instant::now() + RETRY_TIME_MAX;
        let results = loop {
            let results = self.look_up(&cluster, &rules).await?;
            let may_pass = |result: &Result<Offset, client::Error>| {
                result.as_ref().is_err_and(client::Error::is_retriable)
            };
            if !results.values().any(may_pass) || Instant::now() >= deadline {
                break results;
            }
            sleep(RETRY_PAUSE).await;
        };
        if results.is_empty() {
            let reason = "Could not match any topic-partitions with the specified filters";
            return Err(Error::NotFound(reason.to_owned()));
        }

        // Kafka sorts the names as text, so that partition 10 precedes 2.
        let mut results = Vec::from_iter(results);
        results.sort_by_cached_key(|(at, _)| at.to_string());
        for (at, result) in results {
            match result {
                Ok(Offset(-1)) => {}
                Ok(offset) => {
                    context.line(format_args!("{}:{}:{offset}", at.topic, at.partition))?
                }
                Err(error) => context.warn(format_args!("skipping {at}: {}", message(&error))),
            }
        }
        Ok(())
    }

    fn rules(&self) -> Result<Vec<Rule>, Error> {
        if !self.topic_partitions.is_empty() {
            return Ok(self.topic_partitions.clone());
        }

        let topics = pattern(self.topic.as_deref().unwrap_or(".*"))?;
        let listed = self.partitions.iter().map(|index| i64::from(*index)..i64::from(*index) + 1);
        let ranges = listed.chain(self.partitions.is_empty().then_some(ALL_PARTITIONS));
        Ok(ranges.map(|partitions| Rule { topics: topics.clone(), partitions }).collect())
    }

    /// One attempt for each selected partition.
    async fn look_up(&self, cluster: &Cluster, rules: &[Rule]) -> Result<Results, Error> {
        let mut results = Results::new();
        let mut by_leader: BTreeMap<BrokerId, Vec<ListOffsetsTopic>> = BTreeMap::new();
        for topic in Admin::new(cluster.clone()).list_topics().await? {
            if !(self.exclude_internal_topics && topic.is_internal) {
                self.add_queries(&topic, rules, &mut by_leader, &mut results);
            }
        }

        let pool = Pool::new(cluster.clone());
        for (leader, topics) in by_leader {
            let request = ListOffsetsRequest { topics, ..Default::default() };
            let response = async { pool.connection(leader).await?.call(&request).await }.await;
            let topics = match response {
                Ok(response) => response.topics,
                Err(error) if error.is_retriable() => continue,
                Err(error) => return Err(error.into()),
            };

            for topic in topics {
                for found in topic.partitions {
                    let partition = found.partition_index;
                    let at = TopicPartition { topic: topic.name.clone(), partition };
                    let result = match found.error_code {
                        ErrorCode::None => Ok(found.offset),
                        code => Err(failure(&at, code)),
                    };
                    results.insert(at, result);
                }
            }
        }
        Ok(results)
    }

    /// Each selected partition counts as leaderless until its leader responds.
    fn add_queries(
        &self,
        topic: &Topic,
        rules: &[Rule],
        by_leader: &mut BTreeMap<BrokerId, Vec<ListOffsetsTopic>>,
        results: &mut Results,
    ) {
        let rules: Vec<_> =
            rules.iter().filter(|rule| rule.topics.matches(topic.name.as_str())).collect();
        let mut queries: BTreeMap<BrokerId, Vec<ListOffsetsPartition>> = BTreeMap::new();
        for (index, partition) in &topic.partitions {
            if !rules.iter().any(|rule| rule.partitions.contains(&i64::from(index.0))) {
                continue;
            }

            let at = TopicPartition { topic: topic.name.clone(), partition: *index };
            let leaderless = failure(&at, ErrorCode::LeaderNotAvailable);
            results.insert(at, Err(leaderless));
            if let Some(leader) = partition.leader {
                queries.entry(leader).or_default().push(ListOffsetsPartition {
                    partition_index: *index,
                    current_leader_epoch: partition.leader_epoch,
                    timestamp: self.time,
                });
            }
        }

        for (leader, partitions) in queries {
            let name = topic.name.clone();
            by_leader.entry(leader).or_default().push(ListOffsetsTopic { name, partitions });
        }
    }
}

fn failure(at: &TopicPartition, code: ErrorCode) -> client::Error {
    client::Error::Answer { subject: at.to_string().into(), code, message: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_excludes_its_end_and_either_bound_is_optional() {
        for (text, expected) in [
            ("a", ALL_PARTITIONS),
            ("a:", ALL_PARTITIONS),
            (":3", 3..4),
            ("a:1-3", 1..3),
            ("a:-3", 0..3),
            ("a:2-", 2..i64::MAX),
        ] {
            let rule = rule(text).unwrap();
            assert!(rule.topics.matches("a"), "{text}");
            assert_eq!(rule.partitions, expected, "{text}");
        }
        assert!(rule("a:b").is_err() && rule("[:1").is_err());
    }

    #[test]
    fn time_is_a_position_or_a_timestamp() {
        assert_eq!(time("earliest-local"), time("-4"));
        assert_eq!(time("5"), Ok(Timestamp(5)));
        assert!(time("-7").is_err() && time("soon").is_err());
    }
}
