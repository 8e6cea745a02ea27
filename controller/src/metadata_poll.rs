//! MetadataPoll, the Ottla-specific API through which brokers fetch committed metadata.
//!
//! A broker long-polls any controller for the entries after its applied index. The response has
//! those entries or, if they are no longer retained, a snapshot of the image. Standby controllers
//! respond too, from what they have applied. The response names the active controller, so that a
//! broker can switch away from a lagging one.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use client::env::Clock;
use metadata::{HistoryPosition, RecordBatch, record::QuorumGeneration};
use protocol::{
    BrokerId, ErrorCode, Secret, Stored, Timestamp, limit, sync::Mutex, variation::Limit,
};
use tokio::{sync::Semaphore, time::sleep};

use crate::{
    Member, VoterEndpoint, VoterKey,
    published::{AppliedImage, Published, Update},
};

/// The maximum number of waiting polls, which exceeds any cluster's broker count. Further polls get
/// an immediate response.
const WAITING_MAX: usize = 4096;
/// The upper limit on a poll's `max_wait_ms`.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The upper limit on a poll's `max_bytes`.
const RESPONSE_BYTES_MAX: Limit = limit!(8 << 20, 64..=2048);

protocol::api! {
    key MetadataPoll, versions 0..=1, flexible 0..;

    /// Requests the entries committed after an index.
    request MetadataPollRequest {
        cluster_id: String { 0.. },
        /// The polling broker.
        broker_id: BrokerId { 0.. },
        /// The broker's last applied index; -1 if none.
        applied_index: i64 { 0.., default -1 },
        /// How long to wait for a new entry, in milliseconds.
        max_wait_ms: i32 { 0.. },
        /// The approximate size limit of the returned records. At least one entry is returned,
        /// unless this is 0.
        max_bytes: i32 { 0.., default i32::MAX },
        /// The initial voters of the quorum that the broker's logs belong to; empty if it has never
        /// reached one. Null if the sender makes no statement.
        known_voters: Option<Vec<VoterKey>> { 0.., tag 0 },
        /// The latest metadata that the broker has applied in this quorum generation, also before its
        /// last restart.
        position: Option<HistoryPosition> { 0.., tag 1 },
        /// The broker's vote on the majority's time; -1 if not provided.
        steady_time: Timestamp { 0.., tag 10560 },
    }

    /// The metadata that the broker lacks. Empty if the wait timed out.
    response MetadataPollResponse {
        error_code: ErrorCode { 0.. },
        /// The active controller known to the responder; -1 if none.
        active_controller: BrokerId { 0.. },
        /// The active controller's endpoint; null if unknown.
        active_endpoint: Option<VoterEndpoint> { 0.. },
        /// Whether the responder is the active controller, and so has every committed entry.
        is_active: bool { 1.. },
        /// The active controller's term.
        term: i64 { 0.. },
        /// The responder's last applied index.
        controller_index: i64 { 0.., default -1 },
        /// The broker's applied index after it has applied this response.
        index: i64 { 0.., default -1 },
        /// If not null, an encoded `RecordBatch` that rebuilds the image at `index` and replaces
        /// the broker's image.
        snapshot: Option<Bytes> { 0.. },
        /// If there is no snapshot, the entries up to `index` that changed the image, in order.
        entries: Vec<MetadataPollEntry> { 0.. },
        /// The responder's wall-clock time; -1 if not provided.
        wall_clock: Timestamp { 0.., tag 0 },
        /// The initial voters, which identify the responder's quorum; empty if not provided.
        voters: Vec<VoterKey> { 0.., tag 1 },
        /// The current voters; empty unless the quorum's members have changed.
        current_voters: Vec<Member> { 0.., tag 10140 },
        /// The quorum generation of the responder's log.
        generation: QuorumGeneration { 0.., tag 10150 },
        /// Whether the responder lacks metadata up to the request's `position`. It then sends none.
        lacks_position: bool { 0.., tag 10410 },
        /// Always true. Without it, a broker of 0.4.0 expires data by `wall_clock`.
        compares_clocks: bool { 0.., tag 10560 },
        /// The time that a majority of the nodes has reached. -1 from a standby, while too few nodes
        /// have voted, and if the request has no `steady_time`.
        majority_time: Timestamp { 0.., tag 10561 },
    }

    struct MetadataPollEntry {
        index: i64 { 0.. },
        /// An encoded `RecordBatch`.
        batch: Bytes { 0.. },
    }
}

/// Serves MetadataPoll requests.
#[derive(Debug)]
pub(crate) struct MetadataPolls {
    published: Arc<Published>,
    clock: Arc<dyn Clock>,
    waiting: Semaphore,
    /// The most recently encoded snapshot, and its index.
    snapshot: Mutex<Option<(i64, Secret<Bytes>)>>,
}

impl MetadataPolls {
    pub(crate) fn new(published: Arc<Published>, clock: Arc<dyn Clock>) -> Self {
        Self { published, clock, waiting: Semaphore::new(WAITING_MAX), snapshot: Mutex::default() }
    }

    /// Waits until an entry after the poll's index is applied, or the poll times out.
    pub(crate) async fn wait_for_update(&self, request: &MetadataPollRequest) {
        let Ok(_permit) = self.waiting.try_acquire() else { return };
        let wait_ms = u64::try_from(request.max_wait_ms).unwrap_or(0);
        let wait = Duration::from_millis(wait_ms).min(WAIT_MAX);
        tokio::select! {
            biased;
            () = self.published.wait_for_entry_after(request.applied_index) => {}
            () = sleep(wait) => {}
        }
    }

    /// Builds a response with the changes applied after the poll's index.
    pub(crate) fn respond(&self, request: &MetadataPollRequest) -> MetadataPollResponse {
        let index = request.applied_index;
        let bytes_max =
            usize::try_from(request.max_bytes).unwrap_or(0).min(RESPONSE_BYTES_MAX.get());
        let wall_clock = self.clock.now();
        let mut response = MetadataPollResponse { index, wall_clock, ..Default::default() };
        let current = self.published.current();
        response.lacks_position =
            request.position.is_some_and(|it| !current.image.includes(current.index(), &it));
        let sends_update = bytes_max > 0 && !response.lacks_position;
        let update = sends_update.then(|| self.published.update_after(index, bytes_max)).flatten();
        match update {
            None => {}
            Some(Update::Snapshot(applied)) => {
                let (index, bytes) = self.snapshot(&applied);
                response.index = index;
                response.snapshot = Some(bytes);
            }
            Some(Update::Changes { changes, index }) => {
                response.index = index;
                response.entries = changes
                    .into_iter()
                    .map(|change| MetadataPollEntry {
                        index: change.index,
                        batch: change.batch.to_bytes(),
                    })
                    .collect();
            }
        }
        response.controller_index = self.published.current().index();
        response.generation = self.published.current().image.generation();
        response
    }

    /// Returns an encoded snapshot, reusing the cached one while all later changes are retained.
    /// When a cluster starts, all brokers need one at the same time, and encoding occupies the
    /// quorum's threads.
    fn snapshot(&self, applied: &AppliedImage) -> (i64, Bytes) {
        let mut last = self.snapshot.lock();
        if let Some((index, bytes)) = &*last
            && self.published.has_changes_after(*index)
        {
            return (*index, bytes.expose().clone());
        }
        let level = applied.image.metadata_version();
        let batch = RecordBatch::pack(&applied.image.to_records(), level);
        let bytes = batch.to_bytes();
        *last = Some((applied.index(), Secret::new(bytes.clone())));
        (applied.index(), bytes)
    }
}
