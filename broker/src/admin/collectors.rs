//! Collects a node's metrics for a scrape.
//!
//! Gauges such as leadership and lag are computed on demand. A metric that Kafka has carries the name
//! that the JMX exporter gives it, so that existing dashboards show it; others start with `ottla_`.

mod controllers;
mod groups;
mod replicas;

use protocol::BrokerId;

use super::exposition::{Exposition, Format};
use crate::api::Broker;
use groups::Groups;
pub(super) use groups::Leaders;

/// All of a node's metrics, now.
pub(super) async fn page(broker: &Broker, leaders: &Leaders, format: Format) -> String {
    let groups = Groups::of(broker, leaders).await;
    let mut page = Exposition::new(format);
    let BrokerId(id) = broker.id();
    page.gauge("ottla_build_info", "The version of ottla, and the node that runs it.")
        .sample(&[("version", env!("CARGO_PKG_VERSION")), ("node_id", &id.to_string())], 1_u64);
    if broker.config.roles.broker {
        replicas::write(broker, &mut page);
        groups.write(&mut page);
    }
    if let Ok(controller) = broker.controller() {
        controllers::write(controller, &mut page);
    }
    let name = "kafka_network_requestmetrics_requests";
    let mut requests = page.counter(name, "Requests that have come, by their API.");
    for (key, counter) in &broker.metrics.requests.by_api {
        requests.sample(&[("request", key.name())], counter.get());
    }
    page.finish()
}
