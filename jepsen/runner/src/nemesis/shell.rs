//! Child processes that run the user's shell commands.

use std::{
    os::unix::process::CommandExt as _,
    process::{Child, Command},
};

use rustix::process::{Pid, Signal, kill_process_group};

/// A shell command in its own process group. Ctrl-C then reaches only this process, which still
/// needs its children to stop a fault and to leave the consumer groups.
pub(crate) fn command(text: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", text]).process_group(0);
    command
}

/// Kills the process group of a child. The child must not have been reaped, because its id could
/// belong to another process by then.
pub(crate) fn kill(child: &mut Child) {
    // Both calls fail only if the processes have exited already.
    let _ = kill_process_group(Pid::from_child(child), Signal::KILL);
    let _ = child.wait();
}
