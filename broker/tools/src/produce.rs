//! `ottla produce`: sends records.

mod destination;
mod encoding;
pub(crate) mod input;
mod pace;
mod record_builder;
mod replay;
mod report;
mod sink;

use std::sync::Arc;
use std::{future, mem, path::PathBuf, time::Duration};

use clap::Args;
use client::{ProducerRecord, producer::DeliveryFuture};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, try_join},
};
use protocol::{PartitionIndex, TopicName};
use serdes::Part;
use tokio::{
    select,
    sync::mpsc::{self, Receiver, Sender},
    time::{Instant, sleep},
};

use self::{
    encoding::EncodingFlags,
    input::{Block, Framing, Input},
    pace::{Pace, Rate},
    record_builder::{RecordOptions, parse_separator},
    replay::{Replay, ReplayFlags},
    report::Report,
    sink::{Sink, TransactionFlags},
};
use crate::{
    Context, Error, connect::Connect, consume::no_such_partition, output::Output, printable,
    producer_flags::ProducerFlags, progress::Progress,
};

/// Sending pauses while this many records await their acknowledgement.
const UNACKNOWLEDGED_MAX: usize = 10_000;

/// How long the outstanding acknowledgements and the end of a transaction may take after a signal.
pub(crate) const STOP_WAIT_MAX: Duration = Duration::from_secs(5);

/// Sends one record for each line of standard input or of files.
#[derive(Debug, Args)]
#[command(override_usage = "ottla produce [OPTIONS] <TOPIC> [FILE]...", after_help = EXAMPLES)]
#[command(mut_arg("format", |format| {
    format.help("Output format: only errors, or JSON with each record's partition and offset")
}))]
pub struct Produce {
    /// The topic.
    #[arg(value_name = "TOPIC", required_unless_present = "named")]
    topic: Option<String>,
    /// Files to send, one record per line [default: standard input].
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The topic, as a flag. All arguments are then files.
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    named: Option<String>,
    /// Send each file as one record.
    #[arg(long, conflicts_with = "delimiter")]
    whole_file: bool,
    /// Record delimiter, instead of a newline: text, \t, \0, \xNN.
    #[arg(long, short = 'D', value_parser = parse_separator)]
    delimiter: Option<bytes::Bytes>,
    /// Maximum records per second (500 or 500/s), minute (30/m) or hour (6/h).
    #[arg(long, value_name = "N/s")]
    rate: Option<Rate>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
    /// At the end, print the number of records sent to each partition.
    #[arg(long, short)]
    verbose: bool,
    #[command(flatten)]
    recipe: RecordOptions,
    #[command(flatten)]
    encoding: EncodingFlags,
    #[command(flatten)]
    replay: ReplayFlags,
    #[command(flatten)]
    sending: ProducerFlags,
    #[command(flatten)]
    transactions: TransactionFlags,
}

const EXAMPLES: &str = r"Examples:
  echo hello | ottla produce greetings
  ottla produce positions trucks.csv -K ,            the key is the text before the comma
  ottla produce positions trucks.csv -z lz4 --rate 100/s
  ottla produce photos --whole-file -H type=jpeg a.jpg b.jpg
  ottla produce orders day.csv --transactional-id import    all of the file or none
  echo truck-7: | ottla produce positions -K : -Z    delete a key of a compacted topic
  ottla produce orders day.jsonl --value-schema --schema-registry http://localhost:8081
  echo 7:shipped | ottla produce states -K : --key-format int64
  ottla consume failed --from-beginning --exit -o json | ottla produce orders --replay";

