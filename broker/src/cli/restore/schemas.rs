//! Reads the old cluster's snapshots of its schemas.

use base::remote_storage::Bucket;
use metadata::SCHEMAS_TOPIC;
use registry::Registry;
use tiering::{
    SchemasUpload, UploadDirectory, UploadKind,
    restore::{SchemasSnapshot, Survey},
    unseal,
};
use tools::RestoreTarget;
use tracing::warn;

use super::{Error, store_failure, unless_store_fails};

/// The latest snapshot, or the error of a damaged one. Warns of each other snapshot that has ids which it lacks.
pub(super) async fn read(
    bucket: &Bucket,
    old: &Survey,
    target: Option<&RestoreTarget>,
) -> Result<Option<Result<SchemasUpload, String>>, Error> {
    // The new cluster may have the old one's id.
    let is_own =
        |topic_id| target.is_some_and(|new| new.has_topic(&SCHEMAS_TOPIC.into(), topic_id));
    let mut highest = Vec::new();
    for (topic_id, key) in old.uploads_of(UploadKind::Schemas) {
        highest.extend(UploadDirectory::parse(&key).filter(|_| !is_own(topic_id)));
    }

    let mut snapshots = Vec::new();
    for (directory, _) in highest {
        let (prefix, mut ids) = (directory.prefix(), Vec::new());
        let visit = |key: &str| ids.extend(directory.id_of(key));
        bucket.visit_keys(&prefix, visit).await.map_err(store_failure)?;

        for id in ids {
            let key = directory.key(id);
            let read = bucket.get(&key, None, |bytes| unseal::<SchemasUpload>(&bytes)).await;
            let upload = unless_store_fails(read)?;
            snapshots.push(SchemasSnapshot { directory: directory.clone(), id, upload });
        }
    }

    let Some(latest) = SchemasSnapshot::take_latest(&mut snapshots) else { return Ok(None) };
    if let Ok(upload) = &latest.upload
        && !snapshots.is_empty()
    {
        warn_of_others(&registry_of(upload), &snapshots);
    }
    Ok(Some(latest.upload))
}

fn warn_of_others(restored: &Registry, others: &[SchemasSnapshot]) {
    for other in others {
        if other.upload.as_ref().is_ok_and(|upload| registry_of(upload).is_ahead_of(restored)) {
            warn!(
                "the earlier snapshot {} has schemas that are not restored, and records of its time may need them; \
                 to get them, restore from a copy of the bucket without the other snapshots",
                other.directory.key(other.id)
            );
        }
    }
}

fn registry_of(upload: &SchemasUpload) -> Registry {
    let records: Vec<_> =
        upload.records.iter().map(|record| (record.key.clone(), record.value.clone())).collect();
    Registry::from_records((0..).zip(&records))
}
