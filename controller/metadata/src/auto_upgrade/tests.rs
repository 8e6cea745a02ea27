use protocol::{BrokerEpoch, Uuid};

use super::*;
use crate::{
    RecordBatch, ResourceType,
    record::{BrokerFeature, ConfigRecord, HistoryRecord, RegisterBrokerRecord},
};

const DAY_MS: i64 = DELAY_MS / 7;
const PREVIOUS: MetadataVersion = MetadataVersion::PREVIOUS;
const CURRENT: MetadataVersion = MetadataVersion::CURRENT;

/// Broker 1 and controller 5 of this release, at the previous level.
struct Cluster {
    image: ClusterImage,
    controller: NodeBuild,
}

impl Cluster {
    fn new() -> Self {
        let mut image = ClusterImage::default();
        image.replay(&FeatureLevelRecord::new(MetadataVersion::FEATURE, PREVIOUS.level()).into());
        let controller =
            NodeBuild { id: BrokerId(5), support: Support::Current, holds_upgrade: false };

        let mut cluster = Self { image, controller };
        cluster.register(CURRENT, &[]);
        cluster
    }

    fn register(&mut self, highest: MetadataVersion, other_features: &[&str]) {
        let feature = |name: &str| BrokerFeature {
            name: name.to_owned(),
            min_level: 0,
            max_level: highest.level(),
        };
        let names = [MetadataVersion::FEATURE].into_iter().chain(other_features.iter().copied());
        let record = RegisterBrokerRecord {
            broker_id: BrokerId(1),
            broker_epoch: BrokerEpoch(self.image.brokers().last_epoch().0 + 1),
            features: names.map(feature).collect(),
            fenced: false,
            ..RegisterBrokerRecord::default()
        };
        self.image.replay(&record.into());
    }

    fn set_key(&mut self, value: Option<&str>) {
        let record = ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            resource_name: String::new(),
            name: AUTO_UPGRADE_KEY.to_owned(),
            value: value.map(str::to_owned),
        };
        self.image.replay(&record.into());
    }

    /// Runs the controller's check, and returns the level after it.
    fn check_on_day(&mut self, day: i64) -> MetadataVersion {
        self.check_between_days(day, day)
    }

    fn check_between_days(&mut self, earliest: i64, latest: i64) -> MetadataVersion {
        let [earliest, latest] = [earliest, latest].map(|day| Timestamp(day * DAY_MS));
        let now = TimeBounds { earliest, latest };
        if let Some(record) = self.image.auto_upgrade(&[self.controller], now, &Settings::default())
        {
            self.image.replay(&record.into());
        }
        self.image.metadata_version()
    }

    fn described_on_day(&self, day: i64) -> DescribeUpgradeResponse {
        self.image.describe_upgrade(
            &[self.controller],
            Timestamp(day * DAY_MS),
            &Settings::default(),
        )
    }
}

#[test]
fn level_rises_seven_days_after_all_nodes_run_this_release() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.described_on_day(10).due_at, Timestamp(17 * DAY_MS));

    assert_eq!(cluster.check_on_day(10), PREVIOUS);
    assert_eq!(cluster.check_on_day(16), PREVIOUS);
    let described = cluster.described_on_day(16);
    assert_eq!((described.level, described.due_at), (CURRENT.level(), Timestamp(17 * DAY_MS)));
    assert!(described.blockers.is_empty());

    assert_eq!(cluster.check_on_day(17), CURRENT);
    assert_eq!(cluster.described_on_day(17), DescribeUpgradeResponse::default());
}

#[test]
fn clocks_that_disagree_only_lengthen_the_week() {
    let mut cluster = Cluster::new();
    cluster.check_between_days(0, 30);

    assert_eq!(cluster.check_on_day(36), PREVIOUS);
    assert_eq!(cluster.check_between_days(36, 66), PREVIOUS);
    assert_eq!(cluster.check_on_day(37), CURRENT);
}

#[test]
fn rollback_between_two_checks_starts_the_week_again() {
    let mut cluster = Cluster::new();
    cluster.check_on_day(0);

    cluster.register(PREVIOUS, &[]);
    cluster.register(CURRENT, &[]);

    assert_eq!(cluster.check_on_day(8), PREVIOUS);
}

