//! The flags that shape a run of `ottla verify`.

use std::time::Duration;

use clap::{
    Args, ValueEnum,
    builder::{PossibleValuesParser, TypedValueParser as _},
    value_parser,
};
use client::Env;
use runner::{FaultCommands, Nemesis, Options, Workload};

use crate::setting::{Setting, setting};

const SECONDS_MAX: f64 = 7.0 * 24.0 * 3600.0;

const FAULT_INTERVAL: Duration = Duration::from_secs(10);

/// Leaves room for the run's id and a workload's name within the 249 characters of a topic name.
const PREFIX_BYTES_MAX: usize = 200;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Acks {
    #[value(alias = "-1")]
    All,
    #[value(name = "1")]
    Leader,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum GroupProtocol {
    Classic,
    Consumer,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Workloads")]
pub(super) struct RunFlags {
    /// How long the workloads run.
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = seconds)]
    time: Duration,
    /// The workloads, separated by commas [default: all that the cluster supports, except share].
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(Workload::ALL.map(Workload::name)).try_map(workload))]
    workload: Vec<Workload>,
    /// The limit on each workload's operations per second.
    #[arg(long, value_name = "N", default_value = "100", value_parser = value_parser!(u32).range(1..))]
    rate: u32,
    /// The limit on each workload's operations.
    #[arg(long, value_name = "N", default_value = "200000")]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    operations: u64,
    /// The number of clients per workload.
    #[arg(long, value_name = "N", default_value = "5", value_parser = value_parser!(u32).range(1..=256))]
    concurrency: u32,
    /// The seed of the operations [default: random].
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The acknowledgements that a send outside a transaction waits for.
    #[arg(long, value_name = "ACKS", default_value = "all", allow_negative_numbers = true)]
    acks: Acks,
    /// The protocol of the consumer groups.
    #[arg(long, value_name = "PROTOCOL", default_value = "classic")]
    group_protocol: GroupProtocol,
    /// The replication factor [default: 3, or the number of brokers if that is lower].
    #[arg(long, value_name = "N", value_parser = value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// A configuration of the topics that hold records. Repeatable.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    topic_config: Vec<Setting>,
    /// The start of the names of the run's topics, groups and transactional ids.
    #[arg(long, value_name = "NAME", default_value = "ottla-verify", value_parser = prefix)]
    prefix: String,
    /// Send the operations through the client program that this shell command starts.
    #[arg(long, value_name = "COMMAND")]
    client: Option<String>,
    /// A shell command that starts a fault.
    #[arg(long, value_name = "COMMAND", help_heading = "Faults")]
    fault_start: Option<String>,
    /// A shell command that stops the fault. It follows every start, also after Ctrl-C.
    #[arg(long, value_name = "COMMAND", requires = "fault_start", help_heading = "Faults")]
    fault_stop: Option<String>,
    /// The time before each fault, and its duration [default: 10, or a quarter of --time if less].
    #[arg(long, value_name = "SECONDS", requires = "fault_start", value_parser = seconds)]
    #[arg(help_heading = "Faults")]
    fault_interval: Option<Duration>,
    /// How long the cluster has for the groups' final commits, and then for the final reads.
    #[arg(long, value_name = "SECONDS", default_value = "120", value_parser = seconds)]
    #[arg(help_heading = "Faults")]
    recovery_time: Duration,
    /// Read the parent process's faults from standard input, and run until it closes.
    #[arg(long, conflicts_with = "fault_start", help_heading = "Faults")]
    pub(super) nemesis_stdio: bool,
}

impl RunFlags {
    pub(super) fn options(&self, env: &Env) -> Options {
        let mut options = Options::default();
        options.time = self.time;
        options.recovery_time = self.recovery_time;
        options.workloads = self.workload.iter().copied().collect();
        options.rate = self.rate;
        options.operations_max = self.operations;
        options.concurrency = self.concurrency;
        options.seed = self.seed.unwrap_or_else(|| env.entropy.number() >> 32);
        options.acks = match self.acks {
            Acks::All => runner::Acks::All,
            Acks::Leader => runner::Acks::Leader,
        };
        options.group_protocol = match self.group_protocol {
            GroupProtocol::Classic => runner::GroupProtocol::Classic,
            GroupProtocol::Consumer => runner::GroupProtocol::Consumer,
        };
        options.replication_factor = self.replication_factor;
        options.topic_configs = self.topic_config.iter().cloned().map(Setting::into_pair).collect();
        options.prefix.clone_from(&self.prefix);
        options.client_program.clone_from(&self.client);
        if let Some(start) = self.fault_start.clone() {
            let interval = self.fault_interval.unwrap_or_else(|| FAULT_INTERVAL.min(self.time / 4));
            let commands = FaultCommands::new(start, self.fault_stop.clone(), interval);
            options.nemesis = Nemesis::Commands(commands);
        } else if self.nemesis_stdio {
            options.nemesis = Nemesis::Parent;
        }
        options
    }
}

fn workload(name: String) -> Result<Workload, &'static str> {
    Workload::ALL.into_iter().find(|workload| workload.name() == name).ok_or("no such workload")
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds =
        text.parse::<f64>().ok().filter(|seconds| (0.001..=SECONDS_MAX).contains(seconds));
    let expected = || format!("expected a number of seconds from 0.001 to {SECONDS_MAX}");
    seconds.map(Duration::from_secs_f64).ok_or_else(expected)
}

fn prefix(text: &str) -> Result<String, String> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if (1..=PREFIX_BYTES_MAX).contains(&text.len()) && text.chars().all(is_legal) {
        return Ok(text.to_owned());
    }
    Err(format!("expected 1 to {PREFIX_BYTES_MAX} letters, digits, '.', '_' or '-'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_positive_and_bounded() {
        assert_eq!(seconds("1.5"), Ok(Duration::from_millis(1500)));
        assert!(["0", "-1", "NaN", "inf", "1e30", "1m", ""].iter().all(|it| seconds(it).is_err()));
    }

    #[test]
    fn prefix_is_a_legal_start_of_a_topic_name() {
        assert!(prefix("team.a_1-x").is_ok());
        assert!(["", "a/b", "a b", &"a".repeat(201)].iter().all(|it| prefix(it).is_err()));
    }
}
