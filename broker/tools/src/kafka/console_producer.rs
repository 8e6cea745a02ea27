//! `kafka-console-producer` and `kafka-avro-console-producer`. Unlike in Kafka, a refused record
//! always ends them with exit code 1.

use std::{future, io::IsTerminal as _, mem, path::PathBuf};

use bytes::Bytes;
use clap::Args;
use client::{Producer, ProducerOptions, ProducerRecord, producer::DeliveryFuture};
use futures_util::{FutureExt as _, future::try_join};
use tokio::{select, sync::mpsc, time::sleep};

use super::{
    avro::{self, Encoders},
    connection::{Connection, Properties, is_true, other_property, properties},
};
use crate::{
    Context, Error,
    produce::{
        STOP_WAIT_MAX,
        input::{Framing, Input},
        unless_stopped,
    },
    producer_flags::{self, parse_value},
};

const UNACKNOWLEDGED_MAX: usize = 100_000;

const READERS: [&str; 4] = [
    "org.apache.kafka.tools.LineMessageReader",
    "kafka.tools.LineMessageReader",
    "kafka.tools.ConsoleProducer$LineMessageReader",
    avro::READER,
];

#[derive(Debug, Args)]
pub struct ConsoleProducer {
    #[command(flatten)]
    connection: Connection,
    /// The topic.
    #[arg(long)]
    topic: String,
    /// A producer property. May be repeated.
    #[arg(long, alias = "producer-property", value_name = "KEY=VALUE")]
    command_property: Vec<String>,
    /// parse.key, key.separator, parse.headers, headers.delimiter, headers.separator,
    /// headers.key.separator, null.marker or ignore.error. May be repeated.
    #[arg(long, alias = "property", value_name = "KEY=VALUE")]
    reader_property: Vec<String>,
    /// A file with such properties.
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// Wait for each record's acknowledgement before the next is sent.
    #[arg(long)]
    sync: bool,
    /// The property compression.type.
    #[arg(long, num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// The property acks.
    #[arg(long, allow_negative_numbers = true)]
    request_required_acks: Option<String>,
    /// The property batch.size.
    #[arg(long)]
    batch_size: Option<String>,
    /// The property linger.ms.
    #[arg(long)]
    timeout: Option<String>,
    /// The property max.block.ms.
    #[arg(long)]
    max_block_ms: Option<String>,
    /// The property request.timeout.ms.
    #[arg(long)]
    request_timeout_ms: Option<String>,
    /// The property retries.
    #[arg(long)]
    message_send_max_retries: Option<String>,
    /// The property retry.backoff.ms.
    #[arg(long)]
    retry_backoff_ms: Option<String>,
    /// The property buffer.memory.
    #[arg(long)]
    max_memory_bytes: Option<String>,
    /// The property batch.size. It overrides --batch-size.
    #[arg(long)]
    max_partition_memory_bytes: Option<String>,
    /// The property metadata.max.age.ms.
    #[arg(long)]
    metadata_expiry_ms: Option<String>,
    /// Has no effect: the kernel sizes the buffer.
    #[arg(long, allow_negative_numbers = true)]
    socket_buffer_size: Option<String>,
    /// Kafka's default reader, or Confluent's for Avro.
    #[arg(long, value_name = "CLASS", value_parser = READERS)]
    line_reader: Option<String>,
}

impl ConsoleProducer {
    /// With the default reader of `kafka-avro-console-producer`.
    pub(super) fn for_avro(mut self) -> Self {
        self.line_reader.get_or_insert_with(|| avro::READER.to_owned());
        self
    }

    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let stop = mem::replace(&mut context.stop, Box::pin(future::pending())).shared();
        let (sent, mut unacknowledged) = mpsc::channel::<DeliveryFuture>(UNACKNOWLEDGED_MAX);
        context.warn_of_ignored(&[("--socket-buffer-size", self.socket_buffer_size.is_some())]);
        let properties = self.producer_properties()?;
        let options = options(&properties, &mut context)?;
        let format = unless_stopped(stop.clone(), Box::pin(self.line_format(&mut context))).await?;

