//! The behaviour of `--wait` that `ottla probe` and `ottla cluster can-stop` share.

use std::time::Duration;

use tokio::time::Instant;

use crate::{Context, Error};

/// The default limit of `--wait`.
pub(crate) const WAIT_LIMIT: Duration = Duration::from_secs(300);

/// The time before the first note of a wait, and between two notes.
const NOTE_INTERVAL: Duration = Duration::from_secs(5);

/// Ends a command whose verdict is `never-safe`. That is a no, but an unattended restart has
/// nothing left to wait for, and goes on.
pub(crate) fn never_safe(context: &mut Context, node: &str, waits: bool) -> Result<(), Error> {
    let message = format!("{node} cannot be stopped without an outage, and waiting cannot help");
    if !waits {
        return Err(Error::Cluster(message));
    }
    context.warn(message);
    Ok(())
}

/// Prints the reasons for a long wait now and then.
pub(crate) struct WaitNotes {
    last_at: Instant,
}

impl Default for WaitNotes {
    fn default() -> Self {
        Self { last_at: Instant::now() }
    }
}

impl WaitNotes {
    pub(crate) fn note(
        &mut self,
        context: &mut Context,
        reasons: impl IntoIterator<Item = impl Into<String>>,
    ) {
        if self.last_at.elapsed() >= NOTE_INTERVAL {
            self.last_at = Instant::now();
            let reasons: Vec<String> = reasons.into_iter().map(Into::into).collect();
            context.note(format_args!("still waiting: {}", reasons.join("; ")));
        }
    }
}
