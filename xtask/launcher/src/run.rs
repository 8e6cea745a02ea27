//! `cargo xtask run`: builds the release binary and starts a single node.

use crate::project::Project;
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, bail};
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

const ADMIN_KEY: &str = "ottla.admin.listener";
const ADMIN_ADDRESS: &str = "127.0.0.1:9644";

pub fn run(node_arguments: &[String]) -> Result<ExitCode> {
    let project = Project::locate()?;
    let toolchain = Toolchain::prepare(&project)?;
    let mut build = toolchain.cargo(BuildMode::Real, "build");
    build.args(["--release", "--package", "broker", "--bin", "ottla"]);
    if !build.status().context("running cargo build")?.success() {
        bail!("the build failed");
    }
    let binary = project.target.join("release/ottla");
    // The node prints example commands with its `argv[0]`, so make that relative to the user's
    // directory.
    let here = std::env::current_dir().context("reading the current directory")?;
    let program_name = binary.strip_prefix(&here).unwrap_or(&binary);
    // Without a configuration file the node listens on 127.0.0.1:9092 and stores its data in
    // `data`. `exec` lets it receive signals and set the exit code.
    let failure = Command::new(&binary)
        .arg0(program_name)
        .current_dir(&project.root)
        .arg("start")
        .args(admin_arguments(&project, node_arguments))
        .args(node_arguments)
        .exec();
    Err(failure).context("starting ottla")
}

/// Turns the admin port on, for the console, unless the user configures it or the port is taken.
fn admin_arguments(project: &Project, arguments: &[String]) -> Vec<String> {
    // The node reports a file that cannot be read.
    let file = config_file(arguments).and_then(|file| std::fs::read(project.root.join(file)).ok());
    let file = String::from_utf8_lossy(file.as_deref().unwrap_or_default());
    let variables = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
    if configures_admin_port(arguments, &file, &variables.collect::<Vec<_>>()) {
        return Vec::new();
    }
    if let Err(error) = TcpListener::bind(ADMIN_ADDRESS) {
        eprintln!(
            "The console is off: {ADMIN_ADDRESS}: {error}. For another port, run \
             `cargo xtask run -- --set {ADMIN_KEY}=127.0.0.1:PORT`."
        );
        return Vec::new();
    }
    vec!["--set".to_owned(), format!("{ADMIN_KEY}={ADMIN_ADDRESS}")]
}

/// The value of `--config` or `-c`, in any of its spellings.
fn config_file(arguments: &[String]) -> Option<&str> {
    arguments.iter().enumerate().find_map(|(index, argument)| {
        match argument.strip_prefix("--config").or_else(|| argument.strip_prefix("-c"))? {
            "" => arguments.get(index + 1).map(String::as_str),
            attached => Some(attached.trim_start_matches('=')),
        }
    })
}

/// Whether a setting names the admin port's key, or gives its default port to a listener.
fn configures_admin_port(arguments: &[String], file: &str, variables: &[String]) -> bool {
    let lines = file.lines().filter(|line| !line.trim_start().starts_with(['#', '!']));
    let mut settings = arguments.iter().map(String::as_str).chain(lines);
    settings.any(|setting| setting.contains(ADMIN_KEY) || setting.contains(":9644"))
        || variables.iter().any(|name| name.ends_with("OTTLA_ADMIN_LISTENER"))
}

#[cfg(test)]
mod tests {
    use super::{config_file, configures_admin_port};

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn config_file_is_found_in_every_spelling() {
        for line in ["--config a", "--config=a", "--strict -c a", "-ca"] {
            assert_eq!(config_file(&words(line)), Some("a"), "{line}");
        }
        assert_eq!(config_file(&words("--set a=b -c")), None);
    }

    #[test]
    fn admin_port_is_left_to_a_user_who_sets_it() {
        let configures = |arguments, file, variables| {
            configures_admin_port(&words(arguments), file, &words(variables))
        };
        assert!(configures("--set ottla.admin.listener=[::1]:1", "", ""));
        assert!(configures("", "node.id=1\nottla.admin.listener = :1\n", ""));
        assert!(configures("", "", "HOME KAFKA_OTTLA_ADMIN_LISTENER"));
        assert!(configures("--set listeners=PLAINTEXT://:9644", "", ""));
        assert!(!configures("--set node.id=1", " # ottla.admin.listener=:1\n", "HOME"));
    }
}
