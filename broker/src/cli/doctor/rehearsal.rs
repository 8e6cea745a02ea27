//! Checks that the cluster of a running broker would survive the loss of that node, and of its zone.
//! The findings are those of `ottla cluster rehearse`.

use std::{sync::Arc, time::Duration};

use base::{cluster::PeerNets, config::BrokerConfig};
use client::{Cluster, ClusterOptions, Endpoint, Env};
use controller::{
    blocking,
    rehearsal::{GatherError, gather_metadata},
};
use metadata::rehearsal::{Inputs, Plan, Target, rehearse};
use protocol::BrokerId;
use tokio::time::timeout;

use super::{NodeState, finding::Finding};

const CHECK: &str = "rehearsal";

/// The limit on reading the cluster's state.
const READ_TIME_MAX: Duration = Duration::from_secs(8);

pub(super) async fn check(
    config: &BrokerConfig,
    node: &NodeState,
    peers: Option<&PeerNets>,
) -> Vec<Finding> {
    // The configuration does not have a port that the system has chosen.
    let mut listeners = config.advertised_listeners.iter().filter(|listener| listener.port != 0);
    let own = listeners.find(|listener| listener.name == config.inter_broker_listener_name);
    let is_running_broker = node.is_running && config.roles.broker;
    let (Some(own), Some(peers), true) = (own, peers, is_running_broker) else { return Vec::new() };

    let endpoint = Endpoint { host: own.host.clone(), port: own.port };
    let inconclusive = |reason: String| {
        vec![Finding::of(CHECK, "").warning(reason, "run `ottla cluster rehearse` as an operator")]
    };
    let inputs = match timeout(READ_TIME_MAX, Box::pin(read(endpoint, peers))).await {
        Ok(Ok(inputs)) => inputs,
        Ok(Err(error)) => return inconclusive(error.to_string()),
        Err(_) => return inconclusive(format!("no verdict in {} s", READ_TIME_MAX.as_secs())),
    };

    let id = config.node_id;
    blocking::run(move || judge(&inputs, id)).await
}

async fn read(endpoint: Endpoint, peers: &PeerNets) -> Result<Inputs, GatherError> {
    let env = Env { net: Arc::clone(&peers.brokers), ..Env::system() };
    let options = ClusterOptions {
        retry_for: Duration::ZERO,
        allow_auto_topic_creation: false,
        ..ClusterOptions::default()
    };
    let cluster = Box::pin(Cluster::connect(env, vec![endpoint], options)).await?;
    gather_metadata(&cluster).await
}

fn judge(inputs: &Inputs, id: BrokerId) -> Vec<Finding> {
    let zone = inputs.image().brokers().get(id).and_then(|broker| broker.rack.clone());
    let targets = [Target::Node(id)].into_iter().chain(zone.map(Target::Zone));
    targets.map(|target| judge_loss(inputs, target)).collect()
}

fn judge_loss(inputs: &Inputs, target: Target) -> Finding {
    let about = Finding::of(CHECK, format_args!("losing {target}"));
    let report = match rehearse(inputs, &Plan::Lose(vec![target])) {
        Ok(report) => report,
        Err(error) => return about.warning(error, "wait until the broker has registered"),
    };

    let findings = report.losses.iter().flat_map(|outcome| &outcome.findings);
    let labels: Vec<&str> = findings.map(|finding| finding.kind.label()).collect();
    if labels.is_empty() {
        return about.ok("stops nothing, and loses no record");
    }
    let remedy = "`ottla cluster rehearse` shows the details, and the commands that fix them";
    about.warning(format_args!("findings: {}", labels.join(", ")), remedy)
}
