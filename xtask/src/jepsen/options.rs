//! The command line of `cargo xtask jepsen`.

use super::fault::Kind;
use crate::cluster::NODES;
use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum, value_parser};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;
use testkit::machine::FileSystem;

const SOAK_NODES: u16 = 5;

const DEFAULT_TIME: Duration = Duration::from_secs(60);

/// The limit of `--time`, and the time of a run that `--passes` ends.
const TIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// Check a real three-node cluster under faults.
///
/// Starts three nodes, runs `ottla verify` on them while it injects faults, and exits with the
/// verdict: 0 valid, 4 invalid, 5 inconclusive, 1 if the run or a node failed.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, args_override_self = true)]
pub(crate) struct Options {
    /// Start no fault after this time. [default: 60]
    #[arg(long, value_name = "SECONDS", value_parser = parse_time)]
    time: Option<Duration>,
    /// Or after every selected fault was injected N times.
    #[arg(long, value_name = "N")]
    passes: Option<NonZeroUsize>,
    /// kill, kill-leader, kill-last-isr, pause, partition, one-way, packet-loss, delay, clock,
    /// disk-slow, disk-stall, disk-full, file-damage, power-loss, rolling-restart, reassign, voters;
    /// `all` of these; `none`; and power-loss-all, which loses records with --unsynced; and
    /// store-outage, which --tiered adds to the default; and with --machines cut-two,
    /// cut-again, and cut-all-again and cut-all-late, which need synced topics.
    #[arg(long, value_name = "FAULT,..", default_value = "all", value_parser = Kind::parse_list)]
    #[arg(default_value_if("is_tiered", "true", "all,store-outage"))]
    nemesis: Kinds,
    /// The seed of the faults and the operations. [default: random]
    #[arg(long, value_name = "N")]
    pub(super) seed: Option<u64>,
    /// assign, subscribe, transactions, offsets, configs, share. [default: all but share]
    #[arg(long, value_name = "NAME,..")]
    workload: Vec<String>,
    /// The client of all workloads but share. [default: franz-go, if Go is installed]
    #[arg(long)]
    pub(super) client: Option<Client>,
    /// With 1, kill-leader loses records.
    #[arg(long, value_name = "all|1")]
    acks: Option<String>,
    /// Enable unclean elections, with min.insync.replicas=1. kill-last-isr then loses records.
    #[arg(long)]
    unclean: bool,
    /// Set flush.messages=1 on all topics: acks=1 then waits for a sync too, and so does Kafka.
    #[arg(long)]
    flush: bool,
    /// Set ottla.log.sync.enable=false.
    #[arg(long = "unsynced", conflicts_with = "flush")]
    pub(super) is_unsynced: bool,
    /// Tier the topics to MinIO, and keep only their active segments on the nodes.
    #[arg(long = "tiered", conflicts_with = "is_kafka")]
    pub(super) is_tiered: bool,
    /// Run each node on a virtual machine with this file system. A power loss is then a real cut.
    #[arg(long, value_name = "ext4|xfs")]
    #[arg(conflicts_with_all = ["is_kafka", "is_loopback", "is_tiered", "is_release"])]
    pub(super) machines: Option<FileSystem>,
    /// Cut the power of all machines after `ottla format`, and again in their first start.
    #[arg(long = "cut-first-start", requires = "machines")]
    pub(super) cuts_first_start: bool,
    /// Make the machines' disks ignore flushes. power-loss-all then loses synced records.
    #[arg(long = "ignore-flushes", requires = "machines")]
    pub(super) ignores_flushes: bool,
    /// The run of `cargo xtask soak`.
    #[arg(long = "soak", hide = true, requires = "is_tiered")]
    pub(super) is_soak: bool,
    /// A setting of every node. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    set: Vec<String>,
    /// Test Apache Kafka instead of Ottla.
    #[arg(long = "kafka")]
    pub(super) is_kafka: bool,
    /// Test a release build instead of a debug build.
    #[arg(long = "release")]
    pub(super) is_release: bool,
    /// Use this binary instead of building one.
    #[arg(long, value_name = "FILE")]
    pub(super) ottla: Option<PathBuf>,
    /// Use no network namespaces, as without root.
    #[arg(long = "loopback")]
    pub(super) is_loopback: bool,
    /// The first node's port. [default: free ones]
    #[arg(long = "base-port", value_parser = value_parser!(u16).range(1..=60_000))]
    pub(super) port: Option<u16>,
    /// An empty directory for the results. [default: target/jepsen/SEED]
    #[arg(long = "dir", value_name = "DIR")]
    pub(super) directory: Option<PathBuf>,
    /// Further arguments of `ottla verify`.
    #[arg(last = true)]
    args: Vec<String>,
}

/// The alias keeps clap from taking each element for a value of its own.
type Kinds = Vec<Kind>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Client {
    FranzGo,
    Ottla,
}

