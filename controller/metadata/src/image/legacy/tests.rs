//! Logs of older releases, with their upgrades and downgrades, and the migration of their images.

use protocol::{
    BrokerId, PartitionIndex, Timestamp, TopicId, api::delete_topics::DeleteTopicsRequest,
};

use super::*;
use crate::{
    RecordBatch,
    generation::NewGeneration,
    record::{
        BrokerRegistrationChangeRecord, ConfigRecord, LifeOrigin, LossNoticeRecord,
        MirrorDifferencesRecord, MirrorRecord, PartitionChangeRecord, QuorumGeneration,
        RecordedManifest,
    },
    test_cluster::{TestCluster, brokers, directory},
};

const OLD_LEVELS: std::ops::RangeInclusive<i16> = 1..=6;
const TIERED: &[(&str, &str)] = &[("remote.storage.enable", "true")];
const MIRROR_ID: Uuid = Uuid([200; 16]);

fn delete(cluster: &mut TestCluster, name: &str) {
    let request = DeleteTopicsRequest { topic_names: vec![name.into()], ..Default::default() };
    cluster.decide(|image, context| image.delete_topics(&request, context));
}

fn set_feature(cluster: &mut TestCluster, feature: Feature, level: i16) {
    cluster.commit(vec![FeatureLevelRecord::new(feature.name, level).into()]);
}

/// A change to partition 0 that sets a field of each level.
fn partition_change(topic_id: TopicId) -> PartitionChangeRecord {
    let damage = |kind| ReplicaDamage { broker: BrokerId(2), kind, ..ReplicaDamage::default() };
    let manifest = RecordedManifest {
        has_other_history: true,
        uncompared_from: LeaderEpoch(1),
        ..RecordedManifest::default()
    };

    PartitionChangeRecord {
        topic_id,
        partition: PartitionIndex(0),
        leader: Some(BrokerId(1)),
        isr: Some(brokers(&[1])),
        empty_replicas: Some(brokers(&[2])),
        former_elr: Some(brokers(&[2])),
        damage: Some(vec![damage(DamageKind::NoSpace), damage(DamageKind::Unwritable)]),
        lossy_epoch: Some(LeaderEpoch(0)),
        early_election_epoch: Some(LeaderEpoch(1)),
        manifest: Some(manifest),
        ..PartitionChangeRecord::default()
    }
}

/// A cluster of 0.4.0 that has state of every level, after a downgrade to `level`.
fn cluster_at(level: i16) -> TestCluster {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.set_level(7);
    cluster.enable_tiering();
    let topic_id = cluster.create_with("t", &[&[1, 2]], TIERED);
    cluster.create_with("deleted", &[&[1]], TIERED);
    delete(&mut cluster, "deleted");

    let broker = BrokerRegistrationChangeRecord {
        broker_id: BrokerId(3),
        broker_epoch: cluster.epoch(3),
        fenced: Some(true),
        fence_reason: FenceReason::Unresponsive,
        cordoned_log_dirs: Some(vec![directory(3, 1)]),
        slow_log_dirs: Some(vec![directory(3, 1)]),
        lag: Some(BrokerLag { metadata: true, views: Vec::new() }),
        unreachable_from: Some(brokers(&[1])),
        ..BrokerRegistrationChangeRecord::default()
    };
    let group_config = ConfigRecord {
        resource_type: ResourceType::Group.code(),
        resource_name: "g".to_owned(),
        name: "consumer.session.timeout.ms".to_owned(),
        value: Some("50000".to_owned()),
    };
    let mirror = MirrorRecord {
        name: "m".to_owned(),
        id: MIRROR_ID,
        accepted: vec!["skipped:t".to_owned()],
        ..MirrorRecord::default()
    };

    let image = &cluster.image;
    let life = image.start_life(true, Timestamp(1), || Uuid([201; 16])).unwrap();
    let history = image.start_history_epoch(Uuid([202; 16]), image, cluster.applied);
    cluster.commit(vec![
        partition_change(topic_id).into(),
        broker.into(),
        group_config.into(),
        mirror.into(),
        MirrorDifferencesRecord { mirror_id: MIRROR_ID, differences: Vec::new() }.into(),
        LossNoticeRecord { topic_id, ..LossNoticeRecord::default() }.into(),
        life.into(),
        history.into(),
    ]);

    cluster.set_level(level);
    cluster
}

