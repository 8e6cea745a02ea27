//! Predicts the effect of losing nodes, disks or zones, and of a rolling restart.
//!
//! The controller's own decisions are applied to a copy of the image, so a prediction follows every
//! change of the election rules. `controller::rehearsal::gather` reads the [`Inputs`] from a cluster.
//!
//! A copy shares all partitions that a loss leaves alone. Each loss costs one decision for each node
//! or disk, in at most 24 orders, so the time grows with the number of replicas.

mod decisions;
mod findings;
mod fixes;
mod inputs;
mod loss;
mod prediction;
mod report;
mod space;

use std::{cmp::Reverse, collections::BTreeMap};

use protocol::{BrokerId, PartitionIndex, bug};

use self::{fixes::Planner, loss::Loss};
pub use self::{
    inputs::{InputError, Inputs},
    loss::{Plan, Target, UnknownTarget},
    report::{
        Disk, Finding, FindingKind, Fix, Node, Outcome, PartitionState, Prediction, QuorumOutcome,
        RecordLoss, Report, Service, Space,
    },
};
use crate::{Partition, Topic, election::TopicConfigs};

/// Rehearses each loss of a plan. This computes for seconds on a large cluster, so an async caller
/// runs it on the blocking pool.
///
/// # Errors
/// If the plan names a node, zone or disk that the cluster does not have.
pub fn rehearse(inputs: &Inputs, plan: &Plan) -> Result<Report, UnknownTarget> {
    let losses = plan.losses(inputs)?;
    let rehearsal = Rehearsal::new(inputs);

    let lists_all_changes = matches!(plan, Plan::Lose(_));
    let mut outcomes: Vec<Outcome> =
        losses.iter().map(|loss| rehearsal.outcome(loss, lists_all_changes)).collect();
    if *plan == Plan::Each {
        outcomes.sort_by_cached_key(|outcome| Reverse(findings::severity(&outcome.findings)));
    }

    let current = rehearsal.rows.iter().map(|row| (row, row.service(row.partition)));
    let degraded = findings::of_stopped(current.filter(|(_, service)| *service != Service::Works));
    Ok(Report {
        metadata_index: inputs.index,
        survives: degraded.is_empty() && outcomes.iter().all(|outcome| outcome.findings.is_empty()),
        nodes: inputs.nodes(),
        degraded,
        losses: outcomes,
        assumptions: assumptions(inputs, plan, &losses),
    })
}

/// A partition before the loss, with the settings that its elections use.
struct Row<'a> {
    topic: &'a Topic,
    index: PartitionIndex,
    partition: &'a Partition,
    /// The topic's value; `None` if it is unset.
    min_insync_replicas: Option<usize>,
    allows_unclean_election: bool,
}

impl Row<'_> {
    /// The minimum ISR that the partition has with this replication factor.
    fn min_isr(&self, factor: usize) -> usize {
        crate::replication::min_insync_replicas(self.min_insync_replicas, factor)
    }

    /// The requests that the partition serves in the given state.
    fn service(&self, state: &Partition) -> Service {
        let (has_leader, factor) = (state.leader.is_some(), state.replication_factor());
        let min_isr = if bug!(RehearsalIgnoresMinIsr) { 1 } else { self.min_isr(factor) };
        Service::of(has_leader, state.isr.len(), factor, min_isr)
    }
}

/// The state that all losses of a plan share.
struct Rehearsal<'a> {
    inputs: &'a Inputs,
    /// All partitions, by topic name and index.
    rows: Vec<Row<'a>>,
    /// The positions in `rows` of each broker's replicas.
    positions: BTreeMap<BrokerId, Vec<usize>>,
    /// The bytes that reassignments in progress still copy to each broker.
    incoming_bytes: BTreeMap<BrokerId, u64>,
    planner: Planner<'a>,
}

impl<'a> Rehearsal<'a> {
    fn new(inputs: &'a Inputs) -> Self {
        let mut configs = TopicConfigs::new(&inputs.image, &inputs.settings);
        let mut rows = Vec::new();
        let mut positions: BTreeMap<BrokerId, Vec<usize>> = BTreeMap::new();

        for topic in inputs.image.topics().iter() {
            let config = configs.of(topic);
            for (index, partition) in topic.partitions() {
                for id in &partition.replicas {
                    positions.entry(*id).or_default().push(rows.len());
                }
                rows.push(Row {
                    topic,
                    index,
                    partition,
                    min_insync_replicas: config.min_insync_replicas,
                    allows_unclean_election: config.unclean_leader_election_enable,
                });
            }
        }

        let incoming_bytes = inputs.image.incoming_bytes(&inputs.usage);
        Self { inputs, rows, positions, incoming_bytes, planner: Planner::new(inputs) }
    }

