//! A workload of concurrent admin clients that create the same topics, add partitions to them and
//! probe their size with `validate_only` requests.
//!
//! Each request is sent once, but a broker may forward it twice, as in Kafka, and the first copy
//! may arrive last. The workload therefore uses only requests whose late duplicates change nothing.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use client::{Admin, NewTopic};
use jepsen::linearizability::Call;
use protocol::{ErrorCode, TopicName, sync::Mutex};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::StopSignal;
use crate::{
    entity::{self, Rng, task_rng},
    trace::now,
    world::World,
};

const ADMINISTRATORS: usize = 3;

/// How long the clients work on one topic. Requests without a response make a long history
/// expensive to check.
const TIME_PER_TOPIC: Duration = Duration::from_secs(8);

/// The maximum number of partitions of a topic.
const PARTITIONS_MAX: usize = 4;

/// The time limit for the last response once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(30);

/// A request about a topic, and its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Operation {
    /// CreateTopics if true, otherwise CreatePartitions.
    pub(crate) creates: bool,
    /// The requested number of partitions.
    pub(crate) partitions: usize,
    /// The request's `validate_only`.
    pub(crate) validate_only: bool,
    /// The outcome. A request without a response has `Done`, because it may still take effect.
    pub(crate) outcome: Outcome,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The change was made, or passed validation.
    Done,
    /// The topic already exists, or already has that many partitions.
    Needless,
    /// The topic does not exist.
    Missing,
}

/// The operations on each topic.
pub(crate) type Operations = BTreeMap<TopicName, Vec<Call<Operation>>>;

/// The running admin clients.
#[derive(Debug)]
pub(crate) struct ConcurrentAdmins {
    operations: Arc<Mutex<Operations>>,
    tasks: Vec<JoinHandle<()>>,
}

impl ConcurrentAdmins {
    /// Starts the clients, which run until `stop` is signalled.
    ///
    /// # Errors
    /// A client cannot connect to the cluster.
    pub(crate) async fn start(world: &World, stop: &StopSignal) -> Result<Self> {
        let (operations, mut tasks) = (Arc::default(), Vec::new());
        for _ in 0..ADMINISTRATORS {
            let admin = Admin::new(world.client_without_retries().await?);
            let operations = Arc::clone(&operations);
            let task = run_admin(admin, world.clone(), operations, stop.clone());
            tasks.push(entity::spawn_as("concurrent admin", task));
        }
        Ok(Self { operations, tasks })
    }

    /// Waits for the last responses after the stop signal.
    ///
    /// # Errors
    /// A client does not end in time.
    pub(crate) async fn finish(self) -> Result<Operations> {
        for task in self.tasks {
            let ended = timeout(SETTLE_TIME_MAX, task).await;
            ended.context("timed out waiting for an admin request")?.context("cancelled")?;
        }
        Ok(std::mem::take(&mut *self.operations.lock()))
    }
}

async fn run_admin(
    admin: Admin,
    world: World,
    operations: Arc<Mutex<Operations>>,
    stop: StopSignal,
) {
    while !stop.is_stopped() {
        let started_at = now();
        let round = started_at.as_millis() / TIME_PER_TOPIC.as_millis();
        let topic = TopicName::from(format!("shared-{round}").as_str());
        let operation = Operation {
            creates: task_rng().gen_bool(0.4),
            partitions: task_rng().gen_range(1..=PARTITIONS_MAX),
            validate_only: task_rng().gen_bool(0.5),
            outcome: Outcome::Done,
        };
        let outcome = execute(&admin, &topic, operation).await;
        let operation = Operation { outcome: outcome.unwrap_or(operation.outcome), ..operation };
        let call = Call { operation, began: started_at, ended: outcome.map(|_| now()) };
        world.trace.note(format_args!("topic {topic}: {call:?}"));
        operations.lock().entry(topic).or_default().push(call);
        sleep(Duration::from_millis(task_rng().gen_range(5..400))).await;
    }
}

/// Sends the request through a broker. Returns `None` if its outcome is indeterminate.
async fn execute(admin: &Admin, topic: &TopicName, operation: Operation) -> Option<Outcome> {
    let count = i32::try_from(operation.partitions).ok()?;
    let result = if operation.creates {
        let topic = NewTopic::new(topic.clone()).partitions(count);
        admin.create_topics(&[topic], operation.validate_only).await
    } else {
        let counts = BTreeMap::from([(topic.clone(), count)]);
        admin.create_partitions(&counts, operation.validate_only).await
    };
    match result.ok()?.remove(topic)? {
        Ok(()) => Some(Outcome::Done),
        Err(error) => match error.code()? {
            ErrorCode::TopicAlreadyExists | ErrorCode::InvalidPartitions => Some(Outcome::Needless),
            // A duplicate of a real request may still arrive after the topic is created.
            ErrorCode::UnknownTopicOrPartition if operation.validate_only => Some(Outcome::Missing),
            _ => None,
        },
    }
}