#[test]
fn disaster_recovery_starts_the_week_again() {
    let mut cluster = Cluster::new();
    cluster.check_on_day(0);

    let new = crate::generation::NewGeneration {
        generation: crate::record::QuorumGeneration { number: 1, id: Uuid([1; 16]) },
        now: Timestamp(8 * DAY_MS),
        expected_brokers: Vec::new(),
        lost_brokers: Vec::new(),
    };
    cluster.image = cluster.image.start_generation(&new).unwrap();

    assert_eq!(cluster.check_on_day(8), PREVIOUS);
    assert_eq!(cluster.check_on_day(15), CURRENT);
}

#[test]
fn rollback_of_a_broker_or_a_controller_starts_the_week_again() {
    let mut cluster = Cluster::new();
    cluster.check_on_day(0);

    cluster.register(PREVIOUS, &[]);
    assert_eq!(cluster.check_on_day(8), PREVIOUS);
    let described = cluster.described_on_day(8);
    assert_eq!(described.due_at, Timestamp(-1));
    assert_eq!(described.blockers, ["node 1 runs an older release"]);

    cluster.register(CURRENT, &[]);
    cluster.check_on_day(9);
    cluster.controller.support = Support::Older;
    assert_eq!(cluster.check_on_day(16), PREVIOUS);

    cluster.controller.support = Support::Current;
    assert_eq!(cluster.check_on_day(20), PREVIOUS);
    assert_eq!(cluster.check_on_day(26), PREVIOUS);
    assert_eq!(cluster.check_on_day(27), CURRENT);
}

#[test]
fn active_controller_of_the_previous_release_starts_the_week_again() {
    let mut cluster = Cluster::new();
    cluster.check_on_day(0);
    let history = cluster.image.start_history_epoch(Uuid([1; 16]), &cluster.image, 0);

    cluster.image.replay(&history.clone().into());
    assert_eq!(cluster.described_on_day(3).due_at, Timestamp(7 * DAY_MS));

    cluster.image.replay(&HistoryRecord { writer_level: 0, ..history }.into());
    assert_eq!(cluster.check_on_day(30), PREVIOUS);
    assert_eq!(cluster.check_on_day(37), CURRENT);
}

#[test]
fn silent_voter_delays_the_upgrade_without_starting_the_week_again() {
    let mut cluster = Cluster::new();
    cluster.check_on_day(0);

    cluster.controller.support = Support::Unknown;
    assert_eq!(cluster.check_on_day(8), PREVIOUS);
    assert_eq!(cluster.described_on_day(8).blockers, ["controller 5 does not respond"]);

    cluster.controller.support = Support::Current;
    assert_eq!(cluster.check_on_day(8), CURRENT);
}

#[test]
fn key_of_any_node_holds_the_upgrade_back_and_the_dynamic_value_wins() {
    let holds: [fn(&mut Cluster); 4] = [
        |cluster| cluster.register(CURRENT, &[HOLD_FEATURE]),
        |cluster| cluster.controller.holds_upgrade = true,
        |cluster| cluster.set_key(Some("false")),
        |cluster| cluster.set_key(Some("no")),
    ];
    for hold in holds {
        let mut cluster = Cluster::new();
        cluster.check_on_day(0);
        hold(&mut cluster);

        assert_eq!(cluster.check_on_day(100), PREVIOUS);
        assert!(cluster.described_on_day(100).blockers[0].contains(AUTO_UPGRADE_KEY));

        // The end of a hold must not end the chance of a rollback at once.
        cluster.set_key(Some("TRUE"));
        assert_eq!(cluster.check_on_day(100), PREVIOUS);
        assert_eq!(cluster.check_on_day(107), CURRENT);
    }
}

#[test]
fn snapshot_keeps_the_start_of_the_week() {
    let mut cluster = Cluster::new();
    cluster.check_on_day(2);
    let history = cluster.image.start_history_epoch(Uuid([1; 16]), &cluster.image, 0);
    cluster.image.replay(&history.into());

    let mut rebuilt = ClusterImage::default();
    for record in RecordBatch::pack(&cluster.image.to_records(), PREVIOUS).unpack().unwrap() {
        rebuilt.replay(&record);
    }

    assert_eq!(rebuilt.features().upgradable_since(), Some(Timestamp(2 * DAY_MS)));
}