    /// The partitions that lose a replica.
    fn touched_by(&self, loss: &Loss) -> Vec<&Row<'a>> {
        let brokers = loss.nodes.iter().chain(loss.disks.iter().map(|(broker, _)| broker));
        let mut positions: Vec<usize> =
            brokers.filter_map(|id| self.positions.get(id)).flatten().copied().collect();
        positions.sort_unstable();
        positions.dedup();

        let mut rows: Vec<&Row<'a>> = positions.into_iter().map(|at| &self.rows[at]).collect();
        rows.retain(|row| loss.touches(row.partition));
        rows
    }

    /// The partitions that lose no replica but stop with the quorum, because their leader's electable
    /// followers are down already.
    fn cut_off_by(&self, loss: &Loss) -> Vec<&Row<'a>> {
        let is_cut_off = |row: &&Row<'a>| {
            row.partition.leader.is_some()
                && !loss.touches(row.partition)
                && prediction::is_cut_off(self.inputs, loss, row.partition)
        };
        self.rows.iter().filter(is_cut_off).collect()
    }

    fn outcome(&self, loss: &Loss, lists_all_changes: bool) -> Outcome {
        let inputs = self.inputs;
        let quorum = QuorumOutcome::of(inputs.available_voters(), &loss.nodes);
        let touched = self.touched_by(loss);

        let mut predicted: Vec<(&Row<'_>, Prediction)> = touched
            .iter()
            .map(|&row| (row, prediction::without_quorum(inputs, loss, row)))
            .collect();

        // A controlled shutdown is decided before its node leaves the quorum.
        if quorum.survives || loss.is_restart {
            for (number, order) in decisions::orders(loss, &touched).iter().enumerate() {
                let image = decisions::image_after(inputs, order, &touched);
                for (row, prediction) in &mut predicted {
                    prediction::add_order(prediction, row, &image, number == 0);
                }
            }
        }
        if !quorum.survives {
            for row in self.cut_off_by(loss) {
                predicted.push((row, prediction::without_quorum(inputs, loss, row)));
            }
        }
        predicted.retain(|(_, prediction)| lists_all_changes || prediction.is_problem());

        let space =
            (!loss.is_restart).then(|| space::check(inputs, loss, &touched, &self.incoming_bytes));
        let findings = findings::of_loss(&quorum, &predicted, space.as_ref());
        let fixes = self.planner.fixes(loss, &quorum, &predicted, space.as_ref());
        Outcome {
            loss: loss.name.clone(),
            nodes: numbers(&loss.nodes),
            quorum,
            findings,
            fixes,
            space,
            partitions: predicted.into_iter().map(|(_, prediction)| prediction).collect(),
        }
    }
}

/// The conditions under which the predictions hold.
fn assumptions(inputs: &Inputs, plan: &Plan, losses: &[Loss]) -> Vec<String> {
    let mut assumptions = vec![
        "nothing else fails, and the ISRs are as they are now".to_owned(),
        "the other nodes carry the load; the time of the failover is not predicted".to_owned(),
        "all controllers have the release and the topic defaults of the active one".to_owned(),
    ];

    if *plan == Plan::Roll {
        assumptions.push("each node is back in all its ISRs before the next one stops".to_owned());
        return assumptions;
    }
    assumptions.push("each log directory has a volume of its own".to_owned());

    let loses_disk =
        |id: BrokerId| losses.iter().flat_map(|loss| &loss.disks).any(|(broker, _)| *broker == id);
    let mut unlocated: Vec<BrokerId> = inputs.voters.keys().copied().collect();
    unlocated.retain(|id| loses_disk(*id) && inputs.store_disk(*id).is_none());
    if !unlocated.is_empty() {
        assumptions.push(format!(
            "a lost disk does not also hold the store of {}, whose disk is unknown; for such a \
             disk, rehearse the node",
            named("voter", &unlocated)
        ));
    }

    // Only brokers register a rack.
    let is_unnamed = |id: i32| !losses.iter().any(|loss| loss.is_zone && loss.has_node(id));
    let nodes = inputs.nodes();
    let zoneless = nodes.iter().filter(|node| node.zone.is_none() && is_unnamed(node.id));
    let zoneless: Vec<i32> = zoneless.map(|node| node.id).collect();
    if losses.iter().any(|loss| loss.is_zone) && !zoneless.is_empty() {
        assumptions.push(format!(
            "a lost zone does not contain {}, whose zone is unknown; `--lose zone=NAME,ID` adds a node",
            named("node", &zoneless)
        ));
    }

    let silent = numbers(&inputs.brokers_without_log_dirs());
    if !silent.is_empty() {
        let silent = named("broker", &silent);
        assumptions.push(format!("the space suffices: that of {silent} is unknown"));
    }
    assumptions
}

fn numbers(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}

/// `broker 2`, or `brokers 2, 3`.
pub(crate) fn named(noun: &str, ids: &[impl ToString]) -> String {
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    format!("{noun}{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}

#[cfg(test)]
mod tests;
