//! Collects a node's metrics for a scrape.
//!
//! Gauges such as leadership and lag are computed on demand. The metrics are declared in `catalog`.

mod balancer;
mod certificates;
mod controllers;
mod groups;
mod logins;
mod logs;
mod process;
mod quotas;
mod replicas;
mod requests;
mod security;
mod telemetry;
mod transactions;

use protocol::BrokerId;

use super::{
    catalog,
    exposition::{Exposition, Format, LabelFilter},
};
use crate::{api::Broker, runtime::build_info};
pub(super) use groups::EndOffsetClient;
use groups::GroupMetrics;
use process::ProcessMetrics;

/// Collects all of the node's metrics, and renders them in `format`.
pub(super) async fn scrape(
    broker: &Broker,
    end_offsets: &EndOffsetClient,
    format: Format,
    filter: Option<Box<dyn LabelFilter>>,
) -> String {
    let groups = GroupMetrics::collect(broker, end_offsets).await;
    let process = ProcessMetrics::collect().await;
    let mut page = Exposition::new(format).filtered(filter);
    let BrokerId(id) = broker.id();
    let build = [build_info::VERSION, &id.to_string(), build_info::commit()];
    page.family(&catalog::BUILD_INFO).sample(&build, 1_u64);
    process.write(&mut page);
    if broker.config.roles.broker {
        replicas::write(broker, &mut page);
        logs::write(broker, &mut page);
        groups.write(&mut page);
        transactions::write(broker, &mut page);
        telemetry::write(&broker.metrics.telemetry, &mut page);
    }
    if let Ok(controller) = broker.controller() {
        controllers::write(controller, &mut page);
        balancer::write(controller, &mut page);
    }
    requests::write(&broker.metrics, &mut page);
    quotas::write(&broker.metrics, &mut page);
    certificates::write(&broker.tls, &mut page);
    logins::write(&broker.authenticator, &mut page);
    security::write(broker, &mut page);
    page.finish()
}
