//! Passes the dynamic configuration of each new image to the components that do not read images.

use std::sync::Arc;

use base::config::dynamic::DynamicValues;
use metadata::{ClusterImage, ConfigResource};
use tokio::task::JoinHandle;

use crate::api::Broker;

/// Must precede the image's replica changes: the first image's logs are recovered with its
/// `num.recovery.threads.per.data.dir`.
pub(super) fn apply(broker: &Broker, image: &ClusterImage) {
    let values = DynamicValues::resolve(&broker.config, image.configs());
    broker.replicas.log_dirs.set_recovery_threads(values.recovery_threads_per_data_dir);
    broker.dynamic_config.set(values);
    broker.tls.set_dynamic(image.configs().of(&ConfigResource::broker(broker.id())));
    broker.quotas.set_quotas(image.client_quotas());
    broker.metrics.telemetry.set_subscriptions(image.configs());
}

/// Starts the task that resolves host names in dynamic values.
pub(super) fn start_resolver(broker: &Broker) -> JoinHandle<()> {
    let (dynamic, shutdown) =
        (Arc::clone(&broker.dynamic_config), broker.shutdown.draining.clone());
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = shutdown.requested() => {}
            () = dynamic.resolve_hosts() => {}
        }
    })
}
