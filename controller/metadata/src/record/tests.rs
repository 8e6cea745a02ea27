use std::collections::BTreeSet;

use proptest::prelude::*;
use protocol::{BrokerEpoch, BrokerId, PartitionIndex, ProducerId, TopicId, Uuid};

use super::*;

const ID: TopicId = Uuid([7; 16]);

/// One record of each kind, with every field set.
fn samples() -> Vec<MetadataRecord> {
    let damage =
        ReplicaDamage { broker: BrokerId(2), kind: DamageKind::NoCopy, ..Default::default() };
    let lag = BrokerLag { metadata: true, views: vec![Default::default()] };
    let partition = PartitionRecord {
        topic_id: ID,
        partition: PartitionIndex(3),
        replicas: vec![BrokerId(1), BrokerId(2)],
        directories: vec![Uuid([1; 16]), Uuid([2; 16])],
        isr: vec![BrokerId(1)],
        leader: BrokerId(1),
        elr: vec![BrokerId(2)],
        last_known_elr: vec![BrokerId(1)],
        adding_replicas: vec![BrokerId(2)],
        removing_replicas: vec![BrokerId(1)],
        previous_replicas: vec![BrokerId(1)],
        empty_replicas: vec![BrokerId(2)],
        former_elr: vec![BrokerId(2)],
        damage: vec![damage],
        lossy_epoch: protocol::LeaderEpoch(4),
        early_election_epoch: protocol::LeaderEpoch(3),
        leader_recovery_state: LeaderRecoveryState::Recovering,
        ..PartitionRecord::default()
    };
    let change = PartitionChangeRecord {
        manifest: None,
        topic_id: ID,
        partition: PartitionIndex(3),
        isr: Some(Vec::new()),
        leader: Some(BrokerId(-1)),
        replicas: Some(partition.replicas.clone()),
        leader_recovery_state: Some(LeaderRecoveryState::Recovered),
        elr: Some(vec![BrokerId(1)]),
        last_known_elr: Some(Vec::new()),
        adding_replicas: Some(vec![BrokerId(2)]),
        removing_replicas: Some(Vec::new()),
        previous_replicas: Some(vec![BrokerId(1)]),
        empty_replicas: Some(vec![BrokerId(2)]),
        directories: Some(partition.directories.clone()),
        former_elr: Some(Vec::new()),
        damage: Some(vec![damage]),
        lossy_epoch: Some(protocol::LeaderEpoch(4)),
        comparison: LogComparison::Incomplete,
        is_lossless: true,
        early_election_epoch: Some(protocol::LeaderEpoch(3)),
        leader_epoch_min: Some(protocol::LeaderEpoch(9)),
    };
    let broker = RegisterBrokerRecord {
        broker_id: BrokerId(1),
        incarnation_id: ID,
        broker_epoch: BrokerEpoch(5),
        registered_after: 9,
        endpoints: vec![BrokerEndpoint {
            name: "PLAINTEXT".to_owned(),
            host: "localhost".to_owned(),
            port: 65_535,
            security_protocol: 0,
        }],
        features: vec![BrokerFeature {
            name: "metadata.version".to_owned(),
            min_level: 1,
            max_level: 2,
        }],
        rack: Some("r".to_owned()),
        fenced: true,
        fence_reason: FenceReason::Silent,
        in_controlled_shutdown: true,
        log_dirs: vec![ID],
        cordoned_log_dirs: vec![ID],
        slow_log_dirs: vec![ID],
        lag: lag.clone(),
        unreachable_from: vec![BrokerId(2)],
    };
    let broker_change = BrokerRegistrationChangeRecord {
        broker_id: BrokerId(1),
        broker_epoch: BrokerEpoch(5),
        fenced: Some(false),
        in_controlled_shutdown: Some(true),
        log_dirs: Some(Vec::new()),
        cordoned_log_dirs: Some(vec![ID]),
        slow_log_dirs: Some(Vec::new()),
        lag: Some(lag),
        unreachable_from: Some(vec![BrokerId(2)]),
        fence_reason: FenceReason::ShutDown,
    };
    let config = ConfigRecord {
        resource_type: 2,
        resource_name: "t".to_owned(),
        name: "retention.ms".to_owned(),
        value: None,
    };
    vec![
        broker.into(),
        UnregisterBrokerRecord { broker_id: BrokerId(1), broker_epoch: BrokerEpoch(5) }.into(),
        broker_change.into(),
        LastBrokerEpochRecord { broker_epoch: BrokerEpoch(5) }.into(),
        TopicRecord { name: "t".into(), topic_id: ID }.into(),
        partition.into(),
        change.into(),
        PartitionChangeRecord { topic_id: ID, ..PartitionChangeRecord::default() }.into(),
        RemoveTopicRecord { topic_id: ID }.into(),
        config.into(),
        FeatureLevelRecord::new("f", 2).into(),
        ProducerIdsRecord { next_producer_id: ProducerId(1000), ..ProducerIdsRecord::default() }
            .into(),
        HistoryRecord { epochs: vec![Default::default()], length: 7, writer_level: 0 }.into(),
        RemoteLogRecord {
            store_id: Default::default(),
            has_recorded_manifests: false,
            source_partitions: None,
            trashed_in: Vec::new(),
            topic_id: ID,
            generation: 2,
            state: RemoteLogState::Deleting,
            is_since_creation: true,
            source: Some("a/b".to_owned()),
            owned: vec!["a/b".to_owned()],
        }
        .into(),
        NoOpRecord {}.into(),
    ]
}

fn bytes_of(record: &MetadataRecord) -> Bytes {
    let mut bytes = BytesMut::new();
    record.write(MetadataVersion::CURRENT, &mut bytes);
    bytes.freeze()
}

