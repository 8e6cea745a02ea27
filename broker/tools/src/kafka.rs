//! Kafka's command line tools, with the flags that tutorials, health checks and init scripts use.
//!
//! Scripts parse the standard output and test the exit code, so both are those of Kafka 4.4.
//! `xtask/clients/commands/transcript.txt` has them, and also runs on the originals.

mod acls;
mod cluster;
mod configs;
mod connection;
mod console_consumer;
mod console_producer;
mod consumer_groups;
mod formatter;
mod quotas;
mod text;
mod topics;

use clap::Subcommand;
use futures_util::future::LocalBoxFuture;

use crate::{Context, Error, command::cancel_on_stop, output::ignore_broken_pipe};

/// One of Kafka's tools, with its parsed flags.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum KafkaCommand {
    /// Add, remove and list ACLs.
    #[command(name = "kafka-acls")]
    Acls(acls::Acls),
    /// List the API versions of each broker.
    #[command(name = "kafka-broker-api-versions")]
    ApiVersions(cluster::ApiVersions),
    /// Show the cluster's id and brokers, or unregister a broker.
    #[command(name = "kafka-cluster", subcommand)]
    Cluster(cluster::Cluster),
    /// Describe and alter configurations, quotas and SCRAM users.
    #[command(name = "kafka-configs")]
    Configs(configs::Configs),
    /// Print records.
    #[command(name = "kafka-console-consumer")]
    Consumer(console_consumer::ConsoleConsumer),
    /// Send each line of the input as a record.
    #[command(name = "kafka-console-producer")]
    Producer(console_producer::ConsoleProducer),
    /// List, describe and delete consumer groups, and reset their offsets.
    #[command(name = "kafka-consumer-groups")]
    Groups(consumer_groups::ConsumerGroups),
    /// Create, list, describe, alter and delete topics.
    #[command(name = "kafka-topics")]
    Topics(topics::Topics),
}

impl KafkaCommand {
    /// Runs the command to completion.
    ///
    /// # Errors
    /// The reason why the command failed. Kafka's exit code for each is 1.
    pub fn run(self, context: Context) -> LocalBoxFuture<'static, Result<(), Error>> {
        Box::pin(async move {
            match self {
                Self::Acls(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::ApiVersions(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::Cluster(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::Configs(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::Groups(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::Topics(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::Consumer(it) => ignore_broken_pipe(Box::pin(it.run(context)).await),
                Self::Producer(it) => Box::pin(it.run(context)).await,
            }
        })
    }
}
