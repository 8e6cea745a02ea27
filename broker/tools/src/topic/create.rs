//! `ottla topic create`.

use std::str::FromStr;

use clap::Args;
use client::{Admin, NewTopic};
use protocol::{BrokerId, ErrorCode, TopicName};

use crate::{
    Context, Error,
    advice::{Keys, explain_config_error},
    connect::{Connect, TopicArguments},
    outcomes::Outcomes,
    output::Output,
    setting::{Setting, setting},
};

const EXAMPLES: &str = "\
Examples:
  ottla topic create orders --partitions 10
  ottla topic create orders --if-not-exists --config retention.ms=7d --config segment.bytes=256MiB
  ottla topic create orders --replica-assignment 1:2,2:3,3:1
  ottla topic create --bootstrap-server host:9092 --topic orders --replication-factor 3";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Create {
    #[command(flatten)]
    topics: TopicArguments,
    /// Number of partitions [default: the cluster's num.partitions].
    #[arg(long, short, value_name = "N")]
    partitions: Option<i32>,
    /// Replicas per partition [default: default.replication.factor, or else 3; a smaller cluster puts
    /// one on each broker, and adds more as it grows].
    #[arg(long, short, value_name = "N")]
    replication_factor: Option<i16>,
    /// The broker ids of each partition's replicas, preferred leader first: 1:2,2:3 is two
    /// partitions.
    #[arg(
        long,
        value_name = "ID:ID,..",
        value_delimiter = ',',
        conflicts_with_all = ["partitions", "replication_factor"]
    )]
    replica_assignment: Vec<Replicas>,
    /// Set a configuration key. A time or a size may have a unit. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    config: Vec<Setting>,
    /// Skip topics that already exist.
    #[arg(long)]
    if_not_exists: bool,
    /// Only validate the request, without creating the topics.
    #[arg(long)]
    validate_only: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Create {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let admin = Admin::new(cluster.clone());
        for warning in Keys::Topic.no_effect_warnings(self.config.iter().map(Setting::as_pair)) {
            context.warn(warning);
        }
        let topics: Vec<_> = self.topics.names().into_iter().map(|name| self.topic(name)).collect();
        let mut outcomes = Outcomes::new("topic");
        for (name, result) in admin.create_topics_with_factors(&topics, self.validate_only).await? {
            match result {
                Ok(_) if self.validate_only => {
                    outcomes.success(&name, format!("topic {name} could be created"), "valid");
                }
                Ok(factor) => {
                    let replicas = self.chosen_replicas(factor, cluster.brokers().len());
                    outcomes.success(&name, format!("topic {name} created{replicas}"), "created");
                }
                Err(error) if self.may_exist(&error) => {
                    outcomes.success(&name, format!("topic {name} already exists"), "exists");
                }
                Err(error) => outcomes.failure(&name, self.explain(error)),
            }
        }
        outcomes.finish(context, &self.output)
    }

    fn topic(&self, name: TopicName) -> NewTopic {
        let mut topic = NewTopic::new(name)
            .partitions(self.partitions)
            .replication_factor(self.replication_factor);
        if !self.replica_assignment.is_empty() {
            topic = topic.assignments(self.replica_assignment.iter().map(|all| all.0.clone()));
        }
        self.config
            .iter()
            .cloned()
            .map(Setting::into_pair)
            .fold(topic, |topic, (key, value)| topic.config(key, value))
    }

    /// The clause that names the replication factor, if the cluster chose it and had a choice.
    fn chosen_replicas(&self, factor: i16, brokers: usize) -> String {
        let is_stated = self.replication_factor.is_some() || !self.replica_assignment.is_empty();
        match factor {
            1 if !is_stated && brokers > 1 => " with 1 replica".to_owned(),
            2.. if !is_stated => format!(" with {factor} replicas"),
            _ => String::new(),
        }
    }

    fn may_exist(&self, error: &client::Error) -> bool {
        self.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists)
    }

    fn explain(&self, error: client::Error) -> Error {
        if error.code() == Some(ErrorCode::TopicAlreadyExists) {
            return Error::from(error).with_tip("--if-not-exists skips existing topics");
        }
        let settings = self.config.iter().map(Setting::as_pair);
        explain_config_error(Keys::Topic, settings, error)
    }
}

/// The replicas of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Replicas(Vec<BrokerId>);

impl FromStr for Replicas {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let ids = text.split(':').map(|id| id.trim().parse().map(BrokerId));
        let ids = ids.collect::<Result<_, _>>();
        ids.map(Self).map_err(|_| "expected broker ids separated by colons, such as 1:2:3")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_ids_between_colons() {
        let replicas = |text: &str| text.parse::<Replicas>().ok();
        assert_eq!(replicas("1"), Some(Replicas(vec![BrokerId(1)])));
        assert_eq!(replicas("3: 1"), Some(Replicas(vec![BrokerId(3), BrokerId(1)])));
        for text in ["", ":", "1:", "a", "1;2"] {
            assert_eq!(replicas(text), None, "{text}");
        }
    }
}
