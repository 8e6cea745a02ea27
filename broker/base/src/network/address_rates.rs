//! `connection_creation_rate`: closes the new connections of an address that exceeds its quota
//! (KIP-612).

use std::{net::IpAddr, sync::Arc};

use client::net::Stream;
use protocol::quota::QuotaKey;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use crate::security::quota::{Allowance, QuotaManager};

/// The most refused connections that wait to be closed. Each holds a file descriptor.
const HELD_CONNECTIONS_MAX: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct AddressRates {
    quotas: Arc<QuotaManager>,
    held: Arc<Semaphore>,
}

impl AddressRates {
    pub(super) fn new(quotas: Arc<QuotaManager>) -> Self {
        Self { quotas, held: Arc::new(Semaphore::new(HELD_CONNECTIONS_MAX)) }
    }

    /// Counts and returns a new connection, unless its address has no budget left. A refused
    /// connection is not counted, and is closed after a delay, which slows a client that reconnects
    /// at once.
    pub(super) fn admit(&self, stream: Stream, address: IpAddr) -> Option<Stream> {
        let quota = self.quotas.is_enabled().then(|| self.quotas.quotas().for_address(address));
        let Some(quota) = quota.flatten() else { return Some(stream) };
        let (key, now) = (QuotaKey::ConnectionCreationRate, Instant::now());
        let Allowance::Exceeded(delay) = self.quotas.check(key, &quota, now) else {
            self.quotas.record(key, &quota, 1, now);
            return Some(stream);
        };
        if let Ok(permit) = Arc::clone(&self.held).try_acquire_owned() {
            tokio::spawn(async move {
                sleep(delay).await;
                drop((stream, permit));
            });
        }
        None
    }
}
