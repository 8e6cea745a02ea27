//! `ottla produce`: sends records.

mod input;
mod pace;
mod record_builder;
mod report;
mod sink;

use std::{future, mem, path::PathBuf, time::Duration};

use clap::Args;
use client::{Admin, Cluster, producer::DeliveryFuture};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, try_join},
};
use protocol::{PartitionIndex, TopicName};
use tokio::{
    select,
    sync::mpsc::{self, Receiver, Sender},
    time::{Instant, sleep},
};

use self::{
    input::{Block, Framing, Input},
    pace::{Pace, Rate},
    record_builder::{RecordBuilder, RecordOptions, parse_separator},
    report::Report,
    sink::{Sink, TransactionFlags},
};
use crate::{
    Context, Error, advice::explain_unknown_topic, connect::Connect, consume::no_such_partition,
    output::Output, producer_flags::ProducerFlags, progress::Progress,
};

/// Sending pauses while this many records await their acknowledgement.
const UNACKNOWLEDGED_MAX: usize = 10_000;

/// How long the outstanding acknowledgements and the end of a transaction may take after a signal.
const STOP_WAIT_MAX: Duration = Duration::from_secs(5);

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
  echo truck-7: | ottla produce positions -K : -Z    delete a key of a compacted topic";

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

    async fn send(&self, context: &mut Context, stop: BoxFuture<'static, ()>) -> Result<(), Error> {
        let options = self.sending.options(self.connect.timeout.explicit())?;
        self.transactions.check(&options)?;
        let (topic, files) = self.topic_and_files();
        let input = Input::new(&files, self.framing(), options.request_bytes_max);
        let size = input.size_in_bytes()?;
        let builder = self.recipe.builder(topic.clone());
        let mut report = Report::new(context, &self.output, self.verbose);
        // No progress bar for input of unknown size, which may be typed at the terminal.
        let progress = size.filter(|_| report.allows_progress_bar());
        let progress = progress.map(|size| Progress::of_bytes(Some(size), "sending"));

        let (sent, unacknowledged) = mpsc::channel(UNACKNOWLEDGED_MAX);
        let mut sink = None;
        let sending = async {
            let start = async {
                let cluster = self.connect.cluster(true).await?;
                self.check_topic(&cluster, &topic).await?;
                self.transactions.open(cluster, options).await
            };
            let sink = sink.insert(self.connect.within(start).await?);
            let pace = Pace::new(self.rate, Instant::now());
            send_all(sink, input.read(), &builder, pace, sent, progress).await
        };
        // Records that were read before an error are still sent and awaited.
        let sending = async { Ok(unless_stopped(stop, sending).await) };
        let awaiting = await_deliveries(unacknowledged, &mut report);
        let delivered = Box::pin(try_join(sending, awaiting)).await.map(|(sent, ())| sent);
        let Some(Sink::Transactional(transactions)) = sink else {
            let sent = delivered?;
            if matches!(sent, Ok(()) | Err(Error::Interrupted)) || !report.is_empty() {
                report.finish(&topic)?;
            }
            return sent;
        };
        match transactions.finish(delivered.flatten()).await {
            Ok(()) => report.finish(&topic),
            Err((error, note)) => {
                // The summary would count aborted records.
                drop(report);
                context.note(note);
                Err(error)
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

    /// Reports a missing topic or partition up front. The producer would keep waiting for it to
    /// appear.
    async fn check_topic(&self, cluster: &Cluster, name: &TopicName) -> Result<(), Error> {
        let topic = match cluster.wait_for_topic(name).await {
            Ok(topic) => topic,
            Err(error) => {
                let admin = Admin::new(cluster.clone());
                return Err(explain_unknown_topic(&admin, name, error).await);
            }
        };
        let partition = self.recipe.partition.map(PartitionIndex);
        match partition.filter(|partition| !topic.partitions.contains_key(partition)) {
            Some(missing) => Err(no_such_partition(&topic, missing)),
            None => Ok(()),
        }
    }
}

/// Runs a future until the stop signal.
async fn unless_stopped(
    mut stop: BoxFuture<'static, ()>,
    work: impl Future<Output = Result<(), Error>>,
) -> Result<(), Error> {
    select! {
        biased;
        () = &mut stop => Err(Error::Interrupted),
        result = work => result,
    }
}

async fn send_all(
    sink: &mut Sink,
    mut input: Receiver<Result<Block, Error>>,
    builder: &RecordBuilder,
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
        let Block { records, bytes } = block?;
        for record in records {
            pace.next().await;
            // Reserve the slot first, so that every queued record is awaited. The channel is closed
            // only if an earlier delivery failed, and the caller reports that error.
            let Ok(permit) = sent.reserve().await else { return Ok(()) };
            permit.send(sink.queue(builder.record(record)).await?);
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
