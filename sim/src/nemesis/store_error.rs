//! The device under a node's stores fails: what its controller has voted and knows, and its view of consumers' offsets.

use madsim::rand::{Rng, thread_rng};
use tokio::time::sleep;

use super::{a_while, kill::start_later};
use crate::machine::Machine;

/// How many writes may still succeed, at most.
const WRITES_MAX: u32 = 20;

/// Lets no store write any more, from some moment on, until the next process opens it. One that can't keep its vote
/// mustn't give it.
pub(super) async fn strike(on: &Machine) {
    on.stores().fail_after(thread_rng().gen_range(0..WRITES_MAX));
    sleep(a_while()).await;
    on.kill();
    start_later(on).await;
}
