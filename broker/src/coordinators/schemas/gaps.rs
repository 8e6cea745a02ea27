//! One rule keeps ids unique: the registry continues after its highest id only if `_schemas` accounts for every id that
//! a record may carry. Otherwise it first skips a margin.
//!
//! A gap that the log itself shows is closed by the next change. One that is known from outside has a name, and the log
//! stores the names for which ids were skipped. The margin precedes the change in one write, so no crash can come
//! between them.

use std::{future::pending, net::Ipv4Addr, sync::Arc, time::Duration};

use base::security::Principal;
use bytes::Bytes;
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{LeaderEpoch, Offset, PartitionIndex, Uuid, bug};
use registry::{LOSS_PREFIX, RawRecord, Request};
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::{Caller, REQUEST_TIMEOUT, Replayed, SchemaRegistry, Waiting};

/// The pause before the leader looks whether its margin is stored.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

impl SchemaRegistry {
    /// The records that must precede the next change, and the state after them. `unread_snapshot` names the gap of a
    /// store that is out of reach.
    pub(super) fn skip_ids(
        &self,
        state: &Arc<Replayed>,
        image: &ClusterImage,
        unread_snapshot: Option<String>,
    ) -> (Vec<RawRecord>, Arc<Replayed>) {
        let mut gaps = self.gaps(state, image);
        gaps.extend(unread_snapshot);
        gaps.retain(|name| !state.registry.has_skipped_ids(name));
        if gaps.is_empty()
            || image.schemas_topic_defect().is_some()
            || bug!(TakeoverReusesSchemaIds)
        {
            return (Vec::new(), Arc::clone(state));
        }
        warn!(
            topic = SCHEMAS_TOPIC,
            ?gaps,
            "skipping schema ids: records may carry ids that the registry lacks"
        );

        // An earlier margin for the same gaps may be lost too, so this one must have another length.
        gaps.insert(0, self.entropy.uuid().to_string());
        let records = state.registry.skip_ids(&gaps);
        let after = Replayed { registry: state.registry.after(&records), ..Replayed::clone(state) };
        (records, Arc::new(after))
    }

    /// The names of the gaps that the log and the metadata show.
    fn gaps(&self, state: &Replayed, image: &ClusterImage) -> Vec<String> {
        let mut gaps: Vec<String> = image.takeovers().iter().map(Uuid::to_string).collect();
        let topic_id = state.position.topic_id;
        let Some(partition) = image.topics().partition(topic_id, PartitionIndex(0)) else {
            return gaps;
        };

        if partition.lossy_epoch >= LeaderEpoch(0) {
            gaps.push(format!("{LOSS_PREFIX}{topic_id}.{}", partition.lossy_epoch));
        }
        // The first change creates the topic, so its first leader has written to it. If every replica has lost its
        // disk, no election can tell.
        let is_emptied =
            state.position.offset == Offset(0) && partition.leader_epoch > LeaderEpoch(0);
        if is_emptied || state.ends_in_gap || state.registry.has_lost_ids() {
            gaps.push(format!("{LOSS_PREFIX}{}", self.entropy.uuid()));
        }
        gaps
    }

    /// Stores the margin as soon as a mirror's copy of `_schemas` is writable. The mirror for the way back then copies it,
    /// even if it misses the first new schema. Never returns.
    pub(super) async fn skip_ids_after_takeover(&self) {
        let metadata = &self.cluster.metadata;
        // This request needs no right, and changes nothing by itself.
        let request = Request::new("GET", "/", Bytes::new());
        let caller = Caller { principal: Principal::anonymous(), host: Ipv4Addr::LOCALHOST.into() };

        while !bug!(TakeoverReusesSchemaIds) {
            metadata.watch_until(|image| self.stopped_mirror_of_led_topic(image).is_some()).await;
            let state = self.replayed_when(|_| true).await;
            let mirror_id = self.stopped_mirror_of_led_topic(&metadata.image());
            if mirror_id.is_some_and(|id| state.registry.has_skipped_ids(&id.to_string())) {
                break;
            }

            let mut waiting = Waiting::Leader;
            let changing = Box::pin(self.change(&caller, &request, &mut waiting));
            let _retried = timeout(REQUEST_TIMEOUT, changing).await;
            sleep(RETRY_INTERVAL).await;
        }
        pending::<()>().await;
    }

    /// The id of the mirror that has copied `_schemas`, if this broker can write to that topic now.
    fn stopped_mirror_of_led_topic(&self, image: &ClusterImage) -> Option<Uuid> {
        let copy = image.mirrors().topic(image.topics().get(SCHEMAS_TOPIC)?.id)?;
        let can_write =
            self.leader() == Some(self.cluster.node_id) && image.schemas_topic_defect().is_none();
        can_write.then_some(copy.mirror_id)
    }
}
