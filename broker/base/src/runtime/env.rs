//! The injected I/O of a node. It is the only difference between production and simulation.

use std::sync::Arc;

use client::{
    env::{Clock, Entropy, SystemClock, SystemEntropy},
    net::{Net, TcpWithFallback},
};
use storage::disk::{CachedDisk, Disk, OsDisk};
use store::{RocksStores, Stores};
use tiering::ObjectStore;
use tokio::runtime::Handle;

use crate::runtime::{
    descriptors,
    observer::{NoopObserver, Observer},
};

/// A node's interfaces to the network, disk, clock and randomness.
#[derive(Clone, Debug)]
pub struct Env {
    /// The network, for listening and connecting.
    pub net: Arc<dyn Net>,
    /// The limit on connections across all client listeners. A controller listener gets half as
    /// many.
    pub connections_max: usize,
    /// The file system that holds the logs.
    pub disk: Arc<dyn Disk>,
    /// Opens the key-value stores.
    pub stores: Arc<dyn Stores>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// The source of randomness.
    pub entropy: Arc<dyn Entropy>,
    /// The runtime for the quorum and broker heartbeats. In production it is a separate one, so
    /// that a stalled log disk gets no broker fenced.
    pub quorum_runtime: Handle,
    /// Receives replica and controller events.
    pub observer: Arc<dyn Observer>,
    /// Replaces the object store that `ottla.remote.storage.url` names. The configuration still has
    /// to enable tiered storage.
    pub object_store: Option<Arc<dyn ObjectStore>>,
}

impl Env {
    /// The real network, disk, clock and randomness. The quorum and heartbeats run on
    /// `quorum_runtime`.
    #[must_use]
    pub fn production(quorum_runtime: Handle) -> Self {
        Self {
            net: Arc::new(TcpWithFallback::default()),
            connections_max: descriptors::connections_max(),
            disk: Arc::new(CachedDisk::new(Arc::new(OsDisk), descriptors::log_files_max())),
            stores: Arc::new(RocksStores::default()),
            clock: Arc::new(SystemClock),
            entropy: Arc::new(SystemEntropy),
            quorum_runtime,
            observer: Arc::new(NoopObserver),
            object_store: None,
        }
    }
}
