//! Whether another life of this cluster still uses the object store, which a recovered one is about to take over.

use std::time::Duration;

use protocol::Timestamp;
use tiering::{Heartbeat, StoreError, StoreIdentity, unseal};
use tokio::time::Instant;

use super::RemoteStorage;

/// The latest heartbeat that this broker has read.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeenHeartbeat {
    written_at: Timestamp,
    first_seen_at: Instant,
}

impl RemoteStorage {
    /// The time until the store's heartbeat shows that its writers have stopped, unless they write another. It is zero
    /// for a store without a heartbeat.
    pub async fn time_until_silent(
        &self,
        store: StoreIdentity<'_>,
    ) -> Result<Duration, StoreError> {
        let key = store.heartbeat_key();
        let heartbeat = match self.bucket.get(&key, None, |bytes| unseal::<Heartbeat>(&bytes)).await
        {
            Err(error) if error.is_about_object() => return Ok(Duration::ZERO),
            read => read?,
        };

        let written_at = heartbeat.written_at;
        let mut seen = self.seen_heartbeat.lock();
        seen.take_if(|seen| seen.written_at != written_at);
        let seen = seen.get_or_insert(SeenHeartbeat { written_at, first_seen_at: Instant::now() });

        // The writer's clock may have been far ahead.
        let by_watching =
            heartbeat.time_until_expiry(written_at).saturating_sub(seen.first_seen_at.elapsed());
        Ok(heartbeat.time_until_expiry(self.clock.now()).min(by_watching))
    }
}
