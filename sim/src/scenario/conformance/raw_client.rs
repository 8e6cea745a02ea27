//! Sends single requests to one listener, without retries.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use client::{Connection, ConnectionOptions, net::Net};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, Request, TopicId,
    api::{
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
        },
        describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC},
        find_coordinator::{FindCoordinatorRequest, KEY_GROUP, KEY_TRANSACTION},
        heartbeat::HeartbeatRequest,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
        },
        init_producer_id::InitProducerIdRequest,
    },
};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::{
    cluster_spec::{BROKER_PORT, CONTROLLER_PORT},
    entity,
    machine::Machine,
    world::World,
};

/// Longer than any wait that a scenario provokes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(400);

/// Long enough for a request to arrive and take effect.
pub(super) const SETTLE_TIME: Duration = Duration::from_millis(100);

/// How far a measured time may be from the expected one, in seconds.
const TOLERANCE: f64 = 0.35;

/// A client of one listener.
#[derive(Clone)]
pub(super) struct RawClient {
    pub(super) world: World,
    net: Arc<dyn Net>,
    host: String,
    port: u16,
}

/// A request that may be waiting for its response.
pub(super) struct Pending<T>(JoinHandle<Result<T>>);

impl<T> Pending<T> {
    pub(super) fn is_waiting(&self) -> bool {
        !self.0.is_finished()
    }

    pub(super) async fn response(self) -> Result<T> {
        self.0.await?
    }
}

impl RawClient {
    pub(super) fn of_broker(world: &World) -> Self {
        Self::new(world, &world.any_broker(), BROKER_PORT)
    }

    /// Unlike a `Pool`, it needs no metadata, which may lack a broker that has just started.
    pub(super) fn of_broker_id(world: &World, id: BrokerId) -> Result<Self> {
        let machine = world.brokers().find(|it| it.id() == id).context("no such broker")?;
        Ok(Self::new(world, machine, BROKER_PORT))
    }

    pub(super) fn of_controller(world: &World) -> Result<Self> {
        Ok(Self::new(world, world.active_controller()?, CONTROLLER_PORT))
    }

    fn new(world: &World, machine: &Machine, port: u16) -> Self {
        let host = machine.address().to_string();
        Self { world: world.clone(), net: world.client_net(), host, port }
    }

    /// Starts a single node, and waits until both its coordinators serve.
    pub(super) async fn start_coordinators(world: &World) -> Result<Self> {
        world.start().await?;
        let client = Self::of_broker(world);
        for key_type in [KEY_GROUP, KEY_TRANSACTION] {
            let coordinator_keys = vec!["any".to_owned()];
            let find = FindCoordinatorRequest { key_type, coordinator_keys, ..Default::default() };
            client.call(&find, 4).await?;
        }
        let heartbeat = HeartbeatRequest { group_id: "any".into(), ..Default::default() };
        while client.call(&heartbeat, 4).await?.error_code != ErrorCode::UnknownMemberId {
            sleep(SETTLE_TIME).await;
        }
        let init = InitProducerIdRequest {
            transactional_id: Some("any".to_owned()),
            transaction_timeout_ms: 1_000,
            ..Default::default()
        };
        while client.call(&init, 5).await?.error_code != ErrorCode::None {
            sleep(SETTLE_TIME).await;
        }
        Ok(client)
    }

    /// Kills the single node, so that its coordinators load their state from the log.
    pub(super) async fn restart(&self) -> Result<()> {
        self.world.single_machine().kill();
        sleep(SETTLE_TIME).await;
        Self::start_coordinators(&self.world).await.map(drop)
    }

    pub(super) async fn connect(&self) -> Result<Connection> {
        let options = ConnectionOptions { request_timeout: REQUEST_TIMEOUT, ..Default::default() };
        Ok(Connection::open(&*self.net, &self.host, self.port, &options).await?)
    }

    /// Sends a request on a new connection.
    pub(super) async fn call<R: Request>(&self, request: &R, version: i16) -> Result<R::Response> {
        self.connect().await?.call_at(request, version).await.context(R::NAME)
    }

    /// Sends a request that may have to wait, and returns once it has arrived.
    pub(super) async fn send<R>(&self, request: R, version: i16) -> Pending<R::Response>
    where
        R: Request<Response: Send> + Send + Sync + 'static,
    {
        let client = self.clone();
        let task = entity::spawn(async move { client.call(&request, version).await });
        sleep(SETTLE_TIME).await;
        Pending(task)
    }

    /// Sets one key of a topic, or of all brokers.
    pub(super) async fn set_config(
        &self,
        topic: Option<&str>,
        key: &str,
        value: &str,
    ) -> Result<()> {
        let request = config_change(topic, key, value);
        expect!(self.call(&request, 1).await?.responses[0].error_code, ErrorCode::None);
        self.world.wait_for_metadata_propagation().await
    }

    /// Creates a topic with these replicas for each partition.
    pub(super) async fn create_topic(
        &self,
        name: &str,
        replicas: &[Vec<BrokerId>],
        configs: &[(&str, &str)],
    ) -> Result<TopicId> {
        let assignment = |(broker_ids, index): (&Vec<BrokerId>, i32)| CreatableReplicaAssignment {
            partition_index: PartitionIndex(index),
            broker_ids: broker_ids.clone(),
        };
        let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
            name: (*name).to_owned(),
            value: Some((*value).to_owned()),
        };
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: replicas.iter().zip(0..).map(assignment).collect(),
            configs: configs.iter().map(config).collect(),
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let created = self.call(&request, 7).await?.topics.remove(0);
        expect!(created.error_code, ErrorCode::None);
        self.world.wait_for_metadata_propagation().await?;
        sleep(SETTLE_TIME).await;
        Ok(created.topic_id)
    }
}

/// The request of [`RawClient::set_config`].
pub(super) fn config_change(
    topic: Option<&str>,
    key: &str,
    value: &str,
) -> IncrementalAlterConfigsRequest {
    let (name, value) = (key.to_owned(), Some(value.to_owned()));
    let resources = vec![AlterConfigsResource {
        resource_type: if topic.is_some() { RESOURCE_TOPIC } else { RESOURCE_BROKER },
        resource_name: topic.unwrap_or_default().to_owned(),
        configs: vec![AlterableConfig { name, config_operation: SET, value }],
    }];
    IncrementalAlterConfigsRequest { resources, validate_only: false }
}

pub(super) async fn sleep_ms(ms: u64) {
    sleep(Duration::from_millis(ms)).await;
}

/// The seconds since `start`, or exactly `expected` if they are close to it.
pub(super) fn seconds_near(start: Instant, expected: f64) -> f64 {
    let seconds = start.elapsed().as_secs_f64();
    if (seconds - expected).abs() <= TOLERANCE { expected } else { seconds }
}
