//! Damages one pack and deletes another. `verify` and `restore` must name each, and the restore must
//! resume once the pack is back.

use super::bank::{KEY_PREFIX, POSTINGS};
use super::bucket::{Backup, Bucket};
use crate::mirroring::views::{self, Record};
use anyhow::{Context, Result, bail, ensure};
use testkit::Cli;

/// An object with batches of the postings.
struct Pack {
    key: String,
    bytes: Vec<u8>,
    /// The position of a record's key in `bytes`.
    position: usize,
}

/// `last` is the only backup that remains. It has these `postings`, of which the run of `first` has
/// copied the oldest.
pub(super) fn check(
    bucket: &Bucket,
    cli: &Cli,
    first: &Backup,
    last: &Backup,
    postings: &[Record],
) -> Result<()> {
    let old = find_pack(bucket, first)?;
    let mut changed = old.bytes.clone();
    changed[old.position] ^= 1;
    bucket.put(&old.key, &changed)?;
    check_refusal_and_repair(bucket, cli, &old, "after-damage", postings)
        .context("with a damaged pack")?;

    let new = find_pack(bucket, last)?;
    bucket.delete(&new.key)?;
    check_refusal_and_repair(bucket, cli, &new, "after-deletion", postings)
        .context("with a missing pack")
}

/// The first pack with postings that the run of this backup has written.
fn find_pack(bucket: &Bucket, backup: &Backup) -> Result<Pack> {
    let (_, run) = backup.id.split_once('-').context("a backup's id has no run")?;
    let prefix = format!("packs/{run}/");

    for key in bucket.minio.object_keys()?.into_iter().filter(|key| key.starts_with(&prefix)) {
        let bytes = bucket.get(&key)?;
        let found = bytes.windows(KEY_PREFIX.len()).position(|part| part == KEY_PREFIX.as_bytes());
        if let Some(position) = found {
            return Ok(Pack { key, bytes, position });
        }
    }
    bail!("no object below {prefix} has postings")
}

/// Restores the postings as `target`: first while `pack` is bad, and again after it is put back.
fn check_refusal_and_repair(
    bucket: &Bucket,
    cli: &Cli,
    pack: &Pack,
    target: &str,
    postings: &[Record],
) -> Result<()> {
    let report = bucket.verify(cli)?;
    let named = Vec::from_iter(report.bad_objects.iter().map(|object| &object.key));
    ensure!(
        named == [&pack.key] && report.intact.is_empty() && report.damaged.len() == 1,
        "verify must name {} and its backup: {report:?}",
        pack.key
    );

    let restore = bucket.line("restore", &format!("--topic {POSTINGS}={target}"));
    cli.expect_refusal(&restore, "", &pack.key)?;
    let written = cli.output(&format!("produce {target} --timeout 5"), "too early\n")?;
    ensure!(!written.status.success(), "the unfinished topic {target} has taken a record");

    bucket.put(&pack.key, &pack.bytes)?;
    bucket.ensure_intact(cli, 1)?;
    cli.run(&restore)?;
    ensure!(views::committed(cli, target)? == postings, "{target} differs from the postings");
    Ok(())
}
