//! Collects a node's metrics for a scrape.
//!
//! Gauges such as leadership and lag are computed on demand. The metrics are declared in `catalog`.

mod backups;
mod balancer;
mod certificates;
mod controllers;
pub(super) mod groups;
mod logins;
mod logs;
mod memory;
mod mirrors;
mod process;
mod quotas;
mod remote_storage;
mod replicas;
mod requests;
mod security;
pub(super) mod shares;
mod telemetry;
mod transactions;
mod trash;

use std::sync::Arc;

use base::{
    cluster::BrokerChannel,
    runtime::{
        build_info,
        offload::{self, Lane},
    },
};
use futures_util::future::join;
use protocol::BrokerId;

use super::{
    catalog,
    exposition::{Exposition, Format, LabelFilter},
};
use crate::api::Broker;
use groups::{EndOffsetClient, GroupMetrics};
use process::ProcessMetrics;
use shares::ShareMetrics;

/// The connections to partitions' leaders that scrapes share. They open on first use.
#[derive(Debug)]
pub(super) struct Leaders {
    end_offsets: EndOffsetClient,
    records: BrokerChannel,
}

impl Leaders {
    pub(super) fn new(broker: &Broker) -> Self {
        let (cluster, net) = (Arc::clone(&broker.cluster), Arc::clone(&broker.peers.brokers));
        let records = BrokerChannel::new(&broker.config, cluster, net, "metrics");
        Self { end_offsets: EndOffsetClient::default(), records }
    }
}

/// Collects all of the node's metrics, and renders them in `format`.
pub(super) async fn scrape(
    broker: &Broker,
    leaders: &Leaders,
    format: Format,
    filter: Option<Box<dyn LabelFilter>>,
) -> String {
    let groups = GroupMetrics::collect(broker, &leaders.end_offsets);
    let shares = Box::pin(ShareMetrics::collect(broker, &leaders.records));
    let (groups, shares) = join(groups, shares).await;
    let process = ProcessMetrics::collect().await;

    let transaction_stats = broker.transactions.stats().await;

    // The page has several series for each partition.
    offload::leave_worker(Lane::Listings).await;
    let mut page = Exposition::new(format).filtered(filter);
    let BrokerId(id) = broker.id();
    let build = [build_info::VERSION, &id.to_string(), build_info::commit()];
    page.family(&catalog::BUILD_INFO).sample(&build, 1_u64);
    process.write(&mut page);
    page.family(&catalog::CLOCK_SKEW).value(broker.cluster.clock.skew_ms() / 1000);

    if broker.config.roles.broker {
        replicas::write(broker, &mut page);
        logs::write(broker, &mut page);
        trash::write(broker, &mut page);
        remote_storage::write(broker, &mut page);
        mirrors::write(broker, &mut page);
        groups.write(&mut page);
        shares.write(broker, &mut page);
        transactions::write(broker, &transaction_stats, &mut page);
        backups::write(&broker.metrics, &mut page);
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
    memory::write(broker, &mut page);
    security::write(broker, &mut page);
    page.finish()
}
