//! A dependency graph of transactions: its strongly connected components, and a short cycle in each.
//! Nothing here recurses, so a long chain of dependencies cannot overflow the stack.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use super::history::EventIndex;
use crate::op::Key;

/// The number of edges per component through which a shortest cycle is sought. Each search is
/// linear in the component, so trying every edge would be quadratic.
const SEARCHES_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dependency {
    /// A value of the second transaction follows one of the first in a key.
    WriteWrite,
    /// The second transaction read a value of the first.
    WriteRead,
}

/// A dependency between two different transactions.
#[derive(Clone, Copy)]
pub(super) struct Edge {
    pub from: usize,
    pub to: usize,
    pub dependency: Dependency,
    pub key: Key,
    /// The send of `from`, and the send or read of `to`.
    pub events: [EventIndex; 2],
}

pub(super) struct Graph<'e> {
    outgoing: Vec<Vec<&'e Edge>>,
    /// For each node, a node that stands for its strongly connected component.
    component: Vec<usize>,
}

impl<'e> Graph<'e> {
    pub(super) fn new(nodes: usize, edges: impl IntoIterator<Item = &'e Edge>) -> Self {
        let mut outgoing = vec![Vec::new(); nodes];
        for edge in edges {
            outgoing[edge.from].push(edge);
        }
        let component = components(&outgoing);
        Self { outgoing, component }
    }

    /// Whether an edge of this graph is on a cycle.
    pub(super) fn on_cycle(&self, edge: &Edge) -> bool {
        self.component[edge.from] == self.component[edge.to]
    }

    /// One short cycle for each component that has an edge that is `wanted`, starting with such an
    /// edge.
    pub(super) fn cycles(&self, wanted: impl Fn(&Edge) -> bool) -> Vec<Vec<&'e Edge>> {
        let mut starts = BTreeMap::<usize, Vec<&Edge>>::new();
        for &edge in self.outgoing.iter().flatten() {
            if self.on_cycle(edge) && wanted(edge) {
                let starts = starts.entry(self.component[edge.from]).or_default();
                if starts.len() < SEARCHES_MAX {
                    starts.push(edge);
                }
            }
        }
        let shortest = |starts: Vec<&'e Edge>| {
            starts.into_iter().filter_map(|edge| self.shortest_cycle(edge)).min_by_key(Vec::len)
        };
        starts.into_values().filter_map(shortest).collect()
    }

    /// Searches breadth first, within the component, for the way back to the start of `first`.
    fn shortest_cycle(&self, first: &'e Edge) -> Option<Vec<&'e Edge>> {
        let mut reached_by = BTreeMap::from([(first.to, first)]);
        let mut queue = VecDeque::from([first.to]);
        while !reached_by.contains_key(&first.from) {
            for &edge in &self.outgoing[queue.pop_front()?] {
                if self.on_cycle(edge)
                    && let Entry::Vacant(entry) = reached_by.entry(edge.to)
                {
                    entry.insert(edge);
                    queue.push_back(edge.to);
                }
            }
        }
        let (mut cycle, mut node) = (Vec::new(), first.from);
        while node != first.to {
            let edge = *reached_by.get(&node)?;
            cycle.push(edge);
            node = edge.from;
        }
        cycle.push(first);
        cycle.reverse();
        Some(cycle)
    }
}

/// Kosaraju's algorithm: in reverse postorder, each node collects the unassigned nodes that reach it.
fn components(outgoing: &[Vec<&Edge>]) -> Vec<usize> {
    const UNASSIGNED: usize = usize::MAX;
    let mut incoming = vec![Vec::new(); outgoing.len()];
    for edge in outgoing.iter().flatten() {
        incoming[edge.to].push(edge.from);
    }
    let mut component = vec![UNASSIGNED; outgoing.len()];
    let mut stack = Vec::new();
    for root in postorder(outgoing).into_iter().rev() {
        stack.push(root);
        while let Some(node) = stack.pop() {
            if component[node] == UNASSIGNED {
                component[node] = root;
                stack.extend(&incoming[node]);
            }
        }
    }
    component
}

/// The nodes in the order in which a depth-first search finishes them.
fn postorder(outgoing: &[Vec<&Edge>]) -> Vec<usize> {
    let mut visited = vec![false; outgoing.len()];
    let (mut finished, mut path) = (Vec::with_capacity(outgoing.len()), Vec::new());
    for (root, edges) in outgoing.iter().enumerate() {
        if !std::mem::replace(&mut visited[root], true) {
            path.push((root, edges.iter()));
        }
        while let Some((node, edges)) = path.last_mut() {
            if let Some(edge) = edges.find(|edge| !visited[edge.to]) {
                visited[edge.to] = true;
                path.push((edge.to, outgoing[edge.to].iter()));
            } else {
                finished.push(*node);
                path.pop();
            }
        }
    }
    finished
}
