//! Reads and checks every object of some backups, without a cluster.

use archive::{BACKUPS, BackupId, Root};
use base::metrics::count;

use crate::{
    BadObject, Error, Meter, Repository, Selector, Stage,
    repository::no_such_backup,
    walk::{BadObjects, Walk},
};

/// The result of [`verify`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct VerifyReport {
    /// The backups that can be restored.
    pub intact: Vec<BackupId>,
    /// The backups that need one of `bad_objects`.
    pub damaged: Vec<BackupId>,
    /// The backups that the given key has not signed. Their objects are not read.
    pub unauthenticated: Vec<BackupId>,
    /// Sorted by key.
    pub bad_objects: Vec<BadObject>,
    /// The number of objects that were read.
    pub object_count: u64,
    /// The bytes that were read.
    pub bytes: u64,
}

/// Checks one backup, or all. It goes on after a bad object, and reads shared batches once.
///
/// # Errors
/// The store has failed, or there is no such backup.
pub async fn verify(
    repository: &Repository,
    selector: Option<Selector>,
    meter: &Meter,
) -> Result<VerifyReport, Error> {
    let roots = match selector {
        None => repository.list(BACKUPS, Root::parse).await?,
        Some(selector) => match repository.select(selector).await {
            Ok(backup) => {
                meter.set_total(backup.manifest.total_bytes.unsigned_abs());
                vec![Root::Backup(backup.manifest.id())]
            }
            // The report names the damaged manifest.
            Err(Error::Object(bad)) => Root::parse(&bad.key).into_iter().collect(),
            Err(error) => return Err(error),
        },
    };

    meter.set_stage(Stage::Copying);
    let walk = Walk::new(repository, Some(meter));
    let (mut report, mut bad_objects) = (VerifyReport::default(), BadObjects::new());
    for root in roots {
        match check(repository, &walk, root).await? {
            Outcome::Intact => report.intact.push(root.id()),
            Outcome::Damaged(found) => {
                report.damaged.push(root.id());
                bad_objects.extend(found);
            }
            Outcome::Unauthenticated => report.unauthenticated.push(root.id()),
            Outcome::Pruned => {}
        }
    }

    let manifest_count = report.intact.len() + report.damaged.len() + report.unauthenticated.len();
    if manifest_count == 0 {
        return Err(no_such_backup(selector.unwrap_or_default()));
    }

    let totals = walk.finish();
    report.bad_objects =
        bad_objects.into_iter().map(|(key, reason)| BadObject { key, reason }).collect();
    report.object_count = count(manifest_count + totals.packs.len());
    report.bytes = totals.bytes;
    Ok(report)
}

/// The result of checking one backup.
enum Outcome {
    Intact,
    /// With the bad objects that it needs.
    Damaged(BadObjects),
    Unauthenticated,
    /// A prune has deleted it meanwhile.
    Pruned,
}

async fn check(repository: &Repository, walk: &Walk<'_>, root: Root) -> Result<Outcome, Error> {
    let backup = match repository.read_root(root).await {
        Ok(Some(backup)) => backup,
        Ok(None) => return Ok(Outcome::Pruned),
        Err(Error::Object(bad)) => {
            return Ok(Outcome::Damaged(BadObjects::from([(bad.key, bad.reason)])));
        }
        Err(error) => return Err(error),
    };
    if repository.distrust(&backup).is_some() {
        return Ok(Outcome::Unauthenticated);
    }

    let bad_objects = walk.manifest(&backup.manifest).await?;
    if bad_objects.is_empty() {
        return Ok(Outcome::Intact);
    }

    let exists = repository.has_root(root).await?;
    Ok(if exists { Outcome::Damaged(bad_objects) } else { Outcome::Pruned })
}
