//! A process and its descendants. A process group would not do: the terminal's Ctrl-C would miss it,
//! and tests start groups of their own.

use std::collections::BTreeMap;
use std::time::Duration;
use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, Signal, System};

/// The number of searches for children that were started while their parents were being stopped.
const STOP_ROUNDS_MAX: usize = 10;

pub(super) struct ProcessTree {
    root: Pid,
    system: System,
    /// Each member's CPU time in milliseconds. A member stays one when its parent exits.
    members: BTreeMap<Identity, u64>,
}

/// A process id may be reused, but not with the same start time.
type Identity = (Pid, u64);

fn identity(process: &Process) -> Identity {
    (process.pid(), process.start_time())
}

impl ProcessTree {
    /// The caller must not have reaped `root`.
    pub(super) fn new(root: u32) -> Self {
        // Otherwise sysinfo keeps a file open for every process of the machine.
        sysinfo::set_open_files_limit(0);
        Self { root: Pid::from_u32(root), system: System::new(), members: BTreeMap::new() }
    }

    /// Finds the current members, and returns their CPU time since the last call.
    pub(super) fn sample(&mut self) -> Duration {
        let wanted = ProcessRefreshKind::nothing().without_tasks().with_cpu();
        self.system.refresh_processes_specifics(ProcessesToUpdate::All, true, wanted);
        let (all, former) = (self.system.processes(), std::mem::take(&mut self.members));
        let is_known = |it: &&Process| it.pid() == self.root || former.contains_key(&identity(it));
        let mut pending: Vec<&Process> = all.values().filter(is_known).collect();
        let mut used = 0;
        while let Some(process) = pending.pop() {
            let (identity, cpu_time) = (identity(process), process.accumulated_cpu_time());
            if self.members.insert(identity, cpu_time).is_none() {
                used += cpu_time.saturating_sub(former.get(&identity).copied().unwrap_or(0));
                pending.extend(all.values().filter(|it| it.parent() == Some(process.pid())));
            }
        }
        Duration::from_millis(used)
    }

    /// Kills all members, and returns their names. They are stopped first, so that none starts a
    /// child that would be missed.
    pub(super) fn kill(&mut self) -> Vec<String> {
        for _ in 0..STOP_ROUNDS_MAX {
            self.signal(Signal::Stop);
            let stopped: Vec<Identity> = self.members.keys().copied().collect();
            self.sample();
            if self.members.keys().eq(&stopped) {
                break;
            }
        }
        self.signal(Signal::Kill);
        self.processes().map(|process| process.name().to_string_lossy().into_owned()).collect()
    }

    fn signal(&self, signal: Signal) {
        for process in self.processes() {
            let _may_have_exited = process.kill_with(signal);
        }
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.members.keys().filter_map(|(id, _)| self.system.process(*id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Read};
    use std::process::{Command, Stdio};

    #[test]
    fn kill_reaches_a_descendant_whose_parent_has_exited() {
        let script = "( (sleep 60; echo survived) & echo started; read x); echo orphaned; sleep 60";
        let mut command = Command::new("sh");
        command.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut root = testkit::Process::spawn(&mut command).unwrap();
        let (mut tree, mut printed) = (ProcessTree::new(root.id()), String::new());
        let mut stdout = BufReader::new(root.stdout());
        stdout.read_line(&mut printed).unwrap();
        tree.sample();
        drop(root.stdin());
        stdout.read_line(&mut printed).unwrap();
        tree.kill();
        // The pipe ends when its last writer has exited.
        stdout.read_to_string(&mut printed).unwrap();
        assert_eq!(printed, "started\norphaned\n");
    }
}
