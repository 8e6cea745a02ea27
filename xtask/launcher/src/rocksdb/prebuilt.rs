//! Installs conda-forge's shared library of RocksDB, in the version of the bindings.
//!
//! The linker gets a copy whose soname is the absolute path of the original. A binary then finds the
//! library without an rpath or `LD_LIBRARY_PATH`, whichever command builds or starts it. The copy's
//! directory also hides conda's LZ4 and Zstandard from the linker.

use super::Bindings;
use crate::project::run_checked;
use crate::{cache, conda};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

const LIBRARY: &str = "librocksdb.so";

/// RocksDB needs conda's version, which may be newer than the system's.
const CPP_LIBRARY: &str = "libstdc++.so";

/// The place of the linker's copy in the cache.
pub(super) fn library(cache: &Path, bindings: &Bindings) -> PathBuf {
    cache.join(format!("conda-forge-{}", bindings.rocksdb_version())).join(LIBRARY)
}

/// Installs the library, unless a working one exists.
pub(super) fn install(library: &Path, bindings: &Bindings) -> Result<()> {
    ensure!(cfg!(all(target_os = "linux", target_env = "gnu")), "it needs Linux with glibc");
    let prefix = library.with_file_name("environment");
    let (originals, patchelf) = (prefix.join("lib"), prefix.join("bin/patchelf"));
    // The cache may have been moved, or conda may have removed the environment.
    let is_usable = || {
        let soname = run_checked(Command::new(&patchelf).arg("--print-soname").arg(library));
        let original = originals.join(LIBRARY);
        let path = original.as_os_str().as_encoded_bytes();
        original.is_file() && soname.is_ok_and(|soname| soname.trim_ascii_end() == path)
    };
    if library.is_file() && !is_usable() {
        std::fs::remove_file(library).context("removing an unusable library")?;
    }
    cache::fill(library, |partial| {
        // The package's other build replaces the allocator with jemalloc.
        let package = format!("rocksdb={}=*_default", bindings.rocksdb_version());
        let mut create = conda::create(&prefix, &[&package, "patchelf"])
            .context("it needs micromamba, mamba or conda")?;
        eprintln!("installing RocksDB from conda-forge into {}", prefix.display());
        if prefix.exists() {
            std::fs::remove_dir_all(&prefix).context("removing an incomplete installation")?;
        }
        run_checked(&mut create)?;
        let copy_for_linker = |name: &str, copy: &Path| {
            let original = originals.join(name);
            let mut patch = Command::new(&patchelf);
            patch.arg("--set-soname").arg(&original).arg("--output").arg(copy);
            run_checked(patch.arg(&original))?;
            // GNU ld also resolves a library's own dependencies.
            run_checked(Command::new(&patchelf).arg("--set-rpath").arg(&originals).arg(copy))
        };
        copy_for_linker(CPP_LIBRARY, &library.with_file_name(CPP_LIBRARY))?;
        copy_for_linker(LIBRARY, partial).map(drop)
    })
}
