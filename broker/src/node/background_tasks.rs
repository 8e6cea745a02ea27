//! A broker's periodic tasks: retention, checkpoints, overdue syncs, free space checks, producer id
//! expiration and the search for hanging transactions.
//!
//! Each runs on its own task at its own interval, and does its disk I/O on the blocking pool.

use base::config::Share;
use std::{sync::Arc, time::Duration};

use base::{
    cluster::{ControllerSearch, GenerationOffers, PeerChecker},
    runtime::{Supervisor, blocking},
};
use futures_util::future::BoxFuture;
use replica_manager::log_dirs::LogDirHandle;
use tokio::{task::JoinHandle, time::timeout};
use tracing::error;

use super::{metadata_publisher::BrokerMetadataPublisher, retention_holds, usage_reporter};
use crate::{
    admin::hanging_transactions,
    api::{Broker, create_topics_for_mirrors},
};

/// The longest interval between `flush.ms` checks. It applies even if
/// `log.flush.scheduler.interval.ms` is larger or unset, since topics can set `flush.ms`
/// themselves.
const SYNC_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often logs that failed to open are retried.
const REOPEN_INTERVAL: Duration = Duration::from_secs(5);

/// How often the free space of each log directory is checked.
const FREE_SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A read buffer returns to the system once it has been idle for one to two of these.
const BUFFER_RELEASE_INTERVAL: Duration = Duration::from_secs(3);

