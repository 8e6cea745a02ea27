//! Directories outside the checkout, where a step uses Ottla as its users do.

use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use testkit::Process;

const MKTEMP_TIMEOUT: Duration = Duration::from_secs(60);

/// The directory is removed on drop.
pub(crate) struct Scratch(pub(crate) PathBuf);

impl Scratch {
    pub(crate) fn create() -> Result<Self> {
        let template = std::env::temp_dir().join("ottla-xtask.XXXXXX");
        let created =
            Process::run(Command::new("mktemp").arg("-d").arg(template), b"", MKTEMP_TIMEOUT);
        Ok(Self(created.context("creating a temporary directory")?.trim_end().into()))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
