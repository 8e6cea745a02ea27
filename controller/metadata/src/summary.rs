//! Summaries of events that hit many partitions at once, for one log line.

use std::fmt;

/// How many partitions a summary names.
const EXAMPLES_MAX: usize = 5;

/// Counts partitions and keeps a description of the first few. Displays as `a, b and 7 more`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PartitionSummary {
    count: usize,
    examples: Vec<String>,
}

impl PartitionSummary {
    /// Counts a partition. The description is formatted only if it is kept.
    pub fn add(&mut self, description: impl fmt::Display) {
        self.count += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(description.to_string());
        }
    }

    /// The number of partitions added.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }
}

impl fmt::Display for PartitionSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.examples.join(", "))?;
        match self.count - self.examples.len() {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_first_partitions_and_counts_the_rest() {
        let mut summary = PartitionSummary::default();
        (0..2).for_each(|index| summary.add(format_args!("t-{index}")));
        assert_eq!(summary.to_string(), "t-0, t-1");
        (2..1000).for_each(|index| summary.add(format_args!("t-{index}")));
        assert_eq!(summary.to_string(), "t-0, t-1, t-2, t-3, t-4 and 995 more");
    }
}
