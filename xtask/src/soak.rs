//! `cargo xtask soak`: the command line of the long run with all features, which `jepsen::soak` carries out.

use crate::jepsen::execute;
use crate::project::Missing;
use anyhow::Result;
use std::process::ExitCode;

/// `slip` is repeated because it stands for several faults.
const ALL_FEATURES: &str =
    "--soak --tiered --client=ottla --nemesis=all,store-outage,disk-move,slip,slip,slip,slip";

/// For a machine that lacks a JDK, Maven or MinIO.
const PLAIN: &str = "--nemesis=kill,kill,kill,kill-leader,disk-stall";

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[arg(long, value_name = "N", default_value_t = 10.0)]
    minutes: f64,
    #[arg(long, value_name = "N")]
    seed: Option<String>,
    /// Use this binary instead of building one.
    #[arg(long, value_name = "FILE")]
    ottla: Option<String>,
    #[arg(long, value_name = "PORT")]
    base_port: Option<String>,
}

pub(crate) fn run(options: Options) -> Result<ExitCode> {
    let Options { minutes, seed, ottla, base_port } = options;
    let mut line = vec!["--release".to_owned()];
    let time = Some((minutes * 60.0).to_string());
    for (flag, value) in
        [("time", time), ("seed", seed), ("ottla", ottla), ("base-port", base_port)]
    {
        line.extend(value.map(|value| format!("--{flag}={value}")));
    }
    let run = |flags: &str| {
        let words = flags.split(' ').map(str::to_owned).chain(line.clone());
        execute(&Vec::from_iter(words), Some("soak"))
    };
    let code = run(ALL_FEATURES).or_else(|error| {
        eprintln!(
            "warning: running only kills and disk stalls, on three plain nodes: {}",
            error.downcast::<Missing>()?
        );
        run(PLAIN)
    })?;
    Ok(if code == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
