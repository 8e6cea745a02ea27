//! Faults that the user's commands start and stop.

use std::{fs::OpenOptions, io, process::Stdio, time::Duration};

use tokio::time::{Instant, sleep};

use super::{record, shell};
use crate::{context::Context, directory, options::FaultCommands};

/// A command that takes longer is killed.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(120);

const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Alternates quiet periods and faults until the run stops. The stop command follows every start
/// command, even a failed one, which may have done part of its work.
pub(super) async fn run(context: &Context, fault: &FaultCommands) {
    let mut count = 0_u64;
    while context.stopping.unless_set(sleep(fault.interval)).await.is_some() {
        count += 1;
        // The commands may hold passwords, so the history and the report do not quote them.
        let text = format!("fault {count}");
        record(context, "start-fault", &text);
        run_command(context, "--fault-start", &fault.start, count).await;
        context.stopping.unless_set(sleep(fault.interval)).await;
        if let Some(stop) = &fault.stop {
            run_command(context, "--fault-stop", stop, count).await;
        }
        record(context, "stop-fault", &text);
    }
    if count == 0 && !context.cancelled.is_set() {
        context.inconclusive("the workloads ended before the first fault");
    }
}

/// A failed command fails the run: the verdict would be about other faults than the user intended.
async fn run_command(context: &Context, flag: &str, text: &str, count: u64) {
    if let Err(error) = execute(context, text, count).await {
        context
            .fail(format!("the command of {flag} failed: {error}; see {}", directory::FAULT_LOG));
    }
}

async fn execute(context: &Context, text: &str, count: u64) -> io::Result<()> {
    // A pipe would stay open in a broker that the command starts in the background.
    let path = directory::path_of(&context.options, &context.names).join(directory::FAULT_LOG);
    let log = OpenOptions::new().create(true).append(true).open(path)?;
    let mut child = shell::command(text)
        .env("VERIFY_FAULT", count.to_string())
        .env("VERIFY_PREFIX", &context.names.prefix)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()?;
    let started_at = Instant::now();
    loop {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None if started_at.elapsed() > COMMAND_TIME_MAX => {
                shell::kill(&mut child);
                return Err(io::Error::other(format!("killed after {COMMAND_TIME_MAX:?}")));
            }
            None => sleep(EXIT_POLL_INTERVAL).await,
        }
    }
}
