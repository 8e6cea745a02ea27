//! A disk operation fails with an I/O error.

use madsim::rand::{Rng, thread_rng};
use simdisk::Call;
use tokio::time::sleep;

use super::{a_while, kill::start_later};
use crate::machine::Machine;

/// Fails one of the next disk operations of a random kind, then restarts the node on the same,
/// repaired disk. The data of a failed sync stays lost.
pub(super) async fn strike(on: &Machine) {
    const CALLS: [Call; 4] = [Call::Read, Call::Write, Call::Sync, Call::Name];
    let call = CALLS[thread_rng().gen_range(0..CALLS.len())];
    let calls = thread_rng().gen_range(0..20);
    match call {
        Call::Sync => on.fail_a_sync_after(calls),
        _ => on.disk().fail_after(call, calls),
    }
    sleep(a_while()).await;
    on.disk().mend();
    // The log directory stays offline until the next start.
    on.kill();
    start_later(on).await;
}
