//! `--config FILE --nodes N --racks N`: reads a user's `server.properties` into the cluster that the
//! swarm simulates, and describes what became of each key and which guarantees remain.
//!
//! Only that one file is read. Values of ignored keys, such as passwords, are neither printed nor stored.

mod flags;
pub(crate) mod guarantees;
mod keys;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt};

use anyhow::{Context, Result, anyhow, bail, ensure};
use broker::config::broker_key;
use storage::properties;

pub(crate) use self::flags::ClusterFlags;
use self::{
    guarantees::{Durability, REPLICATED},
    keys::Treatment,
};
use crate::{cluster_spec::RACKS, machine, schedule::UserCluster};

/// The most brokers and controllers. A seed's cost grows with the square of the number of nodes.
const BROKERS_MAX: u8 = 30;
const CONTROLLERS_MAX: u8 = 9;

/// The fewest brokers of a cluster, unless it is a single node: some workloads need three replicas.
const BROKERS_MIN: u8 = 3;

/// The number of controllers, unless the file lists its voters.
const CONTROLLERS_DEFAULT: u8 = 3;

/// The keys that keep the product's default if the file lacks them, although the swarm has other values.
const KEPT_DEFAULTS: [&str; 2] = ["broker.session.timeout.ms", guarantees::SYNC];

/// The last value of each key of a file, without the empty ones.
type File = BTreeMap<String, String>;

/// A user's configuration, as the simulator runs it. It displays as a description for that user.
#[derive(Debug)]
pub(crate) struct UserConfig {
    cluster: UserCluster,
    /// The treatment of each key of the file.
    treatments: BTreeMap<String, Treatment>,
}

impl UserConfig {
    /// Parses the text of a broker's `server.properties`, for a cluster of `nodes` such brokers.
    ///
    /// # Errors
    /// A value that the simulator would use is invalid, or the cluster cannot be simulated.
    pub(crate) fn parse(text: &str, nodes: Option<u8>, racks: Option<u8>) -> Result<Self> {
        let properties = properties::parse(text)
            .map_err(|bad| anyhow!("line {} has a malformed escape", bad.line))?;
        let trimmed = |line: properties::Property| (line.key, line.value.trim().to_owned());
        let mut file: File = properties.into_iter().map(trimmed).collect();
        file.retain(|_, value| !value.is_empty());
        ensure!(
            file.keys().any(|key| broker_key(key).is_some()),
            "it sets no key of a broker; pass a server.properties"
        );

        let mut cluster = shape(&file, nodes, racks)?;
        let mut treatments = BTreeMap::new();
        for (key, value) in file {
            let treatment = keys::treatment(&key, &value)?;
            cluster.features.extend(keys::feature(&key, &value).map(str::to_owned));
            if matches!(treatment, Treatment::Fixed { .. }) {
                cluster.settings.insert(key.clone(), value);
            }
            treatments.insert(key, treatment);
        }

        if guarantees::is_synced(&cluster) {
            cluster.features.push("Journal".to_owned());
        }
        for key in KEPT_DEFAULTS {
            let value = cluster.value(key).to_owned();
            cluster.settings.insert(key.to_owned(), value);
        }

        check_settings(&cluster)?;
        Ok(Self { cluster, treatments })
    }

    /// The cluster to simulate.
    #[must_use]
    pub(crate) fn into_cluster(self) -> UserCluster {
        self.cluster
    }

    fn write_shape(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UserCluster { brokers, controllers, racks, .. } = &self.cluster;
        let roles = if self.cluster.has_dedicated_controllers { "dedicated" } else { "on brokers" };
        writeln!(f, "brokers: {brokers}, controllers: {controllers} ({roles}), racks: {racks}")
    }

    fn write_keys(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut fixed, mut replaced, mut ignored) = (Vec::new(), Vec::new(), Vec::new());
        for (key, value) in &self.cluster.settings {
            fixed.push(match self.treatments.get(key) {
                None => format!("{key}={value} (the default)"),
                Some(Treatment::Fixed { beyond_range: Some(range) }) => format!(
                    "{key}={value} (the swarm tests {range}, so a check may fail because of it)"
                ),
                Some(_) => format!("{key}={value}"),
            });
        }
        for (key, treatment) in &self.treatments {
            match treatment {
                Treatment::Fixed { .. } => {}
                Treatment::Replaced(by) => replaced.push(format!("{key}: {by}")),
                Treatment::Ignored(reason) => ignored.push(format!("{key}: {reason}")),
            }
        }

