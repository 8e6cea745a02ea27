//! The script that `kafka-run-class` stands for, and the advice for Kafka's other scripts.

use std::{ffi::OsString, io::Write};

pub(super) const RUN_CLASS: &str = "kafka-run-class";

/// Each line has a script that this binary does not implement, a space, and the advice for it.
const EQUIVALENTS: &str = include_str!("equivalents.txt");

/// The packages of the main classes, which have moved between Kafka's versions.
const PACKAGES: [&str; 2] = ["kafka.", "org.apache.kafka."];

/// The script of each main class.
const CLASSES: [(&str, &str); 38] = [
    ("AclCommand", "kafka-acls"),
    ("BrokerApiVersionsCommand", "kafka-broker-api-versions"),
    ("ClientMetricsCommand", "kafka-client-metrics"),
    ("ClusterTool", "kafka-cluster"),
    ("ConfigCommand", "kafka-configs"),
    ("ConnectDistributed", "connect-distributed"),
    ("ConnectStandalone", "connect-standalone"),
    ("ConsoleConsumer", "kafka-console-consumer"),
    ("ConsoleProducer", "kafka-console-producer"),
    ("ConsoleShareConsumer", "kafka-console-share-consumer"),
    ("ConsumerGroupCommand", "kafka-consumer-groups"),
    ("ConsumerPerformance", "kafka-consumer-perf-test"),
    ("DelegationTokenCommand", "kafka-delegation-tokens"),
    ("DeleteRecordsCommand", "kafka-delete-records"),
    ("DumpLogSegments", "kafka-dump-log"),
    ("EndToEndLatency", "kafka-e2e-latency"),
    ("FeatureCommand", "kafka-features"),
    ("GetOffsetShell", "kafka-get-offsets"),
    ("GroupsCommand", "kafka-groups"),
    ("JmxTool", "kafka-jmx"),
    ("Kafka", "kafka-server-start"),
    ("LeaderElectionCommand", "kafka-leader-election"),
    ("LogDirsCommand", "kafka-log-dirs"),
    ("MetadataQuorumCommand", "kafka-metadata-quorum"),
    ("MetadataShell", "kafka-metadata-shell"),
    ("MirrorMaker", "connect-mirror-maker"),
    ("ProducerPerformance", "kafka-producer-perf-test"),
    ("ReassignPartitionsCommand", "kafka-reassign-partitions"),
    ("ReplicaVerificationTool", "kafka-replica-verification"),
    ("ShareConsumerPerformance", "kafka-share-consumer-perf-test"),
    ("ShareGroupCommand", "kafka-share-groups"),
    ("StorageTool", "kafka-storage"),
    ("StreamsGroupCommand", "kafka-streams-groups"),
    ("StreamsResetter", "kafka-streams-application-reset"),
    ("TopicCommand", "kafka-topics"),
    ("TransactionsCommand", "kafka-transactions"),
    ("VerifiableConsumer", "kafka-verifiable-consumer"),
    ("VerifiableProducer", "kafka-verifiable-producer"),
];

/// The advice for a script that this binary does not implement.
pub(super) fn advice(script: &str) -> Option<&'static str> {
    EQUIVALENTS.lines().find_map(|line| line.strip_prefix(script)?.strip_prefix(' '))
}

/// Takes the arguments of `kafka-run-class` up to the class, and returns that class's script.
pub(super) fn script_of_class(
    words: &mut impl Iterator<Item = OsString>,
    warnings: &mut impl Write,
) -> Result<&'static str, String> {
    let class = loop {
        let word = words.next().unwrap_or_default().to_string_lossy().into_owned();
        match word.as_str() {
            "-loggc" | "-name" => {
                let _ = writeln!(warnings, "warning: {word} has no effect: there is no JVM");
                if word == "-name" {
                    words.next();
                }
            }
            "" | "-h" | "--help" => {
                return Err(format!("usage: {RUN_CLASS} CLASS [ARGUMENTS]"));
            }
            "-daemon" => return Err("-daemon is not supported; end the command with &".to_owned()),
            _ => break word,
        }
    };

    let is_of_kafka = PACKAGES.iter().any(|package| class.starts_with(package));
    let simple_name = class.rsplit('.').next().filter(|_| is_of_kafka);
    let found = CLASSES.iter().find(|(name, _)| Some(*name) == simple_name);
    found.map(|(_, script)| *script).ok_or_else(|| {
        format!(
            "Ottla has no JVM, so {RUN_CLASS} runs only the classes of Kafka's commands, and not \
             {}; `ottla --help` lists Ottla's own commands",
            tools::printable(&class)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_for_the_jvm_are_skipped_with_a_warning() {
        let mut words = ["-name", "x", "kafka.admin.TopicCommand"].map(OsString::from).into_iter();
        let mut warnings = Vec::new();

        assert_eq!(script_of_class(&mut words, &mut warnings), Ok("kafka-topics"));
        assert_eq!(warnings, b"warning: -name has no effect: there is no JVM\n");
    }

    #[test]
    fn every_class_and_every_advice_has_a_link() {
        let links: Vec<_> = include_str!("../../../deploy/image/commands.txt").lines().collect();
        let advised = EQUIVALENTS.lines().map(|line| line.split_once(' ').unwrap().0);
        for script in advised.chain(CLASSES.map(|(_, script)| script)) {
            assert!(links.contains(&script) || script == "kafka-server-start", "{script}");
        }
    }
}
