//! ISR shrink and expand: sends the leaders' ISR proposals to the controller with AlterPartition
//! (KIP-497).
//!
//! One request is in flight at a time, and carries the proposals of all partitions. A proposal with
//! an unknown outcome is resent unchanged, because the controller may have committed it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use protocol::{
    BrokerEpoch,
    api::alter_partition::{
        AlterPartitionPartition, AlterPartitionPartitionResult, AlterPartitionRequest,
        AlterPartitionResponse, AlterPartitionTopic, BrokerState,
    },
};
use replica::{CommittedIsr, IsrProposal, IsrRefusal};
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, sleep, sleep_until},
};
use tracing::{debug, warn};

use super::{Key, partition::Partition, partitions::Partitions};
use crate::{
    cluster::{ClusterView, ControllerChannel},
    config::BrokerConfig,
    runtime::Supervisor,
};

/// The backoff after a failed request or a rejected proposal.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Collects the partitions whose ISR may need to change, and sends their proposals.
#[derive(Debug, Default)]
pub(crate) struct AlterPartitionManager {
    candidates: Mutex<BTreeMap<Key, Arc<Partition>>>,
    /// The proposals with no definite outcome yet. They are kept here to survive a panic of the
    /// sender task, because a partition makes no new proposal until its last one is resolved.
    asked: Mutex<Asked>,
    wake: Notify,
}

impl AlterPartitionManager {
    /// Schedules an ISR check of a partition, because a follower may have caught up.
    pub(crate) fn look_at(&self, partition: &Arc<Partition>) {
        self.candidates().insert(partition.key(), Arc::clone(partition));
        self.wake.notify_one();
    }

    /// Starts the task that sends the AlterPartition requests.
    pub(super) fn start(
        self: &Arc<Self>,
        supervisor: &Supervisor,
        config: &Arc<BrokerConfig>,
        cluster: &Arc<ClusterView>,
        partitions: &Arc<Partitions>,
    ) -> JoinHandle<()> {
        let parts =
            (Arc::clone(self), Arc::clone(config), Arc::clone(cluster), Arc::clone(partitions));
        supervisor.spawn("AlterPartition sender", move || {
            let (manager, config, cluster, partitions) = parts.clone();
            async move { run(&manager, &config, &cluster, &partitions).await }
        })
    }

    fn candidates(&self) -> MutexGuard<'_, BTreeMap<Key, Arc<Partition>>> {
        self.candidates.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn asked(&self) -> MutexGuard<'_, Asked> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The unresolved ISR proposal of each partition.
type Asked = BTreeMap<Key, (Arc<Partition>, IsrProposal)>;

/// The sender loop. Checks the scheduled partitions when woken, and all partitions twice per
/// `replica.lag.time.max.ms`.
async fn run(
    manager: &AlterPartitionManager,
    config: &BrokerConfig,
    cluster: &ClusterView,
    partitions: &Partitions,
) {
    let lag_time_max = config.replica_lag_time_max;
    // The timeout is short because an idle connection may be dead, while a partition below its
    // minimum ISR waits for the response. Resending is safe: the controller accepts at most one
    // proposal per partition epoch.
    let answered_within = config.request_timeout.min(config.broker_session_timeout);
    let channel = cluster.channels.open(answered_within);
    let mut next_round = Instant::now() + lag_time_max / 2;
    loop {
        let is_done = manager.asked().is_empty();
        if is_done {
            tokio::select! {
                biased;
                () = manager.wake.notified() => {}
                () = sleep_until(next_round) => {}
            }
        }
        let mut looked_at: Vec<_> =
            std::mem::take(&mut *manager.candidates()).into_values().collect();
        if Instant::now() >= next_round {
            next_round = Instant::now() + lag_time_max / 2;
            looked_at = partitions.all();
        }
        for partition in looked_at {
            if let Some(proposal) = partition.propose_isr(lag_time_max) {
                manager.asked().insert(partition.key(), (partition, proposal));
            }
        }
        let asked = manager.asked().clone();
        if !asked.is_empty() {
            let unanswered = ask(cluster, &channel, asked).await;
            *manager.asked() = unanswered;
        }
    }
}

/// Sends the proposals and applies the results. Returns the proposals to resend, after a backoff if
/// any failed.
async fn ask(cluster: &ClusterView, channel: &ControllerChannel, asked: Asked) -> Asked {
    let request = request(cluster, &asked);
    let answered = channel.call(&request, |response| response.error_code).await;
    let response = match answered {
        Ok(response) if response.error_code.is_none() => response,
        Ok(AlterPartitionResponse { error_code, .. }) => {
            debug!(%error_code, "AlterPartition request failed; retrying");
            sleep(RETRY_PAUSE).await;
            return asked;
        }
        Err(error) => {
            debug!(%error, "AlterPartition request failed; retrying");
            sleep(RETRY_PAUSE).await;
            return asked;
        }
    };
    let (unanswered, all_accepted) = take(asked, response);
    if !all_accepted {
        sleep(RETRY_PAUSE).await;
    }
    unanswered
}

fn request(cluster: &ClusterView, asked: &Asked) -> AlterPartitionRequest {
    let mut topics: Vec<AlterPartitionTopic> = Vec::new();
    let (own, own_epoch) = (cluster.node_id, cluster.broker_epoch());
    for ((topic_id, index), (_, proposal)) in asked {
        if topics.last().is_none_or(|last| last.topic_id != *topic_id) {
            topics.push(AlterPartitionTopic { topic_id: *topic_id, partitions: Vec::new() });
        }
        let epoch_of = |(broker, epoch): (_, &BrokerEpoch)| BrokerState {
            broker_id: broker,
            broker_epoch: if broker == own { own_epoch } else { *epoch },
        };
        let partition = AlterPartitionPartition {
            partition_index: *index,
            leader_epoch: proposal.leader_epoch,
            new_isr: proposal.isr.keys().copied().collect(),
            new_isr_with_epochs: proposal
                .isr
                .iter()
                .map(|(id, epoch)| epoch_of((*id, epoch)))
                .collect(),
            // RECOVERED: a leader has no recovery work to do after an unclean election (KIP-704).
            leader_recovery_state: 0,
            partition_epoch: proposal.partition_epoch,
        };
        topics.last_mut().expect("pushed above").partitions.push(partition);
    }
    AlterPartitionRequest { broker_id: own, broker_epoch: own_epoch, topics }
}

/// Applies each partition's result. Returns the proposals whose outcome is still unknown, and
/// whether all results were successes.
fn take(mut asked: Asked, response: AlterPartitionResponse) -> (Asked, bool) {
    let mut all_accepted = true;
    for topic in response.topics {
        for answer in topic.partitions {
            let key = (topic.topic_id, answer.partition_index);
            let Some((partition, proposal)) = asked.remove(&key) else { continue };
            let AlterPartitionPartitionResult { leader_epoch, partition_epoch, isr, .. } = answer;
            let error = answer.error_code;
            if error.is_none() {
                partition
                    .isr_decided(&proposal, CommittedIsr { leader_epoch, partition_epoch, isr });
                continue;
            }
            all_accepted = false;
            warn!(partition = %partition.name(), %error, "ISR change rejected by the controller");
            match IsrRefusal::of(error) {
                IsrRefusal::Definite => partition.isr_refused(&proposal),
                IsrRefusal::Outdated => {}
                IsrRefusal::Unknown => {
                    asked.insert(key, (partition, proposal));
                }
            }
        }
    }
    (asked, all_accepted)
}
