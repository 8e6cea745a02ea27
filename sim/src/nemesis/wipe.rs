//! A broker's disks are replaced with empty ones.

use anyhow::Result;

use super::kill::start_later;
use crate::machine::Machine;

/// Empties the log directories, and restarts the node later.
pub(super) async fn strike(on: &Machine) -> Result<()> {
    on.wipe()?;
    start_later(on).await;
    Ok(())
}
