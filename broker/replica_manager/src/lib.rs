#![doc = include_str!("../README.md")]
#![allow(missing_debug_implementations, reason = "the public types are internal to the broker")]

mod alter_partition;
mod assignment_log;
mod cut_off;
mod delta;
mod directory_assignments;
pub mod fetch_session;
mod kept_logs;
mod log_cleaner;
pub mod log_dirs;
mod log_report;
pub mod partition;
mod partitions;
mod purgatory;
mod remote_log;
mod repairer;
mod replica_fetcher;
mod scrubber;
mod signals;
mod storage_error;
mod stored_batches;
mod sync;
mod tail_cache;
pub mod throttle;
mod validation;

use base::config::Share;
use std::sync::{Arc, MutexGuard};

use base::{
    cluster::{BrokerChannel, ClusterView},
    config::{BrokerConfig, dynamic::DynamicConfig},
    metrics::Metrics,
    remote_storage::RemoteStorage,
    runtime::{Env, Shutdown, Supervisor},
};
use client::connection::ResponseMemory;
use futures_util::future::BoxFuture;
use protocol::{PartitionIndex, TopicId, sync::Mutex};
use tokio::task::JoinHandle;

use alter_partition::AlterPartitionManager;
pub use cut_off::CutOffWatch;
use directory_assignments::DirectoryAssignments;
use fetch_session::FetchSessionCache;
pub use kept_logs::KeptLogs;
use log_dirs::LogManager;
pub use partitions::Partitions;
pub use remote_log::BucketEntry;
use remote_log::RemoteLogManager;
pub use replica_fetcher::session::{FetchSessionHandler, PartitionResponse};
use replica_fetcher::{FetcherContext, ReplicaFetcherManager};
pub(crate) use signals::ReplicaSignals;
use throttle::Throttles;
use validation::BatchValidator;

/// A partition, identified by its topic's id.
pub type Key = (TopicId, PartitionIndex);

/// The replicas on this broker, and the components that maintain them.
#[derive(Debug)]
pub struct ReplicaManager {
    config: Arc<BrokerConfig>,
    cluster: Arc<ClusterView>,
    supervisor: Supervisor,
    pub partitions: Arc<Partitions>,
    pub log_dirs: Arc<LogManager>,
    pub alter_partition: Arc<AlterPartitionManager>,
    pub batch_validator: BatchValidator,
    pub throttles: Arc<Throttles>,
    pub cut_off: Arc<CutOffWatch>,
    /// Both are set if this broker has tiered storage.
    pub remote: Option<Arc<RemoteStorage>>,
    remote_logs: Option<Arc<RemoteLogManager>>,
    fetchers: Arc<ReplicaFetcherManager>,
    repairer: Arc<repairer::Repairer>,
    directory_assignments: Arc<DirectoryAssignments>,
    fetch_sessions: Mutex<FetchSessionCache>,
}

