//! The copies of all topics in a run: which ones continue, and whether they have all that a cut needs. No I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use archive::{ConfigValue, Note, NoteKind, Partition, Topic};
use client::metadata_cache::Leader;
use protocol::{PartitionIndex, TopicId, TopicName, TopicPartition, sometimes};
use tokio::time::Instant;

use super::{Fault, partition::PartitionCopy, visibility::Listing};
use crate::cut::{Bounds, TopicBounds, unavailable};

/// Ends the detail of a note that stands for several events.
const REPEATED: &str = "; this has happened again since";

/// The copies of all topics.
#[derive(Debug)]
pub(super) struct Copies {
    topics: BTreeMap<TopicName, TopicCopy>,
    /// The notes that checkpoints keep, by subject and kind.
    events: BTreeMap<(String, String), Note>,
}

#[derive(Debug, Default)]
struct TopicCopy {
    topic_id: TopicId,
    replication_factor: i16,
    configs: Vec<ConfigValue>,
    /// The result of reading `configs` in this run. A failure does not replace a success.
    described: Option<Result<(), Fault>>,
    /// Whether the latest bounds have the topic. Others stay until the end, since a listing may be stale.
    is_listed: bool,
    slots: Vec<Slot>,
}

/// A partition's copy, and the state of its fetches.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) copy: PartitionCopy,
    /// The parent's copy.
    earlier: Partition,
    /// `None` until it is looked up, and after a failure.
    pub(super) leader: Option<Leader>,
    /// The time of the first failure since the last progress.
    pub(super) failing_since: Option<Instant>,
    /// The number of Metadata responses in a row that lack the topic.
    pub(super) misses: u32,
    /// Set when the partition is given up, until there are new bounds.
    failure: Option<Fault>,
    /// Whether it was given up with the previous bounds.
    has_failed_before: bool,
}

/// A slot with its names.
#[derive(Debug)]
pub(super) struct Task<'a> {
    pub(super) partition: TopicPartition,
    pub(super) topic_id: TopicId,
    pub(super) slot: &'a mut Slot,
}

/// The result of checking the tails of a cut.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    pub(super) notes: Vec<Note>,
    /// Whether another cut may remove a note.
    pub(super) needs_another_cut: bool,
}

impl Verdict {
    pub(super) fn has_all_tails(&self) -> bool {
        self.notes.iter().all(|note| note.kind() == Some(NoteKind::LeftOut))
    }
}

impl Slot {
    fn new(earlier: Partition) -> Self {
        Self {
            copy: PartitionCopy::new(earlier.clone()),
            earlier,
            leader: None,
            failing_since: None,
            misses: 0,
            failure: None,
            has_failed_before: false,
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        self.failure.is_none() && !self.copy.is_done()
    }

    /// Gives the partition up, unless the fault is transient and has lasted for less than `timeout`.
    pub(super) fn on_fault(&mut self, fault: Fault, now: Instant, timeout: Duration) {
        self.leader = None;
        let since = *self.failing_since.get_or_insert(now);
        if !matches!(fault, Fault::Transient(_)) || now.duration_since(since) >= timeout {
            self.failure = Some(fault);
        }
    }
}

impl Copies {
    /// Starts from the parent's topics and notes.
    pub(super) fn new(topics: Vec<Topic>, notes: Vec<Note>) -> Self {
        let topics = topics.into_iter().map(|topic| {
            let copy = TopicCopy {
                topic_id: topic.topic_id,
                replication_factor: topic.replication_factor,
                configs: topic.configs,
                slots: topic.partitions.into_iter().map(Slot::new).collect(),
                ..TopicCopy::default()
            };
            (topic.name, copy)
        });

        let mut copies = Self { topics: topics.collect(), events: BTreeMap::new() };
        for note in notes {
            copies.add_event(note);
        }
        copies
    }

    /// Sets the bounds to copy.
    pub(super) fn aim(&mut self, bounds: &Bounds) {
        self.collect_events();
        for topic in self.topics.values_mut() {
            topic.is_listed = false;
        }

        for (name, listed) in bounds {
            if self.topics.get(name).is_some_and(|topic| topic.is_recreated(listed)) {
                sometimes!("a backup notices a re-created topic");
                self.topics.remove(name);
                let detail = "the topic was deleted and created again; older backups have its earlier records";
                self.add_event(Note::new(NoteKind::Recreated, name.as_str(), detail));
            }
            self.topics.entry(name.clone()).or_default().aim(listed);
        }
    }

    /// The partitions that need a fetch.
    pub(super) fn pending_tasks(&mut self) -> Vec<Task<'_>> {
        self.tasks(|is_listed, slot| is_listed && slot.is_pending())
    }

