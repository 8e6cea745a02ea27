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
            Some(found) if found.is_empty() => report.intact.push(root.id()),
            Some(found) => {
                report.damaged.push(root.id());
                bad_objects.extend(found);
            }
            None => {}
        }
    }

    let manifest_count = report.intact.len() + report.damaged.len();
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

/// The bad objects that one backup needs. `None` if a prune has deleted the backup meanwhile.
async fn check(
    repository: &Repository,
    walk: &Walk<'_>,
    root: Root,
) -> Result<Option<BadObjects>, Error> {
    let backup = match repository.read_root(root).await {
        Ok(Some(backup)) => backup,
        Ok(None) => return Ok(None),
        Err(Error::Object(bad)) => return Ok(Some(BadObjects::from([(bad.key, bad.reason)]))),
        Err(error) => return Err(error),
    };
    if let Some(reason) = repository.distrust(&backup) {
        return Ok(Some(BadObjects::from([(root.key(), reason.to_owned())])));
    }

    let bad_objects = walk.manifest(&backup.manifest).await?;
    let is_pruned = !bad_objects.is_empty() && !repository.has_root(root).await?;
    Ok((!is_pruned).then_some(bad_objects))
}
