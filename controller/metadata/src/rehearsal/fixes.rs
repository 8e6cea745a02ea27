//! The steps that let a cluster survive a loss.
//!
//! A partition's new replicas are chosen so that it also survives the loss of any one node or zone,
//! where the brokers allow that. The choice then rarely depends on the loss, so the fixes of
//! different losses agree with each other.

use std::collections::{BTreeMap, BTreeSet};

use protocol::BrokerId;

use super::{
    FindingKind, Fix, Inputs, Prediction, QuorumOutcome, Row, Service, Space, findings,
    loss::{Loss, zones},
    named,
};
use crate::Partition;

/// The limit on the partitions of one command, which keeps it within one request and one argument.
const PARTITIONS_PER_COMMAND_MAX: usize = 1000;

/// A change that some partitions need.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remedy<'a> {
    FinishReassignments,
    CatchUp(Vec<BrokerId>),
    Reassign { topic: &'a str, replicas: Vec<BrokerId> },
    LowerMinIsr { topic: &'a str },
    AddBrokers,
}

/// The partitions that need one remedy.
#[derive(Default)]
struct Need {
    partitions: Vec<i32>,
    findings: BTreeSet<FindingKind>,
    /// The smallest ISR that the loss leaves.
    isr_left: Option<usize>,
}

/// An active broker.
#[derive(Clone, Copy)]
struct Candidate {
    id: BrokerId,
    /// The lowest id in its zone. Without a rack, or with only one in the cluster, its own id.
    zone: BrokerId,
    is_cordoned: bool,
}

/// How the choice of new replicas treats the brokers that the loss takes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lost {
    LikeOthers,
    LastInZone,
    Last,
}

