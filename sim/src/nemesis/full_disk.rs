//! A disk is full for a while.

use madsim::rand::{Rng, thread_rng};
use tokio::time::sleep;

use super::{a_while, kill::start_later};
use crate::machine::Machine;

/// Leaves so little free space that the node rejects produce requests or a write fails, and
/// restores the space later.
pub(super) async fn strike(on: &Machine) {
    let disk = on.disk();
    if !on.is_running() {
        return;
    }
    disk.leave_room(1 << thread_rng().gen_range(0..21));
    sleep(a_while()).await;
    disk.mend();
    // A failed write takes its log directory offline until the next start.
    if !on.is_running() || thread_rng().gen_bool(0.5) {
        on.kill();
        start_later(on).await;
    }
}
