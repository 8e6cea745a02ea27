//! Draws the features, operations and faults of a run, and the cluster that they need.

use std::{fmt::Debug, time::Duration};

use protocol::BrokerId;

use super::{
    super::strangers::with_any_bootstrap, dense, monitoring, presets::Preset, user_cluster::Limits,
};
use crate::{
    choices,
    cluster_spec::{ClusterSpec, NodeSpec},
    entity::{Entity, Rng, task_rng},
    nemesis::{Fault, Impact, operations::Operation},
    workload::{registry, streams},
};

macro_rules! features {
    ($($(#[$doc:meta])* $name:ident = $percent:literal,)+) => {
        /// A property of the cluster, a workload or a disaster.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Feature { $($(#[$doc])* $name,)+ }

        /// Each feature, and the percentage of the seeds that draw it.
        pub(super) const FEATURES: &[(Feature, u32)] = &[$((Feature::$name, $percent)),+];
    };
}

// Of two choices that conflict, the earlier wins.
features! {
    /// All brokers of a tiered cluster lose their disks, and the metadata survives.
    LostDisks = 6,
    /// The disks of a tiered cluster are put back from snapshots.
    Rollback = 6,
    /// A newly formatted cluster with the same id runs on the bucket of a lost one.
    StrayLife = 6,
    /// An empty bucket replaces the cluster's.
    LostStore = 6,
    /// The metadata is recovered from a backup that lacks a tiered topic.
    OldBackup = 6,
    /// A failover and its way back, twice, with producers that survive them.
    WayBack = 6,
    /// A spare machine runs a quorum that was recovered from the cluster's backup.
    SpareQuorum = 4,
    SingleNode = 8,
    /// Faults may destroy any number of copies. Only the observer checks the records.
    NoBudget = 22,
    /// Offset commits and registrations, of which a fault may lose any. See [`UNBUDGETED`].
    OffsetsAndSchemas = 0,
    SeveralDisks = 20,
    Security = 15,
    /// The nodes know each other by name.
    HostNames = 30,
    Tiering = 25,
    /// Topics are synced, as by default.
    Journal = 25,
    FollowerReads = 15,
    Balancer = 12,
    MirrorPromotion = 8,
    MirrorFailover = 9,
    Records = 25,
    Transactions = 18,
    Pipeline = 15,
    /// Idle transactional ids expire.
    ExpiringIds = 12,
    ClassicGroup = 13,
    ConsumerGroup = 13,
    ShareGroup = 17,
    /// A share group on topics that lose records.
    ChangingQueues = 15,
    StreamsGroup = 13,
    /// The schema registry, and a topic that validates.
    Registry = 15,
    /// Offset commits and fetches without members.
    Offsets = 13,
    Compaction = 22,
    /// Also DeleteRecords.
    Retention = 22,
    UncleanTopic = 15,
    TopicChurn = 13,
    /// Topics are deleted amid transactions and offset commits, and undeleted or purged.
    Undelete = 20,
    TopicAdmin = 13,
    HealthProbe = 20,
    /// An admin lists and describes everything, and the admin port is probed.
    Monitoring = 20,
    InvalidRequests = 12,
    /// The observer recovers forks of the brokers' disks.
    ShadowRecovery = 50,
    ShortFaults = 60,
    LostResponses = 30,
    Duplicates = 30,
    /// Another quorum with the same cluster id.
    SecondQuorum = 8,
    /// Subsets of the brokers take turns to run.
    Divergence = 16,
    /// The quorum is lost for good.
    Recovery = 8,
    /// A tolerable fault never ends, and operations go on.
    LastingFault = 35,
    /// The lasting fault is a loss whose effects were predicted.
    Rehearsal = 8,
    /// The cluster is lost, and a new one is restored from its bucket.
    Restore = 6,
    /// Backups are taken and pruned. In the end one is restored into a new cluster.
    Backup = 12,
    /// Single messages, tasks, disk calls and uploads are held.
    Holds = 45,
    /// Reboots, suspensions, and disks that are read-only, missing or out of inodes. See [`OF_KERNEL`].
    KernelFaults = 14,
    /// A short run with short timeouts and many faults. It is last, so it displaces no other choice.
    Dense = 75,
}

const OPERATION_PERCENT: u32 = 15;

/// Each runs in a cluster of its own. So a seed with one draws nothing else but faults, and is cheap.
const DISASTERS: &str = "LostDisks Rollback StrayLife LostStore OldBackup WayBack SpareQuorum";

/// The choices that only the seeds without the fault budget draw, and the percentage of those that do.
const UNBUDGETED: &str = "OffsetsAndSchemas SlipSeries FollowAdvice RollBackBroker";
const UNBUDGETED_PERCENT: u32 = 50;

/// The percentage of the seeds without the fault budget that draw `Recovery`. Only they give up a broker.
const UNBUDGETED_RECOVERY_PERCENT: u32 = 30;

/// The faults that only the seeds with `KernelFaults` draw, and the percentage of those that do.
const OF_KERNEL: &str = "Reboot Suspend ReadOnlyDisk MissingDisk NoInodes";
const OF_KERNEL_PERCENT: u32 = 50;

/// Each choice on the left brings those on the right.
const IMPLIED: &[(&str, &str)] = &[
    ("MirrorPromotion MirrorFailover", "Transactions"),
    ("ClassicGroup ConsumerGroup FollowerReads", "Records"),
    ("ExpiringIds", "Pipeline"),
    ("Restore", "Tiering"),
    ("Rehearsal", "LastingFault"),
    ("Backup", "Transactions"),
    ("Backup", "Pipeline"),
    ("Backup", "Compaction"),
    ("MoveLogDir", "SeveralDisks"),
    ("SecondQuorum", "Misdirect"),
    ("UnregisterMovingBroker RemoveLostReplica", "NoBudget"),
    (UNBUDGETED, "NoBudget"),
    ("NoBudget", "UnregisterMovingBroker"),
    ("NoBudget", "RemoveLostReplica"),
    ("NoBudget", "ClockJump"),
    (OF_KERNEL, "KernelFaults"),
    ("Dense", "Kill"),
    ("Dense", "Pause"),
];

/// The pairs for which the product promises nothing: any choice on the left with any on the right.
const CONFLICTS: &[(&str, &str)] = &[
    // These need peers.
    ("SingleNode", "FollowerReads Balancer UncleanTopic Divergence Recovery Election Elect"),
    ("SingleNode", "Reassign Decommission ChangeVoters Misdirect QuorumLoss DoubleFailover"),
    ("SingleNode", "KillWhileJoining PowerLossAfterVote WidePowerLoss Holds Dense Rehearsal"),
    // These destroy the only copy.
    ("SingleNode", "Wipe BitRot FileDamage IoError UnregisterLiveBroker"),
    ("SingleNode", "FileSlip DecayEverywhere ForgottenDisk"),
    ("MirrorPromotion", "MirrorFailover"),
    // A disk that fails as a whole has the conflicts of `IoError`.
    ("SingleNode SecondQuorum NoBudget", "ReadOnlyDisk MissingDisk"),
    // Each is the end of the cluster.
    ("LastingFault", "Restore"),
    ("Backup", "Restore"),
    // No cut covers a mirror's transactions, and a recovered quorum may lack topics.
    ("Backup", "MirrorPromotion MirrorFailover Recovery"),
    // These take long, which a dense seed must not.
    ("Dense", "MirrorPromotion MirrorFailover Divergence Recovery LastingFault Restore"),
    // An id that has expired fences no zombie.
    ("ExpiringIds", "Transactions"),
    // A node with an empty disk or store cannot tell two quorums of one cluster id apart.
    ("SecondQuorum", "Wipe BitRot FileDamage IoError StoreError Decommission Divergence Recovery"),
    // These expect records to survive, or partitions to stay online.
    ("NoBudget", NEED_DURABILITY),
    ("NoBudget", "Records ChangingQueues TopicChurn HealthProbe Monitoring"),
    ("NoBudget", "SingleNode SecondQuorum Divergence"),
    // Damage needs an intact copy for its repair.
    ("NoBudget", "BitRot FileDamage IoError FileSlip DecayEverywhere ForgottenDisk"),
];

/// The workloads whose checks allow for no lost record.
const NEED_DURABILITY: &str = "Transactions Pipeline ClassicGroup ConsumerGroup ShareGroup StreamsGroup \
                               Offsets Compaction InvalidRequests Restore Registry Undelete";

/// The choices of one cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    /// Tells the choices of a mirror's source from those of its target.
    prefix: &'static str,
    choices: Vec<String>,
    /// The length of the main period of faults.
    pub(super) period: Duration,
}

/// All choices, each with its percentage. That of the faults varies by the seed.
fn candidates(fault_percent: u32) -> impl Iterator<Item = (String, u32)> {
    let features = FEATURES.iter().map(|(feature, percent)| (format!("{feature:?}"), *percent));
    let operations = Operation::all().map(|it| (it.name(), OPERATION_PERCENT));
    features.chain(operations).chain(Fault::ALL.iter().map(move |it| (it.name(), fault_percent)))
}

/// The pairs of features, operations and faults that the swarm may draw together.
#[must_use]
pub(crate) fn allowed_pairs() -> Vec<[String; 2]> {
    let pairs = candidates(0)
        .flat_map(|(one, _)| candidates(0).map(move |(other, _)| [one.clone(), other]));
    pairs
        .filter(|[one, other]| one < other && Plan::default().with(one).with(other).is_allowed())
        .collect()
}

impl Plan {
    pub(super) fn draw(preset: &Preset, prefix: &'static str) -> Self {
        let stream = |name: &str| choices::stream(&format!("{prefix}{name}"));
        let seconds = preset.seconds[stream("period").gen_range(0..preset.seconds.len())];
        let mut plan = Self { prefix, choices: Vec::new(), period: Duration::from_secs(seconds) };
        let limits = Limits::of_run();
        for name in limits.required() {
            plan = Some(plan.with(name)).filter(Self::is_allowed).unwrap_or(plan);
        }
        let fault_percent = [5, 15, 30, 30, 50, 50][stream("faults").gen_range(0..6)];
        for (name, percent) in candidates(fault_percent) {
            let extended = plan.with(&name);
            let usual = plan.usual_percent(&name, percent);
            let is_drawn = stream(&name).gen_ratio(preset.percent(&name, usual), 100);
            if extended.is_allowed()
                && !extended.is_excluded()
                && limits.permit(&extended)
                && choices::has(format!("{prefix}{name}"), is_drawn)
            {
                plan = extended;
            }
        }

        if plan.has_any(DISASTERS) {
            plan.period = Duration::ZERO;
        } else if plan.has(Feature::Dense) {
            plan.period = dense::PERIOD;
        }
        let lacks_records = plan.has(Feature::ShareGroup) && !plan.has(Feature::Transactions);
        let is_idle =
            !plan.has_any(NEED_DURABILITY) && !plan.has_any("Retention Divergence NoBudget");
        if lacks_records || is_idle { plan.with("Records") } else { plan }
    }

    /// The percentage of the seeds with these choices so far that draw another.
    fn usual_percent(&self, name: &str, listed: u32) -> u32 {
        match is_among(name, UNBUDGETED) {
            true if self.has(Feature::NoBudget) => UNBUDGETED_PERCENT,
            true => 0,
            false if is_among(name, OF_KERNEL) && self.has(Feature::KernelFaults) => {
                OF_KERNEL_PERCENT
            }
            false if is_among(name, OF_KERNEL) => 0,
            false if name == "Recovery" && self.has(Feature::NoBudget) => {
                UNBUDGETED_RECOVERY_PERCENT
            }
            false => listed,
        }
    }

    pub(super) fn with(&self, name: &str) -> Self {
        let implied = IMPLIED.iter().filter(|(by, _)| is_among(name, by));
        let mut plan = self.clone();
        plan.choices.extend(implied.map(|(_, it)| *it).chain([name]).map(String::from));
        plan
    }

    fn is_allowed(&self) -> bool {
        let has_conflict =
            CONFLICTS.iter().any(|(one, other)| self.has_any(one) && self.has_any(other));
        let suits_disaster = |name: &String| {
            is_among(name, DISASTERS) || name == "ShortFaults" || Fault::named(name).is_some()
        };
        let dilutes_disaster = self.has_any(DISASTERS) && !self.choices.iter().all(suits_disaster);

        !(has_conflict || dilutes_disaster || self.may_lose_tail() && self.has_any(NEED_DURABILITY))
    }

    fn is_excluded(&self) -> bool {
        excluded().any(|combination| combination.split(' ').all(|it| self.has_any(it)))
    }

    /// Whether a feature, an operation or a fault was drawn.
    pub(super) fn has(&self, choice: impl Debug) -> bool {
        self.has_any(&format!("{choice:?}"))
    }

    pub(super) fn has_any(&self, names: &str) -> bool {
        names.split(' ').any(|name| self.choices.iter().any(|it| it == name))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.choices.iter().map(String::as_str)
    }

    pub(super) fn has_mirror(&self) -> bool {
        self.has_any("MirrorPromotion MirrorFailover")
    }

    pub(super) fn needs_durability(&self) -> bool {
        self.has_any(NEED_DURABILITY) || self.has_any("Records ChangingQueues")
    }

    /// Whether the only node may lose power while it has acknowledged records that are not synced.
    pub(super) fn may_lose_tail(&self) -> bool {
        self.has(Feature::SingleNode)
            && !self.has(Feature::Journal)
            && Fault::ALL.iter().any(|it| it.impact() == Impact::UnsyncedLoss && self.has(it))
    }

    pub(super) fn spec(&self) -> ClusterSpec {
        let draw = |name, spec: &dyn Fn() -> ClusterSpec| {
            Entity::named(&format!("{}{name}", self.prefix)).enter(spec)
        };
        let mut spec = draw("shape", &|| self.shape());
        if self.has(Feature::Tiering) {
            spec = draw("tiering", &|| spec.clone().with_tiering());
        }
        if self.has(Feature::Security) {
            spec = spec.with_security();
        }
        if self.has(Feature::HostNames) {
            spec = spec.with_host_names();
        }
        if self.has(Feature::SeveralDisks) {
            spec = spec.with_two_log_dirs();
        }
        if self.has(Feature::Monitoring) {
            spec = monitoring::with_probes(spec);
        }

        let selector =
            "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
        let settings = [
            (Feature::FollowerReads, selector),
            (Feature::Registry, registry::LISTENER),
            (Feature::OffsetsAndSchemas, registry::LISTENER),
            (Feature::Balancer, "ottla.balancer.enable=true"),
            (Feature::ExpiringIds, "transactional.id.expiration.ms=1500"),
        ];
        spec.settings.extend(settings.iter().filter(|it| self.has(it.0)).map(|it| it.1.to_owned()));

        let spec = spec
            .with(format!("group.streams.session.timeout.ms={}", streams::TIMEOUT.as_millis()))
            .with_drawn_settings(self.prefix);
        if self.has(Feature::Dense) { dense::with_short_timeouts(spec) } else { spec }
    }

    fn shape(&self) -> ClusterSpec {
        if let Some(cluster) = choices::user_cluster() {
            return cluster.shape();
        }
        if self.has(Feature::SingleNode) {
            return ClusterSpec::single();
        }
        let is_suitable = |spec: &ClusterSpec| {
            let controllers = || spec.nodes.iter().filter(|node| node.is_controller);
            let stops_most_brokers = self.has(Feature::Divergence)
                || self.has(Feature::Recovery) && self.has(Feature::NoBudget);
            (!self.has(Feature::Recovery) || controllers().count() > 1)
                && (!stops_most_brokers || controllers().all(|node| !node.is_broker))
        };
        let spec = std::iter::repeat_with(ClusterSpec::random).find(is_suitable);
        let mut spec = with_any_bootstrap(spec.expect("the iterator is endless"));
        spec.settings.retain(|setting| !setting.starts_with("log.dirs="));
        if self.has_any("Reassign Decommission Balancer") {
            for id in (1..).map(BrokerId).skip(spec.brokers()).take(task_rng().gen_range(1..=2)) {
                spec.nodes.push(NodeSpec { id, is_broker: true, is_controller: false, rack: None });
            }
            spec.nodes.sort_by_key(|node| node.id);
        }
        if spec.nodes[0].rack.is_some() || self.has(Feature::FollowerReads) {
            spec = spec.in_racks();
        }
        spec.with_spare_controllers(if self.has(Operation::ChangeVoters) { 2 } else { 0 })
    }
}

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|listed| listed == name)
}

