use super::*;
use crate::test_cluster::TestCluster;

fn update_error(
    cluster: &TestCluster,
    name: &str,
    level: i16,
    upgrade_type: UpgradeType,
) -> String {
    let update = FeatureUpdate { name: name.to_owned(), level, upgrade_type };
    let refusal =
        cluster.image.finalise_features(&[update], false, &cluster.settings).response.unwrap_err();
    assert_eq!(refusal.error, ErrorCode::InvalidUpdateVersion);
    refusal.message
}

#[test]
fn new_cluster_starts_at_the_latest_level() {
    let cluster = TestCluster::empty();
    assert_eq!(cluster.image.metadata_version(), MetadataVersion::CURRENT);
}

#[test]
fn unsupported_level_is_rejected() {
    let cluster = TestCluster::with_brokers(1);
    let upgrade = UpgradeType::Upgrade;
    assert_eq!(
        update_error(&cluster, "metadata.version", 9, upgrade),
        "Invalid update version 9 for feature metadata.version. The controller only supports \
         versions 7-8"
    );
    for cluster in [&cluster, &TestCluster::empty()] {
        assert_eq!(
            update_error(cluster, "kraft.version", 1, upgrade),
            "Invalid update version 1 for feature kraft.version. The controller does not support \
             this feature."
        );
    }
    assert!(update_error(&cluster, "group.version", 2, upgrade).ends_with("versions 0-1"));
    assert!(
        update_error(&cluster, "group.version", -1, upgrade).ends_with("cannot be less than 0.")
    );
}

#[test]
fn downgrade_requires_a_downgrade_type() {
    let cluster = TestCluster::with_brokers(1);
    let message = update_error(&cluster, "group.version", 0, UpgradeType::Upgrade);
    assert!(message.contains("without setting the upgrade type"), "{message}");
    let message = update_error(&cluster, "kraft.version", 1, UpgradeType::SafeDowngrade);
    assert!(message.contains("by a downgrade"), "{message}");
}

#[test]
fn feature_can_be_disabled_and_enabled_again() {
    let mut cluster = TestCluster::with_brokers(1);
    let update = |level, upgrade_type| FeatureUpdate {
        name: "group.version".to_owned(),
        level,
        upgrade_type,
    };
    assert_eq!(cluster.image.features().level("group.version"), 1, "enabled in a new cluster");
    let down = [update(0, UpgradeType::SafeDowngrade)];
    let validated = cluster.image.finalise_features(&down, true, &cluster.settings);
    assert_eq!((validated.records.len(), validated.response), (0, Ok(())));
    cluster
        .decide(|image, context| image.finalise_features(&down, false, context.settings))
        .unwrap();
    assert_eq!(cluster.image.features().level("group.version"), 0);
    let up = [update(1, UpgradeType::Upgrade)];
    cluster.decide(|image, context| image.finalise_features(&up, false, context.settings)).unwrap();
    assert_eq!(cluster.image.features().level("group.version"), 1);
}

#[test]
fn disabling_transactions_is_an_unsafe_downgrade() {
    let mut cluster = TestCluster::with_brokers(1);
    let name = Feature::TRANSACTION_VERSION.name;
    let set = |cluster: &mut TestCluster, level, upgrade_type| {
        let update = FeatureUpdate { name: name.to_owned(), level, upgrade_type };
        cluster
            .decide(|image, context| image.finalise_features(&[update], false, context.settings))
            .unwrap();
        assert_eq!(cluster.image.features().level(name), level);
    };
    assert_eq!(cluster.image.features().level(name), 2, "both protocols in a new cluster");
    set(&mut cluster, 1, UpgradeType::SafeDowngrade);
    let message = update_error(&cluster, name, 0, UpgradeType::SafeDowngrade);
    assert!(message.contains("unsafe downgrade"), "{message}");
    set(&mut cluster, 0, UpgradeType::UnsafeDowngrade);
    set(&mut cluster, 2, UpgradeType::Upgrade);
}

#[test]
fn metadata_version_rises_and_is_never_lowered() {
    let (name, previous) = (MetadataVersion::FEATURE, MetadataVersion::PREVIOUS.level());
    let mut cluster = TestCluster::with_brokers(1);
    cluster.set_level(previous);

    let raise = FeatureUpdate {
        name: name.to_owned(),
        level: MetadataVersion::CURRENT.level(),
        upgrade_type: UpgradeType::Upgrade,
    };
    cluster
        .decide(|image, context| image.finalise_features(&[raise], false, context.settings))
        .unwrap();
    assert_eq!(cluster.image.metadata_version(), MetadataVersion::CURRENT);

    let types = [UpgradeType::Upgrade, UpgradeType::SafeDowngrade, UpgradeType::UnsafeDowngrade];
    for upgrade_type in types {
        for level in [0, previous - 1, previous] {
            let message = update_error(&cluster, name, level, upgrade_type);
            assert!(message.contains("cannot be lowered"), "{message}");
            assert!(message.contains("ottla.metadata.version.auto.upgrade=false"), "{message}");
        }
    }
}

#[test]
fn request_and_response_follow_the_api_version() {
    use protocol::api::update_features::FeatureUpdate as Asked;
    let cluster = TestCluster::with_brokers(1);
    let send = |version, level, upgrade_type, allow_downgrade| {
        let update = Asked {
            feature: Feature::SHARE_VERSION.name.to_owned(),
            max_version_level: level,
            upgrade_type,
            allow_downgrade,
        };
        let request = UpdateFeaturesRequest {
            feature_updates: vec![update],
            ..UpdateFeaturesRequest::default()
        };
        let Decision { records, response } =
            cluster.image.update_features(&request, version, &cluster.settings);
        (records.len(), response.error_code, response.results.len())
    };
    assert_eq!(send(0, 1, UPGRADE, true), (1, ErrorCode::None, 1));
    assert_eq!(send(0, 1, UPGRADE, false), (0, ErrorCode::InvalidUpdateVersion, 0));
    assert_eq!(send(1, 1, SAFE_DOWNGRADE, false), (1, ErrorCode::None, 1));
    assert_eq!(send(2, 1, SAFE_DOWNGRADE, false), (1, ErrorCode::None, 0));
    assert_eq!(send(2, 1, UNSAFE_DOWNGRADE, false), (1, ErrorCode::None, 0));
    assert_eq!(send(2, 2, UPGRADE, false), (0, ErrorCode::None, 0));
    assert_eq!(send(2, 1, 4, false), (0, ErrorCode::InvalidUpdateVersion, 0));
}

#[test]
fn metadata_version_does_not_rise_while_its_minimum_isr_would_stop_writes() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.set_level(MetadataVersion::PREVIOUS.level());
    let implied = crate::record::ConfigRecord {
        resource_type: crate::ConfigResource::every_broker().kind.code(),
        resource_name: String::new(),
        name: "min.insync.replicas".to_owned(),
        value: Some("1".to_owned()),
    };
    cluster.commit(vec![implied.into()]);
    cluster.create_on("t", &[&[1, 2, 3]]);

    let raise = [FeatureUpdate {
        name: MetadataVersion::FEATURE.to_owned(),
        level: MetadataVersion::CURRENT.level(),
        upgrade_type: UpgradeType::Upgrade,
    }];
    let mut dry_run_with_isr = |isr| {
        cluster.propose_isr("t", isr);
        cluster.image.finalise_features(&raise, true, &cluster.settings).response
    };

    assert!(dry_run_with_isr(&[1, 2]).is_ok());
    assert!(dry_run_with_isr(&[1]).unwrap_err().message.starts_with("t-0 has too few"));
}
