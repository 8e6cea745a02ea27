use metadata::{DecideContext, Settings};
use protocol::api::{
    broker_heartbeat::BrokerHeartbeatRequest,
    broker_registration::{BrokerRegistrationRequest, Listener},
};

use super::*;
use crate::fixture::cluster;

fn layout(cluster: &Cluster, end_offset: i64) -> Layout {
    let partition = |_| Partition {
        start_offset: Offset(0),
        end_offset: Offset(end_offset),
        bytes: 100,
        leader_epoch: LeaderEpoch(40),
        replicas: Vec::new(),
        content: Content::Generated(Vec::new()),
    };
    let topic = Topic {
        name: "t".into(),
        id: Uuid([7; 16]),
        configs: Overrides::new(),
        replication_factor: 2,
        partitions: (0..3).map(partition).collect(),
    };
    Layout::new(cluster, vec![topic], ProducerId(5000), Uuid::ZERO)
}

/// Registers and unfences a broker, as at its start.
fn start(
    image: &mut ClusterImage,
    id: i32,
    previous_broker_epoch: BrokerEpoch,
    log_dirs: Vec<Uuid>,
) {
    let settings = Settings::default();
    let context = DecideContext {
        applied: 0,
        now: protocol::Timestamp(0),
        cluster_id: "",
        settings: &settings,
        new_id: &mut || Uuid::ZERO,
    };
    let request = BrokerRegistrationRequest {
        broker_id: BrokerId(id),
        incarnation_id: Uuid([1; 16]),
        listeners: vec![Listener::default()],
        features: Feature::offered(),
        log_dirs,
        previous_broker_epoch,
        ..Default::default()
    };
    let registered = image.register_broker(&request, true, &context);
    assert!(registered.response.error_code.is_none());
    registered.records.iter().for_each(|record| image.replay(record));
    let heartbeat = BrokerHeartbeatRequest {
        broker_id: BrokerId(id),
        broker_epoch: registered.response.broker_epoch,
        current_metadata_offset: Offset(1),
        ..Default::default()
    };
    image.heartbeat(&heartbeat, &settings).records.iter().for_each(|record| image.replay(record));
    assert!(image.brokers().is_active(BrokerId(id)));
}

#[test]
fn only_a_broker_with_its_imported_directories_is_elected() {
    let layout = layout(&cluster(2), 9);
    let mut image = ClusterImage::default();
    layout.metadata_records().iter().for_each(|record| image.replay(record));
    let leaders = |image: &ClusterImage| -> Vec<_> {
        let partitions = image.topics().get("t").unwrap().partitions();
        partitions.map(|(_, it)| (it.leader, it.leader_epoch, it.isr.len())).collect()
    };
    start(&mut image, 1, BrokerEpoch(-1), vec![Uuid([9; 16])]);
    assert_eq!(leaders(&image), [(None, LeaderEpoch(40), 0); 3]);
    let imported = (0..2).map(|index| layout.directory_id(BrokerId(2), index)).collect();
    start(&mut image, 2, layout.broker_epoch(BrokerId(2)), imported);
    assert_eq!(leaders(&image), [(Some(BrokerId(2)), LeaderEpoch(41), 1); 3]);
    assert_eq!(image.next_producer_id(), ProducerId(5000));
}

#[test]
fn replicas_are_spread_over_brokers_and_directories() {
    let layout = layout(&cluster(3), 9);
    for (node, index) in [1, 2, 3].into_iter().flat_map(|node| [(node, 0), (node, 1)]) {
        assert_eq!(layout.hosted(BrokerId(node), index).count(), 1);
    }
}

#[test]
fn cluster_id_depends_on_the_data_but_not_on_the_machine() {
    let id = layout(&cluster(3), 9).cluster_id;
    let mut elsewhere = cluster(3);
    elsewhere.nodes[0].is_local = false;
    elsewhere.nodes[0].log_dirs[1] = "/mnt".into();
    assert_eq!(layout(&elsewhere, 9).cluster_id, id);
    assert_ne!(layout(&cluster(3), 10).cluster_id, id);
    assert_ne!(layout(&cluster(4), 9).cluster_id, id);
}
