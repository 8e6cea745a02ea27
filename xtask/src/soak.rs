//! `cargo xtask soak`: a run of `cargo xtask jepsen` with kills and disk stalls, on a release build.

use anyhow::{Context, Result, bail};
use std::process::ExitCode;

const DEFAULT_MINUTES: f64 = 10.0;

/// Each pass has four rounds of kills and one stall.
const FAULTS: &str = "kill,kill,kill,kill-leader,disk-stall";

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let code = crate::jepsen::execute(&translate(arguments)?, Some("soak"))?;
    Ok(if code == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The command line of `cargo xtask jepsen`.
fn translate(arguments: &[String]) -> Result<Vec<String>> {
    let mut line = ["--release", "--nemesis", FAULTS].map(str::to_owned).to_vec();
    let mut minutes = DEFAULT_MINUTES;
    for pair in arguments.chunks(2) {
        let [name, value] = pair else { bail!("{} needs a value", pair[0]) };
        match name.as_str() {
            "--minutes" => minutes = value.parse().context("--minutes")?,
            "--seed" | "--ottla" | "--base-port" => line.extend_from_slice(pair),
            unknown => bail!("soak has no option {unknown}"),
        }
    }
    line.extend(["--time".to_owned(), (minutes * 60.0).to_string()]);
    Ok(line)
}

#[cfg(test)]
mod tests {
    fn translate(line: &str) -> Option<String> {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Some(super::translate(&arguments).ok()?[3..].join(" "))
    }

    #[test]
    fn released_flags_keep_their_meaning() {
        assert_eq!(translate("").unwrap(), "--time 600");
        let line = translate("--minutes 0.5 --seed 7 --ottla a --base-port 9000").unwrap();
        assert_eq!(line, "--seed 7 --ottla a --base-port 9000 --time 30");
        assert_eq!((translate("--seed"), translate("--hours 1")), (None, None));
    }
}
