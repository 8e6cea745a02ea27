//! Finds Adya's G0 and G1c cycles, one for each strongly connected component.
//!
//! Kafka appends the records of concurrent transactions as they arrive, so write-write edges may
//! point either way. Two kinds of cycle remain impossible. A write-read edge leads from a commit to
//! a later one. And the transactions of one transactional id run one after the other.

use std::collections::BTreeMap;

use super::facts::{Facts, Write};
use super::graph::{Dependency, Edge, Graph};
use super::history::EventIndex;
use super::transaction::Transaction;
use super::verdict::{Anomaly, Report};

pub(super) fn check(facts: &Facts<'_>, report: &mut Report<'_>) {
    let nodes = facts.transactions.len();
    let mut add = |anomaly, cycle: &[&Edge], excuse: Option<EventIndex>| {
        let events = cycle.iter().flat_map(|edge| edge.events);
        report.add_excusable(anomaly, describe(facts, cycle), events, excuse);
    };

    let same_id = write_write(facts, |transaction| transaction.transactional_id);
    for cycle in Graph::new(nodes, &same_id).cycles(|_| true) {
        add(Anomaly::UnfencedWrite, &cycle, None);
    }

    // A late commit makes values visible while their transaction still reads. It explains only the
    // cycles that pass through that transaction.
    let reads = write_read(facts);
    let late_commit = |edge: &Edge| facts.transactions[edge.from].late_commit;
    let unexcused = reads.iter().filter(|edge| late_commit(edge).is_none());
    for cycle in Graph::new(nodes, unexcused).cycles(|_| true) {
        add(Anomaly::CircularRead, &cycle, None);
    }
    let read_graph = Graph::new(nodes, &reads);
    for cycle in read_graph.cycles(|edge| late_commit(edge).is_some()) {
        add(Anomaly::CircularRead, &cycle, cycle.iter().find_map(|edge| late_commit(edge)));
    }

    let writes = write_write(facts, |_| ());
    for cycle in Graph::new(nodes, &writes).cycles(|_| true) {
        add(Anomaly::WriteCycle, &cycle, None);
    }
    let needs_writes =
        |edge: &Edge| edge.dependency == Dependency::WriteRead && !read_graph.on_cycle(edge);
    for cycle in Graph::new(nodes, reads.iter().chain(&writes)).cycles(needs_writes) {
        add(Anomaly::MixedCycle, &cycle, None);
    }
}

/// The edges between consecutive writers of each key, among the transactions of the same `class`.
fn write_write<'h, C: Ord>(facts: &Facts<'h>, class: impl Fn(&Transaction<'h>) -> C) -> Vec<Edge> {
    let mut edges = Vec::new();
    for (&key, log) in &facts.final_reads {
        let mut latest = BTreeMap::<C, (usize, EventIndex)>::new();
        for record in &log.records {
            // A duplicate counts at its first offset only.
            if let Some(&Write { transaction: Some(to), event, final_offset, .. }) =
                facts.write_of(key, record.value)
                && final_offset == Some(record.offset)
                && let Some((from, earlier)) =
                    latest.insert(class(&facts.transactions[to]), (to, event))
                && from != to
            {
                let dependency = Dependency::WriteWrite;
                edges.push(Edge { from, to, dependency, key, events: [earlier, event] });
            }
        }
    }
    edges
}

/// A transaction that reads its own value has no edge: that is an uncommitted read.
fn write_read(facts: &Facts<'_>) -> Vec<Edge> {
    let edges = facts.reads.iter().filter_map(|read| {
        let write = &facts.writes[read.write?];
        let (from, to) = (write.transaction?, read.transaction?);
        let (dependency, events) = (Dependency::WriteRead, [write.event, read.event]);
        (from != to).then_some(Edge { from, to, dependency, key: read.key, events })
    });
    edges.collect()
}

/// For example `T1 -ww(key 3)-> T2 -wr(key 4)-> T1`.
fn describe(facts: &Facts<'_>, cycle: &[&Edge]) -> String {
    let number = |node: usize| facts.transactions[node].number;
    let steps = cycle.iter().map(|edge| {
        let dependency = match edge.dependency {
            Dependency::WriteWrite => "ww",
            Dependency::WriteRead => "wr",
        };
        format!(" -{dependency}(key {})-> {}", edge.key, number(edge.to))
    });
    cycle.first().map(|edge| number(edge.from).to_string()).into_iter().chain(steps).collect()
}
