//! The place of the backups: a bucket of MinIO on loopback, with static keys.

use super::WAIT_MAX;
use crate::programs;
use crate::project::require;
use crate::step::StepContext;
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use std::path::Path;
use std::process::Command;
use testkit::object_store::{ACCESS_KEY, Minio, SECRET_KEY};
use testkit::{Cli, Process, Properties};

/// A broker's keys for the store's URL, and for its options.
const URL_KEY: &str = "ottla.remote.storage.url";
const OPTION_PREFIX: &str = "ottla.remote.storage.option.";

const BACKUP_KEY: &str = "a key for the backups of one test run";

/// A backup in the output of `create` and `list`.
#[derive(Debug, Deserialize)]
pub(super) struct Backup {
    pub(super) id: String,
    pub(super) complete: bool,
    pub(super) consistent: bool,
    pub(super) hold_ms: i64,
    pub(super) total_bytes: u64,
    pub(super) new_bytes: u64,
    notes: Vec<Note>,
}

#[derive(Debug, Deserialize)]
struct Note {
    kind: String,
    subject: String,
}

impl Backup {
    /// The subjects of the notes of one kind.
    pub(super) fn notes_of(&self, kind: &str) -> Vec<&str> {
        let notes = self.notes.iter().filter(|note| note.kind == kind);
        notes.map(|note| note.subject.as_str()).collect()
    }
}

/// The output of `verify`.
#[derive(Debug, Deserialize)]
pub(super) struct Verification {
    pub(super) intact: Vec<String>,
    pub(super) damaged: Vec<String>,
    pub(super) bad_objects: Vec<BadObject>,
}

#[derive(Debug, Deserialize)]
pub(super) struct BadObject {
    pub(super) key: String,
}

#[derive(Debug)]
pub(super) struct Bucket {
    pub(super) minio: Minio,
    /// The URL and the flags that every command takes.
    arguments: String,
    /// The HTTP address that an object's key is relative to.
    address: String,
}

impl Bucket {
    /// Fails with `Missing` without curl, or if MinIO cannot be installed.
    pub(super) fn start(context: &mut StepContext<'_>, directory: &Path) -> Result<Self> {
        require(&["curl"])?;
        let minio = Minio::start(&programs::minio(context)?, &directory.join("minio"))?;

        let settings = minio.settings();
        let options = Properties::of(
            settings.iter().filter_map(|setting| setting.strip_prefix(OPTION_PREFIX)),
        );
        let (config, key) = (directory.join("store.properties"), directory.join("backup.key"));
        options.write(&config)?;
        std::fs::write(&key, BACKUP_KEY).context("writing the key")?;

        let settings = Properties::of(&settings);
        let url = settings.get(URL_KEY).context("MinIO has no URL")?;
        let endpoint = options.get("aws_endpoint").context("MinIO has no endpoint")?;
        let (config, key) = (config.display(), key.display());
        Ok(Self {
            minio,
            arguments: format!("{url} --store-config {config} --key-file {key}"),
            address: format!("{endpoint}/{}", url.trim_start_matches("s3://")),
        })
    }

    /// The arguments of `ottla` for an action of `backup` on this bucket.
    pub(super) fn line(&self, action: &str, flags: &str) -> String {
        format!("backup {action} {} {flags}", self.arguments)
    }

    /// Takes a backup. The command must succeed.
    pub(super) fn create(&self, cli: &Cli) -> Result<Backup> {
        let created = cli.json(&self.line("create", ""))?;
        serde_json::from_value(created).context("parsing the backup")
    }

    /// The backups, from the oldest.
    pub(super) fn list(&self, cli: &Cli) -> Result<Vec<Backup>> {
        let mut listed = cli.json(&self.line("list", ""))?;
        serde_json::from_value(listed["backups"].take()).context("parsing the list of backups")
    }

    /// Fails unless the exit code agrees with the report.
    pub(super) fn verify(&self, cli: &Cli) -> Result<Verification> {
        let output = cli.output(&self.line("verify", "--output json"), "")?;
        let error = String::from_utf8_lossy(&output.stderr);
        let report: Verification = serde_json::from_slice(&output.stdout)
            .with_context(|| format!("verify printed no report: {error}"))?;

        let is_intact = report.damaged.is_empty() && report.bad_objects.is_empty();
        let status = output.status;
        ensure!(status.code() == Some(i32::from(!is_intact)), "{report:?}, but {status}: {error}");
        Ok(report)
    }

    /// Fails unless the bucket has this many backups, and all are intact.
    pub(super) fn ensure_intact(&self, cli: &Cli, count: usize) -> Result<()> {
        let report = self.verify(cli)?;
        let is_expected = report.intact.len() == count && report.bad_objects.is_empty();
        ensure!(is_expected, "expected {count} intact backups: {report:?}");
        Ok(())
    }

    /// The number of uploads that have begun.
    pub(super) fn uploads(&self) -> u64 {
        self.minio.requests().remove("PUT").unwrap_or(0)
    }

    pub(super) fn get(&self, key: &str) -> Result<Vec<u8>> {
        self.request(key, &[], b"")
    }

    pub(super) fn put(&self, key: &str, bytes: &[u8]) -> Result<()> {
        self.request(key, &["--request", "PUT", "--data-binary", "@-"], bytes).map(drop)
    }

    pub(super) fn delete(&self, key: &str) -> Result<()> {
        self.request(key, &["--request", "DELETE"], b"").map(drop)
    }

    /// MinIO has checksums of its own, so a change of its files would not reach a client.
    fn request(&self, key: &str, flags: &[&str], body: &[u8]) -> Result<Vec<u8>> {
        let mut curl = Command::new("curl");
        curl.args(["--disable", "--noproxy", "*", "--silent", "--show-error", "--fail"]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3"]);
        curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
        curl.arg("--user").arg(format!("{ACCESS_KEY}:{SECRET_KEY}"));
        curl.args(flags).arg(format!("{}/{key}", self.address));

        let output = Process::output(&mut curl, body, WAIT_MAX)?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "the request for {key} has failed: {error}");
        Ok(output.stdout)
    }
}
