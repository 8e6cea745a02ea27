//! `ottla verify`: checks a cluster's guarantees with Jepsen-style workloads, or checks a history.

mod flags;

use std::{future, mem, path::PathBuf};

use clap::{Args, builder::PossibleValuesParser, builder::TypedValueParser as _};
use jepsen::{AnomalyKind, Validity};
use protocol::sync::Mutex;
use runner::{Checked, Event};
use serde_json::{Value, json};

use self::flags::RunFlags;
use crate::{
    Context, Error,
    connect::Connect,
    output::{Format, Output, ignore_broken_pipe},
    printable,
};

const AFTER_HELP: &str = "\
Examples:
  ottla verify --bootstrap kafka-1.example.com:9092 --time 60
  ottla verify --time 300 --fault-start ./isolate-a-broker.sh --fault-stop ./heal.sh
  ottla verify --workload assign --acks 1 --topic-config ottla.sync.enable=false
  ottla verify --history history.edn --dir report

Exit codes:
  0    valid
  4    invalid: the history shows an anomaly
  5    inconclusive: it shows none, but proves too little
  1    the cluster is unreachable, or a fault command or the client program failed
  2    the command line or the history is malformed
  130  interrupted by a signal";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct Verify {
    /// Check this history in Jepsen's EDN or in JSON lines, instead of a cluster.
    #[arg(long, value_name = "FILE", conflicts_with = "RunFlags")]
    history: Option<PathBuf>,
    /// Write the report, history and logs here [default: a new directory; none for --history].
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Anomalies that leave the history valid, separated by commas.
    #[arg(long, value_name = "ANOMALY", value_delimiter = ',', hide_possible_values = true)]
    #[arg(value_parser = PossibleValuesParser::new(AnomalyKind::ALL.iter().map(|it| it.name()))
        .try_map(|name| AnomalyKind::from_name(&name).ok_or("no such anomaly")))]
    allow: Vec<AnomalyKind>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    flags: RunFlags,
}

impl Verify {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let mut stop = mem::replace(&mut context.stop, Box::pin(future::pending()));
        if let Some(file) = self.history.clone() {
            let (tolerated, dir) = (self.allow.iter().copied().collect(), self.dir.clone());
            let checked = tokio::select! {
                biased;
                () = &mut stop => return Err(Error::Interrupted),
                checked = runner::check_file(file, tolerated, dir) => checked?,
            };
            self.print(&mut context, &checked, None)?;
            return verdict(&checked);
        }

        let cluster = tokio::select! {
            biased;
            () = &mut stop => return Err(Error::Interrupted),
            cluster = Box::pin(self.connect.within(self.connect.cluster(false))) => cluster?,
        };
        let mut options = self.flags.options(cluster.env());
        options.tolerated = self.allow.iter().copied().collect();
        options.directory.clone_from(&self.dir);
        options.command_config = self.connect.command_config().map(PathBuf::from);
        let context = Mutex::new(context);
        let observer = |event| {
            self.on_event(&mut context.lock(), event);
        };
        let outcome = Box::pin(runner::run(cluster, options, stop, &observer)).await?;
        let mut context = context.into_inner();
        self.print(&mut context, &outcome.checked, Some(outcome.acknowledged))?;
        match outcome.failure {
            // An anomaly stands, whatever ended the run.
            Some(failure) if outcome.checked.report.validity() == Validity::Invalid => {
                context.warn(printable(&failure.to_string()));
                verdict(&outcome.checked)
            }
            Some(failure) => Err(failure.into()),
            None => verdict(&outcome.checked),
        }
    }

    fn on_event(&self, context: &mut Context, event: Event) {
        match event {
            Event::Running { prefix, topics } => {
                context.note(format_args!("running on the topics and groups {prefix}-*"));
                self.tell_parent(context, &json!({ "event": "running", "topics": topics }));
            }
            Event::Progress { acknowledged, gap } => {
                let gap_ms = u64::try_from(gap.as_millis()).unwrap_or(u64::MAX);
                let line =
                    json!({ "event": "progress", "acknowledged": acknowledged, "gap_ms": gap_ms });
                self.tell_parent(context, &line);
            }
            Event::Note(text) => context.note(printable(&text)),
            Event::Warning(text) => context.warn(printable(&text)),
            _ => {}
        }
    }

    /// If the parent has exited, the run must still clean up, so a failed write is ignored.
    fn tell_parent(&self, context: &mut Context, line: &Value) {
        if self.flags.nemesis_stdio {
            let _ = writeln!(context.output, "{line}").and_then(|()| context.output.flush());
        }
    }

    fn print(
        &self,
        context: &mut Context,
        checked: &Checked,
        acknowledged: Option<usize>,
    ) -> Result<(), Error> {
        let page = checked.page.as_ref().map(|path| path.display().to_string());
        let mut text = format!("{}\n", checked.report.to_string().trim_end());
        if let Some(page) = &page {
            text.push_str(&format!("report: {}\n", printable(page)));
        }
        let mut json = checked.report.to_json();
        json["report"] = json!(page);
        json["acknowledged"] = json!(acknowledged);
        if self.flags.nemesis_stdio {
            let _ = write!(context.warnings, "{text}");
            json["event"] = json!("verdict");
            self.tell_parent(context, &json);
            return Ok(());
        }
        if page.is_none()
            && self.output.format == Format::Table
            && checked.report.validity() == Validity::Invalid
        {
            text.push_str("--dir DIR writes a report with the operations of each anomaly\n");
        }
        // A reader that stops early must not change the exit code.
        ignore_broken_pipe(self.output.print_text(&mut context.output, &json, |_| text))
    }
}

fn verdict(checked: &Checked) -> Result<(), Error> {
    match checked.report.validity() {
        Validity::Valid => Ok(()),
        Validity::Invalid => Err(Error::Invalid),
        Validity::Inconclusive => Err(Error::Inconclusive),
    }
}

impl From<runner::Error> for Error {
    fn from(error: runner::Error) -> Self {
        match error {
            runner::Error::Input(message) => Self::Usage(message),
            runner::Error::Client(error) => error.into(),
            runner::Error::Interrupted => Self::Interrupted,
            other => Self::Cluster(other.to_string()),
        }
    }
}
