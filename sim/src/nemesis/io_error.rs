//! A call to the disk fails.

use madsim::rand::{Rng, thread_rng};
use simdisk::Call;
use tokio::time::sleep;

use super::{a_while, kill::start_later};
use crate::machine::Machine;

/// Lets a call of some kind fail soon. A node that gives up then is started again on the same disk, as if whatever
/// it was had been set right. What a failed sync was to write is lost all the same.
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
    // Its log directory is off until it starts again.
    on.kill();
    start_later(on).await;
}
