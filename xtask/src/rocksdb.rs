//! Builds RocksDB's static library once. Its C++ takes longer to build than everything else
//! together, so the builds of all profiles link the same archive.

use crate::project::Project;
use anyhow::{Context, Result, bail};
use serde_json::Value;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The crate whose build script compiles RocksDB.
const BINDINGS: &str = "librocksdb-sys";
const ARCHIVE: &str = "librocksdb.a";

/// The number of source files per compilation unit. Most compile time goes to shared headers, and
/// RocksDB supports unity builds (`make unity_test`).
const SOURCES_PER_UNIT: usize = 16;

/// The environment variables that make the bindings link the archive instead of building one.
pub(crate) fn environment(
    project: &Project,
    build_environment: &[(&'static str, OsString)],
) -> Result<Vec<(&'static str, OsString)>> {
    if std::env::var_os("ROCKSDB_LIB_DIR").is_some() {
        return Ok(Vec::new());
    }
    let bindings = Bindings::of(project)?;
    let directory = project.target.join("rocksdb").join(bindings.folder(&macos_flags()));
    if !directory.join(ARCHIVE).is_file() {
        eprintln!("building RocksDB: 5 to 12 minutes on two cores, only once");
        let built = build(project, &bindings, build_environment)?;
        install(&built, &directory)?;
        std::fs::remove_dir_all(scratch(project)).context("removing RocksDB's build directory")?;
    }
    Ok(vec![("ROCKSDB_LIB_DIR", directory.into()), ("ROCKSDB_STATIC", "1".into())])
}

/// The C++ flags that `.cargo/config.toml` sets on macOS. Cargo passes them to this process, and so
/// to the archive's build.
fn macos_flags() -> String {
    let variable = format!("CXXFLAGS_{}_apple_darwin", std::env::consts::ARCH);
    std::env::var(variable).ok().filter(|_| cfg!(target_os = "macos")).unwrap_or_default()
}

/// The version and features of the bindings in the lock file, which determine the archive's
/// contents.
#[derive(Debug)]
struct Bindings {
    /// The directory in which cargo unpacked the crate.
    source: PathBuf,
    version: String,
    features: Vec<String>,
}

impl Bindings {
    fn of(project: &Project) -> Result<Self> {
        let printed = Command::new(env!("CARGO"))
            .current_dir(&project.root)
            .args(["metadata", "--format-version", "1"])
            .output()
            .context("running cargo metadata")?;
        if !printed.status.success() {
            bail!("cargo metadata: {}", String::from_utf8_lossy(&printed.stderr).trim_end());
        }
        let metadata: Value = serde_json::from_slice(&printed.stdout).context("cargo metadata")?;
        Self::find(&metadata).with_context(|| format!("cargo metadata has no {BINDINGS}"))
    }

    fn find(metadata: &Value) -> Option<Self> {
        let packages = metadata["packages"].as_array()?;
        let package = packages.iter().find(|package| package["name"] == BINDINGS)?;
        let nodes = metadata["resolve"]["nodes"].as_array()?;
        let node = nodes.iter().find(|node| node["id"] == package["id"])?;
        let features = node["features"].as_array()?.iter().filter_map(Value::as_str);
        Some(Self {
            source: Path::new(package["manifest_path"].as_str()?).parent()?.to_owned(),
            version: package["version"].as_str()?.to_owned(),
            features: features.map(str::to_owned).collect(),
        })
    }

    /// The name of the archive's directory. It includes all inputs, so that a change of one causes
    /// a rebuild.
    fn folder(&self, flags: &str) -> String {
        let flags = flags.replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
        format!("v{}-{}{flags}", self.version, self.features.join("-"))
    }
}

/// Builds a copy of the bindings as a unity build. Their build script still chooses the compiler
/// flags.
fn build(
    project: &Project,
    bindings: &Bindings,
    environment: &[(&'static str, OsString)],
) -> Result<PathBuf> {
    let scratch = scratch(project);
    if scratch.exists() {
        std::fs::remove_dir_all(&scratch).context("removing an earlier RocksDB build")?;
    }
    let copy = scratch.join(BINDINGS);
    copy_folder(&bindings.source, &copy)?;
    write_unity_sources(&copy)?;
    leave_workspace(&copy)?;
    let status = Command::new(env!("CARGO"))
        .current_dir(&copy)
        .args(["build", "--quiet", "--release", "--no-default-features", "--features"])
        .arg(bindings.features.join(","))
        .arg("--target-dir")
        .arg(scratch.join("target"))
        // The level of RocksDB's own Makefile. A higher one builds more slowly and gains nothing
        // here.
        .args(["--config", "profile.release.opt-level=2"])
        .envs(environment.iter().cloned())
        .status()
        .context("running cargo build")?;
    if !status.success() {
        bail!("the RocksDB build failed");
    }
    let outputs = scratch.join("target/release/build");
    std::fs::read_dir(&outputs)
        .with_context(|| format!("listing {}", outputs.display()))?
        .flatten()
        .map(|entry| entry.path().join("out").join(ARCHIVE))
        .find(|archive| archive.is_file())
        .with_context(|| format!("no {ARCHIVE} below {}", outputs.display()))
}

fn scratch(project: &Project) -> PathBuf {
    project.target.join("rocksdb/build")
}

/// Replaces the list of sources with units that each include [`SOURCES_PER_UNIT`] of them.
fn write_unity_sources(copy: &Path) -> Result<()> {
    let list = copy.join("rocksdb_lib_sources.txt");
    let listed = std::fs::read_to_string(&list).context("reading the list of RocksDB's sources")?;
    // The build script supplies its own version of this file.
    let sources = listed.lines().map(str::trim).filter(|source| *source != "util/build_version.cc");
    let mut units = Vec::new();
    for (number, sources) in sources.collect::<Vec<_>>().chunks(SOURCES_PER_UNIT).enumerate() {
        let name = format!("unit_{number}.cc");
        let includes: String =
            sources.iter().map(|source| format!("#include \"{source}\"\n")).collect();
        std::fs::write(copy.join("rocksdb").join(&name), includes).context("writing a unit")?;
        units.push(name);
    }
    std::fs::write(&list, units.join("\n")).context("listing the units")
}

/// Makes the copy a workspace of its own, because the target directory may be inside this
/// workspace.
fn leave_workspace(copy: &Path) -> Result<()> {
    let manifest = copy.join("Cargo.toml");
    let text = std::fs::read_to_string(&manifest).context("reading the bindings' manifest")?;
    std::fs::write(&manifest, text + "\n[workspace]\n").context("writing the bindings' manifest")
}

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to).with_context(|| format!("creating {}", to.display()))?;
    for entry in std::fs::read_dir(from).with_context(|| format!("listing {}", from.display()))? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_folder(&entry.path(), &copy)?;
        } else {
            std::fs::copy(entry.path(), &copy)
                .with_context(|| format!("copying {}", entry.path().display()))?;
        }
    }
    Ok(())
}

/// Installs the archive with an atomic rename, so that a partial copy is never linked.
fn install(built: &Path, directory: &Path) -> Result<()> {
    std::fs::create_dir_all(directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let copy = directory.join(format!("{ARCHIVE}.{}", std::process::id()));
    std::fs::copy(built, &copy).context("copying RocksDB's archive")?;
    std::fs::rename(&copy, directory.join(ARCHIVE)).context("renaming RocksDB's archive")
}

#[cfg(test)]
mod tests {
    use super::Bindings;

    #[test]
    fn compiler_flags_change_the_archive_directory() {
        let bindings =
            Bindings { source: "".into(), version: "1.0".into(), features: vec!["lz4".into()] };
        assert_eq!(bindings.folder(""), "v1.0-lz4");
        assert_eq!(bindings.folder("-DHAVE_FULLFSYNC -I/a"), "v1.0-lz4-DHAVE_FULLFSYNC--I-a");
    }
}
