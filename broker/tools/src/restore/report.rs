//! The output of `ottla restore`, as text or JSON.

use std::{collections::BTreeMap, fmt};

use protocol::{GroupId, PartitionIndex, TopicName, TopicPartition};
use serde::Serialize;
use tiering::restore::{DamagedTopic, OffsetPlan, PartitionPlan, TopicPlan};

use super::{
    absent::{AbsentTopics, name_some},
    target::GroupResult,
};
use crate::{
    Error,
    offset_lookup::Offsets,
    output::{Table, optional_cell},
    printable,
    time::rfc3339,
};

/// The kinds of data that no bucket has.
const NOT_RESTORED: [&str; 4] = [
    "the records after END, and the transactions that are open there",
    "compacted and other untiered topics",
    "share groups and transactional ids",
    "users, ACLs, quotas and broker configs",
];

const EXPIRED: &str = "all of its records are past retention.ms, and expire at once; to keep them, restore it with \
                       --topic-config retention.ms=-1";

#[derive(Debug, Serialize)]
pub(super) struct Report {
    /// The old cluster's id.
    from: String,
    dry_run: bool,
    own_objects: bool,
    pub(super) topics: Vec<TopicView>,
    pub(super) groups: Vec<GroupView>,
    /// `None` if the bucket has no snapshot of the registry.
    pub(super) schemas: Option<SchemasView>,
    #[serde(flatten)]
    pub(super) absent: AbsentTopics,
    not_restored: &'static [&'static str],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    #[default]
    Planned,
    Restored,
    AlreadyRestored,
    HasMembers,
    LacksState,
    Failed,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct TopicView {
    /// `None` if no manifest is readable.
    topic: Option<String>,
    outcome: Outcome,
    error: Option<String>,
    source: String,
    superseded: Vec<String>,
    /// `None` unless this run creates the topic.
    replication_factor: Option<i16>,
    /// `None` if the topic is damaged.
    old_replication_factor: Option<i16>,
    configs: BTreeMap<String, String>,
    partitions: Vec<PartitionView>,
    losses: Vec<String>,
    /// Whether all records are past `retention.ms`.
    is_expired: bool,
    /// Whether this run has applied `--own-objects`.
    owns_objects: bool,
}

#[derive(Debug, Serialize)]
struct PartitionView {
    partition: i32,
    has_manifest: bool,
    start_offset: i64,
    end_offset: i64,
    last_timestamp: Option<i64>,
    bytes: u64,
    /// The new log start offset, if retention has already raised it.
    expired_until: Option<i64>,
}

#[derive(Debug, Serialize)]
pub(super) struct GroupView {
    group: String,
    outcome: Outcome,
    error: Option<String>,
    offsets: Vec<OffsetView>,
    /// The topics with the group's Kafka Streams state that do not return.
    lacking_state: Vec<String>,
}

#[derive(Debug, Serialize)]
struct OffsetView {
    topic: String,
    partition: i32,
    offset: i64,
    uploaded_offset: i64,
    uploaded_at: i64,
    /// The offset that the group already had, and keeps.
    kept_offset: Option<i64>,
}

#[derive(Debug, Serialize)]
pub(super) struct SchemasView {
    outcome: Outcome,
    error: Option<String>,
    versions: usize,
    uploaded_at: i64,
    age_ms: i64,
}

impl SchemasView {
    pub(super) fn planned(versions: usize, uploaded_at: i64, now: i64) -> Self {
        Self {
            outcome: Outcome::Planned,
            error: None,
            versions,
            uploaded_at,
            age_ms: now.saturating_sub(uploaded_at).max(0),
        }
    }

    /// Records whether anything was written, or the failure.
    pub(super) fn finish(&mut self, result: &Result<bool, Error>) {
        self.error = result.as_ref().err().map(ToString::to_string);
        self.outcome = result.as_ref().map_or(Outcome::Failed, |is_new| {
            if *is_new { Outcome::Restored } else { Outcome::AlreadyRestored }
        });
    }
}

impl Outcome {
    fn verb(self) -> &'static str {
        match self {
            Self::Planned => "can be restored",
            Self::Restored => "restored",
            Self::AlreadyRestored => "was already restored",
            Self::Failed | Self::HasMembers | Self::LacksState => "not restored",
        }
    }
}

impl TopicView {
    pub(super) fn planned(topic: &TopicPlan, replication_factor: i16) -> Self {
        let partition = |(partition, plan): (i32, &Option<PartitionPlan>)| {
            let PartitionPlan { start_offset, end_offset, last_timestamp, bytes, .. } =
                plan.unwrap_or_default();
            PartitionView {
                partition,
                has_manifest: plan.is_some(),
                start_offset: start_offset.0,
                end_offset: end_offset.0,
                last_timestamp: last_timestamp.map(|time| time.0),
                bytes,
                expired_until: None,
            }
        };
        Self {
            topic: Some(topic.name.to_string()),
            source: topic.source.clone(),
            superseded: topic.superseded.clone(),
            replication_factor: (!topic.is_restored).then_some(replication_factor),
            old_replication_factor: Some(topic.replication_factor),
            configs: topic.configs.clone(),
            losses: topic.losses.clone(),
            is_expired: super::is_expired(topic),
            partitions: (0..).zip(&topic.partitions).map(partition).collect(),
            ..Self::default()
        }
    }

