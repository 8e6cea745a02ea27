//! Compiles RocksDB's static library from the sources that its bindings include.

use super::{BINDINGS, Bindings};
use crate::toolchain::Environment;
use crate::{cache, progress};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

const ARCHIVE: &str = "librocksdb.a";

/// The number of source files per compilation unit. Most compile time goes to shared headers, and
/// RocksDB supports unity builds (`make unity_test`).
const SOURCES_PER_UNIT: usize = 16;

/// The archive's place in the cache.
pub(super) fn archive(cache: &Path, bindings: &Bindings) -> PathBuf {
    // `.cargo/config.toml` sets this one, and cargo passes it to this process.
    let macos = format!("CXXFLAGS_{}_apple_darwin", std::env::consts::ARCH);
    let variables = ["CXXFLAGS"].into_iter().chain(cfg!(target_os = "macos").then_some(&*macos));
    let flags: String = variables.flat_map(std::env::var).chain([cpu_flags()]).collect();
    cache.join(folder(bindings, &flags)).join(ARCHIVE)
}

/// The name includes the flags, so that one checkout's `-march=native` stays out of another's
/// packages. They are hashed (FNV-1a), because they can be longer than a file name.
fn folder(bindings: &Bindings, flags: &str) -> String {
    let add = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let hash = flags.bytes().fold(0x811c_9dc5, add);
    format!("v{}-{}-{hash:08x}", bindings.version, bindings.features.join("-"))
}

/// The part of `RUSTFLAGS` that the bindings pass on to the C++ compiler.
fn cpu_flags() -> String {
    let flags = std::env::var("RUSTFLAGS").unwrap_or_default();
    let options = flags.split_whitespace().map(|flag| flag.trim_start_matches("-C"));
    options.filter(|it| it.starts_with("target-")).map(|it| format!("-C{it} ")).collect()
}

/// Compiles the archive, unless it exists.
pub(super) fn install(archive: &Path, bindings: &Bindings, libclang: &Environment) -> Result<()> {
    cache::fill(archive, Path::is_file, |partial| {
        eprintln!("compiling RocksDB once for all checkouts, into {}", archive.display());
        let scratch = archive.with_file_name("build");
        let built = build(&scratch, bindings, libclang)?;
        std::fs::rename(built, partial).context("moving RocksDB's archive")?;
        std::fs::remove_dir_all(scratch).context("removing RocksDB's build directory")
    })
}

/// Builds a copy of the bindings as a unity build. Their build script still chooses the compiler
/// flags.
fn build(scratch: &Path, bindings: &Bindings, libclang: &Environment) -> Result<PathBuf> {
    if scratch.exists() {
        std::fs::remove_dir_all(scratch).context("removing an earlier RocksDB build")?;
    }
    let copy = scratch.join(BINDINGS);
    copy_folder(&bindings.source, &copy)?;
    let units = write_unity_sources(&copy)?;
    leave_workspace(&copy)?;
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .current_dir(&copy)
        .args(["build", "--quiet", "--release", "--no-default-features", "--features"])
        .arg(bindings.features.join(","))
        .arg("--target-dir")
        .arg(scratch.join("target"))
        // The level of RocksDB's own Makefile. A higher one builds more slowly and gains nothing
        // here.
        .args(["--config", "profile.release.opt-level=2"])
        .env("RUSTFLAGS", cpu_flags())
        // After `cargo xtask env`, it would make the bindings link that library and compile nothing.
        .env_remove(super::DIRECTORY_VARIABLE)
        .envs(libclang.iter().cloned());
    let show = || {
        let names = outputs(scratch).map(|file| file.file_name());
        let done = names.filter(|name| name.to_string_lossy().contains("unit_")).count();
        eprintln!("compiling RocksDB: {done} of {units} units");
    };
    let status = progress::while_running(show, || cargo.status());
    ensure!(status.context("running cargo build")?.success(), "the RocksDB build failed");
    let archive = outputs(scratch).find(|file| file.file_name() == ARCHIVE);
    Ok(archive.with_context(|| format!("no {ARCHIVE} below {}", scratch.display()))?.path())
}

/// The files that the build scripts have written so far.
fn outputs(scratch: &Path) -> impl Iterator<Item = std::fs::DirEntry> {
    let list = |directory: PathBuf| std::fs::read_dir(directory).into_iter().flatten().flatten();
    list(scratch.join("target/release/build")).flat_map(move |it| list(it.path().join("out")))
}

/// Replaces the list of sources with units that each include [`SOURCES_PER_UNIT`] of them, and
/// returns the number of units.
fn write_unity_sources(copy: &Path) -> Result<usize> {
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
    std::fs::write(&list, units.join("\n")).context("listing the units")?;
    Ok(units.len())
}

/// Makes the copy a workspace of its own, because the cache may be inside another.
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

#[cfg(test)]
mod tests {
    use super::{Bindings, folder};

    #[test]
    fn compiler_flags_change_the_archive_directory() {
        let bindings =
            Bindings { source: "".into(), version: "1.0".into(), features: vec!["lz4".into()] };
        assert_eq!(folder(&bindings, ""), "v1.0-lz4-811c9dc5");
        assert_ne!(folder(&bindings, "-DHAVE_FULLFSYNC -I/a"), folder(&bindings, ""));
    }
}
