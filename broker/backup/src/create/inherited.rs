//! Checks the copies that a run takes over from its parent, so that a lost pack does not spoil every later backup.
//!
//! It lists the packs. If they are those that the parent has left, none is missing. Otherwise, as after a prune, the
//! indexes show which ones are needed.

use std::collections::BTreeSet;

use archive::{Manifest, Note, NoteKind, PACKS, PackId, Partition, Topic};
use futures_util::{StreamExt as _, stream};

use crate::{Error, Meter, Repository, walk::Walk};

/// The most partitions that are checked at once.
const CHECKS_MAX: usize = 16;

/// The result of [`drop_damaged`].
#[derive(Debug)]
pub(crate) struct Checked {
    /// Of the listed packs, which include all that the remaining copies need.
    pub(crate) packs_digest: i64,
    /// One for each dropped copy, by subject.
    pub(crate) notes: Vec<Note>,
}

/// Drops each copy in the parent's `topics` that needs a missing pack, so that the run copies it again. With a meter, it
/// also reads all batches, and drops the damaged copies.
pub(crate) async fn drop_damaged(
    repository: &Repository,
    parent: &Manifest,
    topics: &mut [Topic],
    meter: Option<&Meter>,
) -> Result<Checked, Error> {
    let listed = BTreeSet::from_iter(repository.list(PACKS, PackId::parse).await?);
    let packs_digest = PackId::digest(listed.iter().copied());
    let mut notes = Vec::new();
    if packs_digest == parent.packs_digest && meter.is_none() {
        return Ok(Checked { packs_digest, notes });
    }

    let walk = Walk::new(repository, meter).with_listing(&listed);
    let mut checks = Vec::new();
    for topic in topics {
        for (index, partition) in topic.partitions.iter_mut().enumerate() {
            if !partition.index.is_none() {
                checks.push(check(&walk, format!("{}-{index}", topic.name), partition));
            }
        }
    }

    let mut results = stream::iter(checks).buffer_unordered(CHECKS_MAX);
    while let Some(result) = results.next().await {
        notes.extend(result?);
    }
    notes.sort_by(|left, right| left.subject.cmp(&right.subject));
    Ok(Checked { packs_digest, notes })
}

async fn check(
    walk: &Walk<'_>,
    subject: String,
    partition: &mut Partition,
) -> Result<Option<Note>, Error> {
    let Some((key, reason)) = walk.partition(partition).await?.pop_first() else { return Ok(None) };

    *partition = Partition::default();
    let detail = format!("it is copied again, because its earlier copy needs {key}: {reason}");
    Ok(Some(Note::new(NoteKind::Damaged, subject, detail)))
}
