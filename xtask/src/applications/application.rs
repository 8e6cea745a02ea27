//! The applications under test: how each is started, and what it writes.

use super::input::{Input, InputKind};
use super::java::Java;
use super::{KEYS, OUTPUT_TOPIC};
use std::path::Path;
use std::process::Command;

/// The JDK packages that Spark reaches into. `spark-submit` opens them in the same way.
const SPARK_OPENED_PACKAGES: [&str; 7] = [
    "java.lang",
    "java.lang.invoke",
    "java.net",
    "java.nio",
    "java.util",
    "sun.nio.ch",
    "sun.util.calendar",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Application {
    /// Kafka's `TransactionalMessageCopier`, as a member of a consumer group.
    MessageCopier,
    /// A Kafka Streams application with `exactly_once_v2` and a state store.
    Streams,
    /// The same application with `group.protocol=streams` (KIP-1071).
    StreamsGroup,
    /// A Flink job with the exactly-once sink.
    Flink,
    /// A Spark Structured Streaming job, which uses no transactions.
    Spark,
    /// Two workers of Kafka Connect with a file source, which uses no transactions.
    FileSource,
    /// The same with `exactly.once.source.support` (KIP-618).
    ExactlyOnceFileSource,
    /// Such workers with Debezium's connector for PostgreSQL.
    Debezium,
}

impl Application {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::MessageCopier => "copier",
            Self::Streams => "streams",
            Self::StreamsGroup => "streams-group",
            Self::Flink => "flink",
            Self::Spark => "spark",
            Self::FileSource => "file-source",
            Self::ExactlyOnceFileSource => "exactly-once-file-source",
            Self::Debezium => "debezium",
        }
    }

    /// The directory in `clients/applications` with the POM and the sources.
    pub(super) fn libraries(self) -> &'static str {
        match self {
            Self::MessageCopier | Self::Streams | Self::StreamsGroup => "kafka",
            Self::Flink => "flink",
            Self::Spark => "spark",
            Self::FileSource | Self::ExactlyOnceFileSource | Self::Debezium => "connect",
        }
    }

    pub(super) fn input(self) -> InputKind {
        match self {
            Self::FileSource | Self::ExactlyOnceFileSource => InputKind::File,
            Self::Debezium => InputKind::Table,
            _ => InputKind::Topic,
        }
    }

    /// Whether the application exits once it has processed the input that existed at its start.
    pub(super) fn exits_when_caught_up(self) -> bool {
        self == Self::MessageCopier
    }

    /// The output value for the input record with this number.
    pub(super) fn output_value(self, number: u64) -> String {
        match self {
            Self::Streams | Self::StreamsGroup => format!("{number}:{}", number / KEYS + 1),
            _ => number.to_string(),
        }
    }

    /// The command that runs the application, with its files in `directory`.
    pub(super) fn command(
        self,
        java: &Java,
        bootstrap: &str,
        input: &Input,
        directory: &Path,
    ) -> Command {
        let input = &input.argument();
        let mut command = java.command(directory);

        let main_class = match self {
            Self::MessageCopier => {
                command.arg("org.apache.kafka.tools.TransactionalMessageCopier");
                command.args(["--broker-list", bootstrap]);
                command.args(["--input-topic", input, "--output-topic", OUTPUT_TOPIC]);

                // The partition is required, although group mode ignores it.
                command.args(["--group-mode", "--input-partition", "0"]);
                command.args(["--consumer-group", "copier", "--use-group-metadata"]);
                command.args(["--transactional-id", "copier", "--transaction-size", "20"]);
                return command;
            }
            Self::Streams => "StreamsCounter",
            Self::StreamsGroup => {
                command.arg("-Dgroup.protocol=streams");
                "StreamsCounter"
            }
            Self::Flink => "FlinkCopier",
            Self::Spark => {
                let open = |package| format!("--add-opens=java.base/{package}=ALL-UNNAMED");
                command.args(SPARK_OPENED_PACKAGES.map(open)).env("SPARK_LOCAL_IP", "127.0.0.1");
                "SparkCopier"
            }
            Self::FileSource => "ConnectWorkers",
            Self::ExactlyOnceFileSource | Self::Debezium => {
                command.arg("-Dexactly.once=true");
                "ConnectWorkers"
            }
        };

        command.args([main_class, bootstrap, input, OUTPUT_TOPIC]).arg(directory);
        command
    }
}
