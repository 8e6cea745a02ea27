//! Provides RocksDB's library. Its C++ takes as long to build as Ottla does, so all profiles and
//! checkouts link one copy in the user's cache.

mod prebuilt;
mod source;

use crate::cache;
use crate::project::{Project, run_checked};
use crate::toolchain::Environment;
use anyhow::{Context, Result};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The crate whose build script compiles RocksDB.
const BINDINGS: &str = "librocksdb-sys";

/// The variables of that build script. A user may set them too.
pub(crate) const DIRECTORY_VARIABLE: &str = "ROCKSDB_LIB_DIR";
pub(crate) const STATIC_VARIABLE: &str = "ROCKSDB_STATIC";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Linkage {
    /// The binaries may need a shared library in the cache.
    Any,
    Static,
}

/// The environment variables that make the bindings link the library instead of building one.
pub(crate) fn environment(
    project: &Project,
    linkage: Linkage,
    libclang: &Environment,
) -> Result<Environment> {
    // A directory in the cache comes from `cargo xtask env`, and is not the user's own library. It
    // may need to be filled again, or have the wrong linkage.
    let cache = cache::directory(project).join("rocksdb");
    let inherited = std::env::var_os(DIRECTORY_VARIABLE).map(PathBuf::from);
    if inherited.is_some_and(|directory| !directory.starts_with(&cache)) {
        return Ok(Vec::new());
    }

    let bindings = Bindings::of(project)?;
    let archive = source::archive(&cache, &bindings);
    let shared = prebuilt::library(&cache, &bindings);
    let directory_of = |library: &Path| (DIRECTORY_VARIABLE, library.with_file_name("").into());
    let may_share = linkage == Linkage::Any && std::env::var_os(STATIC_VARIABLE).is_none();

    // The first choice stays: a change would rebuild every crate that links RocksDB.
    if may_share && (shared.is_file() || !archive.is_file()) {
        match prebuilt::install(&shared, &bindings) {
            Ok(()) => return Ok(vec![directory_of(&shared)]),
            Err(error) => eprintln!("no prebuilt RocksDB: {error:#}"),
        }
    }

    source::install(&archive, &bindings, libclang)?;
    Ok(vec![directory_of(&archive), (STATIC_VARIABLE, "1".into())])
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
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(&project.root).args(["metadata", "--format-version", "1"]);
        // The first call downloads the crates, and shows its progress.
        cargo.stderr(Stdio::inherit());
        let printed = run_checked(&mut cargo)?;
        let metadata: Value = serde_json::from_slice(&printed).context("cargo metadata")?;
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

    /// `11.8.1` for the bindings `0.19.0+11.8.1`.
    fn rocksdb_version(&self) -> &str {
        self.version.split_once('+').map_or(&self.version, |(_, version)| version)
    }
}
