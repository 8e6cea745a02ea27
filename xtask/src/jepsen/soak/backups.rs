//! Incremental backups into a directory: one during the faults of each period, and one after them.

use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use testkit::Cli;

const KEY: &str = "a key for the backups of one soak";

/// The age of the oldest backup that stays.
const KEEP: &str = "10m";

#[derive(Debug)]
pub(super) struct Backups {
    directory: PathBuf,
    /// The URL and the key, which every command takes.
    arguments: String,
}

impl Backups {
    pub(super) fn create(scratch: &Path) -> Result<Self> {
        let (directory, key) = (scratch.join("backups"), scratch.join("backup.key"));
        testkit::recreate_dir(&directory)?;
        std::fs::write(&key, KEY).context("writing the backups' key")?;

        let arguments = format!("file://{} --key-file {}", directory.display(), key.display());
        Ok(Self { directory, arguments })
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Takes a backup in the middle of `time`. A fault may make it fail, but later backups build on
    /// the records that it has copied.
    pub(super) fn attempt(&self, admin: &Cli, time: Duration) -> JoinHandle<Result<()>> {
        let (admin, line) = (admin.clone(), self.line("create", "--timeout 10"));
        thread::spawn(move || {
            thread::sleep(time / 2);
            super::run_during_faults(&admin, &line).map(drop)
        })
    }

    /// Takes a backup of the healed cluster.
    pub(super) fn take(&self, admin: &Cli) -> Result<()> {
        let backup = admin.json(&self.line("create", ""))?;
        ensure!(backup["complete"] == true && backup["consistent"] == true, "it is {backup}");
        Ok(())
    }

    /// Deletes the old backups, and fails unless the others are still intact.
    pub(super) fn prune(&self, admin: &Cli) -> Result<()> {
        admin.run(&self.line("prune", &format!("--keep {KEEP}")))?;
        admin.run(&self.line("verify", "")).map(drop)
    }

    /// Restores the latest backup.
    pub(super) fn restore(&self, new_cluster: &Cli) -> Result<()> {
        new_cluster.run(&self.line("restore", "")).map(drop)
    }

    fn line(&self, action: &str, flags: &str) -> String {
        format!("backup {action} {} {flags}", self.arguments)
    }
}