fn parse_time(seconds: &str) -> Result<Duration> {
    let time = Duration::try_from_secs_f64(seconds.parse()?)?;
    ensure!(time <= TIME_MAX, "the limit is {} seconds", TIME_MAX.as_secs());
    Ok(time)
}

fn parse_setting(setting: &str) -> Result<String> {
    ensure!(setting.contains('='), "it is not KEY=VALUE");
    Ok(setting.to_owned())
}

impl Options {
    pub(super) fn from_words(words: &[String]) -> Result<Self> {
        let options = Self::try_parse_from(words)?;
        ensure!(
            options.passes.is_none() || !options.nemesis.is_empty(),
            "--passes needs a fault; use --time with `--nemesis none`"
        );

        let needs_syncs = |kind: &&Kind| matches!(kind, Kind::CutAllAgain | Kind::CutAllLate);
        if let Some(kind) = options.nemesis.iter().find(needs_syncs) {
            ensure!(!options.is_unsynced, "--nemesis {kind} needs synced topics");
        }
        Ok(options)
    }

    /// The time after which no fault starts.
    pub(super) fn time(&self) -> Duration {
        let default = if self.passes.is_some() { TIME_MAX } else { DEFAULT_TIME };
        self.time.unwrap_or(default)
    }

    pub(super) fn nodes(&self) -> u16 {
        if self.is_soak { SOAK_NODES } else { NODES }
    }

    pub(super) fn passes(&self) -> Option<usize> {
        self.passes.map(NonZeroUsize::get)
    }

    pub(super) fn kinds(&self) -> &[Kind] {
        &self.nemesis
    }

    /// The settings of every node, as `key=value`.
    pub(super) fn settings(&self) -> impl Iterator<Item = &str> {
        let flush = self.flush.then_some("log.flush.interval.messages=1");
        let unsynced = self.is_unsynced.then_some("ottla.log.sync.enable=false");
        flush.into_iter().chain(unsynced).chain(self.set.iter().map(String::as_str))
    }

    pub(super) fn verify_arguments(&self) -> Vec<String> {
        let workloads = self.workload.iter().map(|names| format!("--workload={names}"));
        let acks = self.acks.iter().map(|acks| format!("--acks={acks}"));
        let configs = [
            ("unclean.leader.election.enable=true", self.unclean),
            ("min.insync.replicas=1", self.unclean),
            ("flush.messages=1", self.flush),
            ("remote.storage.enable=true", self.is_tiered),
            // The workloads take minutes to fill the smallest `segment.bytes`.
            ("segment.ms=3000", self.is_tiered),
            ("local.retention.bytes=1", self.is_tiered),
            ("file.delete.delay.ms=1000", self.is_tiered),
        ];
        let configs = configs.into_iter().filter(|(_, is_set)| *is_set);
        let configs = configs.map(|(config, _)| format!("--topic-config={config}"));
        workloads.chain(acks).chain(configs).chain(self.args.iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Kind, Options};
    use clap::CommandFactory as _;

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::from_words(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn options_of_the_workloads_go_to_verify() {
        let options =
            parse("--time 120 --nemesis kill,pause --acks 1 --flush -- --rate 5").unwrap();
        assert_eq!(options.time().as_secs(), 120);
        assert_eq!(options.kinds(), [Kind::Kill, Kind::Pause]);
        let expected = "--acks=1 --topic-config=flush.messages=1 --rate 5";
        assert_eq!(options.verify_arguments().join(" "), expected);
        assert_eq!(Vec::from_iter(options.settings()), ["log.flush.interval.messages=1"]);
    }

    #[test]
    fn tiered_run_has_store_outages_unless_the_faults_are_named() {
        let has_outages = |line| parse(line).unwrap().kinds().contains(&Kind::StoreOutage);
        assert_eq!(
            ["--tiered", "", "--tiered --nemesis all"].map(has_outages),
            [true, false, false]
        );
        let arguments = parse("--tiered").unwrap().verify_arguments();
        assert_eq!(arguments[0], "--topic-config=remote.storage.enable=true");
        assert!(parse("--tiered --kafka").is_err());
    }

    #[test]
    fn error_names_the_option() {
        for line in ["--time", "--time=-1", "--time 1e9", "--passes 0", "--set a", "--tim 5", "x"] {
            let error = format!("{:#}", parse(line).unwrap_err());
            assert!(error.contains(line.split([' ', '=']).next().unwrap()), "{error}");
        }
    }

    #[test]
    fn faults_that_need_synced_topics_or_machines_are_refused_without() {
        assert!(parse("--machines xfs --nemesis cut-all-late").is_ok());
        assert!(parse("--machines xfs --nemesis cut-all-late --unsynced").is_err());
        assert!(parse("--ignore-flushes").is_err() && parse("--cut-first-start").is_err());
    }

    #[test]
    fn help_lists_every_fault() {
        let help = Options::command().render_long_help().to_string();
        assert!(Kind::tolerable().iter().all(|kind| help.contains(&format!(" {kind}"))));
    }
}
