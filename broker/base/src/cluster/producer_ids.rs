//! Allocates producer ids from blocks that the controller reserves for this broker.
//!
//! The controller never assigns a block twice, so ids stay unique across crashes. The unused rest
//! of a block is lost when the broker stops.

use std::sync::Arc;

use protocol::{ErrorCode, ProducerId, api::allocate_producer_ids::AllocateProducerIdsRequest};
use tokio::sync::Mutex;

use super::ClusterView;

#[derive(Debug)]
pub struct ProducerIds {
    cluster: Arc<ClusterView>,
    block: Mutex<std::ops::Range<i64>>,
}

impl ProducerIds {
    pub fn new(cluster: Arc<ClusterView>) -> Self {
        Self { cluster, block: Mutex::default() }
    }

    /// The next id. Requests a new block from the controller if the current one is used up, or if
    /// another cluster may have the same ids.
    pub async fn next(&self) -> Result<ProducerId, ErrorCode> {
        let mut block = self.block.lock().await;
        let is_shared = self.cluster.metadata.image().has_left_producer_id(ProducerId(block.start));
        if block.is_empty() || is_shared {
            *block = self.allocate().await?;
        }
        block.next().map(ProducerId).ok_or(ErrorCode::CoordinatorLoadInProgress)
    }

    async fn allocate(&self) -> Result<std::ops::Range<i64>, ErrorCode> {
        let request = AllocateProducerIdsRequest {
            broker_id: self.cluster.node_id,
            broker_epoch: self.cluster.broker_epoch(),
        };
        let response = self.cluster.channel.call(&request, |response| response.error_code).await;
        match response {
            Ok(response) if response.error_code.is_none() => {
                let start = response.producer_id_start.0;
                Ok(start..start + i64::from(response.producer_id_len))
            }
            // Kafka's producers retry this code, so it stands for any failure.
            Ok(_) | Err(_) => Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }
}