        let input = Input::new(&[], Framing::Line, options.request_bytes_max);
        let opening =
            Box::pin(self.connection.open_with(properties, Some("console-producer"), &context));
        let producer = Producer::new(unless_stopped(stop.clone(), opening).await?, options);
        // The records before a bad line or a signal are still delivered.
        let sending = async {
            let sending = Box::pin(self.send(&producer, input, &format, sent, &mut context));
            let result = unless_stopped(stop.clone(), sending).await;
            producer.flush().await;
            Ok::<_, Error>(result)
        };
        let awaiting = async {
            while let Some(record) = unacknowledged.recv().await {
                record.delivery().await?;
            }
            Ok(())
        };
        select! {
            biased;
            result = try_join(sending, awaiting) => result?.0,
            () = stop.clone().then(|()| sleep(STOP_WAIT_MAX)) => Err(Error::Cluster("the last records may not be written".to_owned())),
        }
    }

    /// The flags override the properties.
    fn producer_properties(&self) -> Result<Properties, Error> {
        let flags = [
            ("compression.type", &self.compression_codec),
            ("acks", &self.request_required_acks),
            ("batch.size", &self.batch_size),
            ("batch.size", &self.max_partition_memory_bytes),
            ("linger.ms", &self.timeout),
            ("max.block.ms", &self.max_block_ms),
            ("request.timeout.ms", &self.request_timeout_ms),
            ("retries", &self.message_send_max_retries),
            ("retry.backoff.ms", &self.retry_backoff_ms),
            ("buffer.memory", &self.max_memory_bytes),
            ("metadata.max.age.ms", &self.metadata_expiry_ms),
        ];

        let mut properties = self.connection.properties(&self.command_property)?;
        for (key, value) in flags {
            properties.extend(value.clone().map(|value| (key.to_owned(), value)));
        }
        Ok(properties)
    }

    async fn line_format(&self, context: &mut Context) -> Result<LineFormat, Error> {
        let mut reading = properties(self.reader_config.as_deref(), &self.reader_property)?;
        let encoders = match self.line_reader.as_deref() {
            Some(avro::READER) => Some(Encoders::take(&self.topic, &mut reading).await?),
            _ => None,
        };
        LineFormat::new(reading, encoders, context)
    }

    async fn send(
        &self,
        producer: &Producer,
        input: Input,
        format: &LineFormat,
        sent: mpsc::Sender<DeliveryFuture>,
        context: &mut Context,
    ) -> Result<(), Error> {
        let mut blocks = input.read();
        loop {
            if context.output_is_terminal && std::io::stdin().is_terminal() {
                context.output.write_all(b">").and_then(|()| context.output.flush())?;
            }
            let Some(block) = blocks.recv().await.transpose()? else { return Ok(()) };
            for (number, line) in (block.records_before + 1..).zip(block.records) {
                if format.encoders.is_some() && line.trim_ascii().is_empty() {
                    continue;
                }

                let mut record = format.record(&self.topic, line).map_err(|part| {
                    Error::Usage(format!("No {part} found on line number {number}"))
                })?;
                if let Some(encoders) = &format.encoders {
                    let located = |reason| Error::Usage(format!("line {number}: {reason}"));
                    encoders.encode(&mut record).map_err(located)?;
                }

                if self.sync {
                    producer.send(record).await?;
                } else if let Ok(permit) = sent.reserve().await {
                    permit.send(producer.queue(record).await?);
                }
            }
        }
    }
}

/// The options of a producer with these properties.
pub(super) fn options(
    properties: &Properties,
    context: &mut Context,
) -> Result<ProducerOptions, Error> {
    let mut options = ProducerOptions::default();
    for (key, value) in properties {
        let value = value.trim();
        if key == "retries" {
            options.retries = parse_value(key, value).map_err(Error::Usage)?;
        } else if !producer_flags::set_if_known(&mut options, key, value).map_err(Error::Usage)? {
            other_property(key, context).map_err(Error::Usage)?;
        }
    }

    producer_flags::check_level(options.compression, options.compression_level)?;
    Ok(options)
}

/// The layout of a line: `NAME:VALUE,NAME:VALUE<tab>KEY<tab>VALUE`, of which the first two parts are optional.
#[derive(Debug)]
struct LineFormat {
    headers_delimiter: Option<String>,
    headers_separator: String,
    headers_key_separator: String,
    key_separator: Option<String>,
    null_marker: Option<String>,
    /// Whether a part without its separator is null, instead of an error.
    ignores_errors: bool,
    /// For Avro's reader, whose keys and values are JSON.
    encoders: Option<Encoders>,
}

impl LineFormat {
    fn new(
        mut properties: Properties,
        encoders: Option<Encoders>,
        context: &mut Context,
    ) -> Result<Self, Error> {
        let mut take = |key: &str, default: &str| match properties.remove(key) {
            Some(value) if value.is_empty() => Err(Error::Usage(format!("{key} is empty"))),
            value => Ok(value.unwrap_or_else(|| default.to_owned())),
        };
        let format = Self {
            headers_delimiter: is_true(&take("parse.headers", "")?)
                .then_some(take("headers.delimiter", "\t")?),
            // Kafka takes a regular expression, in which users escape a separator such as `|`.
            headers_separator: take("headers.separator", ",")?
                .replace("\\t", "\t")
                .replace('\\', ""),
            headers_key_separator: take("headers.key.separator", ":")?,
            key_separator: is_true(&take("parse.key", "")?).then_some(take("key.separator", "\t")?),
            ignores_errors: is_true(&take("ignore.error", "")?),
            null_marker: properties.remove("null.marker"),
            encoders,
        };
        properties.keys().for_each(|key| {
            context.warn(format_args!("the reader's property {key} has no effect"))
        });
        Ok(format)
    }

    /// The error names the missing separator.
    fn record(&self, topic: &str, mut line: Bytes) -> Result<ProducerRecord, &'static str> {
        let unless_null = |text: Bytes| {
            Some(text).filter(|it| self.null_marker.as_ref().is_none_or(|null| it != null))
        };
        let mut part = |separator: &Option<String>, name| match separator
            .as_ref()
            .map(|it| take_until(&mut line, it))
        {
            Some(None) if !self.ignores_errors => Err(name),
            text => Ok(text.flatten().and_then(unless_null)),
        };
        let mut headers = part(&self.headers_delimiter, "headers delimiter")?.unwrap_or_default();
        let mut record = ProducerRecord::to(topic);
        record.key = part(&self.key_separator, "key separator")?;
        record.value = unless_null(line);
        while !headers.is_empty() {
            let mut header = take_until(&mut headers, &self.headers_separator)
                .unwrap_or_else(|| mem::take(&mut headers));
            let (key, value) = match take_until(&mut header, &self.headers_key_separator) {
                Some(key) => (key, unless_null(header)),
                None if self.ignores_errors => (header, None),
                None => return Err("header key separator"),
            };
            record.headers.push((String::from_utf8_lossy(&key).into_owned(), value));
        }
        Ok(record)
    }
}

/// Removes the bytes up to the first separator, and that separator.
fn take_until(text: &mut Bytes, separator: &str) -> Option<Bytes> {
    let at = text.windows(separator.len().max(1)).position(|it| it == separator.as_bytes())?;
    Some(text.split_to(at + separator.len()).slice(..at))
}