    /// The partitions whose roots must be read.
    pub(super) fn tasks_without_root(&mut self) -> Vec<Task<'_>> {
        self.tasks(|is_listed, slot| {
            is_listed && slot.failure.is_none() && slot.copy.root_to_load().is_some()
        })
    }

    pub(super) fn all_tasks(&mut self) -> Vec<Task<'_>> {
        self.tasks(|_, _| true)
    }

    /// The partitions that have failed for the whole timeout, with the latest bounds.
    pub(super) fn given_up(&self) -> BTreeSet<TopicPartition> {
        let mut partitions = BTreeSet::new();
        for (name, topic) in self.listed() {
            for (slot, index) in topic.slots.iter().zip(0..) {
                if matches!(slot.failure, Some(Fault::Transient(_))) {
                    partitions.insert(named(name, index));
                }
            }
        }
        partitions
    }

    pub(super) fn topics_to_describe(&self, of_all: bool) -> Vec<TopicName> {
        let wanted = self.listed().filter(|(_, topic)| of_all || topic.described != Some(Ok(())));
        wanted.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn set_configs(
        &mut self,
        name: &TopicName,
        configs: Result<Vec<ConfigValue>, Fault>,
    ) {
        let Some(topic) = self.topics.get_mut(name) else { return };
        match configs {
            Ok(configs) => (topic.configs, topic.described) = (configs, Some(Ok(()))),
            Err(_) if topic.described == Some(Ok(())) => {}
            Err(fault) => topic.described = Some(Err(fault)),
        }
    }

    /// The partitions for [`Self::limit_size`], in order.
    pub(super) fn large_compacted_partitions(&self) -> Vec<TopicPartition> {
        let mut partitions = Vec::new();
        for (name, topic) in self.listed().filter(|(_, topic)| topic.is_compacted()) {
            for (slot, index) in topic.slots.iter().zip(0..) {
                if slot.failure.is_none() && slot.copy.is_large() {
                    partitions.push(named(name, index));
                }
            }
        }
        partitions
    }

    pub(super) fn limit_size(&mut self, partition: &TopicPartition, log_bytes: Option<i64>) {
        let index = usize::try_from(partition.partition.0).unwrap_or(usize::MAX);
        let topic = self.topics.get_mut(&partition.topic);
        if let Some(slot) = topic.and_then(|topic| topic.slots.get_mut(index)) {
            slot.copy.limit_size(log_bytes);
        }
    }

    /// Compares the copies with the latest bounds, when no partition is pending.
    pub(super) fn check_tails(&self) -> Verdict {
        let mut verdict = Verdict::default();
        for (name, topic) in self.listed() {
            if topic.slots.is_empty() {
                let detail = "the cluster lists no partition of the topic";
                verdict.notes.push(Note::new(NoteKind::Unavailable, name.as_str(), detail));
            }
            if let Some(Err(fault)) = &topic.described {
                verdict.notes.push(fault.to_note(&format!("configs of topic {name}")));
                verdict.needs_another_cut |= matches!(fault, Fault::Changed(_));
            }

            for (slot, index) in topic.slots.iter().zip(0..) {
                let subject = || named(name, index).to_string();
                if let Some(fault) = &slot.failure {
                    verdict.notes.push(unavailable(&subject(), fault.reason()));
                    // A partition that stays offline must not make the cluster hold commits again and again.
                    verdict.needs_another_cut |= match fault {
                        Fault::Transient(_) => !slot.has_failed_before,
                        Fault::Lasting(_) => false,
                        Fault::Changed(_) => true,
                    };
                } else if let Some(defect) = slot.copy.tail_defect() {
                    verdict.notes.push(Note::new(NoteKind::Overtaken, subject(), defect));
                    verdict.needs_another_cut = true;
                }
            }
        }
        verdict
    }

    pub(super) fn listing(&self) -> Listing {
        let unlisted = self.topics.iter().filter(|(_, topic)| !topic.is_listed);
        let unlisted = unlisted.map(|(name, _)| name.clone()).collect();
        Listing { is_empty: self.listed().next().is_none(), unlisted }
    }

    /// Treats unlisted topics as unavailable, so that [`Self::finish`] keeps their copies.
    pub(super) fn keep_hidden(&mut self, names: &[TopicName]) {
        for name in names {
            let Some(topic) = self.topics.get_mut(name) else { continue };
            topic.is_listed = true;
            for slot in &mut topic.slots {
                slot.failure = Some(Fault::Lasting("the topic is hidden".to_owned()));
            }
        }
    }

    /// Drops the topics that the cut lacks, with a note. An unavailable partition keeps its best copy.
    pub(super) fn finish(&mut self) {
        self.collect_events();
        for (name, topic) in std::mem::take(&mut self.topics) {
            if topic.is_listed {
                self.topics.insert(name, topic);
            } else {
                let detail = "the cluster no longer lists the topic; older backups may have it";
                self.add_event(Note::new(NoteKind::LeftOut, name.as_str(), detail));
            }
        }

        for slot in self.topics.values_mut().flat_map(|topic| &mut topic.slots) {
            if slot.failure.is_some() {
                slot.copy.fall_back_to(&slot.earlier);
            }
        }
    }

    /// The topics for a manifest, after their roots are saved.
    pub(super) fn to_topics(&self) -> Vec<Topic> {
        let topics = self.topics.iter().filter(|(_, topic)| !topic.slots.is_empty());
        let topics = topics.map(|(name, topic)| Topic {
            name: name.clone(),
            topic_id: topic.topic_id,
            replication_factor: topic.replication_factor,
            configs: topic.configs.clone(),
            partitions: topic.slots.iter().map(|slot| slot.copy.to_record()).collect(),
        });
        topics.collect()
    }

    /// The notes about expired records, re-created topics and truncations.
    pub(super) fn events(&mut self) -> Vec<Note> {
        self.collect_events();
        self.events.values().cloned().collect()
    }

    fn collect_events(&mut self) {
        let mut notes = Vec::new();
        for task in self.all_tasks() {
            for (kind, detail) in task.slot.copy.take_events() {
                notes.push(Note::new(kind, task.partition.to_string(), detail));
            }
        }

        for note in notes {
            self.add_event(note);
        }
    }

    /// Keeps one note for each subject and kind, however many runs are killed in a row.
    fn add_event(&mut self, note: Note) {
        self.events
            .entry((note.subject.clone(), note.name.clone()))
            .and_modify(|first| {
                if !first.detail.ends_with(REPEATED) {
                    first.detail.push_str(REPEATED);
                }
            })
            .or_insert(note);
    }

    fn listed(&self) -> impl Iterator<Item = (&TopicName, &TopicCopy)> {
        self.topics.iter().filter(|(_, topic)| topic.is_listed)
    }

    fn tasks(&mut self, is_wanted: impl Fn(bool, &Slot) -> bool) -> Vec<Task<'_>> {
        let mut tasks = Vec::new();
        for (name, topic) in &mut self.topics {
            let (topic_id, is_listed) = (topic.topic_id, topic.is_listed);
            for (slot, index) in topic.slots.iter_mut().zip(0..) {
                if is_wanted(is_listed, slot) {
                    tasks.push(Task { partition: named(name, index), topic_id, slot });
                }
            }
        }
        tasks
    }
}