fn excluded() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../../../excluded-combinations.txt").lines();
    lines.filter(|line| !line.starts_with('#')).filter_map(|line| Some(line.split_once(": ")?.0))
}

#[cfg(test)]
mod tests {
    use super::{super::presets, *};

    #[test]
    fn tables_name_only_choices_that_exist() {
        let pairs = IMPLIED.iter().chain(CONFLICTS).flat_map(|(left, right)| [*left, *right]);
        let presets =
            presets::ALL.iter().chain([&presets::MIRROR_SOURCE]).flat_map(|it| it.choices).copied();
        for name in pairs
            .chain(presets)
            .chain(excluded())
            .chain([NEED_DURABILITY, DISASTERS, super::super::user_cluster::FOR_ANY_CLUSTER])
            .flat_map(|it| it.split(' '))
        {
            let is_known = candidates(0).any(|(it, _)| it == name.trim_end_matches('?'));
            assert!(is_known || [presets::ANY, presets::FAULTS].contains(&name), "{name}");
        }
    }

    #[test]
    fn disaster_is_combined_only_with_faults_and_other_disasters() {
        let disaster = Plan::default().with("Rollback");
        for name in ["WayBack", "ShortFaults", "Kill"] {
            assert!(disaster.with(name).is_allowed(), "{name}");
        }
        for name in ["Transactions", "NoBudget", "Reassign"] {
            assert!(!disaster.with(name).is_allowed(), "{name}");
        }
    }

    #[test]
    fn unbudgeted_choices_are_drawn_only_without_the_budget() {
        let (budgeted, unbudgeted) = (Plan::default(), Plan::default().with("NoBudget"));
        for name in UNBUDGETED.split(' ') {
            assert_eq!(budgeted.usual_percent(name, OPERATION_PERCENT), 0, "{name}");
            assert_eq!(unbudgeted.usual_percent(name, 0), UNBUDGETED_PERCENT, "{name}");
            assert!(unbudgeted.with(name).is_allowed(), "{name}");
            assert!(!budgeted.with("Records").with(name).is_allowed(), "{name}");
        }
    }

    #[test]
    fn kernel_faults_are_drawn_only_with_their_feature() {
        let with_feature = Plan::default().with("KernelFaults");
        for name in Fault::OF_KERNEL.map(Fault::name) {
            assert_eq!(Plan::default().usual_percent(&name, 30), 0, "{name}");
            assert_eq!(with_feature.usual_percent(&name, 30), OF_KERNEL_PERCENT, "{name}");
        }
    }

    #[test]
    fn release_excludes_no_combination() {
        assert!(env!("CARGO_PKG_VERSION").contains("-dev") || excluded().next().is_none());
    }
}
