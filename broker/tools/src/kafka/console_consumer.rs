//! `kafka-console-consumer` and `kafka-avro-console-consumer`.

use std::{
    collections::VecDeque, future, mem, num::ParseIntError, path::PathBuf, sync::Arc,
    time::Duration,
};

use clap::{ArgGroup, Args};
use client::{
    Cluster, Consumer, ConsumerOptions, ConsumerRecord, GroupConsumer, GroupOptions, GroupProtocol,
    Isolation, OffsetReset, OffsetSpec,
    env::{Entropy as _, SystemEntropy},
};
use protocol::{Offset, PartitionIndex, TopicPartition};
use tokio::{select, time::Instant};

use super::{
    avro,
    connection::{Connection, Properties, is_true, other_property, properties},
    formatter::Formatter,
    topics::pattern,
};
use crate::{
    Context, Error,
    producer_flags::{millis, parse_value},
};

const POLL_TIMEOUT: Duration = Duration::from_millis(100);

const FORMATTERS: [&str; 3] = [
    "org.apache.kafka.tools.consumer.DefaultMessageFormatter",
    "kafka.tools.DefaultMessageFormatter",
    avro::FORMATTER,
];

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("topics").required(true))]
pub struct ConsoleConsumer {
    #[command(flatten)]
    connection: Connection,
    /// The topic.
    #[arg(long, group = "topics")]
    topic: Option<String>,
    /// A regular expression for the topics.
    #[arg(long, alias = "whitelist", group = "topics")]
    include: Option<String>,
    /// Read only this partition, without a group.
    #[arg(long, conflicts_with_all = ["include", "group"], value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// The first offset in that partition: a number, earliest or latest.
    #[arg(long, requires = "partition", conflicts_with_all = ["from_beginning", "include", "group"], value_parser = offset)]
    offset: Option<OffsetSpec>,
    /// Start at the earliest record, unless the group has committed an offset.
    #[arg(long)]
    from_beginning: bool,
    /// The consumer group.
    #[arg(long)]
    group: Option<String>,
    /// Exit after this many records.
    #[arg(long, default_value_t = -1, allow_negative_numbers = true)]
    max_messages: i64,
    /// Exit if no record arrives for this long.
    #[arg(long)]
    timeout_ms: Option<u64>,
    /// Skip a record that the deserializer refuses.
    #[arg(long)]
    skip_message_on_error: bool,
    /// read_committed or read_uncommitted.
    #[arg(long)]
    isolation_level: Option<String>,
    /// A consumer property. May be repeated.
    #[arg(long, alias = "consumer-property", value_name = "KEY=VALUE")]
    command_property: Vec<String>,
    /// print.key, print.value, print.headers, print.timestamp, print.partition, print.offset, print.epoch,
    /// key.separator, line.separator, headers.separator or null.literal. May be repeated.
    #[arg(long, alias = "property", value_name = "KEY=VALUE")]
    formatter_property: Vec<String>,
    /// A file with such properties.
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,
    /// Kafka's default formatter, or Confluent's for Avro.
    #[arg(long, value_name = "CLASS", value_parser = FORMATTERS)]
    formatter: Option<String>,
    /// Kafka's class for a string, a short, an integer, a long or a double.
    #[arg(long, value_name = "CLASS")]
    key_deserializer: Option<String>,
    /// Likewise.
    #[arg(long, value_name = "CLASS")]
    value_deserializer: Option<String>,
    /// Print shutdown_complete at the end.
    #[arg(long)]
    enable_systest_events: bool,
}

fn offset(text: &str) -> Result<OffsetSpec, ParseIntError> {
    match &*text.to_lowercase() {
        "earliest" => Ok(OffsetSpec::Beginning),
        "latest" => Ok(OffsetSpec::End),
        number => {
            number.parse::<u64>().and_then(|_| number.parse()).map(|it| OffsetSpec::At(Offset(it)))
        }
    }
}

enum Source {
    Group(Box<GroupConsumer>),
    Partition(Box<Consumer>),
}

/// The state that outlives a signal.
#[derive(Default)]
struct Progress {
    source: Option<Source>,
    unprinted: VecDeque<ConsumerRecord>,
    count: i64,
}

