//! The consumers of a queue. Each is a process with one member, and a session for each leader. Until
//! the faults end they also release, reject, renew and abandon records, and end their sessions.

use std::{collections::BTreeSet, mem::take, time::Duration};

use anyhow::Result;
use client::Cluster;
use futures_util::{
    FutureExt as _,
    future::{join, join_all},
};
use protocol::{
    BrokerId, Offset, PartitionIndex,
    api::share_fetch::{
        ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_REJECT, ACKNOWLEDGE_RELEASE, ACKNOWLEDGE_RENEW,
    },
    sync::Mutex,
};
use tokio::time::sleep;

use super::{
    Queue,
    history::{Acknowledgements, Fetch},
    library,
    member::Member,
    session::Session,
};
use crate::{
    entity::{Rng, task_rng},
    workload::{
        StopSignal,
        transactions::application::{Application, Instance},
    },
};

/// The pause after an error, and between two checks for partitions to fetch.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// One in this many records is released by every consumer, so it reaches the delivery limit.
const POISON_INTERVAL: i64 = 29;

/// Starts `count` consumers. In some seeds the first uses the client library, whose hidden requests
/// weaken the checks of delivery counts.
pub(crate) fn start(queue: &Queue, count: u32) -> Application {
    let (shared, has_library) = (queue.clone(), task_rng().gen_bool(0.3));
    Application::start(&queue.world, count, move |instance| match instance.slot {
        0 if has_library => library::run(shared.clone(), instance).boxed(),
        _ => run(shared.clone(), instance).boxed(),
    })
}

/// The acknowledgement of a record. After the faults, only poison records are not accepted.
pub(super) fn verdict(offset: Offset, healed: &StopSignal) -> i8 {
    match task_rng().gen_range(0..100) {
        _ if offset.0 % POISON_INTERVAL == 0 => ACKNOWLEDGE_RELEASE,
        _ if healed.is_stopped() => ACKNOWLEDGE_ACCEPT,
        0..10 => ACKNOWLEDGE_RELEASE,
        10..15 => ACKNOWLEDGE_REJECT,
        _ => ACKNOWLEDGE_ACCEPT,
    }
}

struct Consumer {
    queue: Queue,
    cluster: Cluster,
    id: String,
    /// Whether the acquire mode is `record_limit`.
    is_exact: bool,
    assigned: Mutex<BTreeSet<PartitionIndex>>,
    healed: StopSignal,
    /// Signalled when the member stops sending heartbeats.
    left: StopSignal,
}

async fn run(queue: Queue, instance: Instance) -> Result<()> {
    let Instance { world, slot, restarts, healed, stop } = instance;
    let consumer = Consumer {
        queue,
        cluster: world.client().await?,
        id: format!("consumer-{slot}.{restarts}"),
        is_exact: task_rng().gen_bool(0.5),
        assigned: Mutex::default(),
        healed,
        left: StopSignal::default(),
    };
    let mut sessions = Vec::new();
    for broker in world.brokers() {
        sessions.push(consumer.consume_from(broker.id()));
    }
    let membership = async {
        let result = Box::pin(consumer.send_heartbeats(&stop)).await;
        consumer.left.stop();
        result
    };
    join(membership, join_all(sessions)).await.0
}

impl Consumer {
    async fn send_heartbeats(&self, stop: &StopSignal) -> Result<()> {
        let mut member = Member::new(&self.cluster, &self.queue.topic, &self.id);
        while !stop.is_stopped() && !self.misbehaves(0.02) {
            let interval = member.heartbeat().await?;
            *self.assigned.lock() = member.assigned.clone();
            sleep(interval).await;
        }
        member.leave().await;
        Ok(())
    }

    /// Runs one session after another, while the broker leads any assigned partition.
    async fn consume_from(&self, broker: BrokerId) {
        while !self.left.is_stopped() {
            if !self.partitions_at(broker).await.is_empty()
                && let Err(error) = Box::pin(self.run_session(broker)).await
            {
                tracing::debug!(target: "sim::queue", member = self.id, %broker, "{error:#}");
                self.cluster.invalidate(&self.queue.topic);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// The assigned partitions that a broker leads, by metadata that may be stale.
    async fn partitions_at(&self, broker: BrokerId) -> BTreeSet<PartitionIndex> {
        let Ok(topic) = self.cluster.topic(&self.queue.topic).await else { return BTreeSet::new() };
        let leader = |index: &PartitionIndex| topic.leader(*index).map(|leader| leader.id);
        let mut assigned = self.assigned.lock().clone();
        if assigned.iter().any(|index| leader(index).is_none()) {
            self.cluster.invalidate(&self.queue.topic);
        }
        assigned.retain(|index| leader(index) == Some(broker));
        assigned
    }

    async fn run_session(&self, broker: BrokerId) -> Result<()> {
        let mut session = Session::connect(&self.queue, &self.id, broker).await?;
        let (mut acks, lock) = (Acknowledgements::new(), self.queue.settings.lock);
        loop {
            let partitions = self.partitions_at(broker).await;
            if partitions.is_empty() || self.left.is_stopped() || self.misbehaves(0.01) {
                return session.close(acks).await;
            }
            let fetch = Fetch {
                bytes_min: 1,
                partitions,
                records_max: task_rng().gen_range(1..40),
                is_exact: self.is_exact,
                wait_max: Duration::from_millis(task_rng().gen_range(100..500)),
            };
            let reply = session.fetch(fetch, take(&mut acks)).await?;
            if reply.partitions.values().any(|it| !it.fetch_error.is_none()) {
                self.cluster.invalidate(&self.queue.topic);
                sleep(RETRY_PAUSE).await;
            }
            let held = reply.acquired();
            if held.is_empty() || self.misbehaves(0.02) {
                continue;
            }
            if self.misbehaves(0.01) {
                // The close of the connection releases the records.
                return Ok(());
            }
            if self.misbehaves(0.01) {
                for _ in 0..task_rng().gen_range(1..=3) {
                    sleep(lock / 2).await;
                    let renewals = held.iter().map(|(at, _)| (*at, ACKNOWLEDGE_RENEW)).collect();
                    session.acknowledge(renewals).await?;
                }
            }
            let work_max = if self.misbehaves(0.02) { lock * 3 / 2 } else { lock / 50 };
            sleep(task_rng().gen_range(Duration::ZERO..work_max)).await;
            acks = held.into_iter().map(|(at, _)| (at, verdict(at.1, &self.healed))).collect();
            if task_rng().gen_bool(0.3) {
                session.acknowledge(take(&mut acks)).await?;
            }
        }
    }

    /// True with this probability, until the faults end.
    fn misbehaves(&self, probability: f64) -> bool {
        !self.healed.is_stopped() && task_rng().gen_bool(probability)
    }
}
