//! The register workloads: committed offsets, and topic configurations. Every write has a new value.

use std::{
    sync::atomic::{AtomicI64, AtomicU64, Ordering},
    time::Duration,
};

use jepsen::{Action, RegisterOp};
use rand::RngExt as _;
use tokio::time::sleep;

use crate::{
    names,
    options::Workload,
    session::{Failure, Request},
    worker::Worker,
};

/// The key that is the register, and the key that holds the markers of current reads. Neither
/// affects an empty topic, and managed clusters let their users set both.
pub(crate) const REGISTER_KEY: &str = "delete.retention.ms";
pub(crate) const MARKER_KEY: &str = "retention.ms";

/// The initial value of both keys, one day. A write of `n` sets this plus `n`.
pub(crate) const CONFIG_BASE: i64 = 86_400_000;

/// The mean number of a thread's operations between two sessions, which start at random brokers.
const OPERATIONS_PER_SESSION: u32 = 200;

/// The waits of a current read for its marker, and the number of markers that it writes.
const MARKER_WAITS_MS: [u64; 5] = [0, 5, 20, 100, 400];
const MARKERS_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Registers {
    last_value: AtomicI64,
    last_marker: AtomicI64,
    acknowledged: AtomicU64,
}

impl Registers {
    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Performs one random operation. A new session begins with a read, so that an outage causes
    /// failed reads rather than indeterminate writes, which would weaken the check.
    pub(super) async fn step(&self, worker: &mut Worker) -> Result<(), Failure> {
        let index = worker.random.random_range(0..names::key_count(worker.workload));
        if !worker.is_open() || worker.one_in(OPERATIONS_PER_SESSION) {
            let settings = worker.settings();
            worker.open(settings).await?;
        } else if worker.one_in(2) {
            return self.write(worker, index).await;
        }
        let op = match (worker.workload, worker.one_in(2)) {
            (Workload::Offsets, _) => RegisterOp::FetchOffset,
            (_, true) => RegisterOp::DescribeConfig,
            (_, false) => RegisterOp::ReadConfig,
        };
        self.read(worker, index, op).await
    }

    /// Makes one attempt to show that every register has kept its value, and takes a new one. The
    /// first read comes before the write, which would hide a lost value.
    pub(super) async fn final_read(&self, worker: &mut Worker) -> Result<(), Failure> {
        let settings = worker.settings();
        worker.open(settings).await?;
        let op = match worker.workload {
            Workload::Offsets => RegisterOp::FetchOffset,
            _ => RegisterOp::ReadConfig,
        };
        for index in 0..names::key_count(worker.workload) {
            self.read(worker, index, op).await?;
            self.write(worker, index).await?;
            self.read(worker, index, op).await?;
        }
        Ok(())
    }

    async fn write(&self, worker: &mut Worker, index: i32) -> Result<(), Failure> {
        let value = self.last_value.fetch_add(1, Ordering::Relaxed) + 1;
        let name = worker.context.names.of_register(worker.workload, index);
        let (op, request) = match worker.workload {
            Workload::Offsets => {
                (RegisterOp::CommitOffset, Request::CommitOffset { group: name, offset: value })
            }
            _ => (RegisterOp::AlterConfig, alter(name, REGISTER_KEY, value)),
        };
        let key = names::key(worker.workload, index);
        let pending = worker.invoke(Action::register(op, key, Some(value)));
        let result = worker.call(request).await.map(drop);
        self.acknowledged.fetch_add(result.is_ok().into(), Ordering::Relaxed);
        worker.complete(pending, result).inspect_err(|_| worker.discard_session())
    }

    async fn read(&self, worker: &mut Worker, index: i32, op: RegisterOp) -> Result<(), Failure> {
        let name = worker.context.names.of_register(worker.workload, index);
        let key = names::key(worker.workload, index);
        let mut pending = worker.invoke(Action::register(op, key, None));
        let result = match op {
            RegisterOp::FetchOffset => {
                worker.call(Request::FetchOffset { group: name }).await.map(|reply| reply.offset)
            }
            RegisterOp::ReadConfig => self.read_current_config(worker, &name).await,
            _ => describe(worker, &name).await.map(|(value, _)| value),
        };
        if let Ok(value) = result {
            pending.observed(value);
        }
        // A read changes no register, whatever became of its requests.
        let result = result.map(drop).map_err(|failure| failure.with_doubt(false));
        worker.complete(pending, result).inspect_err(|_| worker.discard_session())
    }

    /// A linearizable read. A broker describes a topic from its own copy of the metadata log, which
    /// may lag. A copy that has a marker from after the start of this read also has every write
    /// that completed before it.
    async fn read_current_config(
        &self,
        worker: &mut Worker,
        topic: &str,
    ) -> Result<Option<i64>, Failure> {
        let outdated = self.last_marker.load(Ordering::Relaxed);
        // The older marker of another thread may overwrite this one.
        for _ in 0..MARKERS_MAX {
            let marker = self.last_marker.fetch_add(1, Ordering::Relaxed) + 1;
            worker.call(alter(topic.to_owned(), MARKER_KEY, marker)).await?;
            for wait in MARKER_WAITS_MS {
                sleep(Duration::from_millis(wait)).await;
                let (value, marker) = describe(worker, topic).await?;
                if marker > outdated {
                    return Ok(value);
                }
            }
        }
        let failure = Failure::definite("the broker's metadata lags behind the controller");
        worker.report("describe_configs", &failure);
        Err(failure)
    }
}

fn alter(topic: String, key: &'static str, value: i64) -> Request {
    Request::AlterConfig { topic, key, value: (CONFIG_BASE + value).to_string() }
}

/// Returns the register, which is `None` until its first write, and the marker.
async fn describe(worker: &mut Worker, topic: &str) -> Result<(Option<i64>, i64), Failure> {
    let keys = vec![REGISTER_KEY, MARKER_KEY];
    let reply = worker.call(Request::DescribeConfigs { topic: topic.to_owned(), keys }).await?;
    let number = |key: &str| {
        let number = reply.configs.get(key).and_then(|text| text.parse::<i64>().ok());
        number.map(|number| number.saturating_sub(CONFIG_BASE))
    };
    let (Some(value), Some(marker)) = (number(REGISTER_KEY), number(MARKER_KEY)) else {
        let failure =
            Failure::definite(format_args!("{topic} lacks {REGISTER_KEY} or {MARKER_KEY}"));
        worker.report("describe_configs", &failure);
        return Err(failure);
    };
    Ok(((value != 0).then_some(value), marker))
}
