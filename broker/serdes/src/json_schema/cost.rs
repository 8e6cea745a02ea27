//! Bounds the work of a validation before it starts, because the validator cannot be interrupted.
//!
//! The count visits every pair of a subschema and a value that the validator may visit. A step
//! stands for about a microsecond, or for one error that the validator keeps in memory.

use std::collections::BTreeMap;

use serde_json::Value;

use super::pattern::LargePattern;

pub(super) const STEPS_MAX: usize = 1_000_000;

/// The number of subschemas that are applied within each other. It bounds the validator's stack.
pub(super) const NESTING_MAX: usize = 400;

/// The bytes of text that one step reads or copies.
pub(super) const BYTES_PER_STEP: usize = 64;

/// At worst, a match takes the length of the text times the size of the pattern.
const MATCH_BYTES_PER_STEP: usize = 64 << 10;

/// The comparisons of values in one step.
const COMPARISONS_PER_STEP: usize = 1024;

/// A subschema's own cost, and the indexes of the subschemas that it applies.
#[derive(Default)]
pub(super) struct Node {
    pub(super) steps: usize,
    /// The compiled size of `pattern`.
    pub(super) pattern_bytes: usize,
    /// The index of `pattern` among the large patterns, if it is one.
    pub(super) large_pattern: Option<usize>,
    /// The compiled size of the keys of `patternProperties`.
    pub(super) key_pattern_bytes: usize,
    pub(super) has_unique_items: bool,
    pub(super) same: Vec<usize>,
    pub(super) named_members: BTreeMap<String, usize>,
    pub(super) other_members: Vec<usize>,
    pub(super) all_members: Vec<usize>,
    pub(super) keys: Vec<usize>,
    /// Each with the index of its item.
    pub(super) indexed_items: Vec<(usize, usize)>,
    pub(super) all_items: Vec<usize>,
}

/// Fails if validating the document by the first node could exceed a limit. Otherwise returns the
/// deepest nesting of subschemas.
pub(super) fn check(
    nodes: &[Node],
    large_patterns: &[LargePattern],
    document: &Value,
) -> Result<usize, String> {
    let mut count = Count { nodes, large_patterns, steps: 0, deepest: 0 };
    count.visit(&[0], document, 0, 0).map(|()| count.deepest)
}

/// Adds `steps` to the `total` of one validation.
pub(super) fn spend(total: &mut usize, steps: usize) -> Result<(), String> {
    *total = total.saturating_add(steps);
    if *total > STEPS_MAX {
        return Err(format!(
            "validation could take more than {STEPS_MAX} steps; use a smaller document, or a \
             schema with fewer alternatives"
        ));
    }
    Ok(())
}

struct Count<'a> {
    nodes: &'a [Node],
    large_patterns: &'a [LargePattern],
    steps: usize,
    deepest: usize,
}

impl Count<'_> {
    /// `depth` is that of the value in its document.
    fn visit(
        &mut self,
        indexes: &[usize],
        value: &Value,
        depth: usize,
        nesting: usize,
    ) -> Result<(), String> {
        for node in indexes.iter().map(|index| &self.nodes[*index]) {
            if nesting == NESTING_MAX {
                return Err(format!(
                    "validation would nest more than {NESTING_MAX} subschemas; check the schema \
                     for a cycle or a long chain of $ref"
                ));
            }
            self.deepest = self.deepest.max(nesting);

            spend(&mut self.steps, node.own_steps(value, depth))?;
            if let Some((index, text)) = node.large_pattern.zip(value.as_str()) {
                // The worst case of a large pattern is far above its usual cost, so the match is measured.
                let pattern = &self.large_patterns[index].pattern;
                pattern.is_match(text, |steps| spend(&mut self.steps, steps))?;
            }

            self.visit(&node.same, value, depth, nesting + 1)?;
            let mut descend = |indexes: &[usize], child: &Value| {
                self.visit(indexes, child, depth + 1, nesting + 1)
            };
            for (key, member) in value.as_object().into_iter().flatten() {
                let named = node.named_members.get(key).map(std::slice::from_ref);
                descend(named.unwrap_or(&node.other_members), member)?;
                descend(&node.all_members, member)?;
                if !node.keys.is_empty() {
                    descend(&node.keys, &key.as_str().into())?;
                }
            }
            if let Value::Array(items) = value {
                for (at, index) in &node.indexed_items {
                    items.get(*at).map_or(Ok(()), |item| descend(&[*index], item))?;
                }
                items.iter().try_for_each(|item| descend(&node.all_items, item))?;
            }
        }
        Ok(())
    }
}

impl Node {
    fn own_steps(&self, value: &Value, depth: usize) -> usize {
        let for_value = match value {
            Value::String(text) => match_steps(text.len(), self.pattern_bytes),
            Value::Object(members) => {
                match_steps(members.keys().map(|key| key.len() + 8).sum(), self.key_pattern_bytes)
            }
            Value::Array(items) if self.has_unique_items => uniqueness_steps(items),
            Value::Array(items) => items.len() / 8,
            _ => 0,
        };
        // Each error holds the path of its value.
        (self.steps.max(1) * (1 + depth / 4)).saturating_add(for_value)
    }
}

/// The steps of matching a text by a pattern of this compiled size.
pub(super) fn match_steps(bytes: usize, pattern_bytes: usize) -> usize {
    bytes / BYTES_PER_STEP + bytes.saturating_mul(pattern_bytes) / MATCH_BYTES_PER_STEP
}

/// The steps of a search for equal items. Values other than strings can share one hash.
pub(super) fn uniqueness_steps(items: &[Value]) -> usize {
    let collisions = if items.iter().all(Value::is_string) { 0 } else { items.len() };
    items.iter().map(size).sum::<usize>().saturating_mul(1 + collisions / COMPARISONS_PER_STEP)
}

/// The steps that read a whole value.
pub(super) fn size(value: &Value) -> usize {
    1 + match value {
        Value::String(text) => text.len() / BYTES_PER_STEP,
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(members) => {
            members.iter().map(|(key, member)| key.len() / BYTES_PER_STEP + size(member)).sum()
        }
        _ => 0,
    }
}