        write_section(f, "Fixed keys", &fixed)?;
        write_section(f, "Replaced keys", &replaced)?;
        write_section(f, "Ignored keys", &ignored)
    }

    fn write_guarantees(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut kept, mut given_up) = (Vec::new(), Vec::new());
        for guarantee in guarantees::of(&self.cluster) {
            match guarantee.given_up_by {
                None => kept.push(guarantee.promise),
                Some(cause) => given_up.push(format!("{}: {cause}", guarantee.promise)),
            }
        }

        write_section(f, "Guarantees kept, for writes with acks=all", &kept)?;
        write_section(f, "Guarantees given up", &given_up)?;
        writeln!(f, "\n{}", Durability::of(&self.cluster).checks())
    }
}

impl fmt::Display for UserConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_shape(f)?;
        self.write_keys(f)?;
        self.write_guarantees(f)
    }
}

fn write_section(f: &mut fmt::Formatter<'_>, title: &str, lines: &[String]) -> fmt::Result {
    if !lines.is_empty() {
        writeln!(f, "\n{title}:")?;
    }
    lines.iter().try_for_each(|line| writeln!(f, "  {line}"))
}

/// The cluster's nodes and racks, without settings.
fn shape(file: &File, nodes: Option<u8>, racks: Option<u8>) -> Result<UserCluster> {
    let list = |key: &str| file.get(key).map_or_else(Vec::new, |value| keys::items(value));
    let roles = list(keys::ROLES);
    if !roles.is_empty() && !roles.contains(&"broker") {
        bail!("{} lacks broker; pass the file of a broker", keys::ROLES);
    }
    let has_dedicated_controllers = !roles.is_empty() && !roles.contains(&"controller");

    let voters = list(keys::VOTERS).len();
    let controllers = match voters {
        0 if nodes == Some(1) => 1,
        0 => CONTROLLERS_DEFAULT,
        _ => u8::try_from(voters).unwrap_or(u8::MAX),
    };
    ensure!(
        controllers <= CONTROLLERS_MAX,
        "{} lists {voters} voters; the simulator runs at most {CONTROLLERS_MAX}",
        keys::VOTERS
    );

    let may_be_single = controllers == 1 && !has_dedicated_controllers;
    let brokers_min = match has_dedicated_controllers {
        true => BROKERS_MIN,
        false => BROKERS_MIN.max(controllers),
    };
    let brokers = nodes.unwrap_or_else(|| match largest_replication_factor(file) {
        ..=1 if may_be_single => 1,
        replicas => replicas.clamp(brokers_min, BROKERS_MAX),
    });
    ensure!(
        (brokers_min..=BROKERS_MAX).contains(&brokers) || may_be_single && brokers == 1,
        "--nodes is {brokers}, but must be from {brokers_min} to {BROKERS_MAX} with these roles and \
         voters; only a broker that is the sole voter runs alone"
    );

    let racks_max = RACKS.len().min(brokers.into());
    let racks = racks.unwrap_or(0);
    ensure!(usize::from(racks) <= racks_max, "--racks is {racks}, but must be at most {racks_max}");

    Ok(UserCluster {
        brokers,
        controllers,
        has_dedicated_controllers,
        has_static_voters: voters > 0,
        racks,
        ..UserCluster::default()
    })
}

/// The largest replication factor that the file sets, or 1. An invalid one is refused later.
fn largest_replication_factor(file: &File) -> u8 {
    let factors =
        REPLICATED.iter().filter_map(|kind| file.get(kind.factor_key)?.parse::<u8>().ok());
    factors.max().unwrap_or(1)
}

/// Checks that the topics fit on the brokers, and that a node accepts the fixed keys together.
fn check_settings(cluster: &UserCluster) -> Result<()> {
    let factor_keys = REPLICATED.iter().map(|kind| kind.factor_key);
    for key in factor_keys.filter(|key| cluster.settings.contains_key(*key)) {
        let (replicas, brokers) = (cluster.number(key), cluster.brokers);
        ensure!(
            replicas <= i64::from(brokers),
            "{key} is {replicas}, but --nodes is {brokers}; pass --nodes {replicas} or more"
        );
    }

    let mut spec = cluster.shape().with_least_settings();
    spec.settings.extend(cluster.assignments());
    let node = spec.nodes.first().context("the cluster has no node")?;
    machine::configuration(&spec, node).map(drop)
}
