//! Deletes old backups, and then the packs that no manifest or checkpoint needs.

use std::{collections::BTreeSet, slice};

use archive::{
    Authenticity, BackupId, Keep, Manifest, PACKS, PackId, Root, expired_roots, live_roots,
};
use base::metrics::count;
use protocol::{Timestamp, Uuid};
use tiering::{DELETE_KEYS_MAX, StoreErrorKind};

use crate::{Backup, BadObject, Error, Repository, walk::Walk};

/// How often the roots are listed again, while they keep changing.
const LISTINGS_MAX: usize = 32;

/// The result of [`prune`]. In a dry run, it has the things that would be deleted.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PruneReport {
    /// Sorted.
    pub deleted: Vec<BackupId>,
    /// Sorted.
    pub kept: Vec<BackupId>,
    /// The number of deleted packs.
    pub deleted_packs: u64,
    /// The number of objects that the store refused to delete, as under an object lock.
    pub locked_objects: u64,
}

/// The things that stay.
struct Marks {
    roots: Vec<Root>,
    packs: BTreeSet<PackId>,
    /// The runs with checkpoints. They may yet refer to any of their packs.
    runs: BTreeSet<Uuid>,
}

/// Prunes. It is safe beside runs, and beside itself.
///
/// # Errors
/// The store has failed, or a root that stays cannot be read. No pack is deleted in the second case.
pub async fn prune(
    repository: &Repository,
    keep: Keep,
    now: Timestamp,
    is_dry_run: bool,
) -> Result<PruneReport, Error> {
    // A run has a root before its first pack, so the later listings show the run of each of these.
    let mut packs = repository.list(PACKS, PackId::parse).await?;

    let mut report = PruneReport::default();
    let expired = find_expired(repository, keep, now).await?;
    for root in &expired {
        if !is_dry_run && !delete(repository, &[root.key()]).await? {
            report.locked_objects += 1;
        } else if let Root::Backup(id) = root {
            report.deleted.push(*id);
        }
    }

    let ignored = if is_dry_run { expired.into_iter().collect() } else { BTreeSet::new() };
    let marks = mark(repository, &ignored).await?;
    let backups = marks.roots.iter().filter(|root| matches!(root, Root::Backup(_)));
    report.kept = backups.map(|root| root.id()).collect();

    packs.retain(|pack| !marks.packs.contains(pack) && !marks.runs.contains(&pack.run));
    for chunk in packs.chunks(DELETE_KEYS_MAX) {
        let keys: Vec<String> = chunk.iter().map(|pack| pack.key()).collect();
        if is_dry_run || delete(repository, &keys).await? {
            report.deleted_packs += count(keys.len());
            continue;
        }

        // The refusal does not say which objects are locked.
        for key in &keys {
            if delete(repository, slice::from_ref(key)).await? {
                report.deleted_packs += 1;
            } else {
                report.locked_objects += 1;
            }
        }
    }
    Ok(report)
}

/// An unreadable root never expires. [`mark`] reports it.
async fn find_expired(
    repository: &Repository,
    keep: Keep,
    now: Timestamp,
) -> Result<Vec<Root>, Error> {
    let roots = repository.roots().await?;
    let (summaries, _) = repository.read_roots(roots, summarize).await?;

    // A manifest that the key has not signed does not replace one that it has.
    let (mut all, mut signed) = (Vec::new(), Vec::new());
    for (root, backup) in summaries {
        if backup.authenticity == Authenticity::Verified {
            signed.push((root, backup.manifest.clone()));
        }
        all.push((root, backup.manifest));
    }
    let mut staying: BTreeSet<Root> = signed.iter().map(|(root, _)| *root).collect();
    for root in expired_roots(&signed, keep, now) {
        staying.remove(&root);
    }

    let mut expired = expired_roots(&all, keep, now);
    expired.retain(|root| !staying.contains(root));
    Ok(expired)
}

/// Keeps the fields that decide a root's expiry. The blobs are most of a manifest's size.
fn summarize(root: Root, backup: Backup) -> (Root, Backup) {
    let Backup { manifest: Manifest { taken_at, has_cut, notes, .. }, authenticity } = backup;
    let manifest = Manifest { taken_at, has_cut, notes, ..Manifest::default() };
    (root, Backup { manifest, authenticity })
}

/// Marks the packs of all roots but `ignored`. A listing is not atomic, and may miss both a deleted root and the new
/// one that has taken over its packs. So it lists until nothing changes.
async fn mark(repository: &Repository, ignored: &BTreeSet<Root>) -> Result<Marks, Error> {
    let walk = Walk::new(repository, None);
    let (mut marked, mut runs) = (BTreeSet::new(), BTreeSet::new());
    let mut listed = repository.roots().await?;

    for _ in 0..LISTINGS_MAX {
        let mut roots = live_roots(&listed);
        roots.retain(|root| !ignored.contains(root));
        roots.sort_by_key(|root| root.id());

        let mut unreadable = None;
        for root in &roots {
            if let Root::Checkpoint(id, _) = root {
                runs.insert(id.run);
            }
            if marked.contains(root) {
                continue;
            }

            match mark_root(repository, &walk, *root).await {
                Ok(()) => {
                    marked.insert(*root);
                }
                Err(Error::Object(bad)) => unreadable = unreadable.or(Some(bad)),
                Err(error) => return Err(error),
            }
        }

        let listed_again = repository.roots().await?;
        if listed_again == listed {
            return match unreadable {
                Some(bad) => Err(Error::Object(bad)),
                None => Ok(Marks { roots, packs: walk.finish().packs, runs }),
            };
        }
        listed = listed_again;
    }

    Err(Error::Unfinished(format!(
        "no pack was deleted, because the backups changed between each of {LISTINGS_MAX} listings"
    )))
}

/// [`Error::Object`] may also mean that the root was deleted meanwhile, which the next listing shows.
async fn mark_root(repository: &Repository, walk: &Walk<'_>, root: Root) -> Result<(), Error> {
    let Some(backup) = repository.read_root(root).await? else {
        let reason = "it is listed, but does not exist".to_owned();
        return Err(Error::Object(BadObject { key: root.key(), reason }));
    };

    // Checkpoint 0 is written before its parent is confirmed, so a prune may have deleted its packs. Such a run never
    // commits. Any other run copies again all that lies below a missing object, and the walk has marked the rest.
    let may_lack_objects = matches!(root, Root::Checkpoint(_, 0));

    let bad_objects = walk.manifest(&backup.manifest).await?;
    for (key, reason) in bad_objects {
        if !may_lack_objects || repository.has_object(&key).await? {
            let reason = format!("{reason}; {} needs it", root.key());
            return Err(Error::Object(BadObject { key, reason }));
        }
    }
    Ok(())
}

/// False if the store refuses.
async fn delete(repository: &Repository, keys: &[String]) -> Result<bool, Error> {
    match repository.bucket.delete(keys).await {
        Ok(()) => Ok(true),
        Err(error) if error.kind == StoreErrorKind::Denied => Ok(false),
        Err(error) => Err(error.into()),
    }
}
