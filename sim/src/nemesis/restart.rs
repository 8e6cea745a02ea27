//! A graceful shutdown and restart.

use anyhow::Result;

use super::kill::start_later;
use crate::machine::Machine;

/// Shuts the node down, and starts it later. A single node must start serving and then stop
/// cleanly. In a cluster, the shutdown may be blocked on other nodes, and the node is killed if it
/// times out.
pub(super) async fn strike(on: &Machine) -> Result<()> {
    if on.is_alone() {
        on.until_it_serves().await?;
        on.stop().await?;
    } else if on.serves() {
        stop_or_kill(on).await;
    }
    start_later(on).await;
    Ok(())
}

/// Starts or continues a graceful shutdown, and kills the node if that fails or times out.
pub(super) async fn stop_or_kill(on: &Machine) {
    if on.stop().await.is_err() {
        on.kill();
    }
}
