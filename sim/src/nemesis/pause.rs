//! A process pause, as from `SIGSTOP`, swapping or a VM migration. It may last long enough for the
//! node to be fenced without noticing.

use std::time::Duration;

use tokio::time::sleep;

use super::between;
use crate::machine::Machine;

const LEAST: Duration = Duration::from_millis(50);
const MOST: Duration = Duration::from_secs(60);

/// Pauses the process, and resumes it later.
pub(super) async fn strike(on: &Machine) {
    on.pause();
    sleep(between(LEAST, MOST)).await;
    on.go_on();
}
