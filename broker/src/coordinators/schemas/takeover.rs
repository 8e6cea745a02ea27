//! Has the registry skip ids after its cluster has taken over another's records.
//!
//! The metadata names the takeovers, and `_schemas` those for which ids were skipped. The leader makes up the difference
//! with its next change, so no crash can come between a takeover and its margin.

use std::{future::pending, net::Ipv4Addr, sync::Arc, time::Duration};

use base::security::Principal;
use bytes::Bytes;
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{Uuid, bug};
use registry::{RawRecord, Request};
use tokio::time::{sleep, timeout};

use super::{Caller, REQUEST_TIMEOUT, Replayed, SchemaRegistry, Waiting};

/// The pause before the leader looks whether its margin is stored.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The records that must precede the next change, and the state after them.
pub(super) fn skip_ids(
    state: &Arc<Replayed>,
    image: &ClusterImage,
) -> (Vec<RawRecord>, Arc<Replayed>) {
    if image.schemas_topic_defect().is_some() || bug!(TakeoverReusesSchemaIds) {
        return (Vec::new(), Arc::clone(state));
    }

    let takeovers: Vec<_> = image.takeovers().iter().map(Uuid::to_string).collect();
    let records = state.registry.skip_ids(&takeovers);
    let mut after = Replayed::clone(state);
    for (offset, record) in (state.position.offset.0..).zip(&records) {
        after.registry.replay(offset, record);
    }
    (records, Arc::new(after))
}

impl SchemaRegistry {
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
