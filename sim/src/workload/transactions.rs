//! Transactional workloads. They record a history for Jepsen's checker of transactions.
//!
//! | module | contents |
//! |---|---|
//! | `application` | processes that crash, pause and turn into zombies |
//! | `producer` | the library's transactional producer, with every step recorded |
//! | `atomic_writes` | transactions across partitions that commit, abort or time out |
//! | `pipeline` | an exactly-once consume-transform-produce loop in a consumer group |
//! | `readers` | `read_committed` readers at arbitrary offsets, and the final read |

pub(crate) mod application;
pub(crate) mod atomic_writes;
pub(crate) mod pipeline;
pub(crate) mod producer;
pub(crate) mod readers;

use std::time::Duration;

use tokio::time::sleep;

use crate::entity::{Rng, task_rng};

/// Sleeps for a random time below `max_ms` milliseconds.
async fn sleep_below(max_ms: u64) {
    sleep(Duration::from_millis(task_rng().gen_range(0..max_ms))).await;
}
