//! The comparison of a mirror with its source: the counts of copied and left-out items, and the named differences.
//! Each part of the mirror compares its own work, and the status and a promotion add the parts up. No I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
};

use metadata::record::MirrorDifferencesRecord;
use protocol::{
    TopicName,
    api::describe_mirrors::{
        ACCEPTED, BLOCKING, MirrorComparison, MirrorCount, MirrorDifference, MirrorPartition,
        WARNING,
    },
};

use super::{Problem, problem, response::COPY_AGAIN, router::DELETE_OR_KEEP};

/// The most differences of a comparison. The least severe ones are dropped.
const DIFFERENCES_MAX: usize = MirrorDifferencesRecord::DIFFERENCES_MAX;

/// The most items that one cause names.
const NAMES_MAX: usize = 10;

/// The kinds of counts, in the order in which they are shown.
const KINDS: [&str; 5] = ["topics", "records", "groups", "configs", "acls"];

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Topics,
    Records,
    Groups,
    Configs,
    Acls,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Comparison {
    accepted: BTreeSet<String>,
    /// Copied and left out, by kind.
    counts: [Option<(i64, i64)>; KINDS.len()],
    /// By severity and name. The first cause of each stays.
    differences: BTreeMap<(i8, String), Problem>,
}

impl Comparison {
    /// An empty comparison, in which the differences with these names do not block.
    pub(super) fn accepting(names: &[String]) -> Self {
        Self { accepted: names.iter().cloned().collect(), ..Self::default() }
    }

    pub(super) fn count<N: TryInto<i64>>(&mut self, kind: Kind, copied: N, left_out: N) {
        let [copied, left_out] = [copied, left_out].map(|it| it.try_into().unwrap_or(i64::MAX));
        self.add_count(kind as usize, copied, left_out);
    }

    /// A difference that would lose records or positions, or change access.
    pub(super) fn block(&mut self, name: impl Into<String>, problem: Problem) {
        self.insert(BLOCKING, name.into(), problem);
    }

    pub(super) fn warn(&mut self, name: impl Into<String>, problem: Problem) {
        self.insert(WARNING, name.into(), problem);
    }

    /// Names the items that the mirror's settings leave out, if there are any.
    pub(super) fn exclude(&mut self, kind: Kind, items: impl IntoIterator<Item = impl Display>) {
        if let Some(names) = listed(items) {
            let cause = format!("the mirror's settings leave out {names}");
            self.insert(ACCEPTED, format!("excluded-{}", KINDS[kind as usize]), problem(cause, ""));
        }
    }

    /// Adds another part of the comparison.
    pub(super) fn add(&mut self, part: &MirrorComparison) {
        for MirrorCount { kind, copied, left_out } in &part.counts {
            if let Some(index) = KINDS.iter().position(|it| it == kind) {
                self.add_count(index, *copied, *left_out);
            }
        }
        self.add_differences(&part.differences);
    }

    pub(super) fn add_differences(&mut self, differences: &[MirrorDifference]) {
        for MirrorDifference { name, severity, cause, remedy } in differences {
            self.insert(*severity, name.clone(), problem(cause, remedy));
        }
    }

    /// Whether any part has compared this kind.
    pub(super) fn has_count(&self, kind: Kind) -> bool {
        self.counts[kind as usize].is_some()
    }

    /// Removes a count that lacks a part, since it would pass for the whole.
    pub(super) fn forget(&mut self, kind: Kind) {
        self.counts[kind as usize] = None;
    }

    /// Compares a topic's records, by the reports of its leaders. Returns false if its copy has failed for good, and
    /// the operator has accepted it as it is.
    pub(super) fn add_topic(&mut self, topic: &TopicName, reports: &[&MirrorPartition]) -> bool {
        let sum = |of: fn(&MirrorPartition) -> i64| {
            reports.iter().map(|it| of(it).max(0)).fold(0, i64::saturating_add)
        };
        let skipped = sum(|it| it.skipped_offsets);
        self.count(
            Kind::Records,
            sum(|it| it.high_watermark.0 - it.log_start_offset.0),
            sum(|it| it.lag_records).saturating_add(skipped),
        );
        if skipped > 0 {
            self.warn(format!("skipped:{topic}"), problem(
                format!("the source deleted {skipped} offsets before they were copied, so neither cluster has them"),
                format!("raise the source's retention; `ottla mirror alter NAME --accept skipped:{topic}` dismisses this"),
            ));
        }
        if let Some(problem) = deleted_keys(topic, sum(|it| it.findings.deleted_keys)) {
            self.block(format!("deleted-keys:{topic}"), problem);
        }
        let mut problems = reports.iter().filter_map(|it| it.problem.as_ref());
        let Some(failure) = problems.find(|problem| is_failed_copy(problem)) else {
            return true;
        };
        let name = format!("failed-copy:{topic}");
        self.block(&name, failure.clone());
        !self.accepted.contains(&name)
    }

