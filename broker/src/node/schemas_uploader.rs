//! The leader of `_schemas` uploads a snapshot of the registry after each change, for `ottla restore`. No request waits
//! for it.

use std::{sync::Arc, time::Duration};

use base::{remote_storage::RemoteStorage, runtime::blocking};
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{LeaderEpoch, PartitionIndex, TopicId};
use tiering::{SchemasRecord, SchemasUpload, UploadDirectory, UploadKind, seal};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::uploads::Uploaded;
use crate::api::Broker;

/// The least pause between uploads. A series of changes shares the next one.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The pause is also this multiple of the last upload's duration, up to the interval of the group offsets.
const PAUSE_PER_DURATION: u32 = 4;

pub(super) async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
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
            () = Box::pin(upload_changes(&broker, &remote, current.unwrap_or_default())), if current.is_some() => {}
        }
    }
}

async fn upload_changes(
    broker: &Broker,
    remote: &RemoteStorage,
    (topic_id, leader_epoch): (TopicId, LeaderEpoch),
) {
    // An older state must not replace the last leader's upload.
    while !broker.schemas.catch_up(Instant::now()).await {}
    let (mut uploaded, interval) = (Uploaded::default(), remote.config.offsets_interval);
    loop {
        let state = broker
            .schemas
            .replayed_when(|it| it.position.topic_id == topic_id && it.position.offset.0 > 0)
            .await;
        let (offset, uploaded_at, started_at) =
            (state.position.offset, broker.env.clock.now(), Instant::now());
        let encode = move || {
            seal(&SchemasUpload {
                uploaded_at,
                records: state
                    .registry
                    .snapshot()
                    .into_iter()
                    .map(|(key, value)| SchemasRecord { key, value })
                    .collect(),
            })
        };
        let object =
            async { Some(blocking::spawn(encode).await.expect("encoding does not panic")) };
        let directory = UploadDirectory {
            cluster_id: broker.cluster.cluster_id.clone(),
            kind: UploadKind::Schemas,
            topic_id,
            shard: PartitionIndex(0),
        };
        if let Err(error) = uploaded
            .update(broker, remote, (directory, leader_epoch), offset.0.unsigned_abs(), object)
            .await
        {
            warn!(%error, "upload of the schemas failed; retrying");
        }
        sleep((started_at.elapsed() * PAUSE_PER_DURATION).min(interval).max(PAUSE_MIN)).await;
        let _unchanged =
            timeout(interval, broker.schemas.replayed_when(|it| it.position.offset != offset))
                .await;
    }
}
