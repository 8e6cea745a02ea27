//! The rules by which `metadata.version` rises without an operator.
//!
//! The active controller records the time at which it first finds every node on this release, and
//! raises the level a week later. The rise cannot be undone, so whatever casts doubt on that week
//! starts it again: a rollback of any node, a hold, or a disaster recovery.

use protocol::{BrokerId, Timestamp, api::describe_upgrade::DescribeUpgradeResponse};

use crate::{
    AUTO_UPGRADE_KEY, BrokerRegistration, ClusterImage, MetadataRecord, MetadataVersion, Settings,
    config::Overrides,
    election::TopicConfigs,
    record::{BrokerFeature, FeatureLevelRecord},
};

/// The feature in the registration of a broker whose static configuration holds the upgrade back.
pub const HOLD_FEATURE: &str = "ottla.upgrade.hold";

/// For how long all nodes run this release before the level rises.
const DELAY_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The current time, as far as the nodes' clocks agree. The week runs from the later bound until the
/// earlier one, so that wrong clocks can only lengthen it, unless they are a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeBounds {
    /// The latest time that a majority of the clocks has reached.
    pub earliest: Timestamp,
    /// The earliest time that a majority of the clocks has not passed.
    pub latest: Timestamp,
}

/// The release that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// It supports [`MetadataVersion::CURRENT`].
    Current,
    /// It does not.
    Older,
    /// It does not respond.
    Unknown,
}

/// A broker as it has registered, or a controller as the active one has just found it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeBuild {
    /// Its node id.
    pub id: BrokerId,
    /// Its release.
    pub support: Support,
    /// Whether its static configuration holds the upgrade back.
    pub holds_upgrade: bool,
}

/// Whether a node's static configuration holds the upgrade back.
#[must_use]
pub fn is_held_by(static_config: &Overrides) -> bool {
    static_config.get(AUTO_UPGRADE_KEY).is_some_and(|value| is_hold(value))
}

/// The previous release stores any text for the key. An upgrade cannot be undone, so doubt holds it back.
fn is_hold(value: &str) -> bool {
    !value.trim().eq_ignore_ascii_case("true")
}

/// The nodes that keep the level from rising, by cause. Each list is sorted.
#[derive(Debug, Default)]
struct Blockers {
    older: Vec<BrokerId>,
    silent: Vec<BrokerId>,
    holding: Vec<BrokerId>,
}

impl Blockers {
    /// A silent controller only delays the rise, or else every restart would postpone it.
    fn cancel_the_week(&self) -> bool {
        !self.older.is_empty() || !self.holding.is_empty()
    }

    fn is_empty(&self) -> bool {
        !self.cancel_the_week() && self.silent.is_empty()
    }
}

impl ClusterImage {
    /// Cancels the week if the record shows that an older release has run, however briefly.
    pub(crate) fn notice_rollback(&mut self, record: &MetadataRecord) {
        if self.features().upgradable_since().is_none() {
            return;
        }

        let is_rollback = match record {
            MetadataRecord::RegisterBroker(record) => !supports_current(&record.features),
            // After a rollback of all controllers, only this record shows it.
            MetadataRecord::History(record) => {
                record.writer_level < MetadataVersion::CURRENT.level()
            }
            _ => false,
        };
        if is_rollback {
            self.cancel_upgrade();
        }
    }

    /// The record that starts the week, cancels it, or raises the level.
    #[must_use]
    pub fn auto_upgrade(
        &self,
        controllers: &[NodeBuild],
        now: TimeBounds,
        settings: &Settings,
    ) -> Option<FeatureLevelRecord> {
        if self.metadata_version() != MetadataVersion::PREVIOUS {
            return None;
        }

        let record = |level: MetadataVersion| {
            FeatureLevelRecord::new(MetadataVersion::FEATURE, level.level())
        };
        let blockers = self.upgrade_blockers(controllers);
        match self.features().upgradable_since() {
            Some(_) if blockers.cancel_the_week() => Some(record(MetadataVersion::PREVIOUS)),
            _ if !blockers.is_empty() => None,
            None => Some(FeatureLevelRecord {
                upgradable_at: now.latest,
                ..record(MetadataVersion::PREVIOUS)
            }),
            Some(since) => {
                let is_due = now.earliest >= due_at(since);
                (is_due && self.writes_stopped_by_upgrade(settings).is_none())
                    .then(|| record(MetadataVersion::CURRENT))
            }
        }
    }