/// Starts all background tasks. Most stop when the broker starts draining. The sync loops and
/// supervised tasks run until it closes, since the last requests may wait for them.
pub(super) fn start(
    broker: &Arc<Broker>,
    publisher: Arc<BrokerMetadataPublisher>,
    supervisor: &Supervisor,
) -> Vec<JoinHandle<()>> {
    let config = &broker.config;
    storage::limit_idle_buffers(config.memory.bytes(Share::ReadBuffers));

    let sync_interval = config.log_flush_scheduler_interval.unwrap_or(SYNC_CHECK_INTERVAL);
    let reporter = Arc::clone(&publisher);
    let reopen = move |_| {
        let publisher = Arc::clone(&publisher);
        async move { publisher.retry_failed_replicas().await }
    };
    let mut tasks = vec![
        every(broker, REOPEN_INTERVAL, reopen),
        every(broker, sync_interval.min(SYNC_CHECK_INTERVAL), blocking(sync_overdue)),
        every(broker, BUFFER_RELEASE_INTERVAL, blocking(|_| storage::release_idle_buffers())),
        every(broker, config.producer_id_expiration_check_interval, blocking(expire_producers)),
    ];

    let Broker { env, dynamic_config, metrics, shutdown, .. } = &**broker;
    tasks.extend(broker.replicas.start(env, dynamic_config, metrics, &shutdown.draining));
    tasks.push(super::dynamic_config::start_resolver(broker));
    let socket_memory = Arc::clone(&broker.socket_server.socket_memory);
    tasks.push(supervisor.spawn("socket buffers", move || Arc::clone(&socket_memory).run()));
    let read_barrier = broker.read_barrier.clone();
    tasks.push(supervisor.spawn("read barrier", move || read_barrier.clone().run()));
    if !config.roles.controller {
        let (cluster, net) = (Arc::clone(&broker.cluster), Arc::clone(&broker.peers.controllers));
        let search = ControllerSearch { cluster, net, controllers: config.controllers() };
        tasks.push(supervisor.spawn("controller search", move || search.clone().run()));
    }

    let checker = PeerChecker {
        config: Arc::clone(config),
        cluster: Arc::clone(&broker.cluster),
        net: Arc::clone(&broker.peers.brokers),
    };
    tasks.push(supervisor.spawn("peer checker", move || checker.clone().run()));
    let offers = GenerationOffers {
        cluster: Arc::clone(&broker.cluster),
        controller: broker.controller.clone(),
        net: Arc::clone(&broker.peers.controllers),
        controllers: config.controllers(),
        session_timeout: config.broker_session_timeout,
    };
    tasks.push(supervisor.spawn("quorum generation offers", move || offers.clone().run()));
    tasks.push(supervisor.spawn("log reporter", move || Arc::clone(&reporter).report_logs()));
    let measured = Arc::clone(broker);
    tasks.push(
        supervisor.spawn("disk usage report", move || usage_reporter::run(Arc::clone(&measured))),
    );

    tasks.extend(super::group_offsets_uploader::start(broker, supervisor));
    if let Some(remote) = broker.replicas.remote.clone() {
        let (beating, store) = (Arc::clone(broker), Arc::clone(&remote));
        let heartbeat =
            move || super::store_heartbeat::run(Arc::clone(&beating), Arc::clone(&store));
        tasks.push(supervisor.spawn("object store heartbeat", heartbeat));

        let (uploading, store) = (Arc::clone(broker), Arc::clone(&remote));
        let uploader =
            move || super::schemas_uploader::run(Arc::clone(&uploading), Arc::clone(&store));
        tasks.push(supervisor.spawn("schemas upload", uploader));

        let (listing, store) = (Arc::clone(broker), Arc::clone(&remote));
        let lister = move || super::topics_uploader::run(Arc::clone(&listing), Arc::clone(&store));
        tasks.push(supervisor.spawn("topic list upload", lister));

        let (marking, store) = (Arc::clone(broker), Arc::clone(&remote));
        let marker = move || super::deletion_markers::run(Arc::clone(&marking), Arc::clone(&store));
        tasks.push(supervisor.spawn("deletion markers", marker));

        let purging = Arc::clone(broker);
        let purger =
            move || super::remote_log_purger::run(Arc::clone(&purging), Arc::clone(&remote));
        tasks.push(supervisor.spawn("remote log purger", purger));
    }

    let schemas = Arc::clone(&broker.schemas);
    tasks.push(supervisor.spawn("schema registry", move || Arc::clone(&schemas).run()));
    let mirrors = Arc::clone(&broker.mirrors);
    tasks.push(supervisor.spawn("mirror manager", move || Arc::clone(&mirrors).run()));
    let creating = Arc::clone(broker);
    let creator = move || create_topics_for_mirrors(Arc::clone(&creating));
    tasks.push(supervisor.spawn("offsets topic creation", creator));

    let (ending, aborting) = (Arc::clone(broker), Arc::clone(broker));
    let writer = move || super::restored_transactions::write_outcomes(Arc::clone(&ending));
    tasks.push(supervisor.spawn("restored transaction markers", writer));
    let aborter = move || super::restored_transactions::abort_unknown(Arc::clone(&aborting));
    tasks.push(supervisor.spawn("restored transaction aborts", aborter));
    let watched = Arc::clone(broker);
    tasks.push(supervisor.spawn("hanging transaction check", move || {
        let broker = Arc::clone(&watched);
        async move { Box::pin(hanging_transactions::watch(&broker)).await }
    }));

    for dir in broker.replicas.log_dirs.all() {
        tasks.push(tokio::spawn(Arc::clone(dir).sync_loop(broker.shutdown.closing.clone())));
        tasks.push(tokio::spawn(Arc::clone(dir).run_journal(
            Arc::clone(&broker.replicas.partitions),
            config.recovery_point_checkpoint_interval,
            shutdown.closing.clone(),
        )));
        tasks.push(tokio::spawn(Arc::clone(dir).delete_loop(broker.shutdown.draining.clone())));
        let probed = (Arc::clone(dir), Arc::clone(config), Arc::clone(&broker.cluster));
        tasks.push(supervisor.spawn("disk latency probe", move || {
            let (dir, config, cluster) = probed.clone();
            dir.probe_latency(config, cluster)
        }));
        // One task per directory, so that a stalled disk holds up none of the others.
        let on_dir = |interval, task: fn(&Broker, &LogDirHandle)| {
            let dir = Arc::clone(dir);
            every(broker, interval, blocking(move |broker| task(broker, &dir)))
        };
        tasks.extend([
            on_dir(config.recovery_point_checkpoint_interval, checkpoint_recovery_points),
            on_dir(config.high_watermark_checkpoint_interval, checkpoint_high_watermarks),
            on_dir(FREE_SPACE_CHECK_INTERVAL, |_, dir| dir.check_disk_space()),
        ]);
        let (position, path) = (Arc::clone(&broker.cluster.position), dir.path().to_owned());
        tasks.push(tokio::spawn(position.store_in(
            Arc::clone(&env.disk),
            path,
            shutdown.closing.clone(),
        )));
        let dir = Arc::clone(dir);
        let retention = move |broker| delete_old_segments(broker, Arc::clone(&dir));
        tasks.push(every(broker, config.log_retention_check_interval, retention));
    }
    tasks
}

