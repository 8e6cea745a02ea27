//! Keeps the in-sync replicas of the led partitions as they should be: asks the controller to drop
//! those that lag behind, and to take in those that have caught up (KIP-497).
//!
//! One request at a time, for all partitions that have something to ask. What isn't answered for
//! certain is asked again as it was: it may have been accepted.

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

/// After an answer that wasn't a yes.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Where followers that have caught up are reported.
#[derive(Debug, Default)]
pub(crate) struct AlterPartitionManager {
    candidates: Mutex<BTreeMap<Key, Arc<Partition>>>,
    /// What is to be answered for certain. It outlives a bug in the task that asks: a partition proposes nothing else
    /// before.
    asked: Mutex<Asked>,
    wake: Notify,
}

impl AlterPartitionManager {
    /// A follower of this partition may become in sync.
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

/// What was asked for each partition.
type Asked = BTreeMap<Key, (Arc<Partition>, IsrProposal)>;

/// Looks after the in-sync replicas, for ever.
async fn run(
    manager: &AlterPartitionManager,
    config: &BrokerConfig,
    cluster: &ClusterView,
    partitions: &Partitions,
) {
    let lag_time_max = config.replica_lag_time_max;
    // A connection may have fallen silent since it was used last, and a partition without enough replicas in sync
    // waits for this answer. Of two requests that build on the same partition epoch, one is taken at most.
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

/// Asks, and does what the answers say. Returns what is to be asked again, after a pause.
async fn ask(cluster: &ClusterView, channel: &ControllerChannel, asked: Asked) -> Asked {
    let request = request(cluster, &asked);
    let answered = channel.call(&request, |response| response.error_code).await;
    let response = match answered {
        Ok(response) if response.error_code.is_none() => response,
        Ok(AlterPartitionResponse { error_code, .. }) => {
            debug!(%error_code, "in-sync replicas not changed");
            sleep(RETRY_PAUSE).await;
            return asked;
        }
        Err(error) => {
            debug!(%error, "in-sync replicas not changed");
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
            // Whoever leads after an unclean election has nothing to recover (KIP-704).
            leader_recovery_state: 0,
            partition_epoch: proposal.partition_epoch,
        };
        topics.last_mut().expect("pushed above").partitions.push(partition);
    }
    AlterPartitionRequest { broker_id: own, broker_epoch: own_epoch, topics }
}

/// Does what the answers say. Returns what has none, or one that leaves it open; and whether
/// everything was accepted.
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
            warn!(partition = %partition.name(), %error, "in-sync replicas not changed");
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
