//! A device that stalls for eight seconds delays only the node that uses it.
//!
//! Real threads block in real calls, which the simulator cannot reproduce. The three nodes run in
//! this process, each with its own runtimes, on the OS disk. Only the stall itself is injected.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use protocol::api::fetch::FetchRequest;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    client::{Topic, fetch_request, produce_request},
    cluster::{
        self, active_controller, create_on, leader_and_isr, produce_to_current_leader,
        produce_until_acknowledged, read, voter, wait_for_brokers, wait_for_isr,
    },
    gated_disk::GatedDisk,
    node::{Host, TestNode},
    records::batch_of_size,
};

const STALL: Duration = Duration::from_secs(8);

/// The session timeout is shorter than the stall, so a broker whose heartbeats stall is fenced.
const SETTINGS: [&str; 2] = ["broker.session.timeout.ms=5000", "broker.heartbeat.interval.ms=1000"];

/// The number of records written to other leaders during the stall.
const RECORDS: usize = 100;

/// The data that a node keeps on the stalling device.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnDevice {
    Logs,
    LogsAndMetadata,
}

struct Fixture {
    nodes: Vec<TestNode>,
    disks: Vec<GatedDisk>,
    /// Partition `i` is led by broker `i + 1` and replicated to both other brokers.
    everywhere: Topic,
}

async fn setup(on_device: OnDevice) -> Fixture {
    let disks: Vec<_> = (0..3).map(|_| GatedDisk::for_all_calls()).collect();
    let mut hosts = cluster::formatted_hosts(&SETTINGS);
    for (disk, host) in disks.iter().cloned().zip(&mut hosts) {
        host.override_env(move |env| {
            env.disk = Arc::new(disk.clone());
            if on_device == OnDevice::LogsAndMetadata {
                env.stores = disk.stores();
            }
        });
    }
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let replicas: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
    let everywhere = create_on(&nodes[0], "everywhere", &replicas, &[]).await;
    for (index, leader) in (0..).zip(&nodes) {
        produce_until_acknowledged(leader, &everywhere, index, "before").await;
    }
    Fixture { nodes, disks, everywhere }
}

impl Fixture {
    /// Stalls one node's device. The stall lasts until the other nodes have served all their
    /// requests, so they cannot have waited for it.
    async fn stall(&self, victim: usize) {
        let others: Vec<_> = (0..3).filter(|node| *node != victim).collect();
        let leader = &self.nodes[others[0]];
        let brokers: Vec<_> = others.iter().map(|node| i32::try_from(node + 1).unwrap()).collect();
        let before = create_on(leader, "before-the-stall", &[&brokers], &[]).await;

        self.disks[victim].close();
        let stall_end = Instant::now() + STALL;
        for number in 0..RECORDS {
            produce_until_acknowledged(leader, &before, 0, &number.to_string()).await;
        }
        let meanwhile = create_on(leader, "meanwhile", &[&brokers], &[]).await;
        produce_until_acknowledged(leader, &meanwhile, 0, "meanwhile").await;
        // A produce may have to wait where the stalled broker is the leader or in the ISR.
        let waiting = self.produce_everywhere(leader, "during");
        let opening = async {
            sleep_until(stall_end).await;
            self.disks[victim].open_again();
        };
        tokio::join!(waiting, opening);
        let written: BTreeSet<_> = read(leader, &before, 0).await.into_iter().collect();
        assert_eq!(written.len(), RECORDS);
        for node in &others {
            let id = format!("broker={} ", node + 1);
            for node in &self.nodes {
                assert_eq!(node.log().find_line(&["fenced", &id]), None);
            }
        }
    }

    async fn produce_everywhere(&self, metadata_node: &TestNode, value: &str) {
        let produce = |index| {
            produce_to_current_leader(&self.nodes, metadata_node, &self.everywhere, index, value)
        };
        tokio::join!(produce(0), produce(1), produce(2));
    }

