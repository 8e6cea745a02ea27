//! A radix tree of resource names. One walk finds a name's literal pattern and all its prefixes.
//!
//! A change copies only the nodes on its path, so images share the rest.

use std::sync::Arc;

use protocol::acl::PatternType;

use super::rules::{PatternRules, Slot};

/// A node, which stands for the concatenated labels from the root. Except for the root, a node
/// without rules has at least two children.
#[derive(Clone, Default)]
pub(super) struct NameTrie {
    /// Empty only at the root.
    label: Box<[u8]>,
    literal: Slot,
    prefixed: Slot,
    /// Sorted by the first byte of their labels.
    children: Vec<(u8, Arc<Self>)>,
}

impl NameTrie {
    /// Calls `visit` for each pattern that matches a name.
    pub(super) fn for_each_match(&self, name: &str, mut visit: impl FnMut(&PatternRules)) {
        let (mut node, mut rest) = (self, name.as_bytes());
        loop {
            if let Some(rules) = node.prefixed.as_deref() {
                visit(rules);
            }
            let Some(first) = rest.first() else { break };
            let Ok(at) = node.position(*first) else { return };
            node = &node.children[at].1;
            let Some(after_label) = rest.strip_prefix(&*node.label) else { return };
            rest = after_label;
        }
        if let Some(rules) = node.literal.as_deref() {
            visit(rules);
        }
    }

    /// Changes the rules of a pattern. `rest` is its name after this node's.
    pub(super) fn update(&mut self, rest: &[u8], of: PatternType, change: impl FnOnce(&mut Slot)) {
        let Some(&first) = rest.first() else {
            let is_literal = of == PatternType::Literal;
            return change(if is_literal { &mut self.literal } else { &mut self.prefixed });
        };
        let at = self.position(first).unwrap_or_else(|at| {
            let leaf = Self { label: rest.into(), ..Self::default() };
            self.children.insert(at, (first, Arc::new(leaf)));
            at
        });
        let child = Arc::make_mut(&mut self.children[at].1);
        let shared = child.label.iter().zip(rest).take_while(|(own, other)| own == other).count();
        if shared < child.label.len() {
            child.split(shared);
        }
        child.update(&rest[shared..], of, change);
        if child.literal.is_none() && child.prefixed.is_none() {
            match child.children.len() {
                0 => _ = self.children.remove(at),
                1 => child.merge_with_child(),
                _ => {}
            }
        }
    }

    fn position(&self, first: u8) -> Result<usize, usize> {
        self.children.binary_search_by_key(&first, |(byte, _)| *byte)
    }

    /// Moves this node's content to a child, which takes the label from `at` on.
    fn split(&mut self, at: usize) {
        let mut lower = std::mem::take(self);
        self.label = lower.label[..at].into();
        lower.label = lower.label[at..].into();
        self.children.push((lower.label[0], Arc::new(lower)));
    }

    fn merge_with_child(&mut self) {
        let Some((_, child)) = self.children.pop() else { return };
        let label = [&*self.label, &*child.label].concat().into();
        *self = Self { label, ..Arc::unwrap_or_clone(child) };
    }

    #[cfg(test)]
    pub(super) fn node_count(&self) -> usize {
        1 + self.children.iter().map(|(_, child)| child.node_count()).sum::<usize>()
    }
}
