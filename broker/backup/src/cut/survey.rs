//! A survey: the cluster's layout, bounds and groups, read with retries while commits go on. A cut
//! takes its start offsets and share groups from one, and reads again only the things that it could read.

use std::collections::{BTreeMap, BTreeSet};

use archive::{Note, NoteKind};
use client::Error;
use metadata::SCHEMAS_TOPIC;
use protocol::{BrokerId, ErrorCode, Timestamp, TopicId, TopicPartition};
use tokio::time::Instant;

use super::{
    Bounds, Cut, LogBounds, TopicBounds,
    hold::HeldReading,
    layout::{Layout, OFFSETS_TOPIC},
    offsets::{self, Led},
    source::{Source, error, omitted},
};
use crate::groups::{self, Kinds, Positions};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Logs,
    LogsAndGroups,
}

#[derive(Debug, Default)]
pub(super) struct Survey {
    taken_at: Timestamp,
    pub(super) layout: Layout,
    /// The topics of `layout` that are being restored, and so are left out.
    pub(super) restoring: BTreeSet<TopicId>,
    /// An entry for each partition of the other topics. The bounds are from its leader in `layout`.
    logs: BTreeMap<TopicPartition, Result<LogBounds, Error>>,
    /// They were read after `logs`.
    pub(super) groups: Positions,
}

impl Survey {
    /// Retries until nothing fails that could succeed later, or the source's timeout has passed.
    pub(super) async fn take(source: &Source, scope: Scope) -> Result<Self, Error> {
        let started_at = Instant::now();
        let mut survey = Self::default();
        let mut failures = 0;
        loop {
            let is_last = started_at.elapsed() >= source.timeout();
            match Box::pin(source.any_layout()).await {
                Ok(layout) => {
                    Box::pin(survey.read(source, layout, scope)).await;
                    if is_last || !survey.may_improve(scope, &source.given_up) {
                        return Ok(survey);
                    }
                }
                Err(error) if is_last || !error.is_retriable() => return Err(error),
                Err(error) => tracing::debug!(%error, "cannot read the metadata; retrying"),
            }

            failures += 1;
            source.back_off(failures).await;
        }
    }

    async fn read(&mut self, source: &Source, layout: Layout, scope: Scope) {
        self.taken_at = source.now();
        let wanted = self.move_to(layout);

        let mut starts = offsets::starts(source, &wanted).await;
        let has_start = |(at, _): &&Led| starts.get(at).is_some_and(Result::is_ok);
        let started: Vec<Led> = wanted.iter().filter(has_start).cloned().collect();
        let mut ends = offsets::ends(source, &started).await;

        for (at, leader) in wanted {
            let start = starts.remove(&at).unwrap_or_else(|| Err(omitted(&at)));
            let bounds = start.and_then(|start| {
                let end_offset = ends.remove(&at).unwrap_or_else(|| Err(omitted(&at)))?;
                let start_offset = start.min(end_offset);
                Ok(LogBounds { start_offset, end_offset, leader_epoch: leader.epoch })
            });
            self.logs.insert(at, bounds);
        }

        if let Some(broker) = self.refusing_leader() {
            match Box::pin(source.restoring_topics(broker)).await {
                Ok(restoring) => self.leave_out(&restoring),
                Err(error) => {
                    tracing::debug!(%error, "cannot list the topics that are being restored")
                }
            }
        }

        if scope == Scope::LogsAndGroups {
            let coordinators = self.layout.group_coordinators();
            self.groups = groups::read(source, &coordinators, Kinds::All).await;
        }
    }

    /// A leader that has responded as it does for a topic that is being restored.
    fn refusing_leader(&self) -> Option<BrokerId> {
        let is_refusal = |error: &Error| error.code() == Some(ErrorCode::NotLeaderOrFollower);
        self.layout.partitions().into_iter().find_map(|(at, leader)| {
            let is_refused = self.logs.get(&at)?.as_ref().is_err_and(is_refusal);
            leader.filter(|_| is_refused).map(|leader| leader.id)
        })
    }

