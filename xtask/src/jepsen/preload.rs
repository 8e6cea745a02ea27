//! Builds the C programs of `xtask/faults`, and controls the clock and disk faults of one node.

use anyhow::{Context, Result, ensure};
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const LIBRARY: &str = "libfaults.so";

/// The size of `struct control` in `process_faults.c`.
const CONTROL_BYTES: u64 = 64;

/// The first fields of `struct control`. Zero ends a fault.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Setting {
    ClockOffsetSeconds,
    SyncDelayMs,
    IsStalled,
    IsFull,
}

/// The other fields: the calls that each fault has affected, across restarts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Counter {
    ShiftedClockReads = 4,
    DelayedSyncs,
    StalledCalls,
    RefusedWrites,
}

/// Compiles the fault library into the directory `programs`.
pub(crate) fn build_library(sources: &Path, programs: &Path) -> Result<()> {
    let files = ["process_faults.c", "durable_image.c"].map(|file| sources.join(file));
    compile(&files, &["-shared", "-fPIC", "-pthread", "-ldl"], &programs.join(LIBRARY))
}

pub(crate) fn compile(files: &[PathBuf], flags: &[&str], program: &Path) -> Result<()> {
    let compiler = std::env::var("CC").unwrap_or_else(|_| "cc".into());
    let mut words = compiler.split_whitespace();
    let mut command = Command::new(words.next().context("CC is empty")?);
    command.args(words).args(["-O2", "-o"]).arg(program).args(files).args(flags);
    let output = command.output().context("running the C compiler")?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// The fault library's view of one node.
#[derive(Debug)]
pub(crate) struct Preload {
    control: File,
    /// `NAME=VALUE` arguments for `env`, which load the library into the node alone.
    pub(crate) environment: Vec<OsString>,
}

impl Preload {
    /// `disk` must be a canonical path. With `image`, the library keeps the disk's durable image.
    pub(crate) fn create(
        programs: &Path,
        control: &Path,
        disk: &Path,
        image: Option<&Path>,
    ) -> Result<Self> {
        // `LD_PRELOAD` splits at spaces, so the directory goes into `LD_LIBRARY_PATH`.
        let mut search = programs.as_os_str().to_owned();
        if let Some(inherited) = std::env::var_os("LD_LIBRARY_PATH") {
            search.extend([":".into(), inherited]);
        }
        let variables = [
            ("LD_LIBRARY_PATH=", Some(Path::new(&search))),
            ("LD_PRELOAD=", Some(Path::new(LIBRARY))),
            ("FAULTS_CONTROL=", Some(control)),
            ("FAULTS_DISK=", Some(disk)),
            ("FAULTS_DURABLE=", image),
        ];
        let assign = |(name, value): (&str, Option<&Path>)| {
            Some(OsString::from_iter([name.as_ref(), value?.as_os_str()]))
        };
        let environment = variables.into_iter().filter_map(assign).collect();
        let control = File::create_new(control).context("creating a control file")?;
        control.set_len(CONTROL_BYTES).context("sizing a control file")?;
        Ok(Self { control, environment })
    }

    pub(crate) fn try_clone(&self) -> Result<Self> {
        let control = self.control.try_clone().context("sharing a control file")?;
        Ok(Self { control, environment: self.environment.clone() })
    }

    pub(crate) fn set(&self, setting: Setting, value: i64) -> Result<()> {
        let written = self.control.write_all_at(&value.to_ne_bytes(), setting as u64 * 8);
        written.context("writing a control file")
    }

    pub(crate) fn count(&self, counter: Counter) -> Result<u64> {
        let mut bytes = [0; 8];
        self.control.read_exact_at(&mut bytes, counter as u64 * 8).context("reading a counter")?;
        Ok(u64::from_ne_bytes(bytes))
    }

    pub(crate) fn end_faults(&self) -> Result<()> {
        use Setting::{ClockOffsetSeconds, IsFull, IsStalled, SyncDelayMs};
        [ClockOffsetSeconds, SyncDelayMs, IsStalled, IsFull]
            .into_iter()
            .try_for_each(|setting| self.set(setting, 0))
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
