//! The leader of `_schemas` uploads a snapshot of the registry after each change, for `ottla restore`. No request waits
//! for it. A new leader first reads the store's snapshot, and loads it if the topic has lost its records, or if
//! the metadata has lost the whole topic.

use std::{
    cmp::Reverse,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::{metrics::count, remote_storage::RemoteStorage, runtime::blocking};
use futures_util::future::join;
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, sometimes};
use registry::Registry;
use tiering::{Ancestry, SchemasRecord, SchemasUpload, UploadDirectory, UploadKind, seal};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, error, warn};

use super::{
    lost_uploads::{self, LostUpload},
    uploads::{self, Destination, Predecessor, Uploaded},
};
use crate::{api::Broker, coordinators::schemas::Loading};

/// The least pause between uploads. A series of changes shares the next one.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The pause is also this multiple of the last upload's duration, up to the interval of the group offsets.
const PAUSE_PER_DURATION: u32 = 4;

/// The pause between attempts to create a topic that the metadata has lost.
const CREATION_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Upload(#[from] uploads::Failure),
    #[error("failed to load the store's snapshot into the registry: {0}")]
    Load(ErrorCode),
}

pub(super) async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
    join(
        Box::pin(upload_while_leading(&broker, &remote)),
        Box::pin(create_lost_topic(&broker, &remote)),
    )
    .await;
}

/// Creates `_schemas` if the store has a snapshot for its leader to load. Otherwise only a change would create it, and
/// consumers make none. Never returns.
async fn create_lost_topic(broker: &Broker, remote: &RemoteStorage) {
    let metadata = &broker.cluster.metadata;
    // During a recovery, the operator may still adopt the topic's surviving log.
    let is_missing = |image: &ClusterImage| {
        image.has_registry()
            && !image.recovery().is_open
            && image.topics().get(SCHEMAS_TOPIC).is_none()
    };

    loop {
        metadata.watch_until(is_missing).await;
        let searched = find_lost(broker, remote).await.map(|found| !found.is_empty());
        match searched {
            Ok(true) => {
                while is_missing(&metadata.owned_image()) {
                    if let Err(reason) = Box::pin(broker.create_schemas_topic()).await {
                        debug!(reason, "cannot create {SCHEMAS_TOPIC} yet");
                    }
                    sleep(CREATION_PAUSE).await;
                }
            }
            Ok(false) => {
                metadata.watch_until(|image| !is_missing(image)).await;
            }
            Err(error) => {
                debug!(%error, "search for lost schemas failed; retrying");
                sleep(CREATION_PAUSE).await;
            }
        }
    }
}

async fn upload_while_leading(broker: &Broker, remote: &RemoteStorage) {
    let term = |image: &ClusterImage| {
        let topic = image.topics().get(SCHEMAS_TOPIC).filter(|_| image.has_registry())?;
        let led = topic.partition(PartitionIndex(0)).filter(|it| it.leader == Some(broker.id()))?;
        Some((topic.id, led.leader_epoch))
    };
    loop {
        let current = term(&broker.image());
        tokio::select! {
            biased;
            () = broker.cluster.metadata.watch_until(|image| term(image) != current) => {}
            () = Box::pin(upload_changes(broker, remote, current.unwrap_or_default())), if current.is_some() => {}
        }
        broker.metrics.remote.kept_schema_snapshots.store(0, Ordering::Relaxed);
    }
}

