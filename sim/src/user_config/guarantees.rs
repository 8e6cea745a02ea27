//! Derives from a user's settings which guarantees they keep, and so what the swarm may demand.
//! `docs/reference/guarantees.md` has the rules.

use metadata::replication::{
    FULL_REPLICATION_FACTOR, default_replication_factor, min_insync_replicas,
};

use crate::schedule::UserCluster;

pub(super) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// Data in topics whose replication the broker's keys decide.
pub(super) struct Replicated {
    name: &'static str,
    pub(super) factor_key: &'static str,
    pub(super) min_isr_key: &'static str,
}

pub(super) const REPLICATED: [Replicated; 4] = [
    Replicated {
        name: "records",
        factor_key: "default.replication.factor",
        min_isr_key: "min.insync.replicas",
    },
    Replicated {
        name: "committed offsets",
        factor_key: "offsets.topic.replication.factor",
        min_isr_key: "min.insync.replicas",
    },
    Replicated {
        name: "transactions",
        factor_key: "transaction.state.log.replication.factor",
        min_isr_key: "transaction.state.log.min.isr",
    },
    Replicated {
        name: "share groups",
        factor_key: "share.coordinator.state.topic.replication.factor",
        min_isr_key: "share.coordinator.state.topic.min.isr",
    },
];

impl Replicated {
    /// The replication factor and the minimum ISR of a new topic, by the controller's rules.
    fn replication(&self, cluster: &UserCluster) -> [i64; 2] {
        let brokers = usize::from(cluster.brokers);
        let stated = cluster.fixed_count(self.factor_key);
        let factor = stated.unwrap_or_else(|| default_replication_factor(brokers)).min(brokers);

        // An internal topic with few replicas has no default of its own.
        let mut configured = cluster.fixed_count(self.min_isr_key);
        if configured.is_none() && factor < FULL_REPLICATION_FACTOR {
            configured = cluster.fixed_count("min.insync.replicas");
        }

        let counts = [factor, min_insync_replicas(configured, factor)];
        counts.map(|count| i64::try_from(count).expect("at most the number of brokers"))
    }

    fn replicas(&self, cluster: &UserCluster) -> i64 {
        let [replicas, _] = self.replication(cluster);
        replicas
    }

    /// The fewest replicas that have an acknowledged write.
    fn min_isr(&self, cluster: &UserCluster) -> i64 {
        let [_, min_isr] = self.replication(cluster);
        min_isr
    }

    /// Why losing `lost` replicas at once can lose an acknowledged write, if it can.
    fn loss(&self, cluster: &UserCluster, lost: i64) -> Option<String> {
        (self.min_isr(cluster) <= lost).then(|| self.describe(cluster))
    }

    /// Why writes stop while `down` replicas are down, if they do.
    fn outage(&self, cluster: &UserCluster, down: i64) -> Option<String> {
        (self.replicas(cluster) - down < self.min_isr(cluster)).then(|| self.describe(cluster))
    }

    fn describe(&self, cluster: &UserCluster) -> String {
        if cluster.brokers == 1 {
            return "there is one broker".to_owned();
        }
        let [replicas, min_isr] = self.replication(cluster);
        format!("{}={replicas}, {}={min_isr}", self.factor_key, self.min_isr_key)
    }
}

/// The faults that a cluster's acknowledged writes survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// Those of the swarm's fault budget. A single node has a budget of its own.
    WithinBudget,
    /// Those that destroy no data: there are fewer copies than the budget assumes.
    WithIntactDisks,
    /// None: an election may drop records after any fault.
    Unclean,
}

impl Durability {
    pub(crate) fn of(cluster: &UserCluster) -> Self {
        let fits_budget =
            |kind: &Replicated| kind.replicas(cluster) >= 3 && kind.min_isr(cluster) >= 2;

        if cluster.brokers == 1 {
            Self::WithinBudget
        } else if cluster.is_enabled(UNCLEAN_ELECTION) {
            Self::Unclean
        } else if REPLICATED.iter().all(fits_budget) {
            Self::WithinBudget
        } else {
            Self::WithIntactDisks
        }
    }

    /// The claim that the seeds of such a cluster prove.
    pub(super) fn checks(self) -> &'static str {
        match self {
            Self::WithinBudget => {
                "The seeds check acknowledged writes under the faults that these settings survive."
            }
            Self::WithIntactDisks => {
                "These settings keep fewer than three replicas, or fewer than two in sync. The seeds \
                 check acknowledged writes only under faults that destroy no data."
            }
            Self::Unclean => {
                "Any fault may lose records with these settings. The seeds check only that the \
                 replicas agree, and that no node deletes the last copy of a record."
            }
        }
    }
}

