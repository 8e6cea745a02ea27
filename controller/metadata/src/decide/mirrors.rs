//! The life of a mirror. `manage` has an administrator's actions, `update` the changes that its
//! coordinator finds in the source, and `acls` the ACLs among them. This file has the stop, which
//! both a failover and a promotion end in. `restore` has the topics of a backup's restore, which are
//! mirror topics without a mirror.

mod acl_plan;
mod acls;
mod findings;
mod manage;
mod restore;
#[cfg(test)]
mod tests;
mod update;

use std::collections::BTreeMap;

pub use acl_plan::MirrorAclPlan;
use protocol::{ErrorCode, LeaderEpoch, TopicId, Uuid};

use super::Refusal;
use crate::{
    ClusterImage, MetadataRecord, Topic,
    config::{NamePattern, Overrides},
    generation::advance::advanced_epoch,
    record::{MirrorRecord, MirrorTopicRecord},
};

impl ClusterImage {
    /// The read-only or the stopped topics of a mirror, sorted by name.
    fn mirror_topics(&self, mirror_id: Uuid, are_stopped: bool) -> Vec<&Topic> {
        let own = self.mirrors().topics_of(mirror_id).filter(|it| it.is_stopped == are_stopped);
        let mut topics: Vec<_> = own.filter_map(|it| self.topics().by_id(it.topic_id)).collect();
        topics.sort_unstable_by_key(|topic| &topic.name);
        topics
    }

    /// The records that make `topics` writable, and end the copying of all that match `pattern`.
    fn stop_topics(
        &self,
        mut mirror: MirrorRecord,
        pattern: &str,
        topics: &[&Topic],
    ) -> Vec<MetadataRecord> {
        mirror.stopped_topics.push(pattern.to_owned());
        mirror.is_paused &= !mirror.is_stopped();
        let states = topics.iter().filter_map(|topic| self.mirrors().topic(topic.id));
        let stopped = states.map(|it| MirrorTopicRecord { is_stopped: true, ..(**it).clone() });

        let range = self.own_producer_id_range(mirror.id).map(MetadataRecord::from);
        let records = range.into_iter().chain(stopped.map(MetadataRecord::from));
        records.chain([next_epoch(mirror).into()]).collect()
    }

    /// Refuses an administrator's change to a topic config that the topic's mirror would undo.
    pub(super) fn check_unmirrored_configs(
        &self,
        topic: &Topic,
        current: &Overrides,
        desired: &Overrides,
    ) -> Result<(), Refusal> {
        let Some(mirror) = self.mirrors().copier_of(topic.id) else { return Ok(()) };
        let (name, config) = (&mirror.name, mirror.config());
        let mut changed = current
            .keys()
            .chain(desired.keys())
            .filter(|key| current.get(*key) != desired.get(*key));
        match changed
            .find(|key| config.copies_config(key) || config.topic_configs.contains_key(*key))
        {
            None => Ok(()),
            Some(key) => Err(Refusal::new(
                ErrorCode::PolicyViolation,
                format!(
                    "Mirror '{name}' sets {key} of this topic, and would undo the change. Change it in the \
                 source, or add the key to mirror.topic.properties.exclude and try again."
                ),
            )),
        }
    }
}

/// Completes the records of CreateTopics, so that they create mirror topics. `states` has each of the topics.
fn as_mirror_topics(
    mut records: Vec<MetadataRecord>,
    states: BTreeMap<TopicId, MirrorTopicRecord>,
) -> Vec<MetadataRecord> {
    for record in &mut records {
        if let MetadataRecord::Partition(partition) = record {
            partition.leader_epoch = states[&partition.topic_id].first_local_epoch;
        }
    }

    records.extend(states.into_values().map(MetadataRecord::from));
    records
}

fn first_local_epoch(source_epoch: LeaderEpoch) -> Result<LeaderEpoch, Refusal> {
    advanced_epoch(source_epoch.0.max(0), 1).map(LeaderEpoch).ok_or_else(|| {
        invalid(format!(
            "The source's leader epoch {source_epoch} leaves no room for local epochs."
        ))
    })
}

fn next_epoch(mirror: MirrorRecord) -> MirrorRecord {
    // An acceptance ends with its promotion.
    let accepted = if mirror.promotion.is_some() { mirror.accepted } else { Vec::new() };
    MirrorRecord { epoch: mirror.epoch.saturating_add(1), accepted, ..mirror }
}

fn matching<'a>(mut topics: Vec<&'a Topic>, pattern: &str) -> Result<Vec<&'a Topic>, Refusal> {
    let pattern = NamePattern::new(pattern)
        .map_err(|reason| invalid(format!("Invalid pattern of topics: {reason}.")))?;
    topics.retain(|topic| pattern.matches(topic.name.as_str()));
    Ok(topics)
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
