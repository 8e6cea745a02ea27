//! A disk operation fails with an I/O error.

use std::time::Duration;

use simdisk::Call;
use tokio::time::sleep;

use super::{fault_time, kill::start_later};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
};

/// Fails one of the next disk operations of a random kind, then restarts the node on the same,
/// repaired disk. The data of a failed sync stays lost.
pub(super) async fn inject(target: &Machine) {
    const CALLS: [Call; 4] = [Call::Read, Call::Write, Call::Sync, Call::Name];
    let call = CALLS[task_rng().gen_range(0..CALLS.len())];
    let calls = task_rng().gen_range(0..20);
    match call {
        Call::Sync => target.fail_a_sync_after(calls),
        _ => target.disk().fail_after(call, calls),
    }
    // With several log directories, the broker serves on.
    sleep(fault_time(Duration::from_millis(10), Duration::from_secs(30))).await;
    target.disk().clear_faults();
    // The log directory stays offline until the next start.
    target.kill();
    start_later(target).await;
}
