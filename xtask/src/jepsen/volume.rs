//! A node's own file system: a tmpfs in the run's mount namespace, which can be shrunk until it is
//! full. Ottla reads its free space with a direct system call, which the fault library cannot change.

use crate::namespace::run;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Only the used part takes memory.
const BYTES: u64 = 2 << 30;

/// A tmpfs cannot shrink below its usage, which may grow after it was read.
const SHRINK_ATTEMPTS: u32 = 20;

#[derive(Debug)]
pub(super) struct Volume(PathBuf);

impl Volume {
    /// The caller must be in its own mount namespace, whose end also removes the volume.
    pub(super) fn mount(directory: &Path) -> Result<Self> {
        let volume = Self(directory.to_owned());
        run(volume.command("mount", &["tmpfs"]), &format!("-t tmpfs -o size={BYTES}"))?;
        Ok(volume)
    }

    /// Shrinks the volume until `free` bytes are left.
    pub(super) fn shrink(&self, free: u64) -> Result<()> {
        let mut result = Ok(());
        for _ in 0..SHRINK_ATTEMPTS {
            result = self.resize(self.space()?.0 + free);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    pub(super) fn restore(&self) -> Result<()> {
        self.resize(BYTES)
    }

    /// The used and the free bytes.
    pub(super) fn space(&self) -> Result<(u64, u64)> {
        let text = run(self.command("stat", &[]), "--file-system --format=%b,%a,%S")?;
        let numbers: Vec<u64> = text.trim().split(',').map_while(|it| it.parse().ok()).collect();
        let [total, free, size] = numbers.try_into().ok().context("parsing the output of stat")?;
        Ok(((total - free) * size, free * size))
    }

    fn resize(&self, bytes: u64) -> Result<()> {
        run(self.command("mount", &[]), &format!("-o remount,size={bytes}")).map(drop)
    }

    fn command(&self, program: &str, first: &[&str]) -> Command {
        let mut command = Command::new(program);
        command.args(first).arg(&self.0);
        command
    }
}
