use super::*;

const NOW: Timestamp = Timestamp(1_000_000_000);
const HOUR_MS: i64 = 3_600_000;
const LEADER: BrokerId = BrokerId(1);
const TOPIC: Scope<'static> = Scope::Topics(&[]);

/// A partition whose leader has `log.retention.hours=2` in its file.
struct Case {
    leader: Option<BrokerId>,
    configs: Vec<DescribeConfigsResourceResult>,
    defaults: BTreeMap<BrokerId, Sources>,
}

impl Case {
    fn with_overrides(overrides: &[(&str, &str)]) -> Self {
        let configs = overrides.iter().map(|&(key, value)| DescribeConfigsResourceResult {
            name: key.to_owned(),
            value: Some(value.to_owned()),
            config_source: wire::SOURCE_TOPIC,
            ..Default::default()
        });
        let static_broker = Overrides::from([("log.retention.hours".to_owned(), "2".to_owned())]);
        let defaults = BTreeMap::from([(LEADER, Sources { static_broker, ..Sources::default() })]);
        Self { leader: Some(LEADER), configs: configs.collect(), defaults }
    }

    fn cause(&self, scope: Scope<'_>, change: &ConfigChange) -> Option<Cause> {
        let change = Change { scope, changes: &[change], now: NOW };
        change.cause(self.leader, &self.configs, &self.defaults)
    }

    fn set(&self, scope: Scope<'_>, key: &str, value: &str) -> Option<Cause> {
        self.cause(scope, &ConfigChange::set(key, value))
    }
}

fn older_than(ms: i64) -> Cause {
    Cause::Retention(Limits { keep_from: Some(Timestamp(NOW.0 - ms)), ..Limits::default() })
}

#[test]
fn only_a_lower_retention_gives_up_records() {
    let case = Case::with_overrides(&[]);
    assert_eq!(case.set(TOPIC, "retention.ms", "1000"), Some(older_than(1000)));
    for value in ["7200000", "-1", "soon"] {
        assert_eq!(case.set(TOPIC, "retention.ms", value), None, "{value}");
    }

    let by_size = Limits { keep_bytes: Some(5), ..Limits::default() };
    assert_eq!(case.set(TOPIC, "retention.bytes", "5"), Some(Cause::Retention(by_size)));
}

#[test]
fn removed_override_falls_back_to_the_leaders_default() {
    let mut case = Case::with_overrides(&[("retention.ms", "-1")]);
    let unset = ConfigChange::delete("retention.ms");
    assert_eq!(case.cause(TOPIC, &unset), Some(older_than(2 * HOUR_MS)));

    case.defaults.clear();
    assert_eq!(case.cause(TOPIC, &unset), Some(Cause::UnknownDefault));
    assert_eq!(case.set(TOPIC, "retention.ms", "1000"), Some(older_than(1000)));
}

#[test]
fn default_applies_to_the_led_partitions_of_topics_without_an_override() {
    let lower = |case: &Case, scope| case.set(scope, "log.retention.ms", "1000");
    let plain = Case::with_overrides(&[]);
    assert_eq!(lower(&plain, Scope::Cluster), Some(older_than(1000)));
    assert_eq!(lower(&plain, Scope::Broker(LEADER)), Some(older_than(1000)));
    assert_eq!(lower(&plain, Scope::Broker(BrokerId(2))), None);

    for setting in [("retention.ms", "5000"), ("cleanup.policy", "compact")] {
        assert_eq!(lower(&Case::with_overrides(&[setting]), Scope::Cluster), None, "{setting:?}");
    }
}

#[test]
fn cleanup_policy_starts_compaction_or_retention() {
    let plain = Case::with_overrides(&[]);
    assert_eq!(plain.set(TOPIC, "cleanup.policy", "compact"), Some(Cause::Compaction));

    let compacted = Case::with_overrides(&[("cleanup.policy", "compact")]);
    let cause = compacted.set(TOPIC, "cleanup.policy", "compact,delete");
    assert_eq!(cause, Some(older_than(2 * HOUR_MS)));
}

#[test]
fn end_of_tiering_gives_up_the_bucket() {
    let tiered = Case::with_overrides(&[(REMOTE_STORAGE_ENABLE, "true")]);
    let limits = Limits { keep_only_local: true, ..Limits::default() };
    assert_eq!(tiered.set(TOPIC, REMOTE_STORAGE_ENABLE, "false"), Some(Cause::Retention(limits)));
}

#[test]
fn unclean_elections_affect_only_offline_partitions() {
    let enable = |case: &Case| case.set(TOPIC, "unclean.leader.election.enable", "true");
    let mut case = Case::with_overrides(&[]);
    assert_eq!(enable(&case), None);

    case.leader = None;
    assert_eq!(enable(&case), Some(Cause::UncleanElection));
}

#[test]
fn longer_retention_gives_up_what_the_default_kept_for_share_groups() {
    let described = DescribeConfigsResourceResult {
        name: "retention.ms".to_owned(),
        value: Some("604800000".to_owned()),
        config_source: wire::SOURCE_DEFAULT,
        ..Default::default()
    };
    let case = Case { leader: Some(LEADER), configs: vec![described], defaults: BTreeMap::new() };

    assert_eq!(case.set(TOPIC, "retention.ms", "900000000"), Some(older_than(900_000_000)));
    assert_eq!(case.set(TOPIC, "retention.ms", "4000000000"), None);
}