impl ReplicaManager {
    pub fn new(
        config: Arc<BrokerConfig>,
        env: &Env,
        cluster: Arc<ClusterView>,
        log_dirs: LogManager,
        remote: Option<Arc<RemoteStorage>>,
        supervisor: Supervisor,
    ) -> Self {
        let throttles = Arc::new(Throttles::new(Arc::clone(&config)));
        let fetched_memory: Arc<dyn ResponseMemory> =
            Arc::new(log_dirs.large_batches.replication.clone());
        let context = FetcherContext {
            config: Arc::clone(&config),
            cluster: Arc::clone(&cluster),
            net: Arc::clone(&env.net),
            throttles: Arc::clone(&throttles),
            fetched_memory: Arc::clone(&fetched_memory),
        };

        let partitions = Arc::<Partitions>::default();
        let repairer = repairer::Repairer {
            cluster: Arc::clone(&cluster),
            partitions: Arc::clone(&partitions),
            signals: Arc::clone(&log_dirs.signals),
            channel: BrokerChannel::new(
                &config,
                Arc::clone(&cluster),
                Arc::clone(&env.net),
                "repair",
            )
            .with_response_memory(fetched_memory),
            clock: Arc::clone(&env.clock),
            metrics: Arc::clone(&log_dirs.metrics),
        };

        let alter_partition = Arc::<AlterPartitionManager>::default();
        let manage = |storage| {
            RemoteLogManager::new(
                Arc::clone(&config),
                storage,
                Arc::clone(&cluster),
                Arc::clone(&alter_partition),
                Arc::clone(&env.entropy),
                supervisor.clone(),
            )
        };

        Self {
            remote_logs: remote.clone().map(manage),
            remote,
            partitions,
            repairer: Arc::new(repairer),
            log_dirs: Arc::new(log_dirs.with_clock(Arc::clone(&cluster.clock))),
            alter_partition: Arc::clone(&alter_partition),
            cut_off: Arc::default(),
            batch_validator: BatchValidator::new(
                config.compressed_batch_validation_enable,
                config.memory.bytes(Share::Validation),
            ),
            throttles,
            fetchers: Arc::new(ReplicaFetcherManager::new(context, supervisor.clone())),
            directory_assignments: Arc::default(),
            fetch_sessions: Mutex::new(FetchSessionCache::new(config.fetch_sessions_max)),
            config,
            cluster,
            supervisor,
        }
    }

    /// Starts the log cleaners, the mover and the trash's tasks, which end with `shutdown`, and the other tasks,
    /// which the supervisor ends. The logs may be closed once all returned handles have completed.
    pub fn start(
        &self,
        env: &Env,
        dynamic: &Arc<DynamicConfig>,
        metrics: &Arc<Metrics>,
        shutdown: &Shutdown,
    ) -> Vec<JoinHandle<()>> {
        let Self { config, cluster, partitions, supervisor, .. } = self;
        let mut tasks =
            vec![log_cleaner::start(dynamic, env, &cluster.clock, partitions, metrics, shutdown)];
        tasks.extend([
            self.alter_partition.start(supervisor, config, cluster, &self.log_dirs.signals),
            tokio::spawn(Arc::clone(&self.fetchers).join_at_shutdown()),
            self.directory_assignments.start(supervisor, cluster),
            tokio::spawn(log_dirs::LogMover::new(self, shutdown).run()),
        ]);

        for dir in self.log_dirs.all() {
            let (dir, partitions) = (Arc::clone(dir), Arc::clone(partitions));
            let trash = Arc::clone(&self.log_dirs).run_trash(dir, partitions, shutdown.clone());
            tasks.push(tokio::spawn(trash));
        }

        if let Some(remote) = self.remote.clone() {
            tasks.push(
                supervisor
                    .spawn("remote cache expiry", move || Arc::clone(&remote).expire_cached()),
            );
        }

        let watched = (
            Arc::clone(&self.cut_off),
            Arc::clone(cluster),
            Arc::clone(partitions),
            config.broker_session_timeout,
        );
        tasks.push(supervisor.spawn("cut-off watch", move || {
            let (watch, cluster, partitions, session_timeout) = watched.clone();
            watch.run(cluster, partitions, session_timeout)
        }));

        let repairer = Arc::clone(&self.repairer);
        tasks.push(supervisor.spawn("log repairer", move || Arc::clone(&repairer).run()));
        for (dir, config) in self.log_dirs.all().iter().filter_map(|dir| Some((dir, config.scrub?)))
        {
            let (dir, partitions, clock) =
                (Arc::clone(dir), Arc::clone(partitions), Arc::clone(&env.clock));
            let scrubber = scrubber::Scrubber { config, dir, partitions, clock };
            tasks.push(supervisor.spawn("scrubber", move || scrubber.clone().run()));
        }
        tasks
    }

    pub fn fetch_sessions(&self) -> MutexGuard<'_, FetchSessionCache> {
        self.fetch_sessions.lock()
    }

    /// Syncs and closes all logs, and writes the clean shutdown markers.
    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.log_dirs.close(self.partitions.all(), self.cluster.broker_epoch()))
    }
}
