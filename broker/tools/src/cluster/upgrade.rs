//! `ottla cluster upgrade`: raises finalized feature levels, as the last step of a rolling upgrade.

use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use client::{Admin, Cluster, admin::NewLevel, cluster::Pool, connection::api_versions_request};
use futures_util::future::try_join_all;
use metadata::MetadataVersion;
use protocol::{BrokerId, api::api_versions::ApiVersionsResponse};
use tokio::time::sleep;

use crate::{Context, Error, connect::Connect, outcomes::Outcomes, output::Output};

/// How often the brokers are asked whether they have applied the new levels.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const EXAMPLES: &str = "\
Examples:
  ottla cluster upgrade --dry-run
  ottla cluster upgrade                                    after every node runs the new release
  ottla cluster upgrade --feature transaction.version=2    enable only transactions

A higher metadata.version ends the chance of a rollback. It rises by itself seven days after all
nodes run the new release, unless ottla.metadata.version.auto.upgrade is false.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Upgrade {
    /// Raise only this feature. May be repeated [default: every feature, to the highest level that
    /// all brokers support].
    #[arg(long = "feature", value_name = "NAME=LEVEL", value_parser = feature_level)]
    features: Vec<(String, i16)>,
    /// Check the upgrade, but change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Feature levels by name. A missing feature has level 0.
type Levels = BTreeMap<String, i16>;

/// One broker's view of the features.
struct BrokerFeatures {
    id: BrokerId,
    /// The highest level that it supports.
    supported: Levels,
    finalized: Levels,
}

impl Upgrade {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        self.connect.announce(&mut context);
        let cluster = self.connect.cluster(false).await?;
        let pool = Pool::new(cluster.clone());
        let brokers = broker_features(&cluster, &pool).await?;
        let before = highest(brokers.iter().map(|broker| &broker.finalized));
        let mut targets = Levels::from_iter(self.features);
        if targets.is_empty() {
            let (common, warnings) = common_levels(&brokers, &before);
            warnings.into_iter().for_each(|warning| context.warn(warning));
            targets = common;
        }
        let changes = targets.iter().filter(|(name, target)| level(&before, name) != **target);
        let changes: BTreeMap<_, _> =
            changes.map(|(name, target)| (name.clone(), NewLevel::Upgrade(*target))).collect();
        if !changes.is_empty() {
            let updated = Admin::new(cluster.clone()).update_features(&changes, self.dry_run).await;
            updated.map_err(explain)?;
        }
        // The next command may go to any broker, and expects the new levels.
        let has_applied = |broker: &BrokerFeatures| {
            targets.iter().all(|(name, target)| level(&broker.finalized, name) >= *target)
        };
        while !self.dry_run && !broker_features(&cluster, &pool).await?.iter().all(has_applied) {
            sleep(POLL_INTERVAL).await;
        }

        let mut outcomes = Outcomes::new("feature");
        for (name, to) in &targets {
            let from = level(&before, name);
            let (line, outcome) = match (from == *to, self.dry_run) {
                (true, _) => (format!("{name} stays at {to}"), "unchanged"),
                (_, true) => (format!("{name} could be upgraded from {from} to {to}"), "valid"),
                (_, false) => (format!("{name} upgraded from {from} to {to}"), "upgraded"),
            };
            outcomes.success(name, line, outcome);
        }
        outcomes.finish(context, &self.output)
    }
}

fn explain(error: client::Error) -> Error {
    match error.code() {
        Some(protocol::ErrorCode::InvalidUpdateVersion) => Error::from(error).with_tip(
            "a level can only be raised, and every registered node must support it; `ottla cluster \
             status` shows the levels and the nodes",
        ),
        _ => error.into(),
    }
}

async fn broker_features(cluster: &Cluster, pool: &Pool) -> Result<Vec<BrokerFeatures>, Error> {
    let requests = cluster.brokers().into_iter().map(|broker| async move {
        let response = pool.connection(broker.id).await?.call(&api_versions_request()).await?;
        Ok(BrokerFeatures::of(broker.id, response))
    });
    try_join_all(requests).await
}

impl BrokerFeatures {
    fn of(id: BrokerId, response: ApiVersionsResponse) -> Self {
        let supported = response.supported_features.into_iter();
        let finalized = response.finalized_features.into_iter();
        Self {
            id,
            supported: supported.map(|feature| (feature.name, feature.max_version)).collect(),
            finalized: finalized.map(|feature| (feature.name, feature.max_version_level)).collect(),
        }
    }
}

/// The highest level of each feature that all brokers support, and a warning for each feature that
/// some broker holds back.
fn common_levels(brokers: &[BrokerFeatures], finalized: &Levels) -> (Levels, Vec<String>) {
    let mut levels = highest(brokers.iter().map(|broker| &broker.supported));
    // All brokers may still run the release before this command's.
    if let Some(target) = levels.get_mut(MetadataVersion::FEATURE) {
        *target = (*target).max(MetadataVersion::CURRENT.level());
    }

    let mut warnings = Vec::new();
    for (name, target) in &mut levels {
        let highest = *target;
        for broker in brokers {
            let supported = level(&broker.supported, name);
            if supported < highest {
                let id = broker.id;
                warnings.push(format!(
                    "broker {id} does not support {name} {highest}: upgrade it first"
                ));
                *target = (*target).min(supported.max(level(finalized, name)));
            }
        }
    }
    (levels, warnings)
}

/// The highest level of each feature in any of `all`.
fn highest<'a>(all: impl Iterator<Item = &'a Levels>) -> Levels {
    let mut highest = Levels::new();
    for (name, level) in all.flatten() {
        let entry = highest.entry(name.clone()).or_default();
        *entry = (*entry).max(*level);
    }
    highest
}

fn level(levels: &Levels, name: &str) -> i16 {
    levels.get(name).copied().unwrap_or(0)
}

fn feature_level(text: &str) -> Result<(String, i16), &'static str> {
    const ERROR: &str = "expected a name and a level of at least 1, such as transaction.version=2";
    let (name, level) = text.split_once('=').ok_or(ERROR)?;
    let level = level.parse().ok().filter(|level| *level >= 1).ok_or(ERROR)?;
    Ok((name.to_owned(), level))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels(levels: &[(&str, i16)]) -> Levels {
        levels.iter().map(|(name, level)| ((*name).to_owned(), *level)).collect()
    }

    #[test]
    fn older_broker_holds_a_feature_back() {
        let broker = |id, supported| BrokerFeatures {
            id: BrokerId(id),
            supported: levels(supported),
            finalized: Levels::new(),
        };
        let brokers =
            [broker(1, &[("a", 3), ("b", 2), ("c", 1)]), broker(2, &[("a", 2), ("c", 1)])];
        let (common, warnings) = common_levels(&brokers, &levels(&[("a", 1)]));
        assert_eq!(common, levels(&[("a", 2), ("b", 0), ("c", 1)]));
        let expected = [
            "broker 2 does not support a 3: upgrade it first",
            "broker 2 does not support b 2: upgrade it first",
        ];
        assert_eq!(warnings, expected);
    }

    #[test]
    fn every_broker_of_the_previous_release_is_named() {
        let previous = || levels(&[(MetadataVersion::FEATURE, MetadataVersion::PREVIOUS.level())]);
        let brokers = [1, 2].map(|id| BrokerFeatures {
            id: BrokerId(id),
            supported: previous(),
            finalized: previous(),
        });

        let (common, warnings) = common_levels(&brokers, &previous());

        assert_eq!((common, warnings.len()), (previous(), 2));
    }
}
