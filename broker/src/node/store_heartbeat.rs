//! While the cluster has tiered records, each broker periodically checks that it has the right object store. A few also
//! write the heartbeat, which names the cluster's life. It keeps `ottla restore --own-objects` and the takeover of a
//! recovered copy away from a running cluster's objects.

use std::sync::Arc;

use base::remote_storage::RemoteStorage;
use tiering::{Heartbeat, seal};
use tokio::time::timeout;
use tracing::debug;

use crate::api::Broker;

/// The number of active brokers that write the heartbeat. One may be unable to reach the store.
const WRITERS_MAX: usize = 3;

/// Never returns.
pub(super) async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
    let heartbeat = || {
        let mut heartbeat = Heartbeat::new(remote.clock.now(), remote.config.task_interval);
        if let Some(life) = broker.image().life() {
            (heartbeat.life, heartbeat.ancestors) = (life.id, life.ancestors.clone());
        }
        heartbeat
    };

    loop {
        let index = broker.cluster.metadata.index();
        let Some(identity) = broker.cluster.store_identity() else {
            broker.cluster.metadata.wait_beyond(index).await;
            continue;
        };
        let preceding = broker
            .image()
            .brokers()
            .iter()
            .filter(|it| it.is_active() && it.id < broker.id())
            .count();

        let may_write = broker.image().may_write_store();
        let mut result = remote.check_store(Some(identity)).await;
        if result.is_ok() && preceding < WRITERS_MAX && broker.image().may_write_store() {
            result = remote.bucket.put(&identity.heartbeat_key(), vec![seal(&heartbeat())]).await;
        }
        // The metrics and `ottla cluster status` show the failure.
        if let Err(error) = result {
            debug!(%error, "heartbeat in the object store failed");
        }

        // The next takeover learns of this life only from its heartbeat, so the first one is due at once.
        let taken_over =
            broker.cluster.metadata.watch_until(|image| !may_write && image.may_write_store());
        let _taken_over = timeout(heartbeat().interval(), taken_over).await;
    }
}
