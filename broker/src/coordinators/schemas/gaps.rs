//! One rule keeps ids unique: the registry continues after its highest id only if `_schemas` accounts for every id that
//! a record may carry. Otherwise it first skips a margin.
//!
//! A gap that the log itself shows is closed by the next change. One that is known from outside has a name, and the log
//! stores the names for which ids were skipped. The margin precedes the change in one write, so no crash can come
//! between them.

use std::{future::pending, net::Ipv4Addr, sync::Arc, time::Duration};

use base::security::Principal;
use bytes::Bytes;
use metadata::{ClusterImage, Partition, SCHEMAS_TOPIC};
use protocol::{LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid, bug};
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

        gaps.extend(self.election_gap(topic_id, partition));

        // The first change creates the topic, so its first leader has written to it. If every replica has lost its
        // disk, no election can tell.
        let is_emptied =
            state.position.offset == Offset(0) && partition.leader_epoch > LeaderEpoch(0);
        if is_emptied || state.ends_in_gap || state.registry.has_lost_ids() {
            gaps.push(format!("{LOSS_PREFIX}{}", self.entropy.uuid()));
        }
        gaps
    }

    /// The name of the gap that the last lossy election may have left. A sole replica's election after a crash always
    /// counts as lossy. But it has synced every change, and knows whether its log is short.
    fn election_gap(&self, topic_id: TopicId, partition: &Partition) -> Option<String> {
        let may_lack_records = partition.replicas.len() > 1
            || self.runtime.shard(PartitionIndex(0))?.partition().was_opened_short();
        (may_lack_records && partition.lossy_epoch >= LeaderEpoch(0))
            .then(|| format!("{LOSS_PREFIX}{topic_id}.{}", partition.lossy_epoch))
    }

    /// Stores the margins that cannot wait for a change. Never returns.
    pub(super) async fn close_urgent_gaps(&self) {
        // This request needs no right, and changes nothing by itself.
        let request = Request::new("GET", "/", Bytes::new());
        let caller = Caller { principal: Principal::anonymous(), host: Ipv4Addr::LOCALHOST.into() };

        while !bug!(TakeoverReusesSchemaIds) {
            self.replayed_when(|_| true).await;
            self.cluster.metadata.watch_until(|image| self.has_urgent_gap(image)).await;

            let mut waiting = Waiting::Leader;
            let changing = Box::pin(self.change(&caller, &request, &mut waiting));
            let _retried = timeout(REQUEST_TIMEOUT, changing).await;
            sleep(RETRY_INTERVAL).await;
        }
        pending::<()>().await;
    }

    /// Whether this broker can write to `_schemas`, and owes it one of these margins:
    ///
    /// - that of the mirror which has copied the topic, so that the mirror for the way back copies it even if it misses
    ///   the first new schema;
    /// - that of a sole replica's short log, which looks whole after the next restart.
    fn has_urgent_gap(&self, image: &ClusterImage) -> bool {
        let Some(topic) = image.topics().get(SCHEMAS_TOPIC) else { return false };
        let Some(partition) = topic.partition(PartitionIndex(0)) else { return false };
        if partition.leader != Some(self.cluster.node_id) || image.schemas_topic_defect().is_some()
        {
            return false;
        }

        let takeover = image.mirrors().topic(topic.id).map(|copy| copy.mirror_id.to_string());
        let short_log =
            self.election_gap(topic.id, partition).filter(|_| partition.replicas.len() == 1);
        let is_open = |name: String| {
            self.replayed().is_none_or(|state| !state.registry.has_skipped_ids(&name))
        };
        takeover.into_iter().chain(short_log).any(is_open)
    }
}
