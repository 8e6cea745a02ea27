//! A machine's file system hangs, or its syncs are slow for a while.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{fault_time, log_uniform};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
};

const FAULT_TIME_MIN: Duration = Duration::from_millis(50);
const FAULT_TIME_MAX: Duration = Duration::from_secs(30);
const SLOW_SYNC_MIN: Duration = Duration::from_millis(10);
const SLOW_SYNC_MAX: Duration = Duration::from_secs(2);

/// Slows down the device under the logs and the stores.
pub(super) async fn inject(target: &Machine) {
    let time = fault_time(FAULT_TIME_MIN, FAULT_TIME_MAX);
    match task_rng().gen_bool(0.5) {
        true => target.latency().stall(time),
        false => {
            let by = log_uniform(SLOW_SYNC_MIN, SLOW_SYNC_MAX);
            target.latency().slow_down_syncs_until(by, Some(Instant::now() + time));
        }
    }
    sleep(time).await;
}
