//! Client telemetry (KIP-714): tells clients which metrics to push, and keeps each one's last push
//! for the admin port.

mod instances;
mod otlp;
mod protobuf;
mod report;
mod subscriptions;

use std::sync::Arc;

use arc_swap::ArcSwap;
use metadata::{Configs, config::ClientAttributes};
use protocol::{
    ErrorCode, Uuid,
    api::push_telemetry::PushTelemetryRequest,
    records::{BatchError, Compression, decompress},
    sync::Mutex,
};
use tokio::{sync::Semaphore, time::Instant};

use super::Counter;
use crate::runtime::{blocking, log::debug};
use instances::Instances;
pub use report::{Labels, Report};
pub(crate) use subscriptions::Matched;
use subscriptions::Subscriptions;

/// The number of pushes that are decompressed and decoded at a time.
const DECODERS_MAX: usize = 2;

/// The subscriptions, and the clients that have asked for them.
#[derive(Debug)]
pub struct Telemetry {
    subscriptions: ArcSwap<Subscriptions>,
    instances: Mutex<Instances>,
    decoders: Semaphore,
    /// Pushed samples that were dropped at a limit.
    pub dropped_samples: Counter,
}

impl Default for Telemetry {
    fn default() -> Self {
        Self {
            subscriptions: ArcSwap::default(),
            instances: Mutex::default(),
            decoders: Semaphore::new(DECODERS_MAX),
            dropped_samples: Counter::default(),
        }
    }
}

impl Telemetry {
    /// Takes the subscriptions of a new image.
    pub fn set_subscriptions(&self, configs: &Configs) {
        if let Some(changed) = self.subscriptions.load().updated(configs) {
            self.subscriptions.store(Arc::new(changed));
        }
    }

    pub fn has_subscriptions(&self) -> bool {
        !self.subscriptions.load().is_empty()
    }

    /// The client's subscription, for GetTelemetrySubscriptions.
    pub fn subscribe(&self, id: Uuid, client: &ClientAttributes) -> Result<Matched, ErrorCode> {
        let matched = self.subscriptions.load().matching(client);
        self.instances.lock().subscribe(id, &matched, Instant::now()).map(|()| matched)
    }

    /// Checks a push, and stores its subscribed metrics in place of the client's earlier ones.
    pub async fn push(
        &self,
        request: PushTelemetryRequest,
        client: ClientAttributes,
        bytes_max: usize,
    ) -> Result<(), ErrorCode> {
        let id = request.client_instance_id;
        let matched = self.subscriptions.load().matching(&client);
        let compression = self.instances.lock().admit_push(&request, &matched, Instant::now())?;
        if request.metrics.len() > bytes_max {
            return Err(ErrorCode::TelemetryTooLarge);
        }
        if request.metrics.is_empty() {
            return Ok(());
        }
        let _decoder = self.decoders.acquire().await.expect("the semaphore is never closed");
        let decoding = move || decode(compression, &request.metrics, bytes_max, &client, &matched);
        let report =
            blocking::spawn(decoding).await.unwrap_or(Err(ErrorCode::UnknownServerError))?;
        debug!(client = ?report.client, samples = ?report.samples, "client pushed metrics");
        let (kept, dropped) = (report.samples.len(), report.dropped);
        let is_stored = self.instances.lock().store(id, report);
        self.dropped_samples.add(super::count(if is_stored { dropped } else { dropped + kept }));
        Ok(())
    }

    /// The number of known clients, and the last reports of those that have pushed.
    pub fn reports(&self) -> (usize, Vec<Arc<Report>>) {
        self.instances.lock().reports(Instant::now())
    }
}

fn decode(
    compression: Compression,
    pushed: &[u8],
    bytes_max: usize,
    client: &ClientAttributes,
    matched: &Matched,
) -> Result<Report, ErrorCode> {
    let plain = decompress(compression, pushed, bytes_max).map_err(|error| match error {
        BatchError::TooLarge { .. } => ErrorCode::TelemetryTooLarge,
        _ => ErrorCode::InvalidRecord,
    })?;
    Report::decode(&plain, client, |name| matched.includes(name))
        .map_err(|protobuf::Malformed| ErrorCode::InvalidRecord)
}