/// Something that a well-configured cluster promises.
#[derive(Debug)]
pub(super) struct Guarantee {
    pub(super) promise: String,
    /// The settings that give it up. `None` if it holds.
    pub(super) given_up_by: Option<String>,
}

impl Guarantee {
    fn new(promise: impl Into<String>, given_up_by: Option<String>) -> Self {
        Self { promise: promise.into(), given_up_by }
    }
}

/// All guarantees, kept or not. Those of records are for topics without settings of their own.
pub(super) fn of(cluster: &UserCluster) -> Vec<Guarantee> {
    let mut all = Vec::new();
    for kind in &REPLICATED {
        let promise = format!("{} survive the loss of one disk", kind.name);
        all.push(Guarantee::new(promise, kind.loss(cluster, 1)));
    }

    let broker_outage = outage(cluster, 1, i64::from(!cluster.has_dedicated_controllers));
    all.push(Guarantee::new("writes continue while one broker is down", broker_outage));
    all.push(Guarantee::new(
        "leaders are elected while one controller is down",
        lost_quorum(cluster, 1),
    ));

    // A cluster without racks has none to lose.
    if cluster.racks > 0 {
        all.extend(of_racks(cluster));
    }
    all.extend(of_single_keys(cluster));
    all
}

fn of_racks(cluster: &UserCluster) -> [Guarantee; 2] {
    let (loss, stop) = if cluster.racks < 2 {
        let cause = "there is one rack".to_owned();
        (Some(cause.clone()), Some(cause))
    } else {
        let [records, ..] = &REPLICATED;
        let replicas = most_in_a_rack(cluster, records.replicas(cluster));
        let voters = most_in_a_rack(cluster, cluster.controllers.into());
        let in_racks = |cause: String| format!("{cause}, in {} racks", cluster.racks);

        let stop = REPLICATED
            .iter()
            .find_map(|kind| kind.outage(cluster, most_in_a_rack(cluster, kind.replicas(cluster))))
            .or_else(|| lost_quorum(cluster, voters));
        (records.loss(cluster, replicas).map(in_racks), stop.map(in_racks))
    };

    [
        Guarantee::new("records survive the loss of one rack", loss),
        Guarantee::new("writes continue while one rack is down", stop),
    ]
}

/// The broker key with which a cluster opts out of syncing.
pub(super) const SYNC: &str = "ottla.log.sync.enable";

/// Whether the cluster's topics commit only synced records.
pub(super) fn is_synced(cluster: &UserCluster) -> bool {
    cluster.is_enabled(SYNC) || cluster.number("log.flush.interval.messages") == 1
}

fn of_single_keys(cluster: &UserCluster) -> [Guarantee; 5] {
    let unless = |holds: bool, key: &str| (!holds).then(|| setting(cluster, key));
    let while_enabled = |key: &str| unless(cluster.is_enabled(key), key);

    let is_clean = cluster.brokers == 1 || !cluster.is_enabled(UNCLEAN_ELECTION);
    let trash = "ottla.deleted.topic.retention.ms";

    // An unclean election takes the first replica that returns, even one that was out of sync.
    let power_loss = if is_synced(cluster) {
        unless(is_clean, UNCLEAN_ELECTION)
    } else {
        Some(setting(cluster, SYNC))
    };

    [
        Guarantee::new("records survive a power loss of all nodes", power_loss),
        Guarantee::new(
            "a partition waits for a replica that has all committed records",
            unless(is_clean, UNCLEAN_ELECTION),
        ),
        Guarantee::new("damage is found before it is read", while_enabled("ottla.scrub.enable")),
        Guarantee::new(
            "a producer's malformed batch cannot stop consumers",
            while_enabled("ottla.compressed.batch.validation.enable"),
        ),
        Guarantee::new(
            "a deleted topic can be undeleted",
            unless(cluster.number(trash) > 0, trash),
        ),
    ]
}

/// Why some writes stop while this many replicas and voters are down, if they do.
fn outage(cluster: &UserCluster, replicas: i64, voters: i64) -> Option<String> {
    let of_topics = REPLICATED.iter().find_map(|kind| kind.outage(cluster, replicas));
    of_topics.or_else(|| lost_quorum(cluster, voters))
}

fn lost_quorum(cluster: &UserCluster, down: i64) -> Option<String> {
    let voters = i64::from(cluster.controllers);
    (voters - down <= voters / 2).then(|| format!("the number of voters is {voters}"))
}

/// The largest share of one rack, if `count` replicas or voters are spread evenly.
fn most_in_a_rack(cluster: &UserCluster, count: i64) -> i64 {
    let racks = i64::from(cluster.racks);
    (count + racks - 1) / racks
}

fn setting(cluster: &UserCluster, key: &str) -> String {
    format!("{key}={}", cluster.value(key))
}
