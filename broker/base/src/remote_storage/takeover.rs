//! Whether another life of this cluster still uses the object store, which a recovered one is about to take over.

use std::{collections::BTreeMap, time::Duration};

use protocol::{Timestamp, Uuid};
use tiering::{Heartbeat, StoreError, StoreIdentity, unseal};
use tokio::time::Instant;

use super::RemoteStorage;

/// The latest heartbeat that this broker has read under each store id.
pub(super) type SeenHeartbeats = BTreeMap<Uuid, SeenHeartbeat>;

#[derive(Clone, Copy, Debug)]
pub(super) struct SeenHeartbeat {
    written_at: Timestamp,
    first_seen_at: Instant,
}

/// The lives that have used the store before a recovered one, according to their heartbeats.
#[derive(Clone, Debug, Default)]
pub struct FormerLives {
    /// Their ids, and those of their ancestors.
    pub ids: Vec<Uuid>,
    /// The time until the heartbeats show that their writers have stopped, unless they write another.
    pub time_until_silent: Duration,
}

impl RemoteStorage {
    /// Reads the heartbeat of the recorded `store`, and those of all lives that share one of the `ancestors`: the
    /// store may have got its id after the recovered metadata. Fails in another store than the recorded one.
    pub async fn former_lives(
        &self,
        cluster_id: &str,
        store: Option<StoreIdentity<'_>>,
        ancestors: &[Uuid],
    ) -> Result<FormerLives, StoreError> {
        let heartbeats = self.in_store(store, Box::pin(self.heartbeats(cluster_id))).await?;

        let mut former = FormerLives::default();
        for (store_id, heartbeat) in heartbeats {
            let lives = || heartbeat.ancestors.iter().copied().chain([heartbeat.life]);
            let is_recorded = store.is_some_and(|store| store.store_id == store_id);
            if is_recorded || lives().any(|id| id != Uuid::ZERO && ancestors.contains(&id)) {
                former.ids.extend(lives());
                former.time_until_silent =
                    former.time_until_silent.max(self.time_until_silent(store_id, &heartbeat));
            }
        }
        Ok(former)
    }

    /// The readable heartbeats under a cluster id, by store id.
    async fn heartbeats(&self, cluster_id: &str) -> Result<BTreeMap<Uuid, Heartbeat>, StoreError> {
        let (prefix, mut store_ids) = (StoreIdentity::prefix(cluster_id), Vec::new());
        let visit = |key: &str| {
            let store = StoreIdentity::parse(key).filter(|store| store.heartbeat_key() == key);
            store_ids.extend(store.map(|store| store.store_id));
        };
        self.bucket.visit_keys(&prefix, visit).await?;

        let mut heartbeats = BTreeMap::new();
        for store_id in store_ids {
            let key = StoreIdentity { cluster_id, store_id }.heartbeat_key();
            match self.bucket.get(&key, None, |bytes| unseal::<Heartbeat>(&bytes)).await {
                Err(error) if error.is_about_object() => {}
                read => {
                    heartbeats.insert(store_id, read?);
                }
            }
        }
        Ok(heartbeats)
    }

    fn time_until_silent(&self, store_id: Uuid, heartbeat: &Heartbeat) -> Duration {
        let written_at = heartbeat.written_at;
        let latest = SeenHeartbeat { written_at, first_seen_at: Instant::now() };
        let mut all_seen = self.seen_heartbeats.lock();
        let seen = all_seen.entry(store_id).or_insert(latest);
        if seen.written_at != written_at {
            *seen = latest;
        }

        // The writer's clock may have been far ahead.
        let by_watching =
            heartbeat.time_until_expiry(written_at).saturating_sub(seen.first_seen_at.elapsed());
        heartbeat.time_until_expiry(self.clock.now()).min(by_watching)
    }
}
