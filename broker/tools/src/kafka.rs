//! Kafka's command line tools, with the flags that tutorials, health checks and init scripts use.
//!
//! Scripts parse the standard output and test the exit code, so both are those of Kafka 4.4.
//! `xtask/clients/commands/transcript.txt` has them, and also runs on the originals.

mod acls;
mod avro;
mod cluster;
mod configs;
mod connection;
mod console_consumer;
mod console_producer;
mod consumer_groups;
mod consumer_perf;
mod date_format;
mod formatter;
mod get_offsets;
mod metadata_quorum;
mod producer_perf;
mod quotas;
mod reassign;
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
    /// Print Avro records as JSON.
    #[command(name = "kafka-avro-console-consumer")]
    AvroConsumer(console_consumer::ConsoleConsumer),
    /// Send each line of JSON as an Avro record.
    #[command(name = "kafka-avro-console-producer")]
    AvroProducer(console_producer::ConsoleProducer),
    /// Show the cluster's id and nodes, or unregister a node.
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
    /// Measure consume throughput.
    #[command(name = "kafka-consumer-perf-test")]
    ConsumerPerf(consumer_perf::ConsumerPerf),
    /// Print an offset of each partition.
    #[command(name = "kafka-get-offsets")]
    GetOffsets(get_offsets::GetOffsets),
    /// Describe the controller quorum, and change its voters.
    #[command(name = "kafka-metadata-quorum")]
    Quorum(metadata_quorum::MetadataQuorum),
    /// Measure produce throughput and latency.
    #[command(name = "kafka-producer-perf-test")]
    ProducerPerf(producer_perf::ProducerPerf),
    /// Move partitions between brokers and log directories.
    #[command(name = "kafka-reassign-partitions")]
    Reassign(reassign::Reassign),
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
                Self::GetOffsets(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::Quorum(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::Reassign(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::ConsumerPerf(it) => cancel_on_stop(context, |context| it.run(context)).await,
                Self::ProducerPerf(it) => Box::pin(it.run(context)).await,
                Self::AvroConsumer(it) => {
                    ignore_broken_pipe(Box::pin(it.for_avro().run(context)).await)
                }
                Self::AvroProducer(it) => Box::pin(it.for_avro().run(context)).await,
                Self::Consumer(it) => ignore_broken_pipe(Box::pin(it.run(context)).await),
                Self::Producer(it) => Box::pin(it.run(context)).await,
            }
        })
    }
}
