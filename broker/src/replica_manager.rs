//! The replicas on this broker: partitions, log directories, the log cleaner, replica fetchers and
//! fetch sessions.
//!
//! This layer performs the I/O. The `replica` crate decides what may be appended, acknowledged or
//! proposed to the controller, and the `storage` crate holds the logs.

mod alter_partition;
mod assignment_log;
mod delta;
mod directory_assignments;
pub(crate) mod fetch_session;
mod kept_logs;
mod log_cleaner;
pub(crate) mod log_dirs;
pub(crate) mod partition;
mod partitions;
mod replica_fetcher;
pub(crate) mod served_by;
mod storage_error;
pub(crate) mod throttle;

use std::sync::{Arc, Mutex, MutexGuard};

use protocol::{PartitionIndex, TopicId};
use tokio::task::JoinHandle;

use crate::{
    cluster::ClusterView,
    config::{BrokerConfig, dynamic::DynamicConfig},
    metrics::Metrics,
    runtime::{Env, Shutdown, Supervisor},
};
use alter_partition::AlterPartitionManager;
use directory_assignments::DirectoryAssignments;
use fetch_session::FetchSessionCache;
pub(crate) use kept_logs::KeptLogs;
use log_dirs::LogManager;
use partition::BatchValidator;
pub(crate) use partitions::Partitions;
use replica_fetcher::{FetcherContext, ReplicaFetcherManager};
use throttle::Throttles;

/// A partition, identified by its topic's id.
type Key = (TopicId, PartitionIndex);

/// The replicas on this broker, and the components that maintain them.
#[derive(Debug)]
pub(crate) struct ReplicaManager {
    config: Arc<BrokerConfig>,
    cluster: Arc<ClusterView>,
    supervisor: Supervisor,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) log_dirs: Arc<LogManager>,
    pub(crate) alter_partition: Arc<AlterPartitionManager>,
    pub(crate) batch_validator: BatchValidator,
    pub(crate) throttles: Arc<Throttles>,
    fetchers: Arc<ReplicaFetcherManager>,
    directory_assignments: Arc<DirectoryAssignments>,
    fetch_sessions: Mutex<FetchSessionCache>,
}

impl ReplicaManager {
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        env: &Env,
        cluster: Arc<ClusterView>,
        log_dirs: LogManager,
        supervisor: Supervisor,
    ) -> Self {
        let throttles = Arc::new(Throttles::new(Arc::clone(&config)));
        let context = FetcherContext {
            config: Arc::clone(&config),
            cluster: Arc::clone(&cluster),
            net: Arc::clone(&env.net),
            clock: Arc::clone(&env.clock),
            throttles: Arc::clone(&throttles),
        };
        Self {
            partitions: Arc::default(),
            log_dirs: Arc::new(log_dirs),
            alter_partition: Arc::default(),
            batch_validator: BatchValidator::new(config.compressed_batch_validation_enable),
            throttles,
            fetchers: Arc::new(ReplicaFetcherManager::new(context, supervisor.clone())),
            directory_assignments: Arc::default(),
            fetch_sessions: Mutex::new(FetchSessionCache::new(config.fetch_sessions_max)),
            config,
            cluster,
            supervisor,
        }
    }

    /// Starts the log cleaners and the mover, which end with `shutdown`, and the tasks that talk to the controller,
    /// which the supervisor ends. The logs may be closed once all returned handles have completed.
    pub(crate) fn start(
        &self,
        env: &Env,
        dynamic: &Arc<DynamicConfig>,
        metrics: &Arc<Metrics>,
        shutdown: &Shutdown,
    ) -> Vec<JoinHandle<()>> {
        let Self { config, cluster, partitions, supervisor, .. } = self;
        let mut tasks = vec![log_cleaner::start(dynamic, env, partitions, metrics, shutdown)];
        tasks.extend([
            self.alter_partition.start(supervisor, config, cluster, partitions),
            tokio::spawn(Arc::clone(&self.fetchers).join_at_shutdown()),
            self.directory_assignments.start(supervisor, cluster),
            tokio::spawn(log_dirs::LogMover::new(self, shutdown).run()),
        ]);
        tasks
    }

    pub(crate) fn fetch_sessions(&self) -> MutexGuard<'_, FetchSessionCache> {
        self.fetch_sessions.lock().expect("the fetch session cache does not panic")
    }

    /// Writes the high watermark checkpoint of every log directory. Blocks.
    pub(crate) fn checkpoint_high_watermarks(&self) {
        self.log_dirs.checkpoint_high_watermarks(&self.partitions.all());
    }

    /// Syncs and closes all logs, and writes the clean shutdown markers.
    pub(crate) async fn close(&self) {
        self.checkpoint_high_watermarks();
        self.log_dirs.close(self.partitions.all(), self.cluster.broker_epoch()).await;
    }
}
