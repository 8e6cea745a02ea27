//! `ottla cluster backup`: writes the cluster's metadata to a file, which `ottla recover` restores.
#![allow(clippy::disallowed_methods, reason = "a command uses the real disk")]

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use clap::Args;
use client::env::{Clock, Entropy, SystemClock, SystemEntropy};
use controller::{
    blocking,
    disaster_recovery::backup::{Backup as Content, MetadataBackupRequest},
};
use serde::Serialize;

use super::metadata::read_stopped;
use crate::{Context, Error, connect::Connect, output::Output, printable::printable};

const EXAMPLES: &str = "\
Examples:
  ottla cluster backup metadata.backup
  ottla cluster backup metadata.backup --dir /var/lib/ottla/data

The file includes passwords and other sensitive values, and only its owner can read it.";

/// No image is this large.
const FILE_BYTES_MAX: u64 = 1 << 30;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Backup {
    /// The file to write.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Read a stopped controller's metadata.log.dir instead of a cluster.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Replace the file if it exists.
    #[arg(long)]
    force: bool,
    /// Accept a broker's metadata even if it cannot reach an active controller.
    #[arg(long, conflicts_with = "dir")]
    allow_stale: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct BackupView {
    file: String,
    cluster_id: String,
    node_id: i32,
    generation: i32,
    index: i64,
    topics: usize,
    bytes: usize,
}

impl Backup {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let name = self.file.display().to_string();
        if !self.force && self.file.symlink_metadata().is_ok() {
            return Err(Error::Usage(format!("{name} exists")).with_tip("--force replaces it"));
        }
        let content = match self.dir.clone() {
            None => self.connect.within(self.fetch()).await?,
            Some(dir) => {
                let read = blocking::spawn(move || read_store(&dir)).await;
                read.map_err(|_| Error::Cluster("the metadata log is inconsistent".to_owned()))??
            }
        };
        if content.image.features().iter().len() == 0 {
            return Err(Error::Cluster(format!("node {} has no metadata", content.node_id)));
        }
        let bytes = content.encode();
        let view = BackupView {
            file: name.clone(),
            cluster_id: content.cluster_id,
            node_id: content.node_id.0,
            generation: content.image.generation().number,
            index: content.index,
            topics: content.image.topics().len(),
            bytes: bytes.len(),
        };
        let path = self.file.clone();
        let written = blocking::spawn(move || write_private(&path, &bytes)).await;
        let written = written.expect("writing a file does not panic");
        written.map_err(|error| Error::Cluster(format!("can't write {name}: {error}")))?;
        self.output.print_text(&mut *context.output, &view, |view| {
            let BackupView { file, cluster_id, node_id, index, topics, .. } = view;
            printable(&format!(
                "wrote {file}: cluster {cluster_id} up to metadata log index {index}, from node \
                 {node_id}; topics: {topics}"
            )) + "\n"
        })
    }

    async fn fetch(&self) -> Result<Content, Error> {
        let connection = self.connect.cluster(false).await?.any().await?;
        let response = connection.call(&MetadataBackupRequest { catch_up: true }).await;
        let response = response.map_err(super::recovery::explain)?;
        if !response.error_code.is_none() {
            let (subject, code) = ("MetadataBackup".into(), response.error_code);
            return Err(client::Error::Answer { subject, code, message: None }.into());
        }
        if !response.is_current && !self.allow_stale {
            let message = "the broker has no active controller, so its metadata may be stale";
            return Err(Error::Cluster(message.to_owned()).with_tip("--allow-stale accepts that"));
        }
        let content = Content::decode(&response.file);
        content.map_err(|error| Error::Cluster(format!("the broker's backup is unusable: {error}")))
    }
}

/// Reads a backup file, or the `metadata.log.dir` of a stopped controller. Blocks.
///
/// # Errors
/// The path is unreadable, is neither of the two, or is in use by a running node.
///
/// # Panics
/// If a record in a controller's log is inconsistent with the image.
pub fn read_backup(path: &Path) -> Result<Content, Error> {
    if path.is_dir() {
        return read_store(path);
    }
    let (name, mut bytes) = (path.display(), Vec::new());
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| Error::Usage(format!("can't read {name}: {error}")))?;
    Content::decode(&bytes.into())
        .map_err(|error| Error::Usage(format!("can't use {name}: {error}")))
}

fn read_store(dir: &Path) -> Result<Content, Error> {
    Ok(Content::of_store(&read_stopped(dir)?.1, SystemClock.now()))
}

/// Writes a file that only its owner can read, atomically and durably.
fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(format!(".{}.tmp", SystemEntropy.uuid()));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    if let Err(error) = written.and_then(|()| fs::rename(&temporary, path)) {
        // The first error is the one to report.
        let _ = fs::remove_file(&temporary);
        return Err(error);
    }
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or_else(|| Path::new(".")))?.sync_all()
}
