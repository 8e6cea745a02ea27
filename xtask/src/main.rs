//! Ottla's developer commands. The `launcher` crate starts them, and prepares the toolchain. They
//! contain no product logic.

// Developer commands are not simulated: they start processes, read files and print.
#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::print_stderr)]

mod aborted_record;
mod applications;
mod backup;
mod balancing;
mod bench;
mod clients;
mod cluster;
mod console;
mod containers;
mod damage;
mod dist;
mod failure_detection;
mod fix;
mod fixtures;
mod fuzz;
mod go;
mod import;
mod jepsen;
mod kafka;
mod layers;
mod licences;
mod lint;
mod machines;
mod manual;
mod maven;
mod mirroring;
mod namespace;
mod npm;
mod permissions;
mod programs;
mod prometheus;
mod purity;
mod released;
mod rolling_restart;
mod scratch;
mod sim;
mod soak;
mod step;
mod step_log;
mod test;
mod tidy;
mod tiered_storage;
mod upgrade;
mod verify;
mod watchdog;

use anyhow::Result;
use clap::Parser;
use launcher::{env, project, python, run, toolchain};
use std::{path::PathBuf, process::ExitCode};

/// Ottla's developer commands.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", args_override_self = true)]
enum Command {
    /// Build Ottla for trying it out, and start a node on 127.0.0.1:9092 with its data in ./data and its
    /// console on port 9644.
    Run {
        /// Arguments of `ottla start`, for example: -- --set key=value
        #[arg(last = true)]
        args: Vec<String>,
    },
    /// Check that Ottla works: the tests, real clients on a real cluster, and simulated faults.
    Test(test::Options),
    /// Run cargo with the cached RocksDB, for example: cargo xtask cargo test -p ottla-store
    Cargo {
        subcommand: String,
        #[arg(allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Print the variables that give plain cargo the cached RocksDB: eval "$(cargo xtask env)"
    Env {
        /// Print a JSON object, for rust-analyzer's setting cargo.extraEnv.
        #[arg(long)]
        json: bool,
    },
    /// Benchmark a single node and the machine's own limits, or a group of benchmarks.
    Bench(bench::Options),
    /// Measure how soon leadership leaves a faulty node, and how soon producers resume. Needs root.
    FailureDetection(failure_detection::Options),
    /// Run the simulator.
    Sim(sim::Options),
    /// Fuzz the parsers.
    Fuzz(fuzz::Options),
    #[command(no_binary_name = false)]
    Jepsen(jepsen::options::Options),
    #[command(name = jepsen::RUN_COMMAND, hide = true, no_binary_name = false)]
    JepsenRun(jepsen::options::Options),
    /// Run the Debian package on virtual machines, and cut their power. Needs root.
    Machines(machines::Options),
    /// Run five nodes with all features under faults, and check that their use of resources levels off.
    Soak(soak::Options),
    /// Build the tarball, the Debian package and the test fixtures into target/dist.
    Dist {
        /// Package this binary instead of building one.
        #[arg(long, value_name = "FILE")]
        ottla: Option<PathBuf>,
        /// Package the plain production build, without profile-guided optimisation.
        #[arg(long, conflicts_with = "ottla")]
        no_pgo: bool,
        /// Fail, instead of leaving a package out, if its tools are missing.
        #[arg(long)]
        complete: bool,
    },
    /// Build target/pgo/ottla as it is packaged: with fat LTO, and a profile from a training run.
    Pgo,
    /// Print the licences of the crates in the binary, as the packages have them.
    Notices,
    /// Apply clippy's suggestions, and format the sources.
    Fix,
}

fn main() -> ExitCode {
    dispatch(Command::parse()).unwrap_or_else(|error| {
        eprintln!("xtask: {error:#}");
        ExitCode::FAILURE
    })
}

fn dispatch(command: Command) -> Result<ExitCode> {
    // For the commands that run themselves again, in new namespaces.
    let arguments = || Vec::from_iter(std::env::args().skip(2));
    match command {
        Command::Run { args } => run::run(&args),
        Command::Test(options) => test::run(&options),
        Command::Cargo { subcommand, args } => toolchain::run_cargo(&subcommand, &args),
        Command::Env { json: false } => env::run(env::Format::Shell),
        Command::Env { json: true } => env::run(env::Format::Json),
        Command::Bench(options) => bench::run(&options),
        Command::FailureDetection(options) => failure_detection::run(&options),
        Command::Sim(options) => sim::run(options),
        Command::Jepsen(_) => jepsen::execute(&arguments(), None).map(ExitCode::from),
        Command::JepsenRun(options) => jepsen::run::run(&options),
        Command::Machines(options) => machines::run(&options),
        Command::Soak(options) => soak::run(options),
        Command::Dist { ottla, no_pgo, complete } => dist::run(ottla, no_pgo, complete),
        Command::Fuzz(options) => fuzz::run(&options),
        Command::Pgo => dist::pgo::run(),
        Command::Notices => dist::print_notices(),
        Command::Fix => fix::run(),
    }
}

/// Parses the words after `cargo xtask`, for tests.
#[cfg(test)]
fn parse(line: &str) -> Option<Command> {
    Command::try_parse_from(["xtask"].into_iter().chain(line.split_whitespace())).ok()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn malformed_command_lines_are_refused() {
        super::Command::command().debug_assert();
        for line in ["run --set a=b", "soak --seed", "soak --hours 1", "sim fresh --minutes -1"] {
            assert!(super::parse(line).is_none(), "{line}");
        }
    }
}