    pub(super) fn damaged(topic: &DamagedTopic) -> Self {
        Self {
            topic: topic.name.as_ref().map(ToString::to_string),
            outcome: Outcome::Failed,
            error: Some(topic.errors.join("; ")),
            source: topic.source.clone(),
            ..Self::default()
        }
    }

    /// Records the topic's log start offsets in the new cluster, or the failure.
    pub(super) fn finish(&mut self, topic: &TopicPlan, starts: &Result<Offsets, Error>) {
        self.error = starts.as_ref().err().map(ToString::to_string);
        self.outcome = match starts {
            Err(_) => Outcome::Failed,
            Ok(_) if topic.is_restored => Outcome::AlreadyRestored,
            Ok(_) => Outcome::Restored,
        };
        let Ok(starts) = starts else { return };
        for view in &mut self.partitions {
            let partition = PartitionIndex(view.partition);
            let start = starts.get(&TopicPartition { topic: topic.name.clone(), partition });
            view.expired_until = start.map(|it| it.0).filter(|start| *start > view.start_offset);
        }
    }

    fn name(&self) -> String {
        printable(self.topic.as_ref().unwrap_or(&self.source))
    }

    fn replication_warning(&self) -> Option<String> {
        let (new, old) = self.replication_factor.zip(self.old_replication_factor)?;
        (new < old && self.outcome != Outcome::Failed).then(|| {
            format!(
                "its replication factor is lowered from {old} to {new}; with {old} brokers, \
                 `ottla topic reassign {} --replication-factor {old}` raises it",
                self.name()
            )
        })
    }

    fn warnings(&self) -> impl Iterator<Item = String> {
        let (name, source) = (self.name(), &self.source);
        let partitions = |is_listed: fn(&PartitionView) -> bool| {
            let listed = self.partitions.iter().filter(|it| is_listed(it));
            let listed: Vec<_> = listed.map(|it| it.partition.to_string()).collect();
            (!listed.is_empty()).then(|| listed.join(","))
        };

        let warnings = [
            self.is_expired.then(|| EXPIRED.to_owned()),
            self.replication_warning(),
            self.superseded.last().map(|other| {
                let others = self.superseded.join(", ");
                format!(
                    "several logs have this name, and it continues {source}; not restored: {others}; \
                     --topic={other} restores that log instead"
                )
            }),
            partitions(|it| !it.has_manifest).map(|listed| {
                format!("these partitions have no manifest, and are empty: {listed}")
            }),
            partitions(|it| it.expired_until.is_some()).map(|listed| {
                format!(
                    "retention has already removed restored records of these partitions: {listed}"
                )
            }),
        ];
        warnings
            .into_iter()
            .flatten()
            .chain(self.losses.iter().cloned())
            .map(move |warning| format!("topic {name}: {warning}"))
    }
}

impl GroupView {
    pub(super) fn planned(
        group: &GroupId,
        offsets: &BTreeMap<TopicPartition, OffsetPlan>,
        lacking_state: &[TopicName],
    ) -> Self {
        let offsets = offsets.iter().map(|(at, plan)| OffsetView {
            topic: at.topic.to_string(),
            partition: at.partition.0,
            offset: plan.offset.0,
            uploaded_offset: plan.uploaded_offset.0,
            uploaded_at: plan.uploaded_at.0,
            kept_offset: None,
        });
        let (outcome, offsets) = (Outcome::Planned, offsets.collect());
        let lacking_state = lacking_state.iter().map(ToString::to_string).collect();
        Self { group: group.to_string(), outcome, error: None, offsets, lacking_state }
    }

    /// Records that the offsets are not committed, because the group would resume without its state.
    pub(super) fn withhold(&mut self) {
        self.outcome = Outcome::LacksState;
    }

    fn warning(&self) -> Option<String> {
        let group = printable(&self.group);
        let topics: Vec<_> = self.lacking_state.iter().map(String::as_str).collect();
        let state = name_some(&topics);
        match self.outcome {
            Outcome::HasMembers => Some(format!(
                "group {group} has members, so its offsets are not restored: stop them, delete the group, and run \
                 the command again"
            )),
            Outcome::LacksState => Some(format!(
                "group {group} has its state in {state}, which does not return, so its offsets are not restored: \
                 let the application process its input again, or run the command with --resume-group {group}"
            )),
            Outcome::Failed => None,
            Outcome::Planned | Outcome::Restored | Outcome::AlreadyRestored => (!topics.is_empty())
                .then(|| format!("group {group} resumes without its state in {state}")),
        }
    }

