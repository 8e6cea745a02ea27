//! `cargo xtask dist`: builds the tarball, the Debian package, the test fixtures, the binary's
//! symbols, and their checksums.

pub(crate) mod check;
mod debian;
pub(crate) mod files;
pub(crate) mod fixtures;
mod notices;
pub(crate) mod pgo;

use crate::project::{Missing, Project, installed, require};
use crate::toolchain::{BuildMode, Toolchain};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::UNIX_EPOCH;

/// The build-time variable that overrides the commit in `ottla --version`.
const COMMIT_VARIABLE: &str = "OTTLA_COMMIT";

/// The program whose absence leaves the Debian package out.
const DEBIAN_TOOL: &str = "dpkg-shlibdeps";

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
    /// The symbols of the stripped binary that all packages share.
    symbols: PathBuf,
    /// `None` on a machine without Debian's packaging tools.
    debian: Option<PathBuf>,
    /// Those whose language is installed.
    fixtures: Vec<PathBuf>,
    checksums: PathBuf,
}

impl Packages {
    fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.tarball, &self.symbols].into_iter().chain(&self.debian).chain(&self.fixtures)
    }
}

pub(crate) fn run(ottla: Option<PathBuf>, no_pgo: bool, complete: bool) -> Result<ExitCode> {
    let project = Project::locate()?;
    // A missing tool is reported before the hours of the build.
    if complete {
        require_packaging_tools(&project).context("--complete needs the tools of every package")?;
    }

    let binary = match ottla {
        Some(file) => file.canonicalize().with_context(|| format!("--ottla {}", file.display()))?,
        None if no_pgo => build_plain(&project, &Toolchain::prepare_static(&project)?)?,
        None => pgo::build(&project, &Toolchain::prepare_static(&project)?)?,
    };

    let packages = build(&project, binary, &project.target.join("dist"))?;
    if packages.debian.is_none() {
        eprintln!("no Debian package: it needs {DEBIAN_TOOL} (apt-get install dpkg-dev)");
    }
    for path in packages.files().chain([&packages.checksums]) {
        println!("{}", path.display());
    }
    Ok(ExitCode::SUCCESS)
}

/// Fails if [`build`] would leave a package out.
fn require_packaging_tools(project: &Project) -> Result<()> {
    require(&[DEBIAN_TOOL])?;
    fixtures::require_languages(project)
}

/// `cargo xtask notices`, for the container image.
pub(crate) fn print_notices() -> Result<ExitCode> {
    print!("{}", notices::collect(&Project::locate()?)?);
    Ok(ExitCode::SUCCESS)
}

/// The result of [`build_command`].
fn binary(project: &Project) -> PathBuf {
    project.target.join("production/ottla")
}

/// Runs [`build_command`], and returns the binary.
pub(crate) fn build_plain(project: &Project, toolchain: &Toolchain) -> Result<PathBuf> {
    run_build(&mut build_command(project, toolchain)?).map(|()| binary(project))
}

/// Runs a build with its output on the terminal.
pub(crate) fn run_build(command: &mut Command) -> Result<()> {
    ensure!(command.status().context("running cargo build")?.success(), "the build failed");
    Ok(())
}

/// The command that builds the production binary, without profile-guided optimisation.
fn build_command(project: &Project, toolchain: &Toolchain) -> Result<Command> {
    build_command_with(project, toolchain, &["--profile=production"])
}

fn build_command_with(project: &Project, toolchain: &Toolchain, flags: &[&str]) -> Result<Command> {
    let mut build = toolchain.cargo(BuildMode::Real, "rustc");
    build.args(flags).args(["--locked", "--package", "ottla-broker", "--bin", "ottla"]);
    if cfg!(target_os = "linux") {
        build.args(["--", "-L"]).arg(static_libstdcxx(project)?);
    }
    // The build's own call of git fails in a checkout that another user owns.
    let describe = ["describe", "--always", "--abbrev=12", "--exclude=*", "--dirty=-modified"];
    if std::env::var_os(COMMIT_VARIABLE).is_none()
        && output(Command::new("git").current_dir(&project.root).args(describe)).is_err()
        && let Ok(commit) = output(git(project).args(describe))
    {
        build.env(COMMIT_VARIABLE, commit);
    }
    Ok(build)
}

