//! Turns a run's journal into lanes: one for each node, partition and client.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use broker::observer::ReplicaId;
use metadata::ClusterImage;
use protocol::{BrokerId, PartitionIndex, TopicId, TopicPartition};

use crate::journal::{Change, Completion, Entry, ProcessState};

/// A labelled time range, in seconds. One that has not ended has an infinite `to`.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) from: f64,
    pub(super) to: f64,
    /// Its CSS class.
    pub(super) class: &'static str,
    pub(super) label: String,
}

/// Spans that do not overlap, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Track(pub(super) Vec<Span>);

impl Track {
    fn open(&self) -> Option<&Span> {
        self.0.last().filter(|span| span.to.is_infinite())
    }

    fn close(&mut self, at: f64) {
        if let Some(last) = self.0.last_mut() {
            last.to = last.to.min(at);
        }
    }

    fn set(&mut self, at: f64, class: &'static str, label: String) {
        if self.open().is_none_or(|span| span.label != label) {
            self.close(at);
            self.0.push(Span { from: at, to: f64::INFINITY, class, label });
        }
    }
}

/// A replica's offsets from a time on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offsets {
    pub(super) at: f64,
    pub(super) log_end_offset: i64,
    pub(super) high_watermark: i64,
}

/// A part of a lane.
pub(super) enum Row<'a> {
    Spans(&'a Track),
    Completions(&'a [(f64, Completion)]),
    Offsets(&'a BTreeMap<BrokerId, Vec<Offsets>>),
}

pub(super) struct Lane<'a> {
    pub(super) name: String,
    pub(super) rows: Vec<Row<'a>>,
}

#[derive(Default)]
struct Node {
    process: Track,
    controller: Track,
    /// As many tracks as faults overlap.
    faults: Vec<Track>,
}

#[derive(Default)]
pub(super) struct Partition {
    pub(super) name: String,
    /// The leader and the ISR that the controller has committed.
    committed: Track,
    /// The role that each replica believes it has.
    roles: BTreeMap<BrokerId, Track>,
    offsets: BTreeMap<BrokerId, Vec<Offsets>>,
}

impl Partition {
    pub(super) fn lanes(&self) -> Vec<Lane<'_>> {
        vec![
            Lane { name: self.name.clone(), rows: vec![Row::Spans(&self.committed)] },
            Lane { name: "offsets".to_owned(), rows: vec![Row::Offsets(&self.offsets)] },
        ]
    }
}

#[derive(Default)]
pub(super) struct Timeline {
    /// The time of the last entry.
    pub(super) end: f64,
    nodes: BTreeMap<BrokerId, Node>,
    partitions: BTreeMap<(TopicId, PartitionIndex), Partition>,
    clients: BTreeMap<Arc<str>, Vec<(f64, Completion)>>,
}

impl Timeline {
    pub(super) fn of(journal: &[Entry]) -> Self {
        let mut timeline = Self::default();
        for Entry { at, change } in journal {
            timeline.end = at.as_secs_f64();
            timeline.add(timeline.end, change);
        }
        timeline
    }

    fn add(&mut self, at: f64, change: &Change) {
        match change {
            Change::Note(_) => {}
            Change::Process { node, state } => self.add_process_state(at, *node, *state),
            Change::FaultStarted { node, fault } => {
                let tracks = &mut self.nodes.entry(*node).or_default().faults;
                let free = tracks.iter().position(|track| track.open().is_none());
                let free = free.unwrap_or(tracks.len());
                tracks.resize_with(tracks.len().max(free + 1), Track::default);
                tracks[free].set(at, "fault", fault.clone());
            }
            Change::FaultEnded { node, fault } => {
                let mut tracks = self.nodes.entry(*node).or_default().faults.iter_mut();
                if let Some(track) =
                    tracks.find(|it| it.open().is_some_and(|span| span.label == *fault))
                {
                    track.close(at);
                }
            }
            Change::ActiveController { node: active, previous } => {
                if let Some(previous) = previous.filter(|previous| previous != active) {
                    self.nodes.entry(previous).or_default().controller.close(at);
                }
                let track = &mut self.nodes.entry(*active).or_default().controller;
                track.set(at, "controller", "active controller".to_owned());
            }
            Change::Metadata(image) => self.add_metadata(at, image),
            Change::Assigned { replica, leader, leader_epoch } => {
                let (class, role) = match *leader {
                    leader if leader == replica.broker => ("leader", "leader".to_owned()),
                    BrokerId(..0) => ("follower", "no leader".to_owned()),
                    leader => ("follower", format!("follows {leader}")),
                };
                let track = self.partition(replica).roles.entry(replica.broker).or_default();
                track.set(at, class, format!("{role}, epoch {leader_epoch}"));
            }
            Change::Offsets { replica, log_end_offset, high_watermark } => {
                let offsets = Offsets {
                    at,
                    log_end_offset: log_end_offset.0,
                    high_watermark: high_watermark.0,
                };
                self.partition(replica).offsets.entry(replica.broker).or_default().push(offsets);
            }
            Change::Completed { client, outcome } => {
                self.clients.entry(Arc::clone(client)).or_default().push((at, *outcome));
            }
        }
    }

