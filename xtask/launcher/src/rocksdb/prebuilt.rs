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
    let cpp_library = library.with_file_name(CPP_LIBRARY);
    // The cache may have been moved, or a cleaner may have removed some of its files.
    let is_usable = |copy: &Path| {
        let printed =
            |command: &mut Command| String::from_utf8(run_checked(command.arg(copy)).ok()?).ok();
        let soname = printed(Command::new(&patchelf).arg("--print-soname")).unwrap_or_default();
        let original = originals.join(LIBRARY);
        original == Path::new(soname.trim_end())
            && original.is_file()
            && cpp_library.is_file()
            && printed(&mut Command::new("ldd")).is_some_and(|it| !it.contains("not found"))
    };
    cache::fill(library, is_usable, |partial| {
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
        copy_for_linker(CPP_LIBRARY, &cpp_library)?;
        copy_for_linker(LIBRARY, partial)?;
        ensure!(is_usable(partial), "it does not load: see `ldd {}`", partial.display());
        Ok(())
    })
}