#[test]
fn every_record_round_trips_at_both_levels() {
    let records = samples();
    for level in [MetadataVersion::PREVIOUS, MetadataVersion::CURRENT] {
        let batch = RecordBatch::pack(&records, level);
        let batch = RecordBatch::from_bytes(batch.to_bytes()).unwrap();
        assert_eq!(batch.unpack().unwrap(), records, "level {level}");
    }
}

#[test]
fn no_two_records_share_a_type() {
    let types: BTreeSet<u32> = MetadataRecord::TYPES.iter().copied().collect();
    assert_eq!(types.len(), MetadataRecord::TYPES.len());
    assert!(!types.contains(&RecordBatch::TYPE));
}

#[test]
fn image_below_level_7_is_written_as_at_level_7() {
    let records = samples();
    let expected = RecordBatch::pack(&records, MetadataVersion::PREVIOUS);

    for level in 1..MetadataVersion::PREVIOUS.level() {
        assert_eq!(RecordBatch::pack(&records, level_of(level)), expected, "level {level}");
    }
}

#[test]
fn level_7_writes_the_record_versions_of_0_4_0() {
    let version_of = |record: &MetadataRecord| {
        let mut bytes = BytesMut::new();
        record.write(MetadataVersion::PREVIOUS, &mut bytes);
        bytes[1]
    };

    let versions: Vec<u8> = samples().iter().map(version_of).collect();
    assert_eq!(versions, [3, 0, 3, 0, 0, 2, 2, 2, 0, 0, 0, 0, 0, 0, 0]);
}

/// Writes a record at each of its versions, and expects to read it back.
fn assert_round_trips_at_every_version<R: Stored + Clone + Into<MetadataRecord>>(record: &R) {
    for version in R::VERSIONS {
        let mut bytes = BytesMut::new();
        record.store(version, &mut bytes);

        let read = MetadataRecord::read(bytes.freeze());
        assert_eq!(read, Ok(record.clone().into()), "version {version}");
    }
}

#[test]
fn old_record_versions_are_read() {
    let (broker_id, broker_epoch) = (BrokerId(1), BrokerEpoch(5));
    let replicas = vec![BrokerId(1), BrokerId(2)];

    assert_round_trips_at_every_version(&RegisterBrokerRecord {
        broker_id,
        broker_epoch,
        fenced: true,
        log_dirs: vec![ID],
        ..RegisterBrokerRecord::default()
    });
    assert_round_trips_at_every_version(&BrokerRegistrationChangeRecord {
        broker_id,
        broker_epoch,
        fenced: Some(true),
        ..BrokerRegistrationChangeRecord::default()
    });
    assert_round_trips_at_every_version(&PartitionRecord {
        topic_id: ID,
        replicas: replicas.clone(),
        elr: replicas.clone(),
        ..PartitionRecord::default()
    });
    assert_round_trips_at_every_version(&PartitionChangeRecord {
        topic_id: ID,
        isr: Some(replicas),
        leader: Some(broker_id),
        ..PartitionChangeRecord::default()
    });
}

#[test]
fn record_version_is_the_last_step_at_or_below_the_level() {
    const STEPS: &[(i16, i16)] = &[(7, 0), (10, 1), (12, 2)];
    let versions = [7, 9, 10, 11, 12, 15].map(|level| version_at(level_of(level), STEPS));
    assert_eq!(versions, [0, 0, 1, 1, 2, 2]);
}

/// Creates any level, even one that this build does not support.
fn level_of(level: i16) -> MetadataVersion {
    MetadataVersion::for_tests(level)
}

#[test]
fn unknown_type_is_reported_with_its_number() {
    let error = MetadataRecord::read(Bytes::from_static(&[99, 0])).unwrap_err();
    assert_eq!(error.to_string(), "unknown record type 99");
}

#[test]
fn unknown_version_is_reported_with_its_number() {
    let mut bytes = bytes_of(&TopicRecord { name: "t".into(), topic_id: ID }.into()).to_vec();
    bytes[1] = 9;
    let error = MetadataRecord::read(bytes.into()).unwrap_err();
    assert_eq!(error.to_string(), "record type 10 has unknown version 9");
}

#[test]
fn trailing_bytes_are_rejected() {
    let mut bytes = bytes_of(&NoOpRecord {}.into()).to_vec();
    bytes.push(0);
    let error = MetadataRecord::read(bytes.into()).unwrap_err();
    assert_eq!(error, DecodeError::TrailingBytes(1));
}

#[test]
fn unknown_recovery_state_is_rejected() {
    assert!(LeaderRecoveryState::try_from(2).is_err());
}

#[test]
fn unknown_tagged_field_is_skipped() {
    let mut bytes = bytes_of(&NoOpRecord {}.into()).to_vec();
    assert_eq!(bytes.pop(), Some(0), "no tagged fields");
    bytes.extend([1, 40, 2, 0xab, 0xcd]);
    assert_eq!(MetadataRecord::read(bytes.into()), Ok(NoOpRecord {}.into()));
}

proptest! {
    #[test]
    fn decoding_arbitrary_bytes_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let _ = MetadataRecord::read(bytes.clone().into());
        let _ = RecordBatch::from_bytes(bytes.into()).map(|batch| batch.unpack());
    }

    #[test]
    fn truncated_record_is_rejected(which in 0_usize..12, cut in 1_usize..20) {
        let bytes = bytes_of(&samples()[which]);
        let kept = bytes.len().saturating_sub(cut);
        prop_assert!(MetadataRecord::read(bytes.slice(..kept)).is_err());
    }
}
