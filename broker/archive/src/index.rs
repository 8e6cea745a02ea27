//! The tree of a partition's spans. An append rewrites only its root, whose size is logarithmic in the history.

use protocol::Offset;

use crate::{Blob, Index, Span};

/// The number of spans in a node below the root.
pub const FANOUT: usize = 32;

impl Index {
    /// Appends a span of level 0 to a root. While the root then ends with [`FANOUT`] spans of one level, they move into a
    /// node of their own, which `store` writes.
    pub fn push(&mut self, span: Span, mut store: impl FnMut(&Self) -> Blob) {
        self.spans.push(span);

        while let Some(first) = self.spans.len().checked_sub(FANOUT)
            && self.spans[first].level == self.spans[first + FANOUT - 1].level
        {
            let node = Self { spans: self.spans.split_off(first) };
            self.spans.push(Span {
                level: node.spans[0].level.saturating_add(1),
                start_offset: node.spans[0].start_offset,
                end_offset: node.spans[FANOUT - 1].end_offset,
                batch_bytes: node.batch_bytes(),
                record_count: node.sum(|span| span.record_count),
                blob: store(&node),
            });
        }
    }

    /// Drops the root's spans that end at or below the log start offset.
    pub fn trim(&mut self, start_offset: Offset) {
        self.spans.retain(|span| span.end_offset > start_offset);
    }

    /// The size of the batches in its spans.
    #[must_use]
    pub fn batch_bytes(&self) -> i64 {
        self.sum(|span| span.batch_bytes)
    }

    /// Whether a node that was read fits below `parent`, or is a root if there is none. A descent through such nodes
    /// ends, and finds each offset of their parents.
    #[must_use]
    pub fn is_valid(&self, parent: Option<&Span>) -> bool {
        let is_ordered = self.spans.is_sorted_by(|earlier, later| {
            earlier.end_offset < later.end_offset && earlier.level >= later.level
        });
        let fits = |parent: &Span| {
            self.spans.last().is_some_and(|last| last.end_offset == parent.end_offset)
                && self.spans.iter().all(|span| span.level.checked_add(1) == Some(parent.level))
        };

        is_ordered && self.spans.iter().all(|span| span.level >= 0) && parent.is_none_or(fits)
    }

    fn sum(&self, value: impl Fn(&Span) -> i64) -> i64 {
        self.spans.iter().map(value).fold(0, i64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A root with spans of ten offsets, and the nodes that their blobs' sequence numbers name.
    fn tree(span_count: i64) -> (Index, Vec<Index>) {
        let (mut root, mut nodes) = (Index::default(), Vec::new());
        for number in 0..span_count {
            let span = Span {
                start_offset: Offset(number * 10),
                end_offset: Offset(number * 10 + 10),
                batch_bytes: 100,
                record_count: 7,
                ..Span::default()
            };
            root.push(span, |node| {
                nodes.push(node.clone());
                Blob { sequence: i64::try_from(nodes.len() - 1).unwrap(), ..Blob::default() }
            });
        }
        (root, nodes)
    }

    fn leaf_ends(index: &Index, nodes: &[Index]) -> Vec<i64> {
        let ends = |span: &Span| {
            if span.level == 0 {
                return vec![span.end_offset.0];
            }
            let node = &nodes[usize::try_from(span.blob.sequence).unwrap()];
            assert!(node.is_valid(Some(span)));
            leaf_ends(node, nodes)
        };
        index.spans.iter().flat_map(ends).collect()
    }

    #[test]
    fn folds_keep_every_span_and_the_sums() {
        let (root, nodes) = tree(1024 + 64 + 3);

        let levels: Vec<i8> = root.spans.iter().map(|span| span.level).collect();
        assert_eq!(levels, [2, 1, 1, 0, 0, 0]);
        assert_eq!(nodes.len(), 35);
        assert!(root.is_valid(None));
        assert_eq!(root.batch_bytes(), 109_100);
        assert_eq!(root.spans[0].record_count, 7 * 1024);
        assert_eq!(root.spans[1].start_offset, Offset(10_240));
        assert_eq!(leaf_ends(&root, &nodes), (1..=1091).map(|end| end * 10).collect::<Vec<i64>>());
    }

    #[test]
    fn trim_keeps_the_span_with_the_start_offset() {
        let (mut root, _) = tree(34);
        for (start_offset, left) in [(319, 3), (320, 2), (339, 1), (340, 0)] {
            root.trim(Offset(start_offset));
            assert_eq!(root.spans.len(), left, "{start_offset}");
        }
    }

    #[test]
    fn node_that_does_not_fit_its_parent_is_invalid() {
        let (root, mut nodes) = tree(64);
        let parent = Some(&root.spans[0]);

        assert!(nodes[0].is_valid(parent));
        assert!(!nodes[1].is_valid(parent));
        assert!(!Index::default().is_valid(parent));
        assert!(!root.is_valid(Some(&root.spans[1])), "a cycle");
        nodes[0].spans.swap(0, 1);
        assert!(!nodes[0].is_valid(None));
    }
}