    fn leave_out(&mut self, restoring: &BTreeSet<TopicId>) {
        for (name, topic) in &self.layout.topics {
            if restoring.contains(&topic.topic_id) {
                self.restoring.insert(topic.topic_id);
                for (at, _) in topic.partitions(name) {
                    self.logs.remove(&at);
                }
            }
        }
    }

    /// Takes a new layout, and keeps the bounds whose leader is the same. Returns the partitions to read.
    fn move_to(&mut self, layout: Layout) -> Vec<Led> {
        self.logs.retain(|at, bounds| {
            // The end of `_schemas` must stay the last one read.
            let is_schemas = at.topic.as_str() == SCHEMAS_TOPIC;
            bounds.is_ok() && !is_schemas && layout.has_leader_of(&self.layout, at)
        });
        self.layout = layout;
        self.restoring.clear();

        let mut wanted = Vec::new();
        for (at, leader) in self.layout.partitions() {
            match leader {
                Some(_) if self.logs.contains_key(&at) => {}
                Some(leader) => wanted.push((at, leader)),
                None => {
                    let offline = error(ErrorCode::LeaderNotAvailable, &at, None);
                    self.logs.insert(at, Err(offline));
                }
            }
        }
        wanted
    }

    fn may_improve(&self, scope: Scope, given_up: &BTreeSet<TopicPartition>) -> bool {
        let awaits_log = self.logs.iter().any(|(at, log)| {
            log.as_ref().is_err_and(Error::is_retriable) && !given_up.contains(at)
        });
        let awaits_coordinator =
            scope == Scope::LogsAndGroups && !self.layout.offline_coordinators().is_empty();
        awaits_log || awaits_coordinator || self.groups.may_improve()
    }

    /// The partitions whose bounds were read.
    pub(super) fn available(&self) -> Vec<Led> {
        let partitions = self.layout.partitions().into_iter();
        let available = partitions.filter(|(at, _)| self.logs.get(at).is_some_and(Result::is_ok));
        available.filter_map(|(at, leader)| Some((at, leader?))).collect()
    }

    pub(super) fn bounds(&self) -> Bounds {
        self.bounds_with(|_, bounds| bounds)
    }

    fn bounds_with(&self, adjust: impl Fn(&TopicPartition, LogBounds) -> LogBounds) -> Bounds {
        let log = |at: &TopicPartition| match self.logs.get(at) {
            Some(Ok(bounds)) => {
                let bounds = adjust(at, *bounds);
                Ok(LogBounds { start_offset: bounds.start_offset.min(bounds.end_offset), ..bounds })
            }
            Some(Err(error)) => Err(error.to_string()),
            None => Err(omitted(at).to_string()),
        };

        let mut bounds = Bounds::new();
        for (name, topic) in &self.layout.topics {
            if self.restoring.contains(&topic.topic_id) {
                continue;
            }

            let partitions = topic.partitions(name).iter().map(|(at, _)| log(at)).collect();
            let (topic_id, replication_factor) = (topic.topic_id, topic.replication_factor);
            bounds.insert(name.clone(), TopicBounds { topic_id, replication_factor, partitions });
        }
        bounds
    }

    /// The cut with the groups and the ends from a hold. The layout has not changed.
    pub(super) fn into_held_cut(mut self, held: HeldReading) -> Cut {
        // A reading has the end of every available partition.
        let bounds =
            self.bounds_with(|at, bounds| LogBounds { end_offset: held.ends[at], ..bounds });

        self.groups.replace_committed(held.groups);
        let (groups, mut notes) = self.groups.finish(|at| self.logs.contains_key(at));
        notes.extend(offline_notes(&self.layout));
        notes.extend(restoring_notes(&self.layout, &self.restoring));

        let topics = self.layout.topics.iter().filter(|(name, _)| bounds.contains_key(*name));
        for (name, _) in topics.filter(|(_, topic)| held.read_only.contains(&topic.topic_id)) {
            let detail =
                "a mirror or a restore writes this topic, so its transactions may return in part";
            notes.push(Note::new(NoteKind::MirrorTopic, name.as_str(), detail));
        }
        Cut { taken_at: held.taken_at, hold: Some(held.length), bounds, groups, notes }
    }