/// Runs a task repeatedly until shutdown, and waits for `interval` before each run.
fn every<Done>(
    broker: &Arc<Broker>,
    interval: Duration,
    task: impl Fn(Arc<Broker>) -> Done + Send + 'static,
) -> JoinHandle<()>
where
    Done: Future<Output = ()> + Send,
{
    let broker = Arc::clone(broker);
    tokio::spawn(async move {
        let shutdown = broker.shutdown.draining.clone();
        while timeout(interval, shutdown.requested()).await.is_err() {
            task(Arc::clone(&broker)).await;
        }
    })
}

/// Wraps a task that does disk I/O, so that each run happens on the blocking pool.
fn blocking(
    task: impl Fn(&Broker) + Clone + Send + 'static,
) -> impl Fn(Arc<Broker>) -> BoxFuture<'static, ()> {
    move |broker| {
        let task = task.clone();
        Box::pin(async move {
            if blocking::spawn(move || task(&broker)).await.is_err() {
                error!("periodic task panicked; it runs again at its next interval");
            }
        })
    }
}

async fn delete_old_segments(broker: Arc<Broker>, dir: Arc<LogDirHandle>) {
    let mut partitions = broker.replicas.partitions.all();
    partitions.retain(|partition| Arc::ptr_eq(partition.log_dir(), &dir));
    let holds =
        retention_holds::find(&broker, &partitions, broker.cluster.clock.expiry_time()).await;

    for partition in partitions {
        let expiry_time = broker.cluster.clock.expiry_time();
        let held_from = holds.get(&partition.key()).copied();
        partition.delete_old_segments(expiry_time, broker.env.clock.now(), held_from).await;
    }
}

fn checkpoint_recovery_points(broker: &Broker, dir: &LogDirHandle) {
    if broker.replicas.log_dirs.has_image() {
        dir.checkpoint();
    }
}

fn checkpoint_high_watermarks(broker: &Broker, dir: &LogDirHandle) {
    if !broker.replicas.log_dirs.has_image() {
        return;
    }

    let changed = broker.replicas.log_dirs.signals.partitions_to_check();
    changed
        .iter()
        .filter(|it| it.log_dir().id() == dir.id())
        .for_each(|it| it.stage_high_watermark());
    dir.checkpoint_high_watermarks();
}

fn sync_overdue(broker: &Broker) {
    let signals = &broker.replicas.log_dirs.signals;
    signals.prune_partitions_to_check();
    for partition in signals.partitions_to_check() {
        if partition.is_sync_overdue() {
            partition.log_dir().request_sync(Arc::clone(&partition));
        }
    }
}

fn expire_producers(broker: &Broker) {
    let expiration_ms = broker.dynamic_config.values().producer_id_expiration.as_millis();
    let expiration_ms = i64::try_from(expiration_ms).unwrap_or(i64::MAX);
    let expiry_time = broker.cluster.clock.expiry_time();

    for partition in broker.replicas.partitions.all() {
        partition.expire_producers(expiry_time, expiration_ms);
    }
}
