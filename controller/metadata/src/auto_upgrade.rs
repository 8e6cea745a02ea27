//! The rules by which `metadata.version` rises without an operator.
//!
//! The active controller records the time at which it first finds every node on this release, and
//! raises the level a week later. Until then any node can be rolled back, which starts the week again.

use protocol::{BrokerId, Timestamp, api::describe_upgrade::DescribeUpgradeResponse};

use crate::{
    AUTO_UPGRADE_KEY, BrokerRegistration, ClusterImage, MetadataVersion, config::Overrides,
    record::FeatureLevelRecord,
};

/// The feature in the registration of a broker whose static configuration holds the upgrade back.
pub const HOLD_FEATURE: &str = "ottla.upgrade.hold";

/// For how long all nodes run this release before the level rises.
const DELAY_MS: i64 = 7 * 24 * 60 * 60 * 1000;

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

impl ClusterImage {
    /// The record that starts the delay, cancels it, or raises the level. `now` is the majority's time.
    #[must_use]
    pub fn auto_upgrade(
        &self,
        controllers: &[NodeBuild],
        now: Timestamp,
    ) -> Option<FeatureLevelRecord> {
        if self.metadata_version() != MetadataVersion::PREVIOUS {
            return None;
        }

        let record = |level: MetadataVersion| {
            FeatureLevelRecord::new(MetadataVersion::FEATURE, level.level())
        };
        let Blockers { older, silent, holding } = self.upgrade_blockers(controllers);
        match self.features().upgradable_since() {
            Some(_) if !older.is_empty() => Some(record(MetadataVersion::PREVIOUS)),
            _ if !older.is_empty() || !silent.is_empty() => None,
            None => {
                Some(FeatureLevelRecord { upgradable_at: now, ..record(MetadataVersion::PREVIOUS) })
            }
            Some(since) if holding.is_empty() && now >= due_at(since) => {
                Some(record(MetadataVersion::CURRENT))
            }
            Some(_) => None,
        }
    }

    /// Predicts [`Self::auto_upgrade`].
    #[must_use]
    pub fn describe_upgrade(
        &self,
        controllers: &[NodeBuild],
        now: Timestamp,
    ) -> DescribeUpgradeResponse {
        let mut response = DescribeUpgradeResponse::default();
        if self.metadata_version() == MetadataVersion::CURRENT {
            return response;
        }
        response.level = MetadataVersion::CURRENT.level();

        let Blockers { older, silent, holding } = self.upgrade_blockers(controllers);
        let since = self.features().upgradable_since().or_else(|| silent.is_empty().then_some(now));
        if let Some(since) = since.filter(|_| older.is_empty()) {
            response.due_at = due_at(since);
        }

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
        response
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
    let offered = |name: &str| broker.features.iter().find(|feature| feature.name == name);
    let is_current = offered(MetadataVersion::FEATURE)
        .is_some_and(|feature| feature.max_level >= MetadataVersion::CURRENT.level());

    NodeBuild {
        id: broker.id,
        support: if is_current { Support::Current } else { Support::Older },
        holds_upgrade: offered(HOLD_FEATURE).is_some(),
    }
}

fn due_at(since: Timestamp) -> Timestamp {
    Timestamp(since.0.saturating_add(DELAY_MS))
}

#[cfg(test)]
mod tests;
