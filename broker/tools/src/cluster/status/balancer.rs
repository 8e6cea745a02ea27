//! Automatic balancing and cordoned brokers in `ottla cluster status`.

use std::time::Duration;

use client::Cluster;
use serde::Serialize;
use tokio::time::timeout;

use super::counted;
use crate::{cluster::balancing::describe_balancer, output::ids_cell, printable::printable};

#[derive(Serialize)]
pub(super) struct BalancerView {
    /// `off`, `repair-only`, `idle`, `waiting`, `paused`, `repairing`, `balancing` or `blocked`.
    state: String,
    reason: Option<String>,
    moves_in_progress: i32,
    moves_queued: i32,
    cordoned_brokers: Vec<i32>,
    /// The internal topics with fewer replicas than the brokers ask for.
    #[serde(skip)]
    pub(super) topics_to_grow: Vec<protocol::TopicName>,
    /// The brokers with a log directory that the controller has marked as slow.
    #[serde(skip)]
    pub(super) slow_brokers: Vec<protocol::BrokerId>,
}

impl BalancerView {
    /// `None` if the cluster has no balancer, or the controller does not respond within `limit`.
    pub(super) async fn fetch(cluster: &Cluster, limit: Duration) -> Option<Self> {
        let described = timeout(limit, describe_balancer(cluster)).await.ok()?.ok()??;
        let cordoned = described.brokers.iter().filter(|broker| broker.is_cordoned);
        let slow = described.brokers.iter().filter(|broker| broker.is_slow);
        Some(Self {
            slow_brokers: slow.map(|broker| broker.broker_id).collect(),
            cordoned_brokers: cordoned.map(|broker| broker.broker_id.0).collect(),
            topics_to_grow: described.topics_to_grow.into_iter().map(|it| it.topic).collect(),
            state: described.state,
            reason: Some(described.reason).filter(|reason| !reason.is_empty()),
            moves_in_progress: described.moves_in_progress,
            moves_queued: described.moves_queued,
        })
    }

    /// Nothing for a balancer that is off or has nothing to repair, in a cluster without cordoned brokers.
    pub(super) fn lines(&self) -> String {
        let mut text = String::new();
        if !matches!(self.state.as_str(), "off" | "repair-only") {
            let mut line = format!("balancer: {}", self.state);
            line.extend(self.reason.iter().map(|reason| format!(": {reason}")));
            if let left @ 1.. = self.moves_in_progress.saturating_add(self.moves_queued) {
                line.push_str(&format!(
                    " ({} left)",
                    counted(left.unsigned_abs() as usize, "move")
                ));
            }
            text.push_str(&format!("{}\n", printable(&line)));
        }
        if !self.cordoned_brokers.is_empty() {
            text.push_str(&format!("cordoned brokers: {}\n", ids_cell(&self.cordoned_brokers)));
        }
        text
    }
}
