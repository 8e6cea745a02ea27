//! `ottla cluster scrub`: has the brokers verify their replicas now, and compares the replicas.
//!
//! The command asks for one segment at a time, so the brokers stop when it is interrupted.

mod partition;
mod report;

use std::collections::BTreeMap;

use clap::Args;
use client::Endpoint;
use futures_util::{StreamExt as _, stream};
use protocol::TopicName;

use self::{
    partition::{Brokers, Target},
    report::Report,
};
use super::{MetadataSource, balancing::Rate};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    progress::Progress,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster scrub
  ottla cluster scrub --topic orders --rate 50MB

The exit code is 1 if records were damaged, replicas differ, or a replica could not be checked. The
brokers repair the damage by themselves.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Scrub {
    /// Only this topic. May be repeated [default: all].
    #[arg(long = "topic", short, value_name = "TOPIC")]
    topics: Vec<String>,
    /// The most that each broker reads per second, such as 50MB; at least 1MB.
    #[arg(long, value_name = "RATE", default_value = "none", value_parser = parse_rate)]
    rate: i64,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Bytes per second, or 0 for no limit. The lower bound lets a request end within its time limit.
fn parse_rate(text: &str) -> Result<i64, String> {
    match text.parse()? {
        Rate(..0) => Ok(0),
        Rate(rate @ 1_000_000..) => Ok(rate),
        Rate(_) => Err("expected at least 1MB".to_owned()),
    }
}

impl Scrub {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (brokers, targets) = self.connect.within(self.find_targets()).await?;
        let total = brokers.total_bytes(&targets).await;
        let progress = Progress::of_bytes(Some(total), "scrubbing");
        // Each broker reads one segment at a time, so this keeps all of them busy.
        let mut results = stream::iter(&targets)
            .map(|target| brokers.scrub(target, self.rate, &progress))
            .buffered(brokers.count().max(1));
        let mut report = Report::default();
        while let Some((target, replicas)) = results.next().await {
            report.add(target, &replicas);
        }
        drop(results);
        drop(progress);
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &report, Report::text))?;
        report.verdict()
    }

    async fn find_targets(&self) -> Result<(Brokers, Vec<Target>), Error> {
        let source = MetadataSource::find(&self.connect, self.connect.timeout.limit() / 2).await?;
        let connection = source.cluster.any().await?;
        let supported =
            connection.version_of::<protocol::api::scrub_replica::ScrubReplicaRequest>();
        supported.map_err(super::recovery::explain)?;
        let names: Vec<_> = self.topics.iter().map(|name| TopicName::from(name.as_str())).collect();
        let described =
            source.describe_metadata((!names.is_empty()).then(|| names.clone())).await?;
        let targets = described
            .partitions()
            .map(|(topic, state)| Target { topic: topic.clone(), state: state.clone() });
        let targets: Vec<_> = targets.collect();
        if let Some(name) = names.iter().find(|name| !targets.iter().any(|it| it.topic == **name)) {
            return Err(Error::NotFound(format!("topic {name} does not exist")));
        }
        let endpoints = source.described.brokers.iter().filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((broker.broker_id, Endpoint { host: broker.host.clone(), port }))
        });
        Ok((
            Brokers::new(
                source.cluster.env().clone(),
                BTreeMap::from_iter(endpoints),
                self.connect.timeout.limit(),
            ),
            targets,
        ))
    }
}
