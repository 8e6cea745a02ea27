//! The directory of an ephemeral cluster, which is removed however its process ends.

use std::{
    fs::{self, DirBuilder},
    os::unix::{fs::DirBuilderExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result};

use crate::Process;

/// Waits for its input to close, and removes the directory `$0`. The nodes notice their parent's end
/// at the same time, and may create files until they have stopped.
const REMOVE_AT_END_OF_INPUT: &str =
    r#"read -r _; for _ in 1 2 3 4 5; do sleep 1; rm -rf -- "$0"; done"#;

#[derive(Debug)]
pub struct TempDir {
    path: PathBuf,
    /// Takes over if this process is killed. A container image may have no shell for it.
    _remover: Option<Process>,
}

impl TempDir {
    /// Creates a directory that only this user can enter. `name` must be random.
    pub fn create(name: &str) -> Result<Self> {
        let path = std::path::absolute(std::env::temp_dir().join(format!("ottla-{name}")))?;
        let created = DirBuilder::new().mode(0o700).create(&path);
        created.with_context(|| format!("can't create {}", path.display()))?;
        let mut remover = Command::new("sh");
        remover.args(["-c", REMOVE_AT_END_OF_INPUT]).arg(&path).process_group(0);
        remover.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self { path, _remover: Process::spawn(&mut remover).ok() })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _best_effort = fs::remove_dir_all(&self.path);
    }
}