    /// The cut with this survey's starts and groups, and the topics and ends of a later one.
    pub(super) fn into_unheld_cut(self, later: &Self) -> Cut {
        let Self { layout, logs, groups, .. } = self;
        let is_same_topic = |at: &TopicPartition| layout.has_topic_of(&later.layout, &at.topic);

        let bounds = later.bounds_with(|at, bounds| match logs.get(at) {
            Some(Ok(earlier)) if is_same_topic(at) => {
                LogBounds { start_offset: earlier.start_offset, ..bounds }
            }
            _ => bounds,
        });

        let (groups, mut notes) =
            groups.finish(|at| is_same_topic(at) && later.logs.contains_key(at));
        notes.extend(offline_notes(&layout));
        notes.extend(restoring_notes(&later.layout, &later.restoring));
        if !layout.has_group_coordinators_of(&later.layout) {
            let detail = "the group coordinators kept moving, so groups may be missing";
            notes.push(Note::new(NoteKind::Unavailable, OFFSETS_TOPIC, detail));
        }
        Cut { taken_at: later.taken_at, hold: None, bounds, groups, notes }
    }
}

fn offline_notes(layout: &Layout) -> Vec<Note> {
    let detail = "this coordinator is offline, so its groups or transactions are unknown";
    let offline = layout.offline_coordinators().into_iter();
    offline.map(|at| Note::new(NoteKind::Unavailable, at.to_string(), detail)).collect()
}

