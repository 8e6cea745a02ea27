//! The cache that all checkouts of a user share, for files that take minutes to build.

use crate::project::Project;
use anyhow::{Context, Result};
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

/// `ottla` in the user's cache directory. If that is not writable, the target directory serves.
pub fn directory(project: &Project) -> PathBuf {
    let absolute = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let shared = || -> Result<PathBuf> {
        let caches = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
        // Machines of several kinds may share a home directory.
        let cache = caches.context("HOME is not set")?.join("ottla").join(std::env::consts::ARCH);
        lock_file(&cache)?;
        // Binaries store the path, so every link to the cache must give the same one.
        Ok(cache.canonicalize()?)
    };
    shared().unwrap_or_else(|error| {
        eprintln!("caching in the target directory: {error:#}");
        project.target.clone()
    })
}

/// Creates and locks a directory, until the returned file is dropped.
pub(crate) fn lock(directory: &Path) -> Result<File> {
    let file = lock_file(directory)?;
    if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        eprintln!("waiting for another xtask, which is filling {}", directory.display());
        file.lock().context("waiting for another xtask")?;
    }
    Ok(file)
}

fn lock_file(directory: &Path) -> Result<File> {
    std::fs::create_dir_all(directory)
        .and_then(|()| File::create(directory.join("xtask.lock")))
        .with_context(|| format!("writing to {}", directory.display()))
}

/// Creates `file` unless a usable one exists. `build` writes the path that it is given, which is then
/// renamed: so an interrupted build is never used, and of concurrent callers only one builds.
pub fn fill(
    file: &Path,
    is_usable: impl FnOnce(&Path) -> bool,
    build: impl FnOnce(&Path) -> Result<()>,
) -> Result<()> {
    let _lock = lock(file.parent().context("a cached file needs a directory")?)?;
    if file.is_file() {
        if is_usable(file) {
            return Ok(());
        }
        std::fs::remove_file(file).with_context(|| format!("removing {}", file.display()))?;
    }
    let partial = file.with_extension("partial");
    build(&partial)?;
    File::open(&partial)
        .and_then(|written| written.sync_all())
        .and_then(|()| std::fs::rename(&partial, file))
        .with_context(|| format!("storing {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[test]
    fn concurrent_callers_build_once() {
        let directory = tempfile::tempdir().unwrap();
        let (file, builds) = (directory.path().join("a/b"), AtomicUsize::new(0));
        let build = |partial: &Path| {
            builds.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(std::time::Duration::from_millis(50));
            Ok(std::fs::write(partial, "whole")?)
        };
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    fill(&file, |_| true, build).unwrap();
                    assert_eq!(std::fs::read(&file).unwrap(), b"whole");
                });
            }
        });
        assert_eq!(builds.into_inner(), 1);
    }

    #[test]
    fn unusable_file_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a");
        std::fs::write(&file, "damaged").unwrap();
        fill(&file, |_| false, |partial| Ok(std::fs::write(partial, "whole")?)).unwrap();
        assert_eq!(std::fs::read(&file).unwrap(), b"whole");
    }

    #[test]
    fn failed_build_is_repeated() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a");
        let interrupted = fill(
            &file,
            |_| true,
            |partial| {
                std::fs::write(partial, "half")?;
                anyhow::bail!("interrupted")
            },
        );
        assert!(interrupted.is_err());
        fill(&file, |_| true, |partial| Ok(std::fs::write(partial, "whole")?)).unwrap();
        assert_eq!(std::fs::read(&file).unwrap(), b"whole");
    }
}