pub(super) struct Planner<'a> {
    inputs: &'a Inputs,
    candidates: Vec<Candidate>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(inputs: &'a Inputs) -> Self {
        let image = &inputs.image;
        let has_zones = zones(inputs).len() > 1;
        let mut first_in_zone = BTreeMap::new();
        let mut candidates = Vec::new();

        for broker in image.brokers().iter().filter(|broker| broker.is_active()) {
            let zone = match broker.rack.as_deref().filter(|_| has_zones) {
                Some(rack) => *first_in_zone.entry(rack).or_insert(broker.id),
                None => broker.id,
            };
            candidates.push(Candidate {
                id: broker.id,
                zone,
                is_cordoned: image.is_cordoned(broker.id),
            });
        }
        Self { inputs, candidates }
    }

    pub(super) fn fixes(
        &self,
        loss: &Loss,
        quorum: &QuorumOutcome,
        predicted: &[(&Row<'_>, Prediction)],
        space: Option<&Space>,
    ) -> Vec<Fix> {
        let mut needs: BTreeMap<Remedy<'_>, Need> = BTreeMap::new();
        let mut caused_by_quorum = BTreeSet::from([FindingKind::Quorum]);

        for (row, prediction) in predicted.iter().filter(|(_, prediction)| prediction.is_problem())
        {
            let kinds = findings::kinds(row, prediction);
            let Some(remedy) = self.remedy(loss, row) else {
                caused_by_quorum.extend(kinds);
                continue;
            };

            let need = needs.entry(remedy).or_default();
            let left = count_left(loss, row.partition, &row.partition.isr);
            need.partitions.push(row.index.0);
            need.findings.extend(kinds);
            need.isr_left = Some(need.isr_left.map_or(left, |least| least.min(left)));
        }

        let mut fixes = Vec::new();
        if !quorum.survives {
            for (advice, command) in self.quorum_steps(loss) {
                let findings = caused_by_quorum.iter().copied().collect();
                fixes.push(Fix { findings, advice, command });
            }
        }
        for (remedy, need) in &needs {
            for (advice, command) in steps(remedy, need) {
                let findings = need.findings.iter().copied().collect();
                fixes.push(Fix { findings, advice, command });
            }
        }
        if space.is_some_and(Space::is_short) {
            let advice = "add disks or brokers, or lower the retention of large topics".to_owned();
            fixes.push(Fix { findings: vec![FindingKind::Space], advice, command: None });
        }
        fixes
    }

    /// The smallest change of the voters that keeps a majority.
    fn quorum_steps(&self, loss: &Loss) -> Vec<(String, Option<String>)> {
        let inputs = self.inputs;
        let is_spared = |id: &BrokerId| !loss.nodes.contains(id);

        let all_running = inputs.voters.keys().map(|id| (*id, true));
        if QuorumOutcome::of(all_running, &loss.nodes).survives {
            let mut down: Vec<BrokerId> = inputs.voters.keys().copied().filter(is_spared).collect();
            down.retain(|id| !inputs.is_live(*id));
            return vec![(
                format!("start {}, or wait until caught up", named("voter", &down)),
                None,
            )];
        }

        let mut added = Vec::new();
        for &id in inputs.observers.iter().filter(|id| is_spared(id) && inputs.is_live(**id)) {
            added.push(id);
            let voters = inputs.available_voters().chain(added.iter().map(|id| (*id, true)));
            if QuorumOutcome::of(voters, &loss.nodes).survives {
                let step = |id: &BrokerId| {
                    let command = format!("ottla cluster quorum add {id}");
                    (format!("make controller {id} a voter"), Some(command))
                };
                return added.iter().map(step).collect();
            }
        }

        let advice = "start more controllers elsewhere, so that most voters are outside this loss; \
                      the next rehearsal then has the commands that add them";
        vec![(advice.to_owned(), None)]
    }

    /// `None` if the partition needs only the quorum.
    fn remedy<'r>(&self, loss: &Loss, row: &Row<'r>) -> Option<Remedy<'r>> {
        let partition = row.partition;
        let topic = row.topic.name.as_str();
        let assigned: Vec<BrokerId> = partition.target_replicas().collect();

        if works_with(row, count_left(loss, partition, &assigned), assigned.len()) {
            let is_behind =
                |id: &BrokerId| !partition.isr.contains(id) || partition.is_damaged(*id);
            let mut behind: Vec<BrokerId> = assigned.into_iter().filter(is_behind).collect();
            let can_move = behind.iter().all(|id| self.inputs.image.may_lead(partition, *id));
            if partition.is_reassigning() && can_move {
                return Some(Remedy::FinishReassignments);
            }

            // A stalled reassignment needs all its replicas, also those that the loss takes.
            behind.retain(|id| partition.is_reassigning() || !loss.takes(partition, *id));
            return (!behind.is_empty()).then_some(Remedy::CatchUp(behind));
        }

        if let Some(replicas) = self.new_replicas(loss, row, &assigned) {
            return Some(Remedy::Reassign { topic, replicas });
        }
        if count_left(loss, partition, &partition.isr) > 0 {
            return Some(Remedy::LowerMinIsr { topic });
        }

        // The brokers are too few for the minimum ISR, but one replica outside the loss saves the records.
        let mut spared = assigned.clone();
        spared.retain(|id| !loss.takes(partition, *id));
        if !spared.is_empty() {
            return Some(Remedy::CatchUp(spared));
        }
        let relaxed = Row { min_insync_replicas: Some(1), ..*row };
        let replicas = self.new_replicas(loss, &relaxed, &assigned);
        Some(replicas.map_or(Remedy::AddBrokers, |replicas| Remedy::Reassign { topic, replicas }))
    }

    /// The fewest replicas, but no fewer than now, with which the partition survives the loss, and
    /// that of any one node. Replicas that merely avoid the lost nodes would move the finding to others.
    fn new_replicas(
        &self,
        loss: &Loss,
        row: &Row<'_>,
        assigned: &[BrokerId],
    ) -> Option<Vec<BrokerId>> {
        let partition = row.partition;
        let mut usable = self.candidates.clone();
        usable.retain(|broker| match partition.replicas.contains(&broker.id) {
            true => self.inputs.image.may_lead(partition, broker.id),
            false => !broker.is_cordoned,
        });

        // The start varies between partitions, which spreads the new replicas over the brokers.
        let start = usize::from(row.topic.id.0[0]) + usize::try_from(row.index.0).unwrap_or(0);
        let start = start.checked_rem(usable.len())?;
        usable.rotate_left(start);

        let choose = |factor: usize, lost: Lost| {
            let (mut chosen, mut rest): (Vec<Candidate>, _) = (Vec::new(), usable.clone());
            while chosen.len() < factor {
                let rank = |position: &usize| {
                    let broker = rest[*position];
                    let is_lost = lost != Lost::LikeOthers && loss.takes(partition, broker.id);
                    let place = assigned.iter().position(|id| *id == broker.id);
                    let in_zone = count_in_zone(&chosen, broker.zone);
                    (is_lost && lost == Lost::Last, in_zone, is_lost, place.unwrap_or(usize::MAX))
                };
                let best = (0..rest.len()).min_by_key(rank)?;
                chosen.push(rest.remove(best));
            }
            Some(chosen)
        };
        let survives_loss = |chosen: &[Candidate]| {
            let left = chosen.iter().filter(|broker| !loss.takes(partition, broker.id)).count();
            works_with(row, left, chosen.len())
        };
        let survives_any_node =
            |chosen: &[Candidate]| works_with(row, chosen.len().saturating_sub(1), chosen.len());
        let survives_any_zone = |chosen: &[Candidate]| {
            let largest = chosen.iter().map(|broker| count_in_zone(chosen, broker.zone)).max();
            works_with(row, chosen.len() - largest.unwrap_or(0), chosen.len())
        };

        // Twice the minimum ISR survives the loss of either of two zones, so more never helps.
        let factor_max = row.min_isr(usable.len()).saturating_mul(2).max(assigned.len());
        let factors = assigned.len()..=factor_max.min(usable.len());
        let spread = factors
            .clone()
            .flat_map(|factor| [(factor, Lost::LikeOthers), (factor, Lost::LastInZone)]);
        let outside_loss = factors.map(|factor| (factor, Lost::Last));

        let mut choices = spread.clone().filter_map(|(factor, lost)| choose(factor, lost));
        let best = choices.find(|chosen| survives_loss(chosen) && survives_any_zone(chosen));
        let chosen = best.or_else(|| {
            spread
                .chain(outside_loss)
                .filter_map(|(factor, lost)| choose(factor, lost))
                .find(|chosen| survives_loss(chosen) && survives_any_node(chosen))
        })?;
        Some(chosen.iter().map(|broker| broker.id).collect())
    }
}

