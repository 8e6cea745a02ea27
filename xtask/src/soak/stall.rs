//! Stalls the disk of a real node for some seconds. That node must wait, and no other node may be
//! fenced.

use super::client::Clients;
use crate::cluster::{NODES, Nodes};
use crate::step_log::finish;
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const STALL_DURATION: Duration = Duration::from_secs(8);

/// The timeout for all replicas to rejoin the ISR after a stall.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const COMPILE_TIMEOUT: Duration = Duration::from_secs(60);

/// The disks of a cluster's nodes.
#[derive(Debug)]
pub(super) struct Disks {
    /// The control file. During a stall it contains the path of the stalled directory.
    control_file: PathBuf,
    /// The parent of the nodes' directories.
    data: PathBuf,
}

impl Disks {
    /// Compiles the `LD_PRELOAD` library that stalls disk I/O. Also returns a script that runs
    /// `ottla` with that library.
    pub(super) fn install(ottla: &Path, source: &Path, data: &Path) -> Result<(Self, PathBuf)> {
        let (library, program) = (ottla.with_extension("so"), ottla.with_extension("sh"));
        let compiler = std::env::var("CC").unwrap_or_else(|_| "cc".into());
        let mut words = compiler.split_whitespace();
        let mut compile = Command::new(words.next().context("CC is empty")?);
        compile.args(words).args(["-shared", "-fPIC", "-O2", "-o"]).arg(&library).arg(source);
        let mut compiling = compile.arg("-ldl").spawn().context("running the C compiler")?;
        finish(&mut compiling, "the C compiler", COMPILE_TIMEOUT)?;
        let control_file = data.with_extension("stalled");
        // `LD_PRELOAD` splits at spaces, so the directory goes into `LD_LIBRARY_PATH`.
        let (folder, name) = (library.parent(), library.file_name());
        let (folder, name) = folder.zip(name).context("the library's path has no parent")?;
        let script = format!(
            "#!/bin/sh\nLD_LIBRARY_PATH='{}'\"${{LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}}\" LD_PRELOAD='{}' STALLED_DIRECTORY='{}' exec '{}' \"$@\"\n",
            folder.display(),
            name.display(),
            control_file.display(),
            ottla.display()
        );
        fs::write(&program, script).context("writing a script")?;
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755))
            .context("making the script executable")?;
        Ok((Self { control_file, data: data.to_owned() }, program))
    }

    /// Stalls one node's disk, and checks that no other node is fenced. Returns the longest time
    /// without an acknowledgement on a partition.
    pub(super) fn stall(
        &self,
        node: u16,
        nodes: &Nodes,
        clients: &mut Clients,
    ) -> Result<Duration> {
        let fenced = |others: &[u16]| -> Result<usize> {
            others.iter().map(|other| nodes.times_fenced(*other)).sum()
        };
        let others: Vec<u16> = (1..=NODES).filter(|other| *other != node).collect();
        let before = fenced(&others)?;
        clients.longest_gap();
        let directory = fs::canonicalize(self.data.join(format!("node-{node}")));
        let directory = directory.context("resolving the node's directory")?;
        fs::write(&self.control_file, directory.as_os_str().as_encoded_bytes())
            .context("stalling a disk")?;
        let deadline = Instant::now() + STALL_DURATION;
        while Instant::now() < deadline {
            clients.ensure_running()?;
            std::thread::sleep(POLL_INTERVAL);
        }
        fs::remove_file(&self.control_file).context("ending the disk stall")?;
        nodes.wait_until_healthy(RECOVERY_TIMEOUT, || clients.ensure_running())?;
        if fenced(&others)? > before {
            bail!("the disk of node {node} stalled, and another node was fenced");
        }
        let gap = clients.longest_gap();
        ensure!(
            gap > STALL_DURATION / 2,
            "the disk stall of node {node} did not delay any acknowledgement"
        );
        Ok(gap)
    }
}
