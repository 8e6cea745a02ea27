//! The binary under the name of one of Kafka's scripts, with or without `.sh`. The two commands that
//! need a node's code are here, and the others in `tools`.

mod names;
mod storage_info;

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use base::{
    config::{Logins, client_jaas, is_image_file},
    runtime::build_info,
};
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, error::ErrorKind};
use client::env::{Entropy as _, SystemEntropy};
use metadata::MetadataVersion;

use self::storage_info::StorageInfo;
use super::{
    Cli, Command, Error, Process, configuration::Configuration, format::Format, start::Start,
};
use crate::DirectoryFormatted;

#[derive(Debug, Parser)]
#[command(multicall = true, infer_long_args = true, disable_help_subcommand = true)]
pub(super) enum Script {
    #[command(flatten)]
    Tool(Box<tools::KafkaCommand>),
    /// Format a node's directories.
    #[command(subcommand)]
    KafkaStorage(Storage),
    /// Start a node.
    KafkaServerStart(ServerStart),
}

#[derive(Debug, Subcommand)]
pub(super) enum Storage {
    /// Print a random id.
    RandomUuid,
    /// Format a node's directories for a cluster.
    Format(Box<Format>),
    /// Show which of a node's directories are formatted.
    Info(Configuration),
}

#[derive(Debug, Args)]
pub(super) struct ServerStart {
    /// The node's server.properties.
    file: PathBuf,
    /// Set a key. May be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    sets: Vec<String>,
}

impl Cli {
    /// Parses a command line whose program has the name of one of Kafka's scripts.
    #[doc(hidden)]
    pub fn of_kafka_script(
        mut words: impl Iterator<Item = OsString>,
    ) -> Option<Result<Self, clap::Error>> {
        let program = words.next()?;
        let refuse =
            |message: String| Some(Err(clap::Error::raw(ErrorKind::InvalidValue, message + "\n")));
        let name = match Path::new(&program).file_stem()?.to_str()? {
            names::RUN_CLASS => match names::script_of_class(&mut words, &mut std::io::stderr()) {
                Ok(script) => script,
                Err(message) => return refuse(message),
            },
            name => name,
        };
        if let Some(advice) = names::advice(name) {
            return refuse(format!("Ottla has no {name}; {advice}"));
        }
        if !name.starts_with("kafka-") {
            return None;
        }

        let scripts = Script::command().mut_subcommands(|it| it.version(build_info::VERSION));
        let script = scripts.find_subcommand(name)?;
        let words: Vec<_> = [name.into()]
            .into_iter()
            .chain(words.map(|word| with_two_dashes(script, word)))
            .collect();
        let parse = || {
            let script = Script::from_arg_matches(&scripts.try_get_matches_from(words)?)?;
            // This reads the variables that configure the log.
            let cli = Self::try_parse_from(["ottla", "random-uuid"])?;
            Ok(Self { command: Command::Kafka(script), ..cli })
        };
        Some(parse())
    }
}

/// Kafka's tools also take `-topic`. An unknown word gets the second dash too, so that the error names all of it.
fn with_two_dashes(script: &clap::Command, word: OsString) -> OsString {
    let name =
        word.to_str().and_then(|it| it.strip_prefix('-')?.split('=').next()).unwrap_or_default();
    let is_long = name.len() > 1
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && !script.has_subcommands();
    if is_long { [OsString::from("-"), word].into_iter().collect() } else { word }
}

impl Script {
    /// Any failure has Kafka's exit code 1. The tips of the client commands are left out, because they
    /// name the flags of `ottla`.
    pub(super) async fn run(self, mut process: Process) -> Result<(), Error> {
        let failed = |error: Error| Error::Ended(error.to_string());
        match self {
            Self::Tool(tool) => {
                let jaas = client_jaas(&process.environment);
                let mut context = process.into_tool_context();
                context.client_jaas = jaas;
                tool.run(context).await.map_err(|error| match error.into() {
                    Error::Interrupted => Error::Interrupted,
                    error => failed(error),
                })
            }
            Self::KafkaStorage(Storage::RandomUuid) => {
                Ok(writeln!(process.output, "{}", SystemEntropy.uuid())?)
            }
            Self::KafkaStorage(Storage::Format(flags)) => format(*flags, process)
                .map_err(|error| if error.tip().is_some() { error } else { failed(error) }),
            Self::KafkaStorage(Storage::Info(flags)) => info(flags, process).map_err(failed),
            Self::KafkaServerStart(ServerStart { file, sets }) => {
                let config = Some(file).filter(|it| !is_image_file(it, &process.environment));
                Box::pin(
                    Start {
                        configuration: Configuration { config, sets, strict: false },
                        attached: false,
                    }
                    .run(process),
                )
                .await
            }
        }
    }
}