    /// Asserts that every ISR recovers and no acknowledged record is missing.
    async fn assert_healed(&self) {
        wait_for_brokers(&self.nodes[0], &[1, 2, 3]).await;
        for index in 0..3 {
            wait_for_isr(&self.nodes[0], &self.everywhere, index, &[1, 2, 3]).await;
            let (nodes, topic) = (&self.nodes, &self.everywhere);
            let leader =
                produce_to_current_leader(nodes, &nodes[0], topic, index, "afterwards").await;
            let values = read(&nodes[usize::try_from(leader - 1).unwrap()], topic, index).await;
            for value in ["before", "during", "afterwards"] {
                assert!(values.contains(&value.to_owned()), "{value} is missing: {values:?}");
            }
        }
    }
}

#[tokio::test]
async fn stalled_log_directory_fences_no_other_broker() {
    let fixture = setup(OnDevice::Logs).await;
    fixture.stall(2).await;
    fixture.assert_healed().await;
}

#[tokio::test]
async fn stalled_active_controller_fences_no_other_broker() {
    let fixture = setup(OnDevice::LogsAndMetadata).await;
    let active = active_controller(&fixture.nodes[0]).await;
    fixture.stall(usize::try_from(active - 1).unwrap()).await;
    fixture.assert_healed().await;
}

#[tokio::test]
async fn stalled_dedicated_controller_fences_no_broker() {
    let disks: Vec<_> = (0..3).map(|_| GatedDisk::for_all_calls()).collect();
    let mut controllers = cluster::three_hosts(&["process.roles=controller"]);
    for (disk, host) in disks.iter().cloned().zip(&mut controllers) {
        let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", host.controller_port());
        host.set(&listener);
        host.override_env(move |env| env.stores = disk.stores());
    }
    let voters: Vec<_> = (1..).zip(&controllers).map(|(id, host)| voter(id, host)).collect();
    let broker_host = |id: i32| {
        let mut host = Host::new(&["process.roles=broker"]);
        host.set(&format!("node.id={id}"));
        host.set(&format!("controller.quorum.voters={}", voters.join(",")));
        host.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()));
        host
    };
    let mut hosts = controllers;
    hosts.extend([11, 12].map(broker_host));
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    let broker = &nodes[3];
    wait_for_brokers(broker, &[11, 12]).await;
    let active = usize::try_from(active_controller(broker).await - 1).unwrap();

    disks[active].close();
    let stall_end = Instant::now() + STALL;
    // Another controller takes over, and the brokers discover it.
    let topic = create_on(broker, "meanwhile", &[&[11, 12]], &[]).await;
    for number in 0..RECORDS {
        produce_until_acknowledged(broker, &topic, 0, &number.to_string()).await;
    }
    sleep_until(stall_end).await;
    disks[active].open_again();
    wait_for_brokers(broker, &[11, 12]).await;
    assert_eq!(leader_and_isr(broker, &topic, 0).await, Some((11, vec![11, 12])));
    nodes.iter().for_each(|node| node.log().assert_no_fencing());
}

#[tokio::test]
async fn consumers_of_a_hung_device_leave_response_memory_for_others() {
    let disk = GatedDisk::for_paths_with("t-1/").with_cold_reads();
    // Responses get 8 MiB.
    let node =
        Host::with_disk(Arc::new(disk.clone()), &["ottla.memory.bytes=134217728"]).start().await;
    let (mut client, batch) = (node.connect().await, batch_of_size(900_000));
    let topic = client.create_topic("t", 2, &[]).await;
    client.call(13, &produce_request(-1, &topic, &[(0, batch.clone()), (1, batch.clone())])).await;
    disk.close();
    let mut hung = Vec::new();
    for _ in 0..40 {
        let mut consumer = node.connect().await;
        hung.push((consumer.send(18, &fetch_request(&topic, &[(1, 0)])).await, consumer));
    }
    while !disk.has_waiter() {
        sleep(Duration::from_millis(10)).await;
    }
    let healthy = client.fetch(&topic, 0).await;
    disk.open_again();
    assert_eq!(healthy.records.unwrap().len(), batch.len());
    for (id, consumer) in &mut hung {
        consumer.receive::<FetchRequest>(18, *id).await;
    }
    let recovered = client.call(18, &fetch_request(&topic, &[(1, 0)])).await;
    assert_eq!(recovered.responses[0].partitions[0].records.as_ref().unwrap().len(), batch.len());
}
