//! The signs that the source of a restore still runs: any new heartbeat, manifest or upload of group offsets.

use std::{collections::BTreeSet, time::Duration};

use base::remote_storage::Bucket;
use client::env::{Clock as _, SystemClock};
use tiering::{Heartbeat, StoreErrorKind, StoreIdentity, UploadDirectory, restore::Survey, unseal};
use tools::{RestoreTarget, TargetLogs};

use super::{Error, store_failure, survey};

pub(super) struct Source<'a> {
    pub(super) bucket: &'a Bucket,
    pub(super) cluster_id: &'a str,
    pub(super) target: Option<&'a RestoreTarget>,
}

/// The source's latest writes.
pub(super) struct Writes {
    names: BTreeSet<String>,
    heartbeats: Vec<Heartbeat>,
}

impl Writes {
    /// The time within which a running source would write again. The `latest` manifest stands in for the heartbeat of
    /// a source below `metadata.version` 6, which writes none, and after a downgrade has left an old one.
    pub(super) fn time_until_expiry(&self, latest: Option<Heartbeat>) -> Duration {
        let latest = latest
            .filter(|latest| self.heartbeats.iter().all(|it| it.is_missed_at(latest.written_at)));
        self.heartbeats
            .iter()
            .chain(&latest)
            .map(|it| it.time_until_expiry(SystemClock.now()))
            .max()
            .unwrap_or_default()
    }
}

impl Source<'_> {
    /// Leaves out the writes of the new cluster, which may have the same cluster id.
    pub(super) async fn writes(&self, found: &Survey) -> Result<Writes, Error> {
        let logs = match self.target {
            Some(target) => target.remote_logs().await?,
            None => TargetLogs::default(),
        };
        let manifests =
            found.manifests().filter(|(it, _)| !logs.writes(it.prefix) && !logs.owns(it.prefix));
        let uploads = found.uploads().filter(|key| {
            UploadDirectory::parse(key).is_some_and(|(it, _)| !logs.has_topic(it.topic_id))
        });
        let names =
            manifests.map(|(directory, id)| directory.manifest(id)).chain(uploads).collect();
        let mut writes = Writes { names, heartbeats: Vec::new() };
        for key in found.heartbeats() {
            if StoreIdentity::parse(key).is_some_and(|it| Some(it.store_id) != logs.store_id()) {
                let heartbeat: Heartbeat = self
                    .bucket
                    .get(key, None, |bytes| unseal(&bytes))
                    .await
                    .map_err(store_failure)?;
                writes.names.insert(format!("{key} at time {}", heartbeat.written_at));
                writes.heartbeats.push(heartbeat);
            }
        }
        Ok(writes)
    }

    pub(super) async fn check_unchanged(&self, before: &Writes) -> Result<(), Error> {
        let now =
            self.writes(&survey(self.bucket, Survey::of_cluster(self.cluster_id)).await?).await?;
        let Some(name) = now.names.difference(&before.names).next() else {
            return self.check_store_took_writes(&now).await;
        };
        let message = format!("cluster {} still runs: it has just written {name}", self.cluster_id);
        Err(Error::Ended(message)
            .with_tip("check --from; stop that cluster for good, or leave out --own-objects"))
    }

    /// A missing heartbeat shows nothing while the store refuses the new cluster's too, as when it is full.
    async fn check_store_took_writes(&self, source: &Writes) -> Result<(), Error> {
        let Some(target) = self.target else { return Ok(()) };
        let Some(store_id) = target.remote_logs().await?.store_id() else { return Ok(()) };
        let key = StoreIdentity { cluster_id: target.cluster_id(), store_id }.heartbeat_key();
        let own: Heartbeat = match self.bucket.get(&key, None, |bytes| unseal(&bytes)).await {
            // The store has only just taken the id.
            Err(error) if error.kind == StoreErrorKind::NotFound => return Ok(()),
            read => read.map_err(store_failure)?,
        };
        if source.heartbeats.iter().all(|it| it.is_missed_at(own.written_at)) {
            return Ok(());
        }
        let message = format!(
            "cluster {} may still run: the store has taken no heartbeat of the new cluster either",
            self.cluster_id
        );
        Err(Error::Ended(message)
            .with_tip("run the command again once `ottla cluster status` shows a working store"))
    }
}

#[cfg(test)]
mod tests {
    use protocol::Timestamp;

    use super::*;

    #[test]
    fn heartbeat_from_before_a_downgrade_hides_no_recent_manifest() {
        let at = |time| Heartbeat::new(time, Duration::from_secs(3600));
        let writes = Writes { names: BTreeSet::new(), heartbeats: vec![at(Timestamp(0))] };
        assert!(writes.time_until_expiry(None).is_zero());
        assert!(!writes.time_until_expiry(Some(at(SystemClock.now()))).is_zero());
    }
}