fn restoring_notes(layout: &Layout, restoring: &BTreeSet<TopicId>) -> Vec<Note> {
    let detail = "the topic is being restored; finish that restore, or delete the topic";
    let topics = layout.topics.iter().filter(|(_, topic)| restoring.contains(&topic.topic_id));
    topics.map(|(name, _)| Note::new(NoteKind::LeftOut, name.as_str(), detail)).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol::{Offset, PartitionIndex, Uuid, api::metadata::MetadataResponseTopic};

    use super::*;
    use crate::cut::layout::tests::{layout, topic};

    /// A survey in which every partition with a leader has these bounds.
    fn survey(topics: Vec<MetadataResponseTopic>, start: i64, end: i64) -> Survey {
        let mut survey = Survey::default();
        for (at, leader) in survey.move_to(layout(topics)) {
            let (start_offset, end_offset) = (Offset(start), Offset(end));
            let bounds = LogBounds { start_offset, end_offset, leader_epoch: leader.epoch };
            survey.logs.insert(at, Ok(bounds));
        }
        survey
    }

    fn ranges(cut: &Cut, topic: &str) -> Vec<Option<(i64, i64)>> {
        let range = |bounds: &LogBounds| (bounds.start_offset.0, bounds.end_offset.0);
        cut.bounds[topic].partitions.iter().map(|log| log.as_ref().ok().map(range)).collect()
    }

    fn notes(cut: &Cut) -> Vec<(&str, &str)> {
        cut.notes.iter().map(|note| (note.name.as_str(), note.subject.as_str())).collect()
    }

    #[test]
    fn retry_reads_only_the_partitions_that_failed_or_changed_and_the_schemas() {
        let schemas = || topic(SCHEMAS_TOPIC, 3, &[(1, 0)]);
        let before =
            vec![topic("a", 1, &[(1, 0), (1, 0), (-1, 0)]), topic("b", 2, &[(1, 0)]), schemas()];
        let mut survey = survey(before, 0, 9);
        assert!(survey.may_improve(Scope::Logs, &BTreeSet::new()));
        let offline = TopicPartition { topic: "a".into(), partition: PartitionIndex(2) };
        assert!(!survey.may_improve(Scope::Logs, &BTreeSet::from([offline])));

        let after =
            vec![topic("a", 1, &[(1, 0), (1, 1), (2, 1)]), topic("b", 9, &[(1, 0)]), schemas()];
        let wanted = survey.move_to(layout(after));
        let wanted = Vec::from_iter(wanted.iter().map(|(at, _)| at.to_string()));
        assert_eq!(wanted, ["_schemas-0", "a-1", "a-2", "b-0"]);
    }

    #[test]
    fn held_cut_has_the_earlier_starts_and_notes_its_gaps() {
        let topics = vec![
            topic("a", 1, &[(1, 0), (-1, 0)]),
            topic("mirrored", 2, &[(1, 0)]),
            topic(OFFSETS_TOPIC, 3, &[(1, 0), (-1, 0)]),
        ];
        let survey = survey(topics, 3, 9);
        let reading = HeldReading {
            taken_at: Timestamp(1),
            length: Duration::from_millis(5),
            groups: Positions::default(),
            ends: survey.available().into_iter().map(|(at, _)| (at, Offset(12))).collect(),
            read_only: BTreeSet::from([Uuid([2; 16])]),
        };

        let cut = survey.into_held_cut(reading);
        assert_eq!(ranges(&cut, "a"), [Some((3, 12)), None]);
        let expected = [("unavailable", "__consumer_offsets-1"), ("mirror-topic", "mirrored")];
        assert_eq!(notes(&cut), expected);
    }

    #[test]
    fn restoring_topic_is_left_out_without_a_wait() {
        let restoring = BTreeSet::from([Uuid([2; 16])]);
        let surveyed = || {
            let mut survey = survey(vec![topic("a", 1, &[(1, 0)]), topic("b", 2, &[(2, 0)])], 3, 9);
            assert_eq!(survey.refusing_leader(), None);

            let at = TopicPartition { topic: "b".into(), partition: PartitionIndex(0) };
            survey.logs.insert(at, Err(error(ErrorCode::NotLeaderOrFollower, "b-0", None)));
            assert_eq!(survey.refusing_leader(), Some(BrokerId(2)));

            survey.leave_out(&restoring);
            assert!(!survey.may_improve(Scope::Logs, &BTreeSet::new()));
            survey
        };
        let reading = HeldReading {
            taken_at: Timestamp(1),
            length: Duration::from_millis(5),
            groups: Positions::default(),
            ends: surveyed().available().into_iter().map(|(at, _)| (at, Offset(12))).collect(),
            read_only: restoring.clone(),
        };

        for cut in [surveyed().into_held_cut(reading), surveyed().into_unheld_cut(&surveyed())] {
            assert!(cut.bounds.contains_key("a") && !cut.bounds.contains_key("b"));
            assert_eq!(notes(&cut), [("left-out", "b")]);
        }
    }

    #[test]
    fn unheld_cut_takes_no_start_from_another_topic_and_reports_moved_coordinators() {
        let topics = |id, epoch| {
            let offsets = topic(OFFSETS_TOPIC, 3, &[(1, epoch)]);
            vec![topic("kept", 1, &[(1, epoch)]), topic("recreated", id, &[(1, 0)]), offsets]
        };

        let cut = survey(topics(2, 0), 3, 9).into_unheld_cut(&survey(topics(9, 1), 5, 12));
        assert_eq!(ranges(&cut, "kept"), [Some((3, 12))]);
        assert_eq!(ranges(&cut, "recreated"), [Some((5, 12))]);
        assert_eq!(notes(&cut), [("unavailable", OFFSETS_TOPIC)]);
        assert_eq!(cut.hold, None);
    }
}
