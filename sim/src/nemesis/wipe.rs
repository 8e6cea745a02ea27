//! A broker's disks are replaced with empty ones.

use anyhow::Result;

use super::kill::start_later;
use crate::machine::Machine;

/// Empties the log directories, and restarts the node later.
pub(super) async fn inject(target: &Machine) -> Result<()> {
    target.wipe()?;
    start_later(target).await;
    Ok(())
}
