//! Compares Ottla with the Kafka that it has mirrored.

use super::source;
use crate::cluster::http_get_as;
use crate::mirroring::batches::Batches;
use crate::mirroring::operator::{Operator, PASSWORD};
use crate::mirroring::secured::Secured;
use crate::mirroring::views::{self, ensure_same};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use testkit::{Cli, Cluster, Listener, Node};

/// The keys that the source's topics set, or inherit from its brokers.
const CONFIG_KEYS: &str = "cleanup.policy max.message.bytes message.timestamp.type \
                           min.cleanable.dirty.ratio retention.ms segment.bytes segment.ms";

/// The mirror runs its own compaction on this topic.
const COMPACTED: &str = "compacted";

/// The topics, their partition counts and configs, and all ACLs but those of the cluster.
pub(super) fn metadata(kafka: &Cli, ottla: &Cli) -> Result<()> {
    ensure_same("topics", views::topics(kafka)?, views::topics(ottla)?)?;
    let acls = views::acls(kafka)?.into_iter().filter(|acl| !acl.contains("kafka-cluster"));
    ensure_same("ACLs", acls, views::acls(ottla)?)?;
    let [expected, found] = [kafka, ottla].map(|cli| views::configs(cli, CONFIG_KEYS));
    ensure_same("configs", expected?, found?)
}

/// Two outputs of `Migration dump`, which has what Kafka's Java consumer reads at both isolation
/// levels. Topic ids and the leader epochs of committed offsets are Ottla's own.
pub(super) fn dumps(kafka: &str, ottla: &str) -> Result<()> {
    let is_compacted = |line: &&str| line.contains(&format!("| {COMPACTED}-0 |"));
    let is_copied = |line: &&str| !line.starts_with("topic ") && !line.starts_with("group ");
    let [expected, found] = [kafka, ottla].map(|dump| dump.lines().filter(is_copied));
    let [expected, found] = [expected, found].map(|it| it.partition::<Vec<_>, _>(is_compacted));
    ensure_same("offsets and records", expected.1.iter().enumerate(), found.1.iter().enumerate())?;
    let unknown = found.0.iter().find(|line| !expected.0.contains(line));
    ensure!(unknown.is_none(), "Kafka does not have {unknown:?}");
    let latest = |lines: Vec<&str>| {
        let keyed = |line: &str| (line.split(" | ").nth(4).map(str::to_owned), line.to_owned());
        BTreeMap::from_iter(lines.into_iter().map(keyed))
    };
    ensure_same("latest records of the compacted topic", latest(expected.0), latest(found.0))
}

/// Compares each replica's files with Kafka's, for the offsets in Kafka's `dump`. Returns the number
/// of batches.
pub(super) fn batches(kafka: &Secured, dump: &str, ottla: &Cluster) -> Result<usize> {
    let mut count = 0;
    for line in dump.lines().filter(|line| !line.contains(COMPACTED)) {
        let ["offsets", partition, start, end] = Vec::from_iter(line.split(' '))[..] else {
            continue;
        };
        let source = Batches::read(&source::log_dirs(kafka), partition)?;
        for node in ottla.nodes() {
            let copy = Batches::read(&[node.data_dir().to_owned()], partition)?;
            let compared = source.compare(&copy, start.parse()?..end.parse()?);
            count += compared.with_context(|| format!("{partition} on node {}", node.id))?;
        }
    }
    Ok(count / ottla.nodes().count())
}

/// Adds each response that describes the mirror to the operator's transcript.
pub(super) fn collect_responses(operator: &mut Operator<'_>, ottla: &Secured) -> Result<()> {
    let commands = ["mirror list", "mirror status", "cluster events", "cluster metadata"];
    for command in commands.into_iter().chain(["cluster status", "topic describe"]) {
        operator.transcript += &operator.target.run(command)?;
        operator.transcript += &operator.target.json(command)?.to_string();
    }
    let password = ottla.password("admin");
    for node in ottla.cluster.nodes() {
        for (path, name) in [("/metrics", r#"mirror="kafka""#), ("/api/mirrors", r#""kafka""#)] {
            let body = http_get_as(node.address(Listener::Admin), path, "admin", &password)?;
            ensure!(body.contains(name), "{path} of node {} lacks the mirror: {body}", node.id);
            operator.transcript += &body;
        }
    }
    Ok(())
}

pub(super) fn secrets(operator: &Operator<'_>, ottla: &Cluster) -> Result<()> {
    let logs = String::from_iter(ottla.nodes().map(Node::log));
    for secret in [PASSWORD, "store-password"] {
        ensure!(!logs.contains(secret), "a log of Ottla has {secret}");
        ensure!(!operator.transcript.contains(secret), "a response of Ottla has {secret}");
    }
    Ok(())
}
