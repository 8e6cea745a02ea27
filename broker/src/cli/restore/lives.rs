//! The choice among the lives that have written under the old cluster's id.

use std::{collections::BTreeMap, fmt::Write as _};

use base::remote_storage::Bucket;
use futures_util::{StreamExt as _, stream};
use protocol::Uuid;
use tiering::{
    Heartbeat, SchemasUpload, UploadKind,
    restore::{Life, Lives, Survey},
    unseal,
};
use tools::{RestoreTarget, TargetLogs, printable, rfc3339};

use super::{Error, READS_MAX, unless_store_fails};

/// The name of the objects that name no life.
const UNNAMED: &str = "unnamed";

/// The most topics that the description of a life names.
const LISTED_TOPICS_MAX: usize = 5;

/// Parses the value of `--life`.
pub(super) fn parse(text: &str) -> Result<Uuid, String> {
    if text == UNNAMED {
        return Ok(Uuid::ZERO);
    }
    text.parse().map_err(|_| format!("expected the id of a life, or `{UNNAMED}`"))
}

/// Removes from `found` the objects of all lives but one.
pub(super) async fn keep_one(
    bucket: &Bucket,
    cluster_id: &str,
    found: &mut Survey,
    wanted: Option<Uuid>,
    target: Option<&RestoreTarget>,
) -> Result<(), Error> {
    let own = match target {
        Some(target) => target.remote_logs().await?,
        None => TargetLogs::default(),
    };
    let lives = read(bucket, found, &own).await?;

    for life in others(cluster_id, lives, wanted)? {
        found.remove_topics(&life.topic_ids);
    }
    Ok(())
}

/// The lives other than that of the new cluster, which may have the same cluster id. An unreadable object belongs to
/// none, so that the restore of any life reports it.
async fn read(bucket: &Bucket, found: &Survey, own: &TargetLogs) -> Result<Vec<Life>, Error> {
    let mut lives = Lives::default();
    let mut logs: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (directory, _) in found.manifests().filter(|(directory, _)| !own.writes(directory.prefix)) {
        logs.entry(directory.prefix).or_default().push(directory);
    }
    let reads = logs.into_values().map(|directories| async move {
        for directory in directories {
            if let Ok(Some(manifest)) = unless_store_fails(bucket.latest_manifest(directory).await)?
            {
                return Ok(Some(manifest));
            }
        }
        Ok::<_, Error>(None)
    });
    let mut reads = stream::iter(reads).buffered(READS_MAX);
    while let Some(read) = reads.next().await {
        if let Some(manifest) = read? {
            lives.add_manifest(&manifest);
        }
    }

    let snapshots: Vec<_> = found.uploads_of(UploadKind::Schemas).collect();
    for (topic_id, key) in snapshots.into_iter().filter(|(id, _)| !own.has_topic(*id)) {
        let read = bucket.get(&key, None, |bytes| unseal::<SchemasUpload>(&bytes)).await;
        if let Ok(upload) = unless_store_fails(read)? {
            lives.add_schemas(topic_id, &upload);
        }
    }

    for key in found.heartbeats() {
        let read = bucket.get(key, None, |bytes| unseal::<Heartbeat>(&bytes)).await;
        if let Ok(heartbeat) = unless_store_fails(read)? {
            lives.add_heartbeat(&heartbeat);
        }
    }
    Ok(lives.into_list())
}

/// The lives that are not restored.
fn others(
    cluster_id: &str,
    mut lives: Vec<Life>,
    wanted: Option<Uuid>,
) -> Result<Vec<Life>, Error> {
    let error = match wanted {
        None if lives.len() <= 1 => return Ok(Vec::new()),
        None => Error::Usage(format!(
            "cluster {cluster_id} was formatted more than once, and {} of its lives have objects",
            lives.len()
        )),
        Some(id) if lives.iter().any(|life| life.is_named(id)) => {
            lives.retain(|life| !life.is_named(id));
            return Ok(lives);
        }
        Some(id) => {
            Error::NotFound(format!("life {} of cluster {cluster_id} has no objects", name(id)))
        }
    };

    if lives.is_empty() {
        return Err(error.with_tip("leave out --life"));
    }
    let choices: Vec<_> = lives.iter().map(describe).collect();
    Err(error.with_tip(format!("--life takes one of: {}", choices.join("; "))))
}

fn name(id: Uuid) -> String {
    if id == Uuid::ZERO { UNNAMED.to_owned() } else { id.to_string() }
}

fn describe(life: &Life) -> String {
    let mut text = format!("{} (written at {}, with ", name(life.id), rfc3339(life.written_at.0));
    let listed: Vec<_> = life
        .topic_names
        .iter()
        .take(LISTED_TOPICS_MAX)
        .map(|name| printable(name.as_str()))
        .collect();
    if listed.is_empty() {
        text += "only schemas";
    } else {
        text += &listed.join(", ");
    }

    let further = life.topic_names.len() - listed.len();
    if further > 0 {
        _ = write!(text, " and {further} more topics");
    }
    text + ")"
}