    /// The blocking differences, as the reasons for which a promotion waits.
    pub(super) fn waits(&self) -> impl Iterator<Item = String> {
        let blocking =
            self.differences.iter().take_while(|((severity, _), _)| *severity == BLOCKING);
        blocking.map(|((_, name), problem)| format!("{name}: {}", problem.cause))
    }

    pub(super) fn to_wire(&self) -> MirrorComparison {
        let counts = KINDS.iter().zip(self.counts).filter_map(|(kind, count)| {
            count.map(|(copied, left_out)| MirrorCount {
                kind: (*kind).to_owned(),
                copied,
                left_out,
            })
        });
        let differences = self.differences.clone().into_iter().map(
            |((severity, name), Problem { cause, remedy, .. })| MirrorDifference {
                name,
                severity,
                cause,
                remedy,
            },
        );
        MirrorComparison { counts: counts.collect(), differences: differences.collect() }
    }

    fn add_count(&mut self, index: usize, copied: i64, left_out: i64) {
        let count = self.counts[index].get_or_insert_default();
        *count = (count.0.saturating_add(copied), count.1.saturating_add(left_out));
    }

    pub(super) fn insert(&mut self, severity: i8, name: String, problem: Problem) {
        let severity = if self.accepted.contains(&name) { ACCEPTED } else { severity };
        self.differences.entry((severity, name)).or_insert(problem);
        if self.differences.len() > DIFFERENCES_MAX {
            self.differences.pop_last();
        }
    }
}

/// Whether a partition's problem ends its copy for good: the source's topic is gone, or has other records.
pub(super) fn is_failed_copy(problem: &Problem) -> bool {
    [COPY_AGAIN, DELETE_OR_KEEP].contains(&problem.remedy.as_str())
}

/// Whether a partition's earlier problem stays when a later attempt fails, because that failure does not disprove it.
/// `is_shared` says that the attempt had no response about this partition.
pub(super) fn outlasts(earlier: &Problem, later: &Problem, is_shared: bool) -> bool {
    match earlier.remedy.as_str() {
        COPY_AGAIN => !is_failed_copy(later),
        // A broker with stale metadata also reports a missing topic, so any other response about it counts.
        DELETE_OR_KEEP => is_shared,
        _ => false,
    }
}

/// The problem of a topic whose copy has `count` keys too many.
pub(super) fn deleted_keys(topic: &TopicName, count: i64) -> Option<Problem> {
    (count > 0).then(|| Problem { topic: Some(topic.clone()), ..problem(
        format!("the copy has missed tombstones: it has {count} key(s) that the source has deleted"),
        format!(
                "raise delete.retention.ms in the source, and delete the topic in this cluster so that the mirror \
                 copies it again; or keep the keys with `ottla mirror alter NAME --accept deleted-keys:{topic}`"
        ),
    )})
}

/// The first items, and the number of the others. `None` without any.
pub(super) fn listed(items: impl IntoIterator<Item = impl Display>) -> Option<String> {
    let mut items = items.into_iter();
    let first: Vec<_> = items.by_ref().take(NAMES_MAX).map(|it| it.to_string()).collect();
    (!first.is_empty()).then(|| match items.count() {
        0 => first.join(", "),
        others => format!("{} and {others} more", first.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocking_difference_outlasts_any_number_of_others() {
        let names: Vec<_> = (0..2 * DIFFERENCES_MAX).map(|it| format!("group:{it}")).collect();
        let mut part = Comparison::accepting(&names);
        for name in &names {
            part.block(name, problem("accepted", ""));
            part.warn(format!("a{name}"), problem("harmless", ""));
        }
        part.block("topic:last", problem("not copied", ""));
        let mut whole = Comparison::default();
        whole.add(&part.to_wire());
        assert_eq!(Vec::from_iter(whole.waits()), ["topic:last: not copied"]);
    }

    #[test]
    fn failed_copy_outlasts_an_outage() {
        let [diverged, deleted, other] =
            [COPY_AGAIN, DELETE_OR_KEEP, "check the network"].map(|remedy| problem("", remedy));
        assert!(outlasts(&diverged, &other, true) && outlasts(&diverged, &other, false));
        assert!(outlasts(&deleted, &other, true) && !outlasts(&deleted, &other, false));
        assert!(!outlasts(&deleted, &diverged, false) && !outlasts(&diverged, &deleted, false));
        assert!(!outlasts(&other, &other, true));
    }

    #[test]
    fn accepted_failure_does_not_cover_an_outage() {
        let is_checked = |remedy| {
            let report =
                MirrorPartition { problem: Some(problem("", remedy)), ..Default::default() };
            Comparison::accepting(&["failed-copy:t".to_owned()]).add_topic(&"t".into(), &[&report])
        };
        assert!(!is_checked(COPY_AGAIN) && is_checked("check the network"));
    }
}
