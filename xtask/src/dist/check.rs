//! The `install` steps: each way to install Ottla, tried outside the checkout. The scripts of the
//! steps that need root are in `xtask/install`.

use super::{COMMIT_VARIABLE, Packages, binary, build_command, git, output, parse_version};
use crate::clients;
use crate::cluster::single_node;
use crate::project::{Missing, require};
use crate::scratch::Scratch;
use crate::step::{Outcome, StepContext};
use crate::toolchain::BuildMode;
use anyhow::{Context, Result, bail, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use testkit::{Cli, recreate_dir};

/// The environment variable that names a binary to check instead of a production build.
const BINARY_VARIABLE: &str = "OTTLA_PACKAGED";

const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Files that both packages must have, below their prefix.
const EXPECTED_FILES: [&str; 9] = [
    "lib/systemd/system/ottla.service",
    "lib/ottla/bin/kafka-topics.sh",
    "share/bash-completion/completions/ottla",
    "share/doc/ottla/start/install.md",
    "share/man/man1/ottla-topic-create.1.gz",
    "share/ottla/cluster.properties",
    "share/ottla/grafana/ottla.json",
    "share/ottla/prometheus/alerts.yml",
    "share/ottla/server.properties",
];

/// Unpacks the tarball and the Debian package, and runs the binary of each.
pub(crate) fn packages(context: &mut StepContext<'_>) -> Result<Outcome> {
    if let Err(error) = require(&["dpkg-shlibdeps"]) {
        return Outcome::skip_if_missing(error);
    }
    let scratch = Scratch::create()?;
    let Packages { tarball, symbols, debian, checksums, .. } = build_packages(context, &scratch)?;
    let mut verify = Command::new("sha256sum");
    context.build(verify.current_dir(scratch.0.join("dist")).arg("--check").arg(checksums))?;

    let (local, root) = (scratch.0.join("local"), scratch.0.join("root"));
    recreate_dir(&local)?;
    let mut tar = Command::new("tar");
    context.build(tar.arg("-xf").arg(tarball).arg("--strip-components=1").arg("-C").arg(&local))?;
    let debian = debian.context("no Debian package was built")?;
    context.build(Command::new("dpkg-deb").arg("--extract").arg(debian).arg(&root))?;
    for prefix in [local, root.join("usr")] {
        for file in EXPECTED_FILES.map(|file| prefix.join(file)) {
            ensure!(file.is_file(), "{} is missing", file.display());
        }
        first_record(&prefix.join("bin/ottla"), &scratch)?;
        separate_symbols(&prefix.join("bin/ottla"), &symbols)?;
    }
    Ok(Outcome::Passed("tarball, Debian package, symbols".to_owned()))
}

/// Installs the checkout's `HEAD` from its git URL. As on a user's machine, the bindings compile
/// RocksDB themselves.
pub(crate) fn cargo_install(context: &mut StepContext<'_>) -> Result<Outcome> {
    let scratch = Scratch::create()?;
    let head = output(git(context.project).args(["rev-parse", "HEAD"]))?;
    // Cargo may refuse a repository that another user owns, so it gets a copy.
    let repository = context.project.target.join("install.git");
    recreate_dir(&repository)?;
    context.build(Command::new("git").args(["init", "--quiet", "--bare"]).arg(&repository))?;
    let mut push = git(context.project);
    context.build(push.arg("push").arg(&repository).arg("HEAD:refs/heads/main"))?;
    let mut set_head = Command::new("git");
    set_head.arg("--git-dir").arg(&repository).args(["symbolic-ref", "HEAD", "refs/heads/main"]);
    context.build(&mut set_head)?;

    // Cargo would reuse the crates that it built from another commit of the same repository.
    let build_directory = context.project.target.join("install");
    recreate_dir(&build_directory)?;

    let mut install = context.cargo(BuildMode::Real, "install");
    // Outside the checkout, `.cargo/config.toml` does not apply.
    install.current_dir(&scratch.0).env_remove(COMMIT_VARIABLE).arg("--root").arg(&scratch.0);
    install.env_remove("ROCKSDB_LIB_DIR").env_remove("ROCKSDB_STATIC");
    // The production build's directory has bindings that link the shared archive.
    install.env("CARGO_TARGET_DIR", build_directory);
    let url = format!("file://{}", repository.display());
    install.args(["--locked", "--profile=production", "--git", &url, "ottla-broker"]);
    context.build(&mut install)?;

    let binary = scratch.0.join("bin/ottla");
    let printed = output(Command::new(&binary).arg("--version"))?;
    let is_head = parse_version(&printed).is_some_and(|(_, commit)| head.starts_with(commit));
    ensure!(is_head, "installed commit {head}, but --version prints {printed:?}");
    first_record(&binary, &scratch)?;
    Ok(Outcome::Passed(printed))
}

/// Runs a node as PID 1 of a PID namespace, and as a user without a home directory.
pub(crate) fn pid_1(context: &mut StepContext<'_>) -> Result<Outcome> {
    if let Err(error) = require_namespaces(&["ip", "nsenter", "pgrep", "setpriv"]) {
        return Outcome::skip_if_missing(error);
    }
    let binary = clients::ottla(context)?;
    let mut script = Command::new("unshare");
    script.args(["--net", "bash"]).arg(context.project.root.join("xtask/install/pid_1.sh"));
    context.log.run(script.arg(binary), SCRIPT_TIMEOUT)?;
    Ok(Outcome::Passed(String::new()))
}

/// Boots a minimal Debian in a container, and installs, upgrades and purges the package there.
pub(crate) fn systemd(context: &mut StepContext<'_>) -> Result<Outcome> {
    if let Err(error) = require_namespaces(&["debootstrap", "dpkg-shlibdeps", "systemd-nspawn"]) {
        return Outcome::skip_if_missing(error);
    }
    let scratch = Scratch::create()?;
    let package =
        build_packages(context, &scratch)?.debian.context("no Debian package was built")?;
    let mut script = Command::new("bash");
    script.arg(context.project.root.join("xtask/install/boot_debian.sh"));
    context.build(script.arg(context.project.target.join("debian-root")).arg(package))?;
    Ok(Outcome::Passed(String::new()))
}

fn require_namespaces(programs: &[&str]) -> Result<()> {
    require(programs)?;
    if output(Command::new("unshare").args(["--net", "--pid", "--fork", "true"])).is_err() {
        bail!(Missing("creating namespaces needs root".to_owned()));
    }
    Ok(())
}

fn build_packages(context: &mut StepContext<'_>, scratch: &Scratch) -> Result<Packages> {
    let packaged = release_binary(context)?;
    // Only our own build command links libstdc++ in.
    if packaged == binary(context.project) {
        let libraries = output(Command::new("ldd").arg(&packaged))?;
        ensure!(!libraries.contains("libstdc++"), "the binary needs libstdc++: {libraries}");
    }
    super::build(context.project, packaged, &scratch.0.join("dist"))
}

/// The binary that [`BINARY_VARIABLE`] names, or else a production build.
pub(crate) fn release_binary(context: &mut StepContext<'_>) -> Result<PathBuf> {
    if let Some(binary) = std::env::var_os(BINARY_VARIABLE) {
        return Ok(binary.into());
    }
    context.build(&mut build_command(context.project, context.toolchain)?)?;
    Ok(binary(context.project))
}

/// Checks that `binary` is stripped, and that its backtraces have names with `symbols` beside it.
fn separate_symbols(binary: &Path, symbols: &Path) -> Result<()> {
    let sections = output(Command::new("readelf").arg("--sections").arg(binary))?;
    ensure!(!sections.contains(".symtab"), "{} is not stripped", binary.display());
    let name = symbols.file_name().context("the symbol file has no name")?;
    super::files::copy(symbols, &binary.with_file_name(name))?;
    // Tokio panics when it builds a runtime without workers.
    let mut command = Cli::binary(binary);
    command.arg("random-uuid").envs([("TOKIO_WORKER_THREADS", "0"), ("RUST_BACKTRACE", "1")]);
    let errors = command.output().context("running ottla")?.stderr;
    let backtrace = String::from_utf8_lossy(&errors);
    ensure!(backtrace.contains("::panicking::"), "the backtrace lacks function names: {backtrace}");
    Ok(())
}

/// Starts a node, and produces and consumes a record with the same binary.
fn first_record(binary: &Path, scratch: &Scratch) -> Result<()> {
    let mut node = single_node(binary, &scratch.0.join("data"), &[])?;
    node.start()?;
    let input = scratch.0.join("input");
    super::files::write(&input, "hello\n")?;
    let ottla = || {
        let mut command = Command::new(binary);
        command
            .current_dir(&scratch.0)
            .env_clear()
            .env("OTTLA_BOOTSTRAP", node.bootstrap().to_string());
        command
    };
    output(ottla().args(["produce", "greetings"]).arg(&input))?;
    let consumed = output(ottla().args(["consume", "greetings", "--from-beginning", "--exit"]))?;
    ensure!(consumed == "hello", "{} consumed {consumed:?}", binary.display());
    node.stop()
}
