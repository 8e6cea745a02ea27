//! `cargo xtask dist`: builds the tarball and the Debian package, and their checksums.

pub(crate) mod check;
mod debian;
mod files;
mod notices;

use crate::project::{Project, installed};
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, bail, ensure};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::UNIX_EPOCH;

/// The build-time variable that overrides the commit in `ottla --version`.
const COMMIT_VARIABLE: &str = "OTTLA_COMMIT";

/// The binary to package.
#[derive(Debug)]
struct Release {
    binary: PathBuf,
    version: String,
    commit: String,
    /// The time of every packaged file, in seconds since 1970. Equal inputs give equal packages.
    time: String,
}

/// The files that were built.
#[derive(Debug)]
struct Packages {
    tarball: PathBuf,
    /// `None` on a machine without Debian's packaging tools.
    debian: Option<PathBuf>,
    checksums: PathBuf,
}

pub(crate) fn run(arguments: &[String]) -> Result<ExitCode> {
    let project = Project::locate()?;
    let binary = match arguments {
        [] => {
            let mut build = release_build(&project, &Toolchain::prepare(&project)?);
            ensure!(build.status().context("running cargo build")?.success(), "the build failed");
            project.target.join("release/ottla")
        }
        [flag, file] if flag == "--ottla" => {
            std::fs::canonicalize(file).with_context(|| format!("--ottla {file}"))?
        }
        _ => bail!("dist takes only --ottla FILE, not {}", arguments.join(" ")),
    };
    let packages = build(&project, binary, &project.target.join("dist"))?;
    if packages.debian.is_none() {
        eprintln!("no Debian package: it needs dpkg-shlibdeps (apt-get install dpkg-dev)");
    }
    for path in [Some(packages.tarball), packages.debian, Some(packages.checksums)].iter().flatten()
    {
        println!("{}", path.display());
    }
    Ok(ExitCode::SUCCESS)
}

/// `cargo xtask notices`, for the container image.
pub(crate) fn print_notices(arguments: &[String]) -> Result<ExitCode> {
    ensure!(arguments.is_empty(), "notices takes no arguments");
    print!("{}", notices::collect(&Project::locate()?)?);
    Ok(ExitCode::SUCCESS)
}

fn release_build(project: &Project, toolchain: &Toolchain) -> Command {
    let mut build = toolchain.cargo(BuildMode::Real, "build");
    build.args(["--release", "--locked", "--package", "broker", "--bin", "ottla"]);
    // The build's own call of git fails in a checkout that another user owns.
    let describe = ["describe", "--always", "--abbrev=12", "--exclude=*", "--dirty=-modified"];
    if std::env::var_os(COMMIT_VARIABLE).is_none()
        && output(Command::new("git").current_dir(&project.root).args(describe)).is_err()
        && let Ok(commit) = output(git(project).args(describe))
    {
        build.env(COMMIT_VARIABLE, commit);
    }
    build
}

/// Replaces the contents of `directory` with the packages of `binary`.
fn build(project: &Project, binary: PathBuf, directory: &Path) -> Result<Packages> {
    ensure!(cfg!(target_os = "linux"), "the packages are for Linux, and are built on Linux");
    let release = Release::of(project, binary)?;
    // The binary may be in the directory that is about to be emptied.
    ensure!(!release.binary.starts_with(directory), "move the binary out of {directory:?}");
    recreate(directory)?;
    let staging = directory.join("staging");
    let notices = notices::collect(project)?;

    let name = format!("ottla-{}-linux-{}", release.version, std::env::consts::ARCH);
    files::install(project, &release, &notices, &staging.join(&name), files::Layout::Tarball)?;
    files::set_modes(&staging)?;
    let tarball = directory.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.current_dir(&staging).args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner"]);
    output(tar.arg(format!("--mtime=@{}", release.time)).arg("-czf").arg(&tarball).arg(&name))?;

    let debian = installed("dpkg-shlibdeps")
        .then(|| debian::build(project, &release, &notices, &staging, directory))
        .transpose()?;
    std::fs::remove_dir_all(&staging).context("removing the staging directory")?;

    let names = [&tarball].into_iter().chain(&debian).filter_map(|path| path.file_name());
    let sums = output(Command::new("sha256sum").current_dir(directory).args(names))?;
    let checksums = directory.join("SHA256SUMS");
    files::write(&checksums, sums + "\n")?;
    Ok(Packages { tarball, debian, checksums })
}

impl Release {
    fn of(project: &Project, binary: PathBuf) -> Result<Self> {
        let printed = output(Command::new(&binary).arg("--version"))?;
        let (version, commit) = parse_version(&printed)
            .with_context(|| format!("expected `ottla VERSION (COMMIT)`, not {printed:?}"))?;
        let time = std::env::var("SOURCE_DATE_EPOCH")
            .or_else(|_| output(git(project).args(["log", "-1", "--format=%ct"])))
            .or_else(|_| UNIX_EPOCH.elapsed().map(|time| time.as_secs().to_string()))
            .context("reading the clock")?;
        Ok(Self { binary, version: version.to_owned(), commit: commit.to_owned(), time })
    }
}

/// The version and the commit in the output of `ottla --version`.
fn parse_version(printed: &str) -> Option<(&str, &str)> {
    printed.strip_prefix("ottla ")?.strip_suffix(')')?.split_once(" (")
}

fn git(project: &Project) -> Command {
    let mut git = Command::new("git");
    // With an explicit directory git also reads a checkout that another user owns.
    git.current_dir(&project.root).args(["--git-dir=.git", "--work-tree=."]);
    git
}

/// The output of a command that must succeed, without its last line break.
fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("running {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed: {}", errors.trim_end());
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

fn recreate(directory: &Path) -> Result<()> {
    if directory.exists() {
        std::fs::remove_dir_all(directory)
            .with_context(|| format!("emptying {}", directory.display()))?;
    }
    std::fs::create_dir_all(directory).with_context(|| format!("creating {}", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::parse_version;

    #[test]
    fn version_line_needs_a_commit() {
        assert_eq!(parse_version("ottla 0.2.0-rc.1 (abc)"), Some(("0.2.0-rc.1", "abc")));
        assert_eq!(parse_version("ottla 0.0.0"), None);
    }
}