/// Returns a directory with only the archive of libstdc++, so that the linker prefers it to the shared
/// library. RocksDB would otherwise need a newer libstdc++ than RHEL 9 has.
fn static_libstdcxx(project: &Project) -> Result<PathBuf> {
    const ARCHIVE: &str = "libstdc++.a";
    let archive = output(Command::new("c++").arg(format!("-print-file-name={ARCHIVE}")))?;
    let directory = project.target.join("static-libstdc++");
    testkit::recreate_dir(&directory)?;
    std::fs::copy(&archive, directory.join(ARCHIVE))
        .with_context(|| format!("copying {archive} (Fedora: dnf install libstdc++-static)"))?;
    Ok(directory)
}

/// Replaces the contents of `directory` with the packages of `binary`.
fn build(project: &Project, binary: PathBuf, directory: &Path) -> Result<Packages> {
    ensure!(cfg!(target_os = "linux"), "the packages are for Linux, and are built on Linux");
    ensure!(
        !needs_cached_rocksdb(&binary)?,
        "{} needs the RocksDB library in this user's cache, and would not start elsewhere: \
         build it with ROCKSDB_STATIC=1",
        binary.display()
    );
    let mut release = Release::of(project, binary)?;
    // The binary may be in the directory that is about to be emptied.
    ensure!(!release.binary.starts_with(directory), "move the binary out of {directory:?}");
    testkit::recreate_dir(directory)?;
    let staging = directory.join("staging");
    let notices = notices::collect(project)?;

    let name = format!("ottla-{}-linux-{}", release.version, std::env::consts::ARCH);
    let (stripped, symbols) = (staging.join("ottla"), directory.join(format!("{name}.debug")));
    files::copy(&release.binary, &stripped)?;
    split_symbols(&stripped, &symbols)?;
    release.binary = stripped;

    files::install(project, &release, &notices, &staging.join(&name), files::Layout::Tarball)?;
    files::set_modes(&staging)?;
    let tarball = directory.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.current_dir(&staging).args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner"]);
    output(tar.arg(format!("--mtime=@{}", release.time)).arg("-czf").arg(&tarball).arg(&name))?;

    let debian = installed(DEBIAN_TOOL)
        .then(|| debian::build(project, &release, &notices, &staging, directory))
        .transpose()?;

    let mut fixtures = Vec::new();
    for built in [
        fixtures::rust_crate(project, directory),
        fixtures::wheel(project, &release.binary, directory),
        fixtures::jar(project, directory),
    ] {
        match built {
            Ok(file) => fixtures.push(file),
            Err(error) => eprintln!("a test fixture is left out: {}", error.downcast::<Missing>()?),
        }
    }
    std::fs::remove_dir_all(&staging).context("removing the staging directory")?;

    let checksums = directory.join("SHA256SUMS");
    let packages = Packages { tarball, symbols, debian, fixtures, checksums };
    let names = packages.files().filter_map(|path| path.file_name());
    let sums = output(Command::new("sha256sum").current_dir(directory).args(names))?;
    files::write(&packages.checksums, sums + "\n")?;
    Ok(packages)
}

/// Builds only the Debian package, for a test. The binary keeps the names of its functions, for
/// backtraces. If it needs the cached RocksDB, the caller must install that library too.
pub(crate) fn debian_package(
    project: &Project,
    binary: &Path,
    directory: &Path,
) -> Result<PathBuf> {
    testkit::recreate_dir(directory)?;
    let stripped = directory.join("ottla");
    output(Command::new("objcopy").arg("--strip-debug").args([binary, &stripped]))?;

    let release = Release::of(project, stripped)?;
    debian::build(project, &release, &notices::collect(project)?, directory, directory)
}

fn needs_cached_rocksdb(binary: &Path) -> Result<bool> {
    Ok(output(Command::new("readelf").arg("--dynamic").arg(binary))?.contains("/librocksdb."))
}

/// Moves the symbols of `binary` to a file. Backtraces, gdb and perf find it by the debug link.
fn split_symbols(binary: &Path, symbols: &Path) -> Result<()> {
    output(Command::new("objcopy").arg("--only-keep-debug").args([binary, symbols]))?;
    let mut strip = Command::new("objcopy");
    output(strip.args(["--strip-all", "--add-gnu-debuglink"]).args([symbols, binary])).map(drop)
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
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{command:?} failed: {printed}{}", errors.trim_end());
    Ok(printed.trim_end().to_owned())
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