async fn upload_changes(broker: &Broker, remote: &RemoteStorage, term: (TopicId, LeaderEpoch)) {
    let (topic_id, leader_epoch) = term;
    let directory = UploadDirectory {
        cluster_id: broker.cluster.cluster_id.clone(),
        kind: UploadKind::Schemas,
        topic_id,
        shard: PartitionIndex(0),
    };
    let to = Destination { broker, remote, directory, leader_epoch };
    let (mut uploaded, interval) = (Uploaded::default(), remote.config.offsets_interval);
    // The number of lost topics' snapshots that cannot be loaded, once they are reviewed.
    let mut refused: Option<usize> = None;

    // An older state must not replace the last leader's upload.
    while !broker.schemas.catch_up(Instant::now()).await {}

    // An empty mount point looks like a store without snapshots, unless the store has an id. So a log with records
    // needs its snapshot as proof that the store was read.
    let mut expects_snapshot =
        broker.schemas.replayed().is_some_and(|state| state.position.offset > Offset(0));
    if expects_snapshot && broker.cluster.store_identity().is_none() {
        uploaded.avoid_unseen_ids(broker.env.entropy.uuid());
    }

    loop {
        let started_at = Instant::now();
        let reviewing = async {
            let has_found = Box::pin(review(&mut uploaded, &to)).await?;
            expects_snapshot &= !has_found && broker.cluster.store_identity().is_none();
            if refused.is_none() {
                refused = Some(Box::pin(review_lost_topics(&to)).await?);
            }
            if !expects_snapshot {
                broker.schemas.end_store_wait(term);
            }
            Ok::<(), Failure>(())
        };
        let reviewed = reviewing.await;
        let kept = count(uploaded.kept_count() + refused.unwrap_or(0));
        broker.metrics.remote.kept_schema_snapshots.store(kept, Ordering::Relaxed);

        let result = match reviewed {
            Ok(()) => Box::pin(upload(&mut uploaded, &to)).await,
            Err(error) => Err(error),
        };

        // After a failure, a kept snapshot may only be unread. Those of lost topics are in directories that no release sweeps.
        let has_kept = uploaded.kept_count() > 0;
        if has_kept || result.is_ok() {
            to.report_kept(has_kept).await;
        }

        if expects_snapshot {
            uploaded.repeat_review();
        }

        // The first snapshot follows the first change at once, since the next leader expects it.
        if !matches!(result, Ok(Offset(0))) {
            sleep((started_at.elapsed() * PAUSE_PER_DURATION).min(interval).max(PAUSE_MIN)).await;
        }
        match result {
            Ok(offset) => {
                let changed = broker.schemas.replayed_when(|it| it.position.offset != offset);
                let _unchanged = timeout(interval, changed).await;
            }
            Err(error) => {
                warn!(%error, "upload of the schemas failed; retrying");
                // An outage of the store may last, so only a change hastens the retry.
                if matches!(error, Failure::Upload(uploads::Failure::Store(_))) {
                    let offset = broker.schemas.replayed().map(|state| state.position.offset);
                    let changed =
                        broker.schemas.replayed_when(|it| Some(it.position.offset) != offset);
                    tokio::select! {
                        biased;
                        () = broker.schemas.store_awaited() => {}
                        _unchanged = timeout(interval, changed) => {}
                    }
                }
            }
        }
    }
}

/// Decides about the snapshots of other leaders. Returns whether there were any.
async fn review(uploaded: &mut Uploaded, to: &Destination<'_>) -> Result<bool, Failure> {
    let schemas = &to.broker.schemas;
    let predecessors = Box::pin(uploaded.review::<SchemasUpload>(to)).await?;
    let has_found = !predecessors.is_empty();
    for Predecessor { id, upload, ancestry } in predecessors {
        if ancestry == Ancestry::Included {
            uploaded.release(id);
            continue;
        }

        // After a crash, the high watermark may still be below records that the log has. They are not lost.
        let is_in_log = ancestry != Ancestry::Lost && upload.descent.last_epoch >= LeaderEpoch(0);
        let known_end = if is_in_log { upload.descent.end_offset } else { Offset(0) };
        let state = schemas
            .replayed_when(|state| {
                state.position.topic_id == to.directory.topic_id
                    && state.position.offset >= known_end
            })
            .await;
        let comparing = blocking::spawn(move || {
            let snapshot = registry_of(upload);
            let is_lost = ancestry == Ancestry::Lost || snapshot.is_ahead_of(&state.registry);
            is_lost.then_some(snapshot)
        });
        let Some(snapshot) = comparing.await.expect("comparing registries does not panic") else {
            uploaded.release(id);
            continue;
        };

        let takeover = to.broker.env.entropy.uuid().to_string();
        if load(to.broker, &to.directory.key(id), snapshot, takeover).await? {
            uploaded.release(id);
        } else {
            uploaded.keep(id);
        }
    }
    Ok(has_found)
}

