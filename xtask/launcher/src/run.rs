//! `cargo xtask run`: builds `ottla` in the profile that compiles soonest, and starts a single node.

use crate::project::Project;
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, bail};
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const PROFILE: &str = "first-run";

const ADMIN_KEY: &str = "ottla.admin.listener";
const ADMIN_ADDRESS: &str = "127.0.0.1:9644";

pub fn run(node_arguments: &[String]) -> Result<ExitCode> {
    let project = Project::locate()?;
    let binary = build(&project)?;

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

/// Builds the binary, and returns `target/release/ottla`, which the manual puts on the `PATH`.
fn build(project: &Project) -> Result<PathBuf> {
    let mut cargo = Toolchain::prepare(project)?.cargo(BuildMode::Real, "build");
    cargo.args(["--profile", PROFILE, "--package", "ottla-broker", "--bin", "ottla"]);
    if !cargo.status().context("running cargo build")?.success() {
        bail!("the build failed");
    }

    let built = project.target.join(PROFILE).join("ottla");
    let published = project.target.join("release/ottla");
    replace_with_link(&published, &built)
        .with_context(|| format!("writing {}", published.display()))?;
    Ok(published)
}

/// Replaces `file` with a link to `original`. The former file is not written to: it may be running,
/// or be a hard link to cargo's own output.
fn replace_with_link(file: &Path, original: &Path) -> std::io::Result<()> {
    file.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    if file.symlink_metadata().is_ok() {
        std::fs::remove_file(file)?;
    }

    // Some file systems, such as a virtual machine's shared folder, have no hard links.
    std::fs::hard_link(original, file).or_else(|_| std::fs::copy(original, file).map(drop))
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
    use super::{config_file, configures_admin_port, replace_with_link};

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn replacing_the_binary_leaves_cargos_outputs_intact() {
        let target = tempfile::tempdir().unwrap();
        let published = target.path().join("release/ottla");
        for name in ["first", "second", "second"] {
            std::fs::write(target.path().join(name), name).unwrap();
            replace_with_link(&published, &target.path().join(name)).unwrap();
            assert_eq!(std::fs::read_to_string(&published).unwrap(), name);
        }
        assert_eq!(std::fs::read_to_string(target.path().join("first")).unwrap(), "first");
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
