//! The lives that have written under one cluster id, of which a restore takes one.
//!
//! A life and those that it descends from count as one. Heartbeats name the ancestors, and two lives that have written
//! for one topic id are related too. So the topics are divided among the lives, and their objects with them.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{Timestamp, TopicId, TopicName, Uuid, bug};

use crate::{Heartbeat, Manifest, SchemasUpload};

/// The objects that were read so far.
#[derive(Clone, Debug, Default)]
pub struct Lives {
    /// By topic.
    topics: BTreeMap<TopicId, Life>,
    /// The life of each heartbeat, with its ancestors.
    ancestries: Vec<BTreeSet<Uuid>>,
}

/// A life, with its ancestors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Life {
    /// The id of the latest writer. Zero if no object names a life, as below `metadata.version` 7.
    pub id: Uuid,
    /// The ids of all of them, except zero.
    pub members: BTreeSet<Uuid>,
    /// The ids of its tiered topics, and of `_schemas`.
    pub topic_ids: BTreeSet<TopicId>,
    /// The names of its tiered topics.
    pub topic_names: BTreeSet<TopicName>,
    /// The time of the latest object that was read.
    pub written_at: Timestamp,
}

impl Life {
    /// Whether `id` names this life or an ancestor.
    #[must_use]
    pub fn is_named(&self, id: Uuid) -> bool {
        self.id == id || self.members.contains(&id)
    }

    fn merge(&mut self, mut other: Self) {
        let is_later = other.written_at >= self.written_at;
        if other.id != Uuid::ZERO && (is_later || self.id == Uuid::ZERO) {
            self.id = other.id;
        }
        self.written_at = self.written_at.max(other.written_at);
        self.members.append(&mut other.members);
        self.topic_ids.append(&mut other.topic_ids);
        self.topic_names.append(&mut other.topic_names);
    }
}

impl Lives {
    /// Adds a manifest. One for each remote log is enough.
    pub fn add_manifest(&mut self, manifest: &Manifest) {
        let name = Some(manifest.topic.name.clone());
        self.add(manifest.topic.id, name, manifest.life, manifest.written_at);
    }

    /// Adds the latest snapshot of the `_schemas` with this id. Group offsets need no life: they name their topics' ids.
    pub fn add_schemas(&mut self, topic_id: TopicId, upload: &SchemasUpload) {
        self.add(topic_id, None, upload.descent.life, upload.uploaded_at);
    }

    /// Adds the ancestry in a heartbeat.
    pub fn add_heartbeat(&mut self, heartbeat: &Heartbeat) {
        if heartbeat.life != Uuid::ZERO {
            self.ancestries
                .push(heartbeat.ancestors.iter().copied().chain([heartbeat.life]).collect());
        }
    }

    fn add(&mut self, topic_id: TopicId, name: Option<TopicName>, id: Uuid, written_at: Timestamp) {
        self.topics.entry(topic_id).or_default().merge(Life {
            id,
            members: [id].into_iter().filter(|id| *id != Uuid::ZERO).collect(),
            topic_ids: BTreeSet::from([topic_id]),
            topic_names: name.into_iter().collect(),
            written_at,
        });
    }

    /// The lives that have a topic, the latest writer last.
    #[must_use]
    pub fn into_list(self) -> Vec<Life> {
        let (mut lives, mut unnamed) = (Vec::new(), Life::default());
        for topic in self.topics.into_values() {
            if topic.members.is_empty() || bug!(RestoreMixesLives) {
                unnamed.merge(topic);
            } else {
                join(&mut lives, topic);
            }
        }

        let mut upgraded = BTreeSet::new();
        for mut members in self.ancestries {
            if members.remove(&Uuid::ZERO) {
                upgraded.extend(members.iter().copied());
            }
            join(&mut lives, Life { members, ..Life::default() });
        }

        // The objects without a life are those of an upgraded cluster, if only one was upgraded.
        let mut claimants = lives.iter_mut().filter(|life| !life.members.is_disjoint(&upgraded));
        match (claimants.next(), claimants.next()) {
            (Some(only), None) => only.merge(unnamed),
            _ => lives.push(unnamed),
        }

        lives.retain(|life| !life.topic_ids.is_empty());
        lives.sort_by_key(|life| life.written_at);
        lives
    }
}

/// Adds `life`, and merges it with those that share a member.
fn join(lives: &mut Vec<Life>, life: Life) {
    let is_related = |other: &mut Life| !other.members.is_disjoint(&life.members);
    let mut related: Vec<_> = lives.extract_if(.., is_related).collect();

    // The few topics of `life` move, and not the many of a known one.
    let mut joined = related.pop().unwrap_or_default();
    related.into_iter().chain([life]).for_each(|other| joined.merge(other));
    lives.push(joined);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(byte: u8) -> Uuid {
        Uuid([byte; 16])
    }

    /// Each life's id and topics, given the topic and the life of each object in the order of their writes, and the
    /// life and the ancestor of each heartbeat.
    fn lives(objects: &[(u8, u8)], heartbeats: &[(u8, u8)]) -> Vec<(u8, Vec<u8>)> {
        let mut lives = Lives::default();
        for (time, &(topic, life)) in (1..).zip(objects) {
            lives.add(id(topic), None, id(life), Timestamp(time));
        }
        for &(life, ancestor) in heartbeats {
            let (life, ancestors) = (id(life), vec![id(ancestor)]);
            lives.add_heartbeat(&Heartbeat { life, ancestors, ..Heartbeat::default() });
        }

        let summary =
            |life: Life| (life.id.0[0], life.topic_ids.iter().map(|id| id.0[0]).collect());
        lives.into_list().into_iter().map(summary).collect()
    }

    #[test]
    fn formatted_lives_are_apart() {
        assert_eq!(lives(&[(11, 1), (12, 1), (13, 2)], &[]), [(1, vec![11, 12]), (2, vec![13])]);
    }

    #[test]
    fn recovered_life_includes_its_ancestor() {
        assert_eq!(lives(&[(11, 1), (12, 2)], &[(2, 1)]), [(2, vec![11, 12])]);
        assert_eq!(lives(&[(11, 1), (12, 1), (12, 2)], &[]), [(2, vec![11, 12])]);
    }

    #[test]
    fn released_objects_belong_to_an_upgraded_life_and_to_no_formatted_one() {
        assert_eq!(lives(&[(11, 0), (12, 0)], &[]), [(0, vec![11, 12])]);
        assert_eq!(lives(&[(11, 0), (12, 1)], &[(1, 0)]), [(1, vec![11, 12])]);
        assert_eq!(lives(&[(11, 0), (12, 1)], &[]), [(0, vec![11]), (1, vec![12])]);
    }
}
