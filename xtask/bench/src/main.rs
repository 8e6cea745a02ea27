#![doc = include_str!("../README.md")]
// This developer tool never runs in the simulator: it starts processes, reads files and prints.
#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::print_stderr)]

mod appender;
mod bench;
mod bystander;
mod cell;
mod cells;
mod cluster;
mod committers;
mod comparison;
mod connection;
mod control;
mod coordinators;
mod curve;
mod failover;
mod fetcher;
mod frame;
mod franz_go;
mod groups;
mod kafka;
mod linux;
mod load;
mod machine;
mod measure;
mod offsets;
mod payload;
mod plot;
mod prepared;
mod publish;
mod registry;
mod report;
mod schedule;
mod server;
mod share_groups;
mod socket;
mod stub;
mod topics;
mod usage;

use anyhow::{Result, bail};
use clap::Parser;
use load::commands;
use std::path::PathBuf;
use std::process::ExitCode;

/// Ottla's benchmarks, and their parts for profiling a node.
#[derive(Debug, Parser)]
#[command(args_override_self = true)]
enum Command {
    /// Run the cells, and print a table.
    Run(bench::Options),
    /// Write the tables and charts of a run into the performance page and the README.
    Publish {
        /// The run's `results.json`.
        results: PathBuf,
        /// The root of the repository.
        #[arg(long, default_value = ".")]
        root: PathBuf,
    },
    /// List the cells.
    List,
    /// Pre-touch memory. Run it right before a load.
    Touch {
        #[arg(long)]
        dir: PathBuf,
        /// With 0, all free memory.
        #[arg(long, default_value_t = 0)]
        megabytes: u64,
    },
    /// Run the stub broker, print its port, and exit when stdin closes.
    Stub(stub::Flags),
    /// Create the topic, and produce at full speed.
    Produce(commands::Produce),
    /// Produce at a fixed request rate. Latency is measured from each request's due time.
    Paced(commands::Paced),
    /// Read a topic from the first offset to the last.
    Fetch(commands::Fetch),
}

fn main() -> ExitCode {
    dispatch(Command::parse()).unwrap_or_else(|error| {
        eprintln!("bench: {error:#}");
        ExitCode::FAILURE
    })
}

fn dispatch(command: Command) -> Result<ExitCode> {
    match command {
        Command::Run(_) if !cfg!(target_os = "linux") => bail!("the benchmarks need Linux"),
        Command::Run(options) => return bench::run(options),
        Command::List => cells::all().iter().for_each(|it| println!("{}: {}", it.table, it.name)),
        Command::Publish { results, root } => publish::run(&results, &root)?,
        Command::Stub(flags) => stub::run(&flags)?,
        Command::Produce(flags) => flags.run()?,
        Command::Paced(flags) => flags.run()?,
        Command::Fetch(flags) => flags.run()?,
        Command::Touch { dir, megabytes } => {
            let touched = match megabytes {
                0 => control::touch_free_memory(&dir)?,
                some => control::touch_memory(&dir, some * 1_000_000)?,
            };
            println!("{:.1} GB touched", touched as f64 / 1e9);
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_flags_and_words_may_be_mixed_but_must_be_known() {
        let parses =
            |line: &str| Command::try_parse_from(format!("bench {line}").split(' ')).is_ok();
        assert!(parses("run cold --dir a --quick start --ottla b --results c"));
        assert!(parses("paced --bootstrap 127.0.0.1:1 --acks -1 --compression lz4 --pid 7"));
        assert!(!parses("stub --dir a --speed 9") && !parses("stub --dir") && !parses("list all"));
    }
}