impl Produce {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let stop = mem::replace(&mut context.stop, Box::pin(future::pending())).shared();
        select! {
            biased;
            result = Box::pin(self.send(&mut context, stop.clone().boxed())) => return result,
            () = stop.then(|()| sleep(STOP_WAIT_MAX)) => {}
        }
        context.note(format_args!(
            "the cluster has not responded within {} s of the signal: the last records may or may \
             not be written",
            STOP_WAIT_MAX.as_secs()
        ));
        Err(Error::Interrupted)
    }

    async fn send(
        &self,
        context: &mut Context,
        mut stop: BoxFuture<'static, ()>,
    ) -> Result<(), Error> {
        let options = self.sending.options(self.connect.timeout.explicit())?;
        self.transactions.check(&options)?;
        let (name, files) = self.topic_and_files();
        let framing = self.framing();
        let expansion = if self.replay.replay { replay::LINE_BYTES_PER_BYTE_MAX } else { 1 };
        let record_bytes_max = options.request_bytes_max.saturating_mul(expansion);
        let input = Input::new(&files, framing.clone(), record_bytes_max);
        let size = input.size_in_bytes().map_err(|error| self.explain_missing_file(error))?;
        let builder = self.recipe.builder(name.clone());
        if self.encoding.encodes_keys() && !builder.has_keys() && !self.replay.replay {
            let error = Error::Usage("the records have no keys to encode".to_owned());
            return Err(
                error.with_tip("-K SEPARATOR takes them from the lines, and -k KEY sets one")
            );
        }
        // The schemas come first, so that a wrong subject creates no topic and fences no producer.
        let encoders = self.encoding.encoders(&self.connect, &name, self.replay.replay);
        let encoders = unless_stopped(&mut stop, encoders).await?;
        let registry = match self.replay.replay {
            true => unless_stopped(&mut stop, self.encoding.registry.find(&self.connect))
                .await?
                .map(Arc::new),
            false => None,
        };
        let start = async {
            let cluster = self.connect.cluster(true).await?;
            let topic = destination::find_or_create(&cluster, &name, context).await?;
            let partition = self.recipe.partition.map(PartitionIndex);
            if let Some(missing) = partition.filter(|it| !topic.partitions.contains_key(it)) {
                return Err(no_such_partition(&topic, missing));
            }
            if !self.replay.replay {
                let warnings = self.encoding.plain_text_warnings(
                    &self.connect,
                    &cluster,
                    &name,
                    builder.has_keys(),
                );
                warnings.await.into_iter().for_each(|warning| context.warn(warning));
            }
            Ok((topic, self.transactions.open(cluster, options).await?))
        };
        let start = Box::pin(self.connect.within(start));
        let (topic, mut sink) = unless_stopped(&mut stop, start).await?;
        let explain = |error| destination::explain_refusal(&topic, error);
        let replay = Replay {
            keep: &self.replay.keep,
            registry,
            encoders: &encoders,
            partitions: topic.partitions.len(),
        };
        let skips_blank_lines =
            (self.replay.replay || encoders.of(Part::Value).is_some()) && !self.whole_file;
        let build = async |line: bytes::Bytes, source: &str, number| {
            let (is_blank, place) =
                (line.trim_ascii().is_empty(), || framing.place(source, number));
            let mut record = builder.record(line);
            // With -Z, an empty line is a null.
            if skips_blank_lines && is_blank && record.value.is_some() {
                Ok(None)
            } else if self.replay.replay {
                Box::pin(replay.record(record))
                    .await
                    .map(Some)
                    .map_err(|reason| Error::Usage(printable(&format!("{}: {reason}", place()))))
            } else {
                encoders.encode(&mut record, place).map(|()| Some(record))
            }
        };
        let mut report = Report::new(context, &self.output, self.verbose);
        // No progress bar for input of unknown size, which may be typed at the terminal.
        let progress = size.filter(|_| report.allows_progress_bar());
        let progress = progress.map(|size| Progress::of_bytes(Some(size), "sending"));

        let (sent, unacknowledged) = mpsc::channel(UNACKNOWLEDGED_MAX);
        let pace = Pace::new(self.rate, Instant::now());
        let sending = send_all(&mut sink, input.read(), build, pace, sent, progress);
        // Records that were read before an error are still sent and awaited.
        let sending = async { Ok(unless_stopped(&mut stop, sending).await) };
        let awaiting = await_deliveries(unacknowledged, &mut report);
        let delivered = Box::pin(try_join(sending, awaiting)).await.map(|(sent, ())| sent);
        let Sink::Transactional(transactions) = sink else {
            let sent = delivered.map_err(explain)?;
            if matches!(sent, Ok(()) | Err(Error::Interrupted)) || !report.is_empty() {
                report.finish(&name)?;
            }
            return sent.map_err(explain);
        };
        match transactions.finish(delivered.flatten()).await {
            Ok(()) => report.finish(&name),
            Err((error, note)) => {
                // The summary would count aborted records.
                drop(report);
                context.note(note);
                Err(explain(error))
            }
        }
    }

    fn topic_and_files(&self) -> (TopicName, Vec<PathBuf>) {
        let mut files = self.files.clone();
        let topic = match (&self.named, &self.topic) {
            (Some(named), first) => {
                files.splice(0..0, first.iter().map(PathBuf::from));
                named
            }
            (None, topic) => topic.as_ref().expect("clap requires one of the two"),
        };
        (topic.as_str().into(), files)
    }

    fn framing(&self) -> Framing {
        match &self.delimiter {
            Some(delimiter) => Framing::Delimited(delimiter.as_ref().into()),
            None if self.whole_file => Framing::Whole,
            None => Framing::Line,
        }
    }

    /// In `--value-schema SUBJECT`, the subject is taken for a file.
    fn explain_missing_file(&self, error: Error) -> Error {
        match self.encoding.has_default_subject() {
            true => error
                .with_tip("if that is a subject, write it with =, as in --value-schema=SUBJECT"),
            false => error,
        }
    }
}

/// Runs a future until the stop signal.
pub(crate) async fn unless_stopped<T>(
    stop: impl Future<Output = ()>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    select! {
        biased;
        () = stop => Err(Error::Interrupted),
        result = work => result,
    }
}

/// `build` gets each record's bytes, with their source and their number in it.
async fn send_all(
    sink: &mut Sink,
    mut input: Receiver<Result<Block, Error>>,
    build: impl AsyncFn(bytes::Bytes, &str, usize) -> Result<Option<ProducerRecord>, Error>,
    mut pace: Pace,
    sent: Sender<DeliveryFuture>,
    progress: Option<Progress>,
) -> Result<(), Error> {
    loop {
        let idle_since = Instant::now();
        let Some(block) = input.recv().await else {
            sink.end_of_input().await;
            return Ok(());
        };
        pace.was_idle(idle_since, Instant::now());
        let Block { records, bytes, source, records_before } = block?;
        for (number, line) in (records_before + 1..).zip(records) {
            let Some(record) = build(line, &source, number).await? else { continue };
            pace.next().await;
            // Reserve the slot first, so that every queued record is awaited. The channel is closed
            // only if an earlier delivery failed, and the caller reports that error.
            let Ok(permit) = sent.reserve().await else { return Ok(()) };
            permit.send(sink.queue(record).await?);
        }
        if let Some(progress) = &progress {
            progress.advance(bytes);
        }
    }
}

/// Waits for the acknowledgements in record order.
async fn await_deliveries(
    mut unacknowledged: Receiver<DeliveryFuture>,
    report: &mut Report<'_>,
) -> Result<(), Error> {
    while let Some(sent) = report.wait(unacknowledged.recv()).await? {
        let delivery = report.wait(sent.delivery()).await??;
        report.delivered(&delivery)?;
    }
    Ok(())
}