    fn add_process_state(&mut self, at: f64, id: BrokerId, state: ProcessState) {
        let name = match state {
            ProcessState::Starting => "starting",
            ProcessState::Serving => "serving",
            ProcessState::Paused => "paused",
            ProcessState::Down => "down",
        };
        let node = self.nodes.entry(id).or_default();
        node.process.set(at, name, name.to_owned());
        if state == ProcessState::Down {
            node.controller.close(at);
            let roles = self.partitions.values_mut().filter_map(|it| it.roles.get_mut(&id));
            roles.for_each(|role| role.close(at));
        }
    }

    fn add_metadata(&mut self, at: f64, image: &ClusterImage) {
        for topic in image.topics().iter() {
            for (index, state) in topic.partitions() {
                let partition = self.partitions.entry((topic.id, index)).or_default();
                partition.name = format!("{}-{index}", topic.name);
                let mut isr = state.isr.clone();
                isr.sort();
                let isr: String = isr.iter().map(|id| format!(" {id}")).collect();
                let (class, leader) = match state.leader {
                    Some(leader) if state.isr.len() >= state.replicas.len() => {
                        ("replicated", format!("leader {leader}"))
                    }
                    Some(leader) => ("degraded", format!("leader {leader}")),
                    None => ("down", "no leader".to_owned()),
                };
                partition.committed.set(at, class, format!("{leader}, ISR{isr}"));
            }
        }
        // A run may have several clusters, each with its own node ids.
        let deleted = self.partitions.iter_mut().filter(|((id, _), partition)| {
            let is_here = partition.roles.keys().any(|node| image.brokers().get(*node).is_some());
            (is_here || partition.roles.is_empty()) && image.topics().by_id(*id).is_none()
        });
        deleted.for_each(|(_, partition)| partition.committed.close(at));
    }

    fn partition(&mut self, replica: &ReplicaId) -> &mut Partition {
        self.partitions.entry((replica.topic, replica.partition)).or_default()
    }

    /// The partitions that have records: the latest one of the violation's name, then the busiest.
    pub(super) fn partitions_by_relevance(
        &self,
        violated: Option<&TopicPartition>,
    ) -> Vec<&Partition> {
        let violated = violated.map(ToString::to_string);
        let is_violated = |partition: &Partition| Some(&partition.name) == violated.as_ref();
        let mut partitions: Vec<_> = self.partitions.values().collect();
        partitions.retain(|partition| is_violated(partition) || !partition.offsets.is_empty());
        partitions.sort_by_key(|partition| {
            let changes: usize = partition.offsets.values().map(Vec::len).sum();
            Reverse((is_violated(partition), partition.committed.open().is_some(), changes))
        });
        partitions
    }

    /// The lanes of all nodes and clients, and of one partition.
    pub(super) fn lanes<'a>(&'a self, partition: Option<&'a Partition>) -> Vec<Lane<'a>> {
        let nodes = self.nodes.iter().map(|(id, node)| {
            let role = partition.and_then(|partition| partition.roles.get(id));
            let tracks =
                [&node.process, &node.controller].into_iter().chain(role).chain(&node.faults);
            Lane { name: format!("node {id}"), rows: tracks.map(Row::Spans).collect() }
        });
        let clients = self.clients.iter().map(|(name, completions)| Lane {
            name: name.to_string(),
            rows: vec![Row::Completions(completions)],
        });
        nodes.chain(partition.into_iter().flat_map(Partition::lanes)).chain(clients).collect()
    }
}
