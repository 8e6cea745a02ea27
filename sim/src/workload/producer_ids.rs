//! A workload that sends InitProducerId requests in a loop.

use std::time::Duration;

use anyhow::{Context, Result};
use protocol::{
    ErrorCode, ProducerEpoch, ProducerId, api::init_producer_id::InitProducerIdRequest,
};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::StopSignal;
use crate::{
    entity::{self, Rng, task_rng},
    world::World,
};

/// The time limit for the last request once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(150);

/// The allocated producer ids, in order.
pub(crate) type Ids = Vec<ProducerId>;

/// The running workload.
#[derive(Debug)]
pub(crate) struct ProducerIdWorkload(JoinHandle<Result<Ids>>);

impl ProducerIdWorkload {
    /// Starts the workload, which runs until `stop` is signalled.
    #[must_use]
    pub(crate) fn start(world: &World, stop: &StopSignal) -> Self {
        Self(entity::spawn_as("producer ids", request_ids(world.clone(), stop.clone())))
    }

    /// Waits for the last response after the stop signal.
    ///
    /// # Errors
    /// The workload fails or does not end in time.
    pub(crate) async fn finish(self) -> Result<Ids> {
        let ended = timeout(SETTLE_TIME_MAX, self.0);
        ended.await.context("timed out waiting for InitProducerId")?.context("cancelled")?
    }
}

async fn request_ids(world: World, stop: StopSignal) -> Result<Ids> {
    let cluster = world.client().await?;
    let request = InitProducerIdRequest {
        transaction_timeout_ms: 60_000,
        producer_id: ProducerId(-1),
        producer_epoch: ProducerEpoch(-1),
        ..InitProducerIdRequest::default()
    };
    let mut ids = Ids::new();
    while !stop.is_stopped() {
        let result = match cluster.any().await {
            Ok(connection) => connection.call(&request).await,
            Err(error) => Err(error),
        };
        if let Ok(response) = result
            && response.error_code == ErrorCode::None
        {
            world.trace.note(format_args!("producer id {}", response.producer_id));
            ids.push(response.producer_id);
        }
        sleep(Duration::from_millis(task_rng().gen_range(10..500))).await;
    }
    Ok(ids)
}
