//! Cycles of dependencies between committed transactions, one for each strongly connected
//! component. Kafka allows those with a write-write edge, since it does not isolate writes.

use super::{Workload, Workloads};
use crate::facts::Facts;
use crate::op::Op;
use crate::report::{AnomalyKind, Findings, Shown};
use crate::transactions::graph::{Dependency, Edge, Graph};

/// The number of edges that a description names.
const EDGES_SHOWN_MAX: usize = 8;

pub(super) fn check(facts: &Facts<'_>, workloads: &Workloads, findings: &mut Findings<'_>) {
    // A cycle enters and leaves a transaction by different micro-operations, and leaves by a send.
    let is_node = |op: &&Op| {
        workloads.of_op(op) == Some(Workload::Transactions)
            && op.action.mops().len() > 1
            && op.sends().next().is_some()
            && facts.must_have_committed(op)
    };
    let nodes: Vec<_> = facts.history().outcomes().filter(is_node).collect();
    if nodes.is_empty() {
        return;
    }
    let (reads, writes) = (write_read(facts, &nodes), write_write(facts, &nodes));
    let mut add = |kind, cycles: Vec<Vec<&Edge>>| {
        for cycle in cycles {
            let ops: Vec<_> = cycle.iter().map(|edge| nodes[edge.from]).collect();
            findings.add(kind, Shown::ops(&ops), || describe(&cycle));
        }
    };
    add(AnomalyKind::WriteCycle, Graph::new(nodes.len(), &writes).cycles(|_| true));
    let read_graph = Graph::new(nodes.len(), &reads);
    add(AnomalyKind::CircularRead, read_graph.cycles(|_| true));
    let needs_writes =
        |edge: &Edge| edge.dependency == Dependency::WriteRead && !read_graph.on_cycle(edge);
    let graph = Graph::new(nodes.len(), reads.iter().chain(&writes));
    add(AnomalyKind::MixedCycle, graph.cycles(needs_writes));
}

fn node_of(nodes: &[&Op], op: &Op) -> Option<usize> {
    nodes.binary_search_by_key(&op.index, |node| node.index).ok()
}

fn write_read(facts: &Facts<'_>, nodes: &[&Op]) -> Vec<Edge> {
    let mut edges = Vec::new();
    for (to, reader) in nodes.iter().enumerate() {
        for (key, record) in reader.reads() {
            let writer = facts.partition(key).and_then(|keyed| keyed.writer_of(record.value));
            if let Some(from) = writer.and_then(|writer| node_of(nodes, writer))
                && from != to
            {
                let events = [nodes[from].index, reader.index];
                edges.push(Edge { from, to, dependency: Dependency::WriteRead, key, events });
            }
        }
    }
    edges
}

fn write_write(facts: &Facts<'_>, nodes: &[&Op]) -> Vec<Edge> {
    let mut edges = Vec::new();
    for (key, partition) in facts.partitions() {
        let writers = partition.order().by_index().iter();
        let writers = writers.filter_map(|value| node_of(nodes, partition.writer_of(*value)?));
        let mut previous = None;
        for to in writers {
            if let Some(from) = previous.replace(to).filter(|from| *from != to) {
                let events = [nodes[from].index, nodes[to].index];
                edges.push(Edge { from, to, dependency: Dependency::WriteWrite, key, events });
            }
        }
    }
    edges
}

/// Names the transactions by the indexes of their outcomes.
fn describe(cycle: &[&Edge]) -> String {
    let step = |edge: &&Edge| {
        let ([from, to], key) = (edge.events, edge.key);
        match edge.dependency {
            Dependency::WriteWrite => format!("#{from} wrote to key {key} before #{to}"),
            Dependency::WriteRead => format!("#{to} polled a value of #{from} from key {key}"),
        }
    };
    let mut steps: Vec<_> = cycle.iter().take(EDGES_SHOWN_MAX).map(step).collect();
    if cycle.len() > EDGES_SHOWN_MAX {
        steps.push(format!("and {} more", cycle.len() - EDGES_SHOWN_MAX));
    }
    steps.join("; ")
}
