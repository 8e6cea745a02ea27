//! `cargo xtask soak`: a run of `cargo xtask jepsen` with kills and disk stalls, on a release build.

use anyhow::Result;
use std::process::ExitCode;

/// Each pass has four rounds of kills and one stall.
const FAULTS: &str = "kill,kill,kill,kill-leader,disk-stall";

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
    let mut line = ["--release", "--nemesis", FAULTS].map(str::to_owned).to_vec();
    let time = Some((minutes * 60.0).to_string());
    for (flag, value) in
        [("time", time), ("seed", seed), ("ottla", ottla), ("base-port", base_port)]
    {
        line.extend(value.map(|value| format!("--{flag}={value}")));
    }
    let code = crate::jepsen::execute(&line, Some("soak"))?;
    Ok(if code == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