/// Loads the snapshots of each earlier `_schemas` that the metadata has lost. Returns how many cannot be loaded.
async fn review_lost_topics(to: &Destination<'_>) -> Result<usize, Failure> {
    let (broker, topic_id) = (to.broker, to.directory.topic_id);
    // A mirror's copy has the ids of its source.
    if broker.image().mirrors().topic(topic_id).is_some() {
        return Ok(0);
    }

    let mut found = find_lost(broker, to.remote).await?;
    found.sort_by_key(|lost| Reverse(lost.upload.uploaded_at));
    let mut refused = 0;
    for LostUpload { key, upload } in found {
        // The margin is named after the object, so a later leader does not bring back schemas that were deleted since.
        let state = broker.schemas.replayed_when(|it| it.position.topic_id == topic_id).await;
        if state.registry.has_skipped_ids(&key) && !state.registry.is_restoring() {
            continue;
        }

        let replaying = blocking::spawn(move || registry_of(upload));
        let snapshot = replaying.await.expect("replaying a snapshot does not panic");
        if !load(broker, &key, snapshot, key.clone()).await? {
            refused += 1;
        }
    }
    Ok(refused)
}

async fn find_lost(
    broker: &Broker,
    remote: &RemoteStorage,
) -> Result<Vec<LostUpload<SchemasUpload>>, uploads::Failure> {
    Box::pin(lost_uploads::find(broker, remote, UploadKind::Schemas, PartitionIndex(0))).await
}

fn registry_of(upload: SchemasUpload) -> Registry {
    let records: Vec<_> =
        upload.records.into_iter().map(|record| (record.key, record.value)).collect();
    Registry::from_records((0..).zip(&records))
}

/// Loads the snapshot at `key`, and logs the outcome. Returns whether the registry has all of it.
async fn load(
    broker: &Broker,
    key: &str,
    snapshot: Registry,
    takeover: String,
) -> Result<bool, Failure> {
    match Box::pin(broker.schemas.load(snapshot, takeover)).await.map_err(Failure::Load)? {
        Loading::Complete { versions } => {
            sometimes!("the registry loads lost schemas from the bucket", versions > 0);
            if versions > 0 {
                warn!(
                    key,
                    versions, "loaded schemas from the object store: {SCHEMAS_TOPIC} had lost them"
                );
            }
            Ok(true)
        }
        Loading::Refused(reason) => {
            error!(
                key,
                reason,
                "the object store has schemas that {SCHEMAS_TOPIC} lacks, and they cannot be loaded; keeping the \
                 object, since older records may need its schemas"
            );
            Ok(false)
        }
    }
}

/// Uploads the current state if it has changed. Returns its offset.
async fn upload(uploaded: &mut Uploaded, to: &Destination<'_>) -> Result<Offset, Failure> {
    let (broker, topic_id) = (to.broker, to.directory.topic_id);
    let state = broker.schemas.replayed_when(|it| it.position.topic_id == topic_id).await;
    let (offset, uploaded_at) = (state.position.offset, broker.env.clock.now());
    if offset == Offset(0) {
        return Ok(offset);
    }

    let mut descent = uploaded.descent(to.metadata_position());
    let is_mirror = broker.image().mirrors().is_read_only(topic_id);
    let object = async move {
        // A mirror's records have the epochs of its source, which say nothing about this leader's.
        if !is_mirror {
            let batch = to.batch_before(offset).await;
            descent = descent.up_to(state.position.last_epoch, offset, batch);
        }

        let encode = move || {
            let records = state.registry.snapshot().into_iter();
            let records = records.map(|(key, value)| SchemasRecord { key, value }).collect();
            seal(&SchemasUpload { uploaded_at, records, descent })
        };
        Some(blocking::spawn(encode).await.expect("encoding does not panic"))
    };
    uploaded.update(to, offset.0.unsigned_abs(), object).await?;
    Ok(offset)
}