    /// Predicts [`Self::auto_upgrade`].
    #[must_use]
    pub fn describe_upgrade(
        &self,
        controllers: &[NodeBuild],
        now: Timestamp,
        settings: &Settings,
    ) -> DescribeUpgradeResponse {
        let mut response = DescribeUpgradeResponse::default();
        if self.metadata_version() == MetadataVersion::CURRENT {
            return response;
        }
        response.level = MetadataVersion::CURRENT.level();

        let blockers = self.upgrade_blockers(controllers);
        match self.features().upgradable_since() {
            Some(since) if !blockers.cancel_the_week() => response.due_at = due_at(since),
            None if blockers.is_empty() => response.due_at = due_at(now),
            _ => {}
        }

        let Blockers { older, silent, holding } = blockers;
        for id in older {
            let is_down = self.brokers().get(id).is_some_and(|broker| broker.fenced);
            response.blockers.push(if is_down {
                format!(
                    "node {id} is down, and last ran an older release (upgrade it, or if it is gone \
                     for good, run `ottla cluster unregister {id}`)"
                )
            } else {
                format!("node {id} runs an older release")
            });
        }
        for id in silent {
            response.blockers.push(format!("controller {id} does not respond"));
        }
        if !holding.is_empty() {
            let ids: Vec<_> = holding.iter().map(ToString::to_string).collect();
            response
                .blockers
                .push(format!("{AUTO_UPGRADE_KEY} is false for node {}", ids.join(", ")));
        }
        response.blockers.extend(self.writes_stopped_by_upgrade(settings));
        response
    }

    /// Names a partition that takes `acks=all` now, and would lack replicas for the next level's minimum ISR.
    pub(crate) fn writes_stopped_by_upgrade(&self, settings: &Settings) -> Option<String> {
        let level = MetadataVersion::CURRENT;
        let mut raised = self.clone();
        raised.replay(&FeatureLevelRecord::new(MetadataVersion::FEATURE, level.level()).into());
        let mut configs_now = TopicConfigs::new(self, settings);
        let mut configs_then = TopicConfigs::new(&raised, settings);

        self.topics().iter().find_map(|topic| {
            let (now, then) = (configs_now.of(topic), configs_then.of(topic));
            let (index, _) = topic.partitions().find(|(_, partition)| {
                let stopping = partition.effective_min_insync_replicas(now)
                    ..partition.effective_min_insync_replicas(then);
                partition.leader.is_some() && stopping.contains(&partition.isr.len())
            })?;
            Some(format!(
                "{}-{index} has too few in-sync replicas for the minimum of metadata.version {level}, and \
                 would refuse writes (bring its replicas back, or set min.insync.replicas on the topic)",
                topic.name
            ))
        })
    }

    fn upgrade_blockers(&self, controllers: &[NodeBuild]) -> Blockers {
        let brokers = self.brokers().iter().map(build_of);
        let mut nodes: Vec<_> = brokers.chain(controllers.iter().copied()).collect();
        nodes.sort_by_key(|node| node.id);

        let mut blockers = Blockers::default();
        for NodeBuild { id, support, holds_upgrade } in nodes {
            match support {
                Support::Current => {}
                Support::Older => blockers.older.push(id),
                Support::Unknown => blockers.silent.push(id),
            }
            if self.configs().broker_value(id, AUTO_UPGRADE_KEY).map_or(holds_upgrade, is_hold) {
                blockers.holding.push(id);
            }
        }

        // A node with both roles is in the list twice.
        blockers.older.dedup();
        blockers.holding.dedup();
        blockers
    }
}

/// A broker's registration counts also while it is down: it could not register again above its level.
fn build_of(broker: &BrokerRegistration) -> NodeBuild {
    NodeBuild {
        id: broker.id,
        support: if supports_current(&broker.features) { Support::Current } else { Support::Older },
        holds_upgrade: broker.features.iter().any(|feature| feature.name == HOLD_FEATURE),
    }
}

/// Whether a node with these features can run at [`MetadataVersion::CURRENT`].
#[must_use]
pub fn supports_current(features: &[BrokerFeature]) -> bool {
    features.iter().any(|feature| {
        feature.name == MetadataVersion::FEATURE
            && feature.max_level >= MetadataVersion::CURRENT.level()
    })
}

fn due_at(since: Timestamp) -> Timestamp {
    Timestamp(since.0.saturating_add(DELAY_MS))
}

#[cfg(test)]
mod tests;