#[test]
fn downgrade_in_an_old_log_drops_the_state_of_higher_levels() {
    for level in 1..=8 {
        let cluster = cluster_at(level);
        let (image, partition) = (&cluster.image, cluster.partition("t", 0));
        let broker = image.brokers().get(BrokerId(3)).unwrap();
        let (manifest, logs) = (partition.manifest.as_deref(), image.remote_logs());

        let states = [
            ("fence reason", 2, broker.fence_reason != FenceReason::Unknown),
            ("unresponsive", 3, broker.fence_reason == FenceReason::Unresponsive),
            ("cordon", 3, !broker.cordoned_log_dirs.is_empty()),
            ("slow directory", 3, !broker.slow_log_dirs.is_empty()),
            ("empty replica", 3, !partition.empty_replicas.is_empty()),
            ("group config", 3, image.configs().of_type(ResourceType::Group).count() > 0),
            ("lag", 5, broker.lag.metadata),
            ("history", 5, image.position(0).epoch != Uuid::ZERO),
            ("remote logs", 5, logs.iter().len() == 2),
            ("former ELR", 5, !partition.former_elr.is_empty()),
            ("damage", 5, partition.is_damaged(BrokerId(2))),
            ("epoch to set aside", 5, partition.set_aside_before() == LeaderEpoch(1)),
            ("protection", 6, partition.is_protected()),
            ("no space", 6, partition.has_damage(BrokerId(2), DamageKind::NoSpace)),
            ("unwritable", 6, partition.has_damage(BrokerId(2), DamageKind::Unwritable)),
            ("manifest", 6, manifest.is_some()),
            ("recorded manifests", 6, logs.iter().any(|log| log.has_recorded_manifests)),
            ("accepted differences", 6, !image.mirrors().get("m").unwrap().accepted.is_empty()),
            ("other history", 7, manifest.is_some_and(|manifest| manifest.has_other_history)),
            ("early election", 7, partition.early_election_epoch == LeaderEpoch(1)),
            ("reachability", 7, !broker.unreachable_from.is_empty()),
            ("deleted topic", 7, image.deleted_topics().iter().count() > 0),
            ("trashed remote log", 7, logs.all_trashed().count() > 0),
            ("life", 7, image.life().is_some()),
            ("loss notice", 7, image.loss_notices().count() > 0),
            ("differences", 7, image.mirrors().differences(MIRROR_ID).is_some()),
        ];
        for (state, first_level, exists) in states {
            assert_eq!(exists, level >= first_level, "{state} at level {level}");
        }
    }
}

#[test]
fn snapshot_of_an_old_image_rebuilds_it() {
    for level in OLD_LEVELS {
        let image = cluster_at(level).image;
        let snapshot = RecordBatch::pack(&image.to_records(), image.metadata_version());

        let mut rebuilt = ClusterImage::default();
        snapshot.unpack().unwrap().iter().for_each(|record| rebuilt.replay(record));
        assert_eq!(rebuilt, image, "level {level}");
    }
}

#[test]
fn empty_and_live_images_need_no_migration() {
    for image in [ClusterImage::default(), cluster_at(7).image, cluster_at(8).image] {
        assert!(!image.needs_migration());
        assert_eq!(image.migration_records(), []);
    }
}

#[test]
fn migration_enables_only_the_features_that_the_old_release_lacked() {
    let features = [
        Feature::GROUP_VERSION,
        Feature::TRANSACTION_VERSION,
        Feature::SHARE_VERSION,
        Feature::STREAMS_VERSION,
    ];

    for level in OLD_LEVELS {
        let mut cluster = cluster_at(level);
        features.into_iter().for_each(|feature| set_feature(&mut cluster, feature, 0));
        assert!(cluster.image.needs_migration());

        cluster.commit(cluster.image.migration_records());

        let expected = match level {
            1 | 2 => [0, 2, 2, 1],
            3 | 4 => [0, 0, 2, 1],
            _ => [0, 0, 0, 0],
        };
        let levels = features.map(|feature| cluster.image.features().level(feature.name));
        assert_eq!(levels, expected, "level {level}");
        assert_eq!(cluster.image.metadata_version(), MetadataVersion::PREVIOUS);
    }
}

#[test]
fn migrated_image_gets_protection_a_life_and_the_trash() {
    for level in OLD_LEVELS {
        let mut cluster = cluster_at(level);
        cluster.commit(cluster.image.migration_records());

        // Level 6 has protected the partition since its creation.
        let protected_from = if level == 6 { LeaderEpoch(0) } else { LeaderEpoch(1) };
        assert_eq!(cluster.partition("t", 0).protected_from, protected_from, "level {level}");

        let life = cluster.image.start_life(false, Timestamp(2), || Uuid([203; 16])).unwrap();
        assert_eq!(life.origin, LifeOrigin::Upgraded);

        let topic_id = cluster.image.topics().get("t").unwrap().id;
        delete(&mut cluster, "t");
        assert!(cluster.image.deleted_topics().is_restorable(topic_id), "level {level}");
    }
}

#[test]
fn recovery_migrates_an_old_backup() {
    let generation = QuorumGeneration { number: 1, id: Uuid([204; 16]) };
    let new = NewGeneration { generation, ..NewGeneration::default() };

    for level in OLD_LEVELS {
        let image = cluster_at(level).image.start_generation(&new).unwrap();

        assert_eq!(image.metadata_version(), MetadataVersion::PREVIOUS);
        assert_eq!(image.life().unwrap().ancestors, [Uuid::ZERO]);

        let partition = image.topics().get("t").unwrap().partition(PartitionIndex(0)).unwrap();
        assert_eq!(partition.protected_from, partition.leader_epoch);
    }
}
