//! `sim --seed N [--scenario NAME] [--bug NAME] [--history FILE] [--blind]` runs a scenario with a
//! seed and prints the hash of its trace. `sim list` lists the scenarios, and `sim bugs` the
//! planted bugs. `sim museum` is an alias of `sim bugs` that prints codes instead of names.
//!
//! `--history` writes the client history in the format of Jepsen's `history.edn`, or as JSON lines
//! if the file name ends in `.json`. `--blind` checks only that history, and prints the anomalies
//! in it.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line program")]

use std::process::ExitCode;

/// Allocation dominates the CPU time of a run.
#[cfg(madsim)]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "usage: sim --seed N [--scenario NAME] [--bug NAME] [--history FILE] [--blind]
       sim list
       sim bugs";

#[cfg(not(madsim))]
fn main() -> ExitCode {
    eprintln!("this program needs the simulation build: run `cargo xtask sim --seed 1`");
    eprintln!("{USAGE}");
    ExitCode::from(2)
}

#[cfg(madsim)]
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["list"] => {
            for scenario in sim::scenario::all() {
                println!("{}", scenario.name);
            }
            ExitCode::SUCCESS
        }
        ["bugs"] => {
            for bug in sim::planted_bugs::ALL {
                print_bug(bug, &bug.name(), &bug.property_names());
            }
            ExitCode::SUCCESS
        }
        ["museum"] => {
            for bug in sim::planted_bugs::ALL {
                print_bug(bug, &bug.id(), bug.properties);
            }
            ExitCode::SUCCESS
        }
        options => match Options::parse(options) {
            Ok(request) => request.run(),
            Err(message) => {
                eprintln!("{message}");
                ExitCode::from(2)
            }
        },
    }
}

/// Prints a planted bug as one line of tab-separated fields.
#[cfg(madsim)]
fn print_bug(bug: &sim::planted_bugs::PlantedBug, name: &str, properties: &[&str]) {
    let sim::planted_bugs::PlantedBug { tier, hunting_ground: scenario, title, .. } = bug;
    let (tier, seeds, properties) = (tier.name(), tier.seeds_max(), properties.join(","));
    println!("{name}\t{tier}\t{seeds}\t{scenario}\t{properties}\t{title}");
}

/// The parsed command line.
#[cfg(madsim)]
struct Options {
    plan: sim::run::Plan,
    /// The output file for the client history.
    history: Option<std::path::PathBuf>,
}

#[cfg(madsim)]
impl Options {
    /// Parses the options. The error is the message to print.
    fn parse(options: &[&str]) -> Result<Self, String> {
        let (mut seed, mut name, mut bug, mut history) = (None, None, None, None);
        let mut is_blind = false;
        let mut options = options.iter();
        while let Some(option) = options.next() {
            if *option == "--blind" {
                is_blind = true;
                continue;
            }
            let value = *options.next().ok_or(USAGE)?;
            match *option {
                "--seed" => {
                    let number = value.parse::<u64>();
                    let invalid_seed = |_| format!("invalid seed {value}: expected a number");
                    seed = Some(number.map_err(invalid_seed)?);
                }
                "--scenario" => name = Some(value),
                "--bug" => {
                    let planted = sim::planted_bugs::find(value);
                    let planted =
                        planted.ok_or_else(|| format!("no bug {value}: see `sim bugs`"))?;
                    bug = Some(planted);
                }
                "--history" => history = Some(value.into()),
                _ => return Err(USAGE.to_owned()),
            }
        }
        let seed = seed.ok_or(USAGE)?;
        let name = name.or_else(|| bug.map(|planted| planted.hunting_ground));
        let bug = bug.map(|planted| planted.bug);
        let scenario = sim::scenario::pick(name, seed).map_err(|error| error.to_string())?;
        Ok(Self { plan: sim::run::Plan { scenario, seed, bug, is_blind }, history })
    }

    fn run(&self) -> ExitCode {
        let sim::run::Plan { seed, bug, .. } = self.plan;
        let result = sim::run::run(self.plan);
        match &result {
            Ok(outcome) => {
                let simulated = outcome.simulated.as_secs_f64();
                println!("seed {seed} trace {:016x}", outcome.trace);
                println!("seed {seed} simulated {simulated:.1}");
                if let Some(error) = &outcome.not_minded {
                    println!("seed {seed} failure ignored by --blind: {error:#}");
                }
            }
            Err(failure) => {
                match failure.property() {
                    Some(property) => {
                        let property = sim::property::label(property);
                        println!("seed {seed} violates {property}: {:#}", failure.error);
                    }
                    None => println!("seed {seed} failed: {:#}", failure.error),
                }
                if let Some(bug) = bug {
                    println!("bug {bug:?} was met {} times", failure.times_met);
                }
            }
        }
        let report = match &result {
            Ok(outcome) => Some(&outcome.testimony),
            Err(failure) => failure.testimony.as_ref(),
        };
        let is_written = report.is_none_or(|report| self.report_history(report));
        if result.is_err() {
            println!("add --history FILE.edn to write the client history for Jepsen's checker");
            println!("reproduce: {}", self.reproduce_command());
        }
        if result.is_ok() && is_written { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    /// Prints the anomalies of the history and writes it to the output file. Returns false if the
    /// write failed.
    fn report_history(&self, report: &sim::checker::HistoryReport) -> bool {
        let (seed, anomalies) = (self.plan.seed, report.anomalies());
        if !anomalies.is_empty() {
            println!("seed {seed} history: {}", anomalies.join(", "));
        } else if self.plan.is_blind {
            println!("seed {seed} history: nothing");
        }
        match report.late_end_txn_anomalies() {
            0 => {}
            count => println!("seed {seed} counted {count} anomalies of a late EndTxn"),
        }
        let Some(file) = &self.history else { return true };
        let history = report.history();
        let is_json = file.extension().is_some_and(|extension| extension == "json");
        let text = if is_json { history.to_json() } else { history.to_edn() };
        #[allow(clippy::disallowed_methods, reason = "writes to the real file system")]
        let written = std::fs::write(file, text);
        if let Err(error) = &written {
            eprintln!("{}: {error}", file.display());
        }
        written.is_ok()
    }

    /// The command that reproduces this run.
    fn reproduce_command(&self) -> String {
        let sim::run::Plan { scenario, seed, bug, is_blind } = self.plan;
        let mut command = format!("cargo xtask sim --scenario {} --seed {seed}", scenario.name);
        if let Some(bug) = bug {
            command = format!("{command} --bug {bug:?}");
        }
        if is_blind { format!("{command} --blind") } else { command }
    }
}
