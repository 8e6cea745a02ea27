//! The part of a failover's report that no partition shows: the topics without a copy, and the other blocking
//! differences of the last comparison with the source.

use std::collections::BTreeMap;

use metadata::record::MirrorDifferencesRecord;
use protocol::api::describe_mirrors::{BLOCKING, DescribedMirror};
use serde::Serialize;

use crate::{mirror::selection::Selection, printable};

/// The kinds of differences whose subject is a topic.
const TOPIC_KINDS: [&str; 5] = ["topic", "config", "uncommitted", "deleted-keys", "failed-copy"];

#[derive(Default, Serialize)]
pub(super) struct Differences {
    /// False if no comparison is known, or it had too many differences to keep them all.
    is_comparison_complete: bool,
    /// The selected topics of the source that have no copy.
    pub(super) uncopied_topics: Vec<String>,
    #[serde(rename = "differences")]
    list: Vec<Difference>,
}

/// It has no remedy: those of a comparison need the source.
#[derive(Serialize)]
struct Difference {
    name: String,
    cause: String,
}

impl Differences {
    /// Joins the stored differences with those that the brokers still have in memory.
    pub(super) fn new(selection: &Selection, mirror: &DescribedMirror) -> Self {
        // A promotion has ended the mirror, after it had each difference resolved or accepted.
        if mirror.is_stopped && !mirror.promoted.counts.is_empty() {
            return Self { is_comparison_complete: true, ..Self::default() };
        }

        let stored = mirror.stored_differences.iter().flatten();
        let current = mirror.comparison.differences.iter().filter(|it| it.severity == BLOCKING);
        let causes: BTreeMap<_, _> = stored
            .chain(current)
            .map(|difference| (difference.name.as_str(), &difference.cause))
            .collect();
        let is_compared = mirror.stored_differences.is_some()
            || mirror.comparison.counts.iter().any(|count| count.kind == "topics");
        let is_comparison_complete =
            is_compared && causes.len() < MirrorDifferencesRecord::DIFFERENCES_MAX;

        let is_selected = |name: &str| match name.split_once(':') {
            Some((kind, topic)) if TOPIC_KINDS.contains(&kind) => selection.matches(topic),
            _ => true,
        };
        let list: Vec<_> = causes
            .into_iter()
            .filter(|(name, _)| is_selected(name))
            .map(|(name, cause)| Difference { name: name.to_owned(), cause: cause.clone() })
            .collect();

        let uncopied = list.iter().filter_map(|difference| difference.name.strip_prefix("topic:"));
        let uncopied_topics = uncopied.map(str::to_owned).collect();
        Self { is_comparison_complete, uncopied_topics, list }
    }

    /// The cause for which a topic's copy has failed for good.
    pub(super) fn failed_copy(&self, topic: &str) -> Option<&str> {
        let name = format!("failed-copy:{topic}");
        let failure = self.list.iter().find(|difference| difference.name == name)?;
        Some(&failure.cause)
    }

    /// Whole lines, or nothing.
    pub(super) fn text(&self) -> String {
        let mut lines = Vec::new();
        if !self.list.is_empty() {
            lines.push("differences: the last comparison with the source found these:".to_owned());
        }
        for Difference { name, cause } in &self.list {
            lines.push(printable(&format!("  {name}: {cause}")));
        }

        if !self.is_comparison_complete {
            lines.push(
                "not compared: no complete comparison with the source is known, so whole topics may \
                 be missing. Check `ottla topic list` against the topics that the applications use."
                    .to_owned(),
            );
        }
        lines.into_iter().map(|line| line + "\n").collect()
    }
}
