#![doc = include_str!("../README.md")]
// This developer tool never runs in the simulator: it starts processes, reads files and prints.
#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::print_stderr)]

mod bench;
mod cell;
mod cells;
mod chart;
mod cluster;
mod command_line;
mod committers;
mod comparison;
mod connection;
mod control;
mod coordinators;
mod failover;
mod fetcher;
mod frame;
mod franz_go;
mod kafka;
mod load;
mod machine;
mod measure;
mod namespaces;
mod offsets;
mod payload;
mod prepared;
mod report;
mod schedule;
mod secured_node;
mod server;
mod socket;
mod stub;
mod topics;
mod transactional_ids;
mod usage;

use anyhow::{Result, bail};
use command_line::CommandLine;
use std::path::PathBuf;
use std::process::ExitCode;

const HELP: &str = "\
bench COMMAND

  run --ottla PROGRAM --dir DIR --results FILE [--rdkafka PROGRAM] [--sim PROGRAM] [--quick]
      [--baseline PROGRAM] [--kafka CLASS_PATH] [--franz-go PROGRAM] [--seconds N] [--warm-up N]
      [compare|growth|cluster|network|security] [WORD..]
      runs the single-node cells or those of a group, and prints a table; with WORDs, runs only the
      cells whose names contain one of them; the baseline is another build of ottla, for the groups
      compare, growth and security; compare also runs on Kafka, whose warm-up may take --warm-up
      seconds a cell; compare and growth measure each cell for --seconds
  list
      lists the cells
  touch --dir DIR [--megabytes N]
      pre-touches all free memory, or N MB of it; run it right before a load
  stub --dir DIR [--partitions N] [--wrap-mib N] [--sync] [--copy-to HOST:PORT,..]
      runs the stub broker, prints its port, and exits when stdin closes; with --copy-to, it
      replicates acks=all batches to those stubs before it responds
  produce --bootstrap HOST:PORT [--topic T] [--partitions N] [--record-bytes N] [--batch-bytes N]
          [--batches-per-request N] [--compression CODEC] [--acks N] [--connections N] [--depth N]
          [--megabytes N] [--replicas N] [--pid N]
      creates the topic and produces at full speed; with --pid, also reports the broker's CPU time
  paced --bootstrap HOST:PORT [--rate N] [--seconds N] and the options of produce
      produces at a fixed request rate; latency is measured from each request's due time
  fetch --bootstrap HOST:PORT [--topic T] [--partitions N] [--consumers N] [--pid N]
      reads a topic from the first offset to the last
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match dispatch(&arguments) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn dispatch(arguments: &[String]) -> Result<ExitCode> {
    let Some((command, rest)) = arguments.split_first() else {
        print!("{HELP}");
        return Ok(ExitCode::FAILURE);
    };
    if command == server::GUARDED {
        match server::guarded(rest)? {}
    }
    let line = CommandLine::parse(rest)?;
    match command.as_str() {
        "run" => return bench::run(line),
        "list" => cells::list(),
        "stub" => stub::run(line)?,
        "touch" => touch(line)?,
        "produce" => load::commands::produce(line)?,
        "paced" => load::commands::paced(line)?,
        "fetch" => load::commands::fetch(line)?,
        "help" | "--help" | "-h" => print!("{HELP}"),
        unknown => bail!("unknown command {unknown:?}; run `bench help` for the list"),
    }
    Ok(ExitCode::SUCCESS)
}

fn touch(mut line: CommandLine) -> Result<()> {
    let directory = PathBuf::from(line.required("dir")?);
    let megabytes: u64 = line.number("megabytes", 0)?;
    line.finish()?;
    let touched = match megabytes {
        0 => control::touch_free_memory(&directory)?,
        some => control::touch_memory(&directory, some * 1_000_000)?,
    };
    println!("{:.1} GB touched", touched as f64 / 1e9);
    Ok(())
}