impl TopicCopy {
    fn is_recreated(&self, listed: &TopicBounds) -> bool {
        // A topic with an error is listed without partitions, which is no evidence.
        is_other_topic(self.topic_id, listed.topic_id)
            || (1..self.slots.len()).contains(&listed.partitions.len())
    }

    fn aim(&mut self, listed: &TopicBounds) {
        self.is_listed = true;
        if !listed.partitions.is_empty() {
            (self.topic_id, self.replication_factor) = (listed.topic_id, listed.replication_factor);
            self.slots.resize_with(listed.partitions.len(), || Slot::new(Partition::default()));
        }

        for (index, slot) in self.slots.iter_mut().enumerate() {
            slot.has_failed_before = slot.failure.take().is_some();
            (slot.leader, slot.failing_since, slot.misses) = (None, None, 0);
            match listed.partitions.get(index) {
                Some(Ok(bounds)) => slot.copy.aim(*bounds),
                Some(Err(reason)) => slot.failure = Some(Fault::Transient(reason.clone())),
                None => slot.failure = Some(Fault::Transient("it is not listed".to_owned())),
            }
        }
    }

    fn is_compacted(&self) -> bool {
        let policy = self.configs.iter().find(|config| config.name == "cleanup.policy");
        policy.is_some_and(|policy| policy.value.contains("compact"))
    }
}

/// Whether two ids are known, and differ.
pub(super) fn is_other_topic(own: TopicId, listed: TopicId) -> bool {
    own != listed && own != TopicId::ZERO && listed != TopicId::ZERO
}

fn named(topic: &TopicName, index: i32) -> TopicPartition {
    TopicPartition { topic: topic.clone(), partition: PartitionIndex(index) }
}

#[cfg(test)]
mod tests;
