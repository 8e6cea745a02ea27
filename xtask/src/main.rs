//! Ottla's developer commands. The crate has few dependencies, so that it builds quickly and can
//! prepare the toolchain for the heavy builds. It contains no product logic.

// Developer commands are not simulated: they start processes, read files and print.
#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::print_stderr)]

mod api_snapshot;
mod applications;
mod balancing;
mod bench;
mod clients;
mod cluster;
mod console;
mod containers;
mod dist;
mod fix;
mod go;
mod import;
mod jepsen;
mod kafka;
mod layers;
mod libclang;
mod lint;
mod maven;
mod namespace;
mod node;
mod npm;
mod permissions;
mod programs;
mod project;
mod prometheus;
mod purity;
mod python;
mod released;
mod released_api;
mod rocksdb;
mod rolling_restart;
mod run;
mod sim;
mod soak;
mod step;
mod step_log;
mod test;
mod tidy;
mod toolchain;
mod upgrade;

use anyhow::{Result, bail};
use std::process::ExitCode;

const HELP: &str = "\
cargo xtask COMMAND

  run [-- ARGS]            build in release mode and start a node on 127.0.0.1:9092 with its data in
                           ./data and its console on port 9644; ARGS go to `ottla start`, for example:
                           -- --set key=value
  test [--quick | --full] [WORD..]
                           run the CI steps: a sample of every kind of test; --quick skips the slow
                           steps; --full adds all planted bugs, more seeds, every client in every
                           mode, a rolling upgrade and the release build; WORDs select the steps
                           whose names contain one of them, including steps of --full
  bench [--quick] [WORD..] benchmark a single node and the machine's own limits; WORDs select the
                           benchmarks whose names contain one of them; `bench list` lists them
  bench --against kafka [--baseline FILE] [--quick] [WORD..]
                           run the same workloads on Ottla and on Apache Kafka, in turns; writes a
                           table and a chart
  bench --baseline FILE [--quick] [WORD..]
                           run those workloads on this build and on another build of Ottla
  bench growth [--baseline FILE] [--quick] [WORD..]
                           benchmark many partitions, segments, groups and connections
  bench cluster [--quick] [WORD..]
                           benchmark a three-node cluster: throughput, failover, groups
  bench security [--quick] [--baseline FILE] [WORD..]
                           benchmark TLS, logins and ACLs beside plaintext, and plaintext beside
                           another build
  sim --seed N             run one simulation and show its output
  sim --seeds A..B         run the seeds A to B, inclusive
      [--scenario NAME]    use this scenario instead of the one that the seed selects
      [--bug NAME]         enable a planted bug, and stop at the first seed that detects it
      [--blind]            check only the clients' history, not the nodes' internal state
      [--history FILE]     write the clients' history in Jepsen's format; for one seed
  sim list                 list the scenarios
  sim bugs                 enable each planted bug in turn, and report how soon it is detected
  sim fresh [--minutes N]  run seeds that were never used, and shrink the failures
  sim replay FILE          run the schedule that a failure has stored
  sim shrink FILE [--seconds N]
                           reduce that schedule to the faults that the failure needs
  sim shrink-bugs [--seconds N]
                           shrink a failure of each of ten planted bugs, and report the sizes
  sim coverage [--swarm-seeds N] [--no-lines]
                           list the markers and the lines of the state machines that a campaign
                           never reaches
  sim mutants [--sample N] [--minutes N] [--only ID,..]
                           report which of 100 mutants the simulator and the unit tests kill
  jepsen [--time SECONDS] [--nemesis FAULT,..] [--kafka] [OPTION..]
                           check a real three-node cluster under faults; `jepsen --help` lists the
                           faults and the options
  soak [--minutes N] [--seed N] [--ottla FILE] [--base-port PORT]
                           `jepsen` with kills and disk stalls; by default for ten minutes, with a
                           fresh release build
  dist [--ottla FILE]      build the tarball and the Debian package into target/dist, from a release
                           build or from FILE
  notices                  print the licences of the crates in the binary, as the packages have them
  api-snapshot             regenerate xtask/released-api from the released commit
  fix                      apply clippy's suggestions and format the sources
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match dispatch(&arguments) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn dispatch(arguments: &[String]) -> Result<ExitCode> {
    let Some((command, rest)) = arguments.split_first() else {
        print!("{HELP}");
        return Ok(ExitCode::FAILURE);
    };
    match command.as_str() {
        "run" => run::run(rest),
        "test" => test::run(rest),
        "bench" => bench::run(rest),
        "sim" => sim::run(rest),
        "jepsen" => jepsen::command(rest),
        jepsen::RUN_COMMAND => jepsen::run::run(rest),
        "soak" => soak::run(rest),
        "dist" => dist::run(rest),
        "notices" => dist::print_notices(rest),
        "api-snapshot" => api_snapshot::run(rest),
        "fix" => fix::run(rest),
        "help" | "--help" | "-h" => {
            print!("{HELP}");
            Ok(ExitCode::SUCCESS)
        }
        unknown => bail!("unknown command {unknown:?}; `cargo xtask help` lists the commands"),
    }
}
