//! Transactions of real clients and Kafka's tools against a three-node cluster. The checks and an
//! adapter for each client are in `clients/transactions`.

use super::{
    CLIENT_TIMEOUT, KAFKAJS, checks_step, clients_python, clusters_directory, java, with_cluster,
};
use crate::step::{Outcome, StepContext};
use crate::{go, maven, npm, python};
use anyhow::Result;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

/// One partition of each internal topic per node. The default of 50 only slows the start.
const SETTINGS: [&str; 2] =
    ["offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"];

/// One client of each transaction protocol.
const BOTH_PROTOCOLS: [Client; 2] = [Client::Java, Client::ConfluentKafka];

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| run_scenario(context, "transactions", &BOTH_PROTOCOLS))
}

pub(crate) fn kafka_python(context: &mut StepContext<'_>) -> Result<Outcome> {
    single_client(context, Client::KafkaPython)
}

pub(crate) fn aiokafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    single_client(context, Client::AioKafka)
}

pub(crate) fn kafkajs(context: &mut StepContext<'_>) -> Result<Outcome> {
    single_client(context, Client::KafkaJs)
}

pub(crate) fn franz_go(context: &mut StepContext<'_>) -> Result<Outcome> {
    single_client(context, Client::FranzGo)
}

/// Runs `kafka-transactions.sh` on transactions of the Java client.
pub(crate) fn kafka_command(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        let mut checks = script(context, "transactions_command.py")?;
        let (classes, adapter) = (java::classes(context)?, Client::Java.adapter(context)?);
        with_cluster(context, "transactions-command", &SETTINGS, |context, cluster| {
            checks.arg(cluster.bootstrap()).arg(classes).args(adapter);
            context.log.run(&mut checks, CLIENT_TIMEOUT)
        })
    })
}

/// Runs `DumpLogSegments` on the files of a stopped cluster, after transactions of both protocols.
pub(crate) fn dump_segments(context: &mut StepContext<'_>) -> Result<Outcome> {
    const CLUSTER: &str = "transactions-dump";
    checks_step(context, |context| {
        run_scenario(context, CLUSTER, &BOTH_PROTOCOLS)?;
        let mut checks = script(context, "dump_log_segments.py")?;
        checks.arg(clusters_directory(context).join(CLUSTER)).arg(java::classes(context)?);
        context.log.run(&mut checks, CLIENT_TIMEOUT)
    })
}

fn single_client(context: &mut StepContext<'_>, client: Client) -> Result<Outcome> {
    let cluster = format!("transactions-{}", client.name());
    checks_step(context, |context| run_scenario(context, &cluster, &[client]))
}

/// Runs `scenario.py` with each of `clients` in turn, on one cluster.
fn run_scenario(context: &mut StepContext<'_>, cluster: &str, clients: &[Client]) -> Result<()> {
    let adapters: Vec<_> =
        clients.iter().map(|client| client.adapter(context)).collect::<Result<_>>()?;
    with_cluster(context, cluster, &SETTINGS, |context, cluster| {
        for (client, adapter) in clients.iter().zip(adapters) {
            let mut scenario = script(context, "scenario.py")?;
            scenario.arg(cluster.bootstrap()).arg(client.name());
            scenario.arg(client.protocol().to_string()).args(adapter);
            context.log.run(&mut scenario, CLIENT_TIMEOUT)?;
        }
        Ok(())
    })
}

fn script(context: &StepContext<'_>, file: &str) -> Result<Command> {
    Ok(python::program(&clients_python(context.project)?, &sources(context), file))
}

fn sources(context: &StepContext<'_>) -> PathBuf {
    context.project.clients().join("transactions")
}

#[derive(Clone, Copy, Debug)]
enum Client {
    Java,
    ConfluentKafka,
    KafkaPython,
    AioKafka,
    KafkaJs,
    FranzGo,
}

impl Client {
    fn name(self) -> &'static str {
        match self {
            Self::Java => "java",
            Self::ConfluentKafka => "confluent_kafka",
            Self::KafkaPython => "kafka_python",
            Self::AioKafka => "aiokafka",
            Self::KafkaJs => "kafkajs",
            Self::FranzGo => "franz-go",
        }
    }

    /// The transaction protocol that the client must use when `transaction.version` is 2.
    fn protocol(self) -> u8 {
        match self {
            Self::Java | Self::FranzGo => 2,
            Self::ConfluentKafka | Self::KafkaPython | Self::AioKafka | Self::KafkaJs => 1,
        }
    }

    /// Installs or builds the client's adapter, and returns its command line.
    fn adapter(self, context: &mut StepContext<'_>) -> Result<Vec<OsString>> {
        let sources = sources(context);
        match self {
            Self::Java => {
                let source = sources.join("TransactionAdapter.java");
                let command = java::compile(context, &source, &maven::LINT_OPTIONS)?;
                Ok(command.into_iter().map(OsString::from).collect())
            }
            Self::ConfluentKafka | Self::KafkaPython | Self::AioKafka => {
                let source = sources.join(format!("with_{}.py", self.name()));
                Ok(vec![clients_python(context.project)?.into(), source.into()])
            }
            Self::KafkaJs => {
                let mut search_path = OsString::from("NODE_PATH=");
                search_path.push(npm::modules(context, "kafkajs", &[KAFKAJS])?);
                let source = sources.join("with_kafkajs.js");
                Ok(vec!["env".into(), search_path, "node".into(), source.into()])
            }
            Self::FranzGo => {
                let binary = context.project.target.join("go/franz-go-adapter");
                let mut build = go::command(context.project, &sources.join("franz-go"), "build")?;
                context.build(build.arg("-o").arg(&binary))?;
                Ok(vec![binary.into()])
            }
        }
    }
}