fn format(mut flags: Format, mut process: Process) -> Result<(), Error> {
    // The node will start with the container's defaults, so the directories must be the same.
    flags.configuration.config.take_if(|it| is_image_file(it, &process.environment));
    let (config, dirs) = flags.format(&process)?;
    if dirs.iter().all(|it| matches!(it, DirectoryFormatted::AlreadyFormatted(_))) {
        writeln!(process.output, "All of the log directories are already formatted.")?;
    }
    for dir in dirs {
        if let DirectoryFormatted::Formatted(path) = dir {
            let kind = if path == config.metadata_log_dir { "metadata" } else { "data" };
            writeln!(
                process.output,
                "Formatting {kind} directory {} with metadata.version {}.",
                path.display(),
                MetadataVersion::CURRENT
            )?;
        }
    }
    Ok(())
}

fn info(mut flags: Configuration, mut process: Process) -> Result<(), Error> {
    flags.config.take_if(|file| is_image_file(file, &process.environment));
    let config = flags.load_with(&process, Logins::Optional)?.config;

    let dirs = config.log_dirs.iter().chain([&config.metadata_log_dir]);
    let info = StorageInfo::read(dirs.map(PathBuf::as_path));
    info.print(&mut *process.output)?;
    if info.has_problems() {
        return Err(Error::Ended("the directories have problems".to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Option<Result<Cli, String>> {
        Cli::of_kafka_script(line.split(' ').map(Into::into))
            .map(|it| it.map_err(|error| error.to_string()))
    }

    #[test]
    fn every_packaged_link_is_a_script() {
        Script::command().debug_assert();
        for name in include_str!("../../deploy/image/commands.txt").lines() {
            assert!(parse(&format!("/bin/{name}.sh --help")).unwrap().unwrap_err().contains(name));
        }
        assert!(parse("/bin/ottla start").is_none());
    }

    #[test]
    fn class_runs_as_its_script_or_names_the_equivalent() {
        for line in [
            "kafka-run-class kafka.tools.GetOffsetShell --broker-list a:1 -topic t --time -1",
            "kafka-run-class.sh -name x -loggc org.apache.kafka.tools.TopicCommand -b a:1 --list",
        ] {
            assert!(parse(line).unwrap().is_ok(), "{line}");
        }

        for (line, advice) in [
            ("kafka-run-class kafka.admin.LeaderElectionCommand", "`ottla topic elect`"),
            ("kafka-leader-election.sh --all-topic-partitions", "`ottla topic elect`"),
            ("kafka-run-class org.example.TopicCommand", "no JVM"),
            ("kafka-run-class", "usage"),
        ] {
            assert!(parse(line).unwrap().unwrap_err().contains(advice), "{line}");
        }
    }

    #[test]
    fn partition_abbreviates_partitions() {
        assert!(parse("kafka-topics -b a:1 --create --topic t --partition 3").unwrap().is_ok());
    }

    #[test]
    fn advice_names_only_commands_that_exist() {
        for text in include_str!("kafka/equivalents.txt").split("`ottla ").skip(1) {
            let words = text.split('`').next().unwrap().split(' ');
            let mut command = Cli::command();
            for word in words.filter(|word| *word != word.to_uppercase()) {
                match word.strip_prefix("--") {
                    Some(flag) => assert!(
                        command.get_arguments().any(|arg| arg.get_long() == Some(flag)),
                        "{word}"
                    ),
                    None => command = command.find_subcommand(word).expect(word).clone(),
                }
            }
        }
    }

    #[test]
    fn unsupported_or_misplaced_flag_is_refused_by_name() {
        for (line, flag) in [
            ("kafka-topics --list --zookeeper zoo:2181", "--zookeeper"),
            ("kafka-topics -b a:1 --describe -zookeeper x", "--zookeeper"),
            ("kafka-topics --list --bootstrap-controller a:1", "--bootstrap-controller"),
            ("kafka-acls --list -b a:1 --bootstrap-controller a:2", "--bootstrap-controller"),
            ("kafka-acls --list", "--bootstrap-server"),
            ("kafka-reassign-partitions -b a:1 --list --throttle 5", "--throttle"),
            (
                "kafka-topics -b a:1 --delete --topic .* --unavailable-partitions",
                "--unavailable-partitions",
            ),
            ("kafka-consumer-groups -b a:1 --delete --group g --topic t", "--topic"),
            ("kafka-acls -b a:1 --remove --topic t --principal User:a", "--principal"),
        ] {
            assert!(parse(line).unwrap().unwrap_err().contains(flag), "{line}");
        }
    }
}
