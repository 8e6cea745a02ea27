//! The limits on log lines that any client can cause: their number, and the length of the client's text.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(10);

pub(crate) fn truncated_to(text: &str, chars_max: usize) -> &str {
    text.char_indices().nth(chars_max).map_or(text, |(end, _)| &text[..end])
}

/// Admits `TOTAL` lines per [`WINDOW`], and `EACH` of one source.
#[derive(Debug)]
pub(crate) struct LineLimit<Source, const TOTAL: u32, const EACH: u32> {
    window_ends: Option<Instant>,
    lines: u32,
    /// Has at most one entry per line of this window.
    lines_by_source: BTreeMap<Source, u32>,
    suppressed: u64,
}

impl<Source, const TOTAL: u32, const EACH: u32> Default for LineLimit<Source, TOTAL, EACH> {
    fn default() -> Self {
        Self { window_ends: None, lines: 0, lines_by_source: BTreeMap::new(), suppressed: 0 }
    }
}

impl<Source: Ord, const TOTAL: u32, const EACH: u32> LineLimit<Source, TOTAL, EACH> {
    /// If a line may be written now: the number of lines suppressed since the last one.
    pub(crate) fn admit(&mut self, source: Source, now: Instant) -> Option<u64> {
        if self.window_ends.is_none_or(|end| now >= end) {
            (self.window_ends, self.lines) = (Some(now + WINDOW), 0);
            self.lines_by_source.clear();
        }
        if self.lines < TOTAL {
            let of_source = self.lines_by_source.entry(source).or_default();
            if *of_source < EACH {
                *of_source += 1;
                self.lines += 1;
                return Some(std::mem::take(&mut self.suppressed));
            }
        }
        self.suppressed += 1;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_source_does_not_hide_another() {
        let (mut limit, now) = (LineLimit::<_, 100, 10>::default(), Instant::now());
        assert_eq!((0..1000).filter_map(|_| limit.admit("noisy", now)).count(), 10);
        assert_eq!(limit.admit("quiet", now), Some(990));
    }

    #[test]
    fn many_sources_share_one_limit_and_bounded_memory() {
        let (mut limit, now) = (LineLimit::<_, 100, 10>::default(), Instant::now());
        assert_eq!((0..1000).filter_map(|source| limit.admit(source, now)).count(), 100);
        assert_eq!(limit.lines_by_source.len(), 100);
        assert_eq!(limit.admit(0, now + WINDOW), Some(900));
        assert_eq!(limit.admit(0, now + WINDOW), Some(0));
    }

    #[test]
    fn the_first_line_of_the_next_window_counts_the_suppressed_ones() {
        let (mut limit, start) = (LineLimit::<_, 5, 5>::default(), Instant::now());
        let admitted: Vec<_> = (0..25).filter_map(|_| limit.admit((), start)).collect();
        assert_eq!(admitted, [0; 5]);
        assert_eq!(limit.admit((), start + WINDOW / 2), None);
        assert_eq!(limit.admit((), start + WINDOW), Some(21));
        assert_eq!(limit.admit((), start + WINDOW), Some(0));
    }
}
