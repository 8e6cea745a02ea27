//! The command line of `cargo xtask jepsen`.

use super::fault::Kind;
use anyhow::{Context, Result, bail, ensure};
use std::path::PathBuf;
use std::time::Duration;

pub(super) const HELP: &str = "\
cargo xtask jepsen [OPTION..] [-- ARGS]

Starts three nodes, runs `ottla verify` on them while it injects faults, and exits with the verdict:
0 valid, 4 invalid, 5 inconclusive, 1 if the run or a node failed. ARGS go to `ottla verify`.

  --time SECONDS           start no fault after this time [default: 60]
  --passes N               or after every selected fault was injected N times
  --nemesis FAULT,..       kill, kill-leader, kill-last-isr, pause, partition, one-way, packet-loss,
                           delay, clock, disk-slow, disk-stall, disk-full, file-damage, power-loss,
                           rolling-restart, reassign, voters; `all` of these [default]; `none`;
                           and power-loss-all, which loses records without --flush
  --seed N                 the seed of the faults and the operations [default: random]
  --workload NAME,..       assign, subscribe, transactions, offsets, configs [default: all]
  --client franz-go|ottla  the workloads' client [default: franz-go, if Go is installed]
  --acks all|1             with 1, kill-leader loses records
  --unclean                enable unclean elections, with min.insync.replicas=1; kill-last-isr then
                           loses records
  --flush                  set flush.messages=1 on all topics, including the internal ones
  --set KEY=VALUE          a setting of every node; may be repeated
  --kafka                  test Apache Kafka instead of Ottla
  --release                test a release build instead of a debug build
  --ottla FILE             use this binary instead of building one
  --loopback               use no network namespaces, as without root
  --base-port PORT         the first node's port [default: a free one]
  --dir DIR                an empty directory for the results [default: target/jepsen/SEED]
";

const DEFAULT_TIME: Duration = Duration::from_secs(60);

/// The limit of `--time`, and the time of a run that `--passes` ends.
const TIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

#[derive(Debug, Default)]
pub(super) struct Options {
    time: Option<Duration>,
    pub(super) passes: Option<usize>,
    pub(super) kinds: Vec<Kind>,
    pub(super) seed: Option<u64>,
    /// `None` for franz-go if it can be built.
    pub(super) client: Option<Client>,
    /// Settings of every node, as `key=value`.
    pub(super) settings: Vec<String>,
    pub(super) verify_arguments: Vec<String>,
    pub(super) is_kafka: bool,
    pub(super) is_release: bool,
    pub(super) ottla: Option<PathBuf>,
    pub(super) is_loopback: bool,
    pub(super) port: Option<u16>,
    pub(super) directory: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    FranzGo,
    Ottla,
}

impl Options {
    pub(super) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self { kinds: Kind::tolerable(), ..Self::default() };
        let mut words = arguments.iter();
        while let Some(name) = words.next() {
            match name.as_str() {
                "--" => options.verify_arguments.extend(words.by_ref().cloned()),
                "--kafka" => options.is_kafka = true,
                "--release" => options.is_release = true,
                "--loopback" => options.is_loopback = true,
                "--unclean" => {
                    options.pass_on("--topic-config", "unclean.leader.election.enable=true");
                    options.pass_on("--topic-config", "min.insync.replicas=1");
                }
                "--flush" => {
                    options.pass_on("--topic-config", "flush.messages=1");
                    options.settings.push("log.flush.interval.messages=1".to_owned());
                }
                _ => options.set(name, words.next()).with_context(|| name.clone())?,
            }
        }
        ensure!(
            options.passes.is_none() || !options.kinds.is_empty(),
            "--passes needs a fault; use --time with `--nemesis none`"
        );
        Ok(options)
    }

    fn set(&mut self, name: &str, value: Option<&String>) -> Result<()> {
        let value = value.context("the value is missing");
        match name {
            "--time" => {
                let time = Duration::try_from_secs_f64(value?.parse()?)?;
                ensure!(time <= TIME_MAX, "the limit is {} seconds", TIME_MAX.as_secs());
                self.time = Some(time);
            }
            "--passes" => self.passes = Some(value?.parse::<std::num::NonZeroUsize>()?.get()),
            "--nemesis" => self.kinds = Kind::parse_list(value?)?,
            "--seed" => self.seed = Some(value?.parse()?),
            "--workload" | "--acks" => self.pass_on(name, value?),
            "--client" => {
                self.client = Some(match value?.as_str() {
                    "franz-go" => Client::FranzGo,
                    "ottla" => Client::Ottla,
                    other => bail!("the clients are franz-go and ottla, not {other:?}"),
                });
            }
            "--set" => {
                let setting = value?;
                ensure!(setting.contains('='), "{setting:?} is not KEY=VALUE");
                self.settings.push(setting.clone());
            }
            "--ottla" => self.ottla = Some(value?.into()),
            "--base-port" => {
                let port = value?.parse()?;
                ensure!((1..=60_000).contains(&port), "the port must be from 1 to 60000");
                self.port = Some(port);
            }
            "--dir" => self.directory = Some(value?.into()),
            _ => bail!("no such option; `cargo xtask jepsen --help` lists the options"),
        }
        Ok(())
    }

    fn pass_on(&mut self, name: &str, value: &str) {
        self.verify_arguments.extend([name.to_owned(), value.to_owned()]);
    }

    /// The time after which no fault starts.
    pub(super) fn time(&self) -> Duration {
        let default = if self.passes.is_some() { TIME_MAX } else { DEFAULT_TIME };
        self.time.unwrap_or(default)
    }
}

#[cfg(test)]
mod tests {
    use super::{HELP, Kind, Options};

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn options_of_the_workloads_go_to_verify() {
        let options =
            parse("--time 120 --nemesis kill,pause --acks 1 --flush -- --rate 5").unwrap();
        assert_eq!(options.time().as_secs(), 120);
        assert_eq!(options.kinds, [Kind::Kill, Kind::Pause]);
        let expected = "--acks 1 --topic-config flush.messages=1 --rate 5";
        assert_eq!(options.verify_arguments.join(" "), expected);
        assert_eq!(options.settings, ["log.flush.interval.messages=1"]);
    }

    #[test]
    fn error_names_the_option() {
        for line in ["--time", "--time -1", "--time 1e9", "--passes 0", "--set a", "--tim 5", "x"] {
            let error = format!("{:#}", parse(line).unwrap_err());
            assert!(error.starts_with(line.split(' ').next().unwrap()), "{error}");
        }
    }

    #[test]
    fn help_lists_every_fault() {
        assert!(Kind::tolerable().iter().all(|kind| HELP.contains(&format!(" {kind}"))));
    }
}
