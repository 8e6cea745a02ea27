//! Collects a node's metrics for a scrape.
//!
//! Gauges such as leadership and lag are computed on demand. The metrics are declared in `catalog`.

mod controllers;
mod groups;
mod replicas;
mod transactions;

use protocol::{ApiKey, BrokerId};

use super::{
    catalog,
    exposition::{Exposition, Format},
};
use crate::api::Broker;
pub(super) use groups::EndOffsetClient;
use groups::GroupMetrics;

/// Collects all of the node's metrics, and renders them in `format`.
pub(super) async fn scrape(
    broker: &Broker,
    end_offsets: &EndOffsetClient,
    format: Format,
) -> String {
    let groups = GroupMetrics::collect(broker, end_offsets).await;
    let mut page = Exposition::new(format);
    let BrokerId(id) = broker.id();
    page.family(&catalog::BUILD_INFO).sample(&[env!("CARGO_PKG_VERSION"), &id.to_string()], 1_u64);
    if broker.config.roles.broker {
        replicas::write(broker, &mut page);
        groups.write(&mut page);
        transactions::write(broker, &mut page);
    }
    if let Ok(controller) = broker.controller() {
        controllers::write(controller, &mut page);
    }
    let mut requests = page.family(&catalog::REQUESTS);
    for key in ApiKey::ALL {
        requests.sample(&[key.name()], broker.metrics.requests.received(*key));
    }
    page.finish()
}
