//! A disk is full for a while.

use tokio::time::sleep;

use super::{kill::start_later, random_duration};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
};

/// Leaves so little free space that the node rejects produce requests or a write fails, and
/// restores the space later.
pub(super) async fn inject(target: &Machine) {
    let disk = target.disk();
    if !target.is_running() {
        return;
    }
    disk.limit_free_space(1 << task_rng().gen_range(0..21));
    sleep(random_duration()).await;
    disk.clear_faults();
    // A failed write takes its log directory offline until the next start.
    if !target.is_running() || task_rng().gen_bool(0.5) {
        target.kill();
        start_later(target).await;
    }
}