fn count_in_zone(brokers: &[Candidate], zone: BrokerId) -> usize {
    brokers.iter().filter(|broker| broker.zone == zone).count()
}

/// The number of these replicas that the loss spares.
fn count_left(loss: &Loss, partition: &Partition, replicas: &[BrokerId]) -> usize {
    replicas.iter().filter(|id| !loss.takes(partition, **id)).count()
}

/// Whether the partition works with `left` of `factor` replicas in its ISR.
fn works_with(row: &Row<'_>, left: usize, factor: usize) -> bool {
    Service::of(left > 0, left, factor, row.min_isr(factor)) == Service::Works
}

/// The advice and the command of each step of a remedy.
fn steps(remedy: &Remedy<'_>, need: &Need) -> Vec<(String, Option<String>)> {
    let step = match remedy {
        Remedy::FinishReassignments => (
            "wait for the reassignments in progress".to_owned(),
            Some("ottla cluster reassignments --wait".to_owned()),
        ),
        Remedy::CatchUp(brokers) => {
            let brokers = named("broker", brokers);
            (format!("bring {brokers} back in sync; `ottla cluster status` shows the cause"), None)
        }
        Remedy::Reassign { topic, replicas } => {
            let step = |partitions: &[i32]| {
                let (name, partitions, list) = (argument(topic), join(partitions), join(replicas));
                let command = format!(
                    "ottla topic reassign {name} --partition {partitions} --replicas {list} --wait"
                );
                (
                    format!("put partitions of {topic} on {}", named("broker", replicas)),
                    Some(command),
                )
            };
            return need.partitions.chunks(PARTITIONS_PER_COMMAND_MAX).map(step).collect();
        }
        Remedy::LowerMinIsr { topic } => {
            let (name, left) = (argument(topic), need.isr_left.unwrap_or(1));
            (
                format!(
                    "add brokers, or accept fewer copies of the acknowledged records of {topic}"
                ),
                Some(format!("ottla topic alter {name} --config min.insync.replicas={left}")),
            )
        }
        Remedy::AddBrokers => ("start more brokers outside this loss".to_owned(), None),
    };
    vec![step]
}

/// A valid topic name needs no quotes, but one that starts with a dash would be read as a flag.
fn argument(topic: &str) -> String {
    if topic.starts_with('-') { format!("--topic={topic}") } else { topic.to_owned() }
}

fn join(items: &[impl ToString]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