    pub(super) fn finish(&mut self, result: &Result<GroupResult, Error>) {
        self.error = result.as_ref().err().map(ToString::to_string);
        self.outcome = match result {
            Err(_) => Outcome::Failed,
            Ok(GroupResult::HasMembers) => Outcome::HasMembers,
            Ok(GroupResult::Committed { kept }) => {
                for view in &mut self.offsets {
                    let (topic, partition) = (view.topic.as_str().into(), view.partition.into());
                    let kept = kept.get(&TopicPartition { topic, partition });
                    view.kept_offset = kept.map(|it| it.offset.0);
                }
                let is_unchanged = self.offsets.iter().all(|it| it.kept_offset.is_some());
                if is_unchanged { Outcome::AlreadyRestored } else { Outcome::Restored }
            }
        };
    }
}

impl Report {
    pub(super) fn new(from: &str, dry_run: bool, own_objects: bool) -> Self {
        Self {
            from: from.to_owned(),
            dry_run,
            own_objects,
            topics: Vec::new(),
            groups: Vec::new(),
            schemas: None,
            absent: AbsentTopics::default(),
            not_restored: &NOT_RESTORED,
        }
    }

    pub(super) fn set_owned(&mut self, topic: &TopicPlan, owns_objects: bool) {
        self.topics
            .iter_mut()
            .filter(|it| it.source == topic.source)
            .for_each(|it| it.owns_objects = owns_objects);
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let topics = self.topics.iter().flat_map(TopicView::warnings);
        let groups = self.groups.iter().filter_map(GroupView::warning);
        topics.chain(self.absent.warning()).chain(groups)
    }

    fn partitions(&self) -> Table {
        let mut table = Table::new(["TOPIC", "PARTITION", "START", "END", "LAST RECORD", "BYTES"]);
        for topic in self.topics.iter().filter(|topic| topic.outcome != Outcome::Failed) {
            for view in &topic.partitions {
                table.row([
                    topic.name(),
                    view.partition.to_string(),
                    view.start_offset.to_string(),
                    view.end_offset.to_string(),
                    optional_cell(view.last_timestamp.map(rfc3339)),
                    view.bytes.to_string(),
                ]);
            }
        }
        table
    }

    fn offsets(&self) -> Table {
        let mut table = Table::new(["GROUP", "TOPIC", "PARTITION", "OFFSET", "UPLOADED", "NOTE"]);
        for group in &self.groups {
            for view in &group.offsets {
                let note = match (group.outcome, view.kept_offset) {
                    (Outcome::Failed | Outcome::HasMembers, _) => Some("not restored".to_owned()),
                    (Outcome::LacksState, _) => Some("not restored: lacks its state".to_owned()),
                    (_, Some(kept)) => Some(format!("skipped: the group has offset {kept}")),
                    _ => (view.offset < view.uploaded_offset)
                        .then(|| format!("lowered from {}", view.uploaded_offset)),
                };
                table.row([
                    printable(&group.group),
                    printable(&view.topic),
                    view.partition.to_string(),
                    view.offset.to_string(),
                    rfc3339(view.uploaded_at),
                    optional_cell(note),
                ]);
            }
        }
        table
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(SchemasView { outcome, versions, uploaded_at, age_ms, .. }) = &self.schemas {
            let age = jiff::SignedDuration::from_secs(age_ms / 1000);
            writeln!(
                f,
                "schema registry {} from its snapshot of {}, {age:#} old; versions: {versions}",
                outcome.verb(),
                rfc3339(*uploaded_at)
            )?;
        }
        for topic in &self.topics {
            let verb = topic.outcome.verb();
            let owned = if topic.owns_objects { ", and owns its objects" } else { "" };
            writeln!(f, "topic {} {verb} from {}{owned}", topic.name(), topic.source)?;
        }
        if self.topics.iter().all(|topic| topic.outcome == Outcome::Failed) {
            return write!(f, "{}", self.absent);
        }
        write!(f, "\n{}", self.partitions())?;
        match self.groups.is_empty() {
            true => writeln!(f, "\nThe bucket has no group offsets for these topics.")?,
            false => write!(f, "\n{}", self.offsets())?,
        }
        write!(f, "{}", self.absent)?;
        writeln!(f, "\nThese do not return:\n- {}", self.not_restored.join("\n- "))?;
        if self.dry_run {
            writeln!(f, "\nThis was a dry run. Nothing was changed.")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowered_replication_factor_is_a_warning() {
        let warnings = |replication_factor, outcome| -> Vec<String> {
            let view = TopicView {
                topic: Some("orders".to_owned()),
                outcome,
                replication_factor,
                old_replication_factor: Some(3),
                ..TopicView::default()
            };
            view.warnings().collect()
        };

        let lowered = warnings(Some(1), Outcome::Restored).concat();
        assert!(lowered.contains("lowered from 3 to 1"), "{lowered}");
        assert!(
            lowered.contains("`ottla topic reassign orders --replication-factor 3`"),
            "{lowered}"
        );
        assert!(warnings(Some(3), Outcome::Restored).is_empty());
        assert!(warnings(Some(1), Outcome::Failed).is_empty());
    }
}
