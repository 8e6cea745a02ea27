//! `ottla import`: creates a new cluster from the log directories of a stopped Kafka cluster. The
//! `import` crate does the work; this module supplies the nodes and prints the outcome.

mod nodes;
mod report;
mod security;

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use base::runtime::{Env, blocking};
use clap::{Args, ValueEnum};
use import::{Plan, Progress, Request, SourceSecurity, TopicConfigs, TopicList};
use tokio::time::sleep;

use self::{nodes::Nodes, report::Report};
use super::{Error, Process};

const EXAMPLES: &str = "\
Examples:
  kafka-configs.sh --bootstrap-server kafka:9092 --describe --entity-type topics --all > configs.txt
  kafka-topics.sh --bootstrap-server kafka:9092 --describe > topics.txt
  ottla import /var/lib/kafka --topic-configs configs.txt --topics topics.txt --dry-run
  ottla import /mnt/kafka-1 /mnt/kafka-2 /mnt/kafka-3 --topic-configs configs.txt \\
    --topics topics.txt -c node-1.properties -c node-2.properties -c node-3.properties --node 1";

/// The interval between progress lines on standard error.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Import {
    /// The log directories of all of Kafka's brokers. They are only read.
    #[arg(required = true, value_name = "LOG-DIR")]
    sources: Vec<PathBuf>,
    /// The output of `kafka-configs.sh --describe --entity-type topics --all`.
    #[arg(long, value_name = "FILE")]
    topic_configs: PathBuf,
    /// The output of `kafka-topics.sh --describe`, to detect missing partitions and brokers.
    #[arg(long, value_name = "FILE")]
    topics: Option<PathBuf>,
    #[command(flatten)]
    nodes: Nodes,
    /// Leave out a topic. May be repeated.
    #[arg(long, value_name = "TOPIC")]
    exclude_topic: Vec<String>,
    /// Do not read a partition's directory, such as a corrupt or diverged replica. May be repeated.
    #[arg(long, value_name = "DIR")]
    ignore_replica: Vec<PathBuf>,
    /// Import even if Kafka had ACLs or SCRAM users, and the new nodes are not secured.
    #[arg(long)]
    allow_open_cluster: bool,
    /// Run all checks and print the plan, but write nothing.
    #[arg(long)]
    dry_run: bool,
    /// Output format.
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    output: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Human-readable text.
    Table,
    /// JSON, for scripts.
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Check,
    Copy,
}

impl Import {
    pub(super) async fn run(self, mut process: Process) -> Result<(), Error> {
        let env = Env::production(process.quorum_runtime.clone());
        // A mounted source must not become the default target. Any variable of the user's overrides this one.
        if self.nodes.config.is_empty()
            && self
                .sources
                .iter()
                .any(|it| base::config::is_image_log_dir(it, &process.environment))
        {
            process.environment.insert(0, ("KAFKA_LOG_DIR".to_owned(), "data".to_owned()));
        }
        let (cluster, configs) = self.nodes.load(&process)?;
        let sources = self.sources.clone();
        let read = move |progress: &Progress| SourceSecurity::read(&sources, progress);
        let source = with_progress(&mut process, Phase::Check, read).await.map_err(failure)?;
        let problems = security::problems(source, &configs);
        if !problems.is_empty() && !self.allow_open_cluster {
            return Err(report::refusal(&problems, self.output, &mut process));
        }
        let topic_list = self.topics.as_ref().map(|path| parse("--topics", path, TopicList::parse));
        let request = Request {
            topic_configs: parse("--topic-configs", &self.topic_configs, TopicConfigs::parse)?,
            topic_list: topic_list.transpose()?,
            sources: self.sources,
            excluded_topics: self.exclude_topic.into_iter().collect(),
            ignored_replicas: self.ignore_replica,
            cluster,
            now: env.clock.now(),
        };
        let prepare = move |progress: &Progress| Plan::prepare(&request, progress);
        let mut plan = match with_progress(&mut process, Phase::Check, prepare).await {
            Ok(plan) => plan,
            Err(import::Error::Refused(problems)) => {
                return Err(report::refusal(&problems, self.output, &mut process));
            }
            Err(error) => return Err(failure(error).with_tip("nothing was written")),
        };
        // First, because the text shows only so many notes.
        plan.notes.insert(0, security::note(source, &configs));
        let report = Report::new(&plan, self.dry_run);
        if self.output == Format::Table {
            write!(process.output, "{report}")?;
        }
        if !self.dry_run {
            let write = move |progress: &Progress| {
                let format =
                    |node: &_| nodes::format_controller(&plan.layout, node, &configs, &env);
                plan.write(progress, &format)
            };
            let tip = "an unfinished node does not start; the import can be run again";
            let written = with_progress(&mut process, Phase::Copy, write).await;
            written.map_err(|error| failure(error).with_tip(tip))?;
        }
        match self.output {
            Format::Table => writeln!(process.output, "\n{}", report.conclusion())?,
            Format::Json => report::print_json(&report, &mut process)?,
        }
        Ok(())
    }
}

fn parse<T>(
    flag: &str,
    path: &Path,
    parse: fn(&[u8]) -> Result<T, import::ParseError>,
) -> Result<T, Error> {
    let invalid = |reason: String| Error::Usage(format!("{flag} {}: {reason}", path.display()));
    #[allow(clippy::disallowed_methods)] // The file may be a pipe, which `Disk` cannot read.
    let bytes = std::fs::read(path).map_err(|error| invalid(error.to_string()))?;
    parse(&bytes).map_err(|error| invalid(error.to_string()))
}

fn failure(error: import::Error) -> Error {
    match error {
        import::Error::Interrupted => Error::Interrupted,
        other => Error::Ended(report::printable(&other.to_string())),
    }
}

/// Runs one phase on the blocking pool, reports its progress, and cancels it at a signal.
async fn with_progress<T: Send + 'static>(
    process: &mut Process,
    phase: Phase,
    work: impl FnOnce(&Progress) -> Result<T, import::Error> + Send + 'static,
) -> Result<T, import::Error> {
    let progress = Arc::new(Progress::default());
    let mut task = blocking::spawn({
        let progress = Arc::clone(&progress);
        move || work(&progress)
    });
    loop {
        tokio::select! {
            biased;
            () = &mut process.stop => {
                progress.cancel();
                let result = task.await.expect("the import does not panic");
                // A copy that was past its last check has succeeded, but none may begin now.
                return if phase == Phase::Copy { result } else { Err(import::Error::Interrupted) };
            }
            result = &mut task => return result.expect("the import does not panic"),
            () = sleep(PROGRESS_INTERVAL) => {
                let (done, total) = progress.bytes();
                let (done, total) = (report::size(done), report::size(total));
                let activity = if phase == Phase::Check { "checked" } else { "copied" };
                // A closed standard error must not stop the import.
                let _: io::Result<()> = writeln!(process.warnings, "{activity} {done} of {total}");
            }
        }
    }
}