impl ConsoleConsumer {
    /// With the default formatter of `kafka-avro-console-consumer`.
    pub(super) fn for_avro(mut self) -> Self {
        self.formatter.get_or_insert_with(|| avro::FORMATTER.to_owned());
        self
    }

    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let stop = mem::replace(&mut context.stop, Box::pin(future::pending()));
        let mut progress = Progress::default();
        let mut result = select! {
            biased;
            () = stop => Err(Error::Interrupted),
            result = Box::pin(self.print(&mut progress, &mut context)) => result,
        };
        if let Some(Source::Group(mut consumer)) = progress.source {
            // Closing commits the positions.
            for record in progress.unprinted.iter().rev() {
                consumer.seek(&record.partition, OffsetSpec::At(record.offset))?;
            }
            result = result.and(Box::pin(consumer.close()).await.map_err(Error::from));
        }
        let _ = writeln!(context.warnings, "Processed a total of {} messages", progress.count);
        if self.enable_systest_events {
            context.line("shutdown_complete")?;
        }
        result
    }

    async fn print(&self, progress: &mut Progress, context: &mut Context) -> Result<(), Error> {
        let mut formatting =
            properties(self.formatter_config.as_deref(), &self.formatter_property)?;
        add_flag(&mut formatting, "key.deserializer", self.key_deserializer.as_deref())?;
        add_flag(&mut formatting, "value.deserializer", self.value_deserializer.as_deref())?;
        let is_avro = self.formatter.as_deref() == Some(avro::FORMATTER);
        let registry = is_avro.then(|| avro::take_registry(&mut formatting)).transpose()?;
        let formatter = Arc::new(Formatter::new(formatting, registry.map(Arc::new), context)?);

        let mut properties = self.connection.properties(&self.command_property)?;
        add_flag(&mut properties, "group.id", self.group.as_deref())?;
        add_flag(&mut properties, "auto.offset.reset", self.from_beginning.then_some("earliest"))?;
        properties
            .extend(self.isolation_level.clone().map(|it| ("isolation.level".to_owned(), it)));
        let options = options(&properties, context).map_err(Error::Usage)?;
        if let Some(ms) = self.timeout_ms {
            properties.insert("default.api.timeout.ms".to_owned(), ms.to_string());
        }
        let cluster =
            self.connection.open_with(properties, Some("console-consumer"), context).await?;
        let source = progress.source.insert(self.source(cluster, options)?);
        let mut last_at = Instant::now();
        while progress.count != self.max_messages {
            if let Some(record) = progress.unprinted.front() {
                match formatter.line(record).await {
                    Err(error) if self.skip_message_on_error => context.warn(error),
                    line => context.output.write_all(&line?)?,
                }
                context.output.flush()?;
                progress.unprinted.pop_front();
                (progress.count, last_at) = (progress.count + 1, Instant::now());
                continue;
            }
            if self.timeout_ms.is_some_and(|ms| last_at.elapsed() > Duration::from_millis(ms)) {
                break;
            }
            progress.unprinted.extend(match source {
                Source::Group(consumer) => consumer.poll(POLL_TIMEOUT).await?,
                Source::Partition(consumer) => consumer.poll(POLL_TIMEOUT).await?,
            });
        }
        Ok(())
    }

    fn source(&self, cluster: Cluster, options: GroupOptions) -> Result<Source, Error> {
        if let (Some(topic), Some(partition)) = (&self.topic, self.partition) {
            let at = TopicPartition {
                topic: topic.as_str().into(),
                partition: PartitionIndex(partition),
            };
            let mut consumer = Consumer::new(cluster, options.consumer);
            consumer.assign([at.clone()]);
            let default = if self.from_beginning { OffsetSpec::Beginning } else { OffsetSpec::End };
            consumer.seek(&at, self.offset.unwrap_or(default))?;
            return Ok(Source::Partition(Box::new(consumer)));
        }
        let mut consumer = GroupConsumer::new(cluster, options);
        match self.include.as_deref().map(pattern).transpose()? {
            Some(pattern) => {
                consumer.subscribe_matching(move |name| pattern.matches(name.as_str()))
            }
            None => consumer.subscribe(self.topic.as_deref()),
        }
        Ok(Source::Group(Box::new(consumer)))
    }
}

fn add_flag(properties: &mut Properties, key: &str, value: Option<&str>) -> Result<(), Error> {
    match value.map(|it| (it, properties.insert(key.to_owned(), it.to_owned()))) {
        Some((value, Some(other))) if other.trim() != value => {
            Err(Error::Usage(format!("a flag sets {key}={value}, but a property sets {other}")))
        }
        _ => Ok(()),
    }
}

/// The options of a consumer with these properties.
pub(super) fn options(
    properties: &Properties,
    context: &mut Context,
) -> Result<GroupOptions, String> {
    // A group without a name of the user's leaves no offsets behind.
    let mut commits = properties.contains_key("group.id");
    let mut group = GroupOptions::new(&*format!("console-consumer-{}", SystemEntropy.uuid()));
    group.protocol = GroupProtocol::Classic;
    group.consumer = ConsumerOptions::kafka_defaults();

    for (key, value) in properties.iter().map(|(key, value)| (&**key, value.trim())) {
        match (key, &*value.to_lowercase()) {
            ("group.id", _) => group.group_id = value.into(),
            ("group.instance.id", _) => group.instance_id = Some(value.into()),
            ("group.protocol", "consumer") => {
                group.protocol = GroupProtocol::Consumer { assignor: None }
            }
            ("enable.auto.commit", "true" | "false") => commits = is_true(value),
            ("auto.commit.interval.ms", _) => group.auto_commit = Some(millis(key, value)?),
            ("session.timeout.ms", _) => group.session_timeout = millis(key, value)?,
            ("max.poll.records", _) => group.consumer.poll_records_max = parse_value(key, value)?,
            ("fetch.min.bytes", _) => group.consumer.min_bytes = parse_value(key, value)?,
            ("fetch.max.bytes", _) => group.consumer.max_bytes = parse_value(key, value)?,
            ("fetch.max.wait.ms", _) => group.consumer.max_wait = millis(key, value)?,
            ("max.partition.fetch.bytes", _) => {
                group.consumer.partition_max_bytes = parse_value(key, value)?;
            }
            ("auto.offset.reset", "earliest") => {
                group.consumer.offset_reset = OffsetReset::Earliest
            }
            ("auto.offset.reset", "none") => group.consumer.offset_reset = OffsetReset::None,
            ("isolation.level", "read_committed") => {
                group.consumer.isolation = Isolation::ReadCommitted
            }
            ("group.protocol", "classic")
            | ("auto.offset.reset", "latest")
            | ("isolation.level", "read_uncommitted")
            | ("allow.auto.create.topics", _) => {}
            (
                "group.protocol" | "enable.auto.commit" | "auto.offset.reset" | "isolation.level",
                _,
            ) => return Err(format!("{key}={value} is not supported")),
            _ => other_property(key, context)?,
        }
    }
    Ok(GroupOptions { auto_commit: group.auto_commit.filter(|_| commits), ..group })
}
