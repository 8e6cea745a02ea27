//! The status of the nodes, and the rules that turn it into the overview's list of problems.

use serde::Serialize;

use super::{listing::Long, replication::PartitionCounts};

#[derive(Debug, Serialize)]
pub(super) struct NodeStatus {
    pub(super) id: i32,
    /// `None` if the node is unreachable, or too old to report it.
    pub(super) version: Option<String>,
    pub(super) commit: Option<String>,
    pub(super) broker: Option<BrokerStatus>,
    pub(super) voter: Option<VoterStatus>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct BrokerStatus {
    pub(super) address: Option<String>,
    pub(super) rack: Option<String>,
    pub(super) state: State,
    pub(super) reason: Option<String>,
    pub(super) leaders: usize,
    pub(super) replicas: usize,
    pub(super) log_dirs: Vec<LogDir>,
    /// Each is worded to follow "Broker N".
    #[serde(skip)]
    pub(super) tiering_problems: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct VoterStatus {
    pub(super) address: String,
    pub(super) state: State,
    pub(super) reason: Option<String>,
    pub(super) is_leader: bool,
    pub(super) log_end: Option<Long>,
    pub(super) lag: Option<Long>,
    /// The time since the leader's last contact with this voter.
    pub(super) silent_ms: Option<i64>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct LogDir {
    pub(super) path: String,
    pub(super) is_failed: bool,
    pub(super) is_full: bool,
    pub(super) total_bytes: Option<u64>,
    pub(super) free_bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum State {
    #[default]
    Up,
    Starting,
    Stopping,
    Fenced,
    Unreachable,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Problem {
    /// Whether clients are failing, rather than the cluster tolerating fewer faults.
    is_critical: bool,
    text: String,
}

impl Problem {
    pub(super) fn warning(text: String) -> Self {
        Self { is_critical: false, text }
    }
}

/// The cluster's problems, critical ones first.
pub(super) fn find(
    nodes: &[NodeStatus],
    has_active_controller: bool,
    partitions: &PartitionCounts,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut add = |is_critical: bool, text: String| problems.push(Problem { is_critical, text });
    if !has_active_controller {
        let effect = "leaders cannot change, and the metadata shown here may be stale. Start a \
                      majority of the controllers, or run `ottla recover` if it is lost for good";
        add(true, format!("No active controller is reachable: {effect}"));
    }
    if !nodes.iter().any(|node| node.broker.is_some()) {
        add(true, "No broker is registered".to_owned());
    }
    for (count, is_critical, state) in [
        (partitions.offline, true, "offline"),
        (partitions.under_min_isr, true, "under min ISR: writes with acks=all fail"),
        (partitions.unreadable, true, "partly unreadable: no replica has a copy of some records"),
        (partitions.under_replicated, false, "under-replicated"),
        (partitions.damaged, false, "under repair: a replica is damaged"),
    ] {
        match count {
            0 => {}
            1 => add(is_critical, format!("1 partition is {state}")),
            _ => add(is_critical, format!("{count} partitions are {state}")),
        }
    }
    let because = |reason: &Option<String>| {
        reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default()
    };
    for NodeStatus { id, broker, voter, .. } in nodes {
        if let Some(broker) = broker {
            let reason = because(&broker.reason);
            match broker.state {
                State::Up => {}
                State::Starting => add(false, format!("Broker {id} is starting")),
                State::Stopping => add(false, format!("Broker {id} is in controlled shutdown")),
                State::Fenced => add(false, format!("Broker {id} is fenced{reason}")),
                State::Unreachable => {
                    add(broker.leaders > 0, format!("Broker {id} is unreachable{reason}"));
                }
            }
            for dir in broker.log_dirs.iter().filter(|dir| dir.is_failed || dir.is_full) {
                let state = if dir.is_failed { "failed" } else { "full" };
                add(false, format!("Broker {id} has a {state} log directory: {}", dir.path));
            }
            for problem in &broker.tiering_problems {
                add(false, format!("Broker {id} {problem}"));
            }
        }
        if let Some(voter) = voter.as_ref().filter(|voter| voter.state != State::Up) {
            add(false, format!("Controller {id} is unreachable{}", because(&voter.reason)));
        }
    }
    problems.sort_by_key(|problem| !problem.is_critical);
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(state: State, leaders: usize) -> NodeStatus {
        let broker = Some(BrokerStatus { state, leaders, ..BrokerStatus::default() });
        NodeStatus { id: 1, version: None, commit: None, broker, voter: None }
    }

    fn severities(
        nodes: &[NodeStatus],
        has_controller: bool,
        counts: PartitionCounts,
    ) -> Vec<bool> {
        find(nodes, has_controller, &counts).iter().map(|problem| problem.is_critical).collect()
    }

    #[test]
    fn cluster_needs_a_controller_and_a_broker() {
        let none = PartitionCounts::default();
        assert!(severities(&[node(State::Up, 3)], true, none).is_empty());
        assert_eq!(severities(&[node(State::Up, 3)], false, none), [true]);
        assert_eq!(severities(&[], true, none), [true]);
    }

    #[test]
    fn damage_is_critical_only_without_a_copy() {
        let counts = PartitionCounts { unreadable: 1, damaged: 2, ..PartitionCounts::default() };
        assert_eq!(severities(&[node(State::Up, 3)], true, counts), [true, false]);
    }

    #[test]
    fn lost_broker_is_critical_only_while_it_leads() {
        let counts = PartitionCounts { under_replicated: 2, ..PartitionCounts::default() };
        assert_eq!(severities(&[node(State::Fenced, 0)], true, counts), [false, false]);
        assert_eq!(severities(&[node(State::Unreachable, 1)], true, counts), [true, false]);
    }
}
