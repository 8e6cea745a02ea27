//! A child process that is killed when it is dropped.

use std::{
    io::{Read, Write as _},
    path::Path,
    process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Output, Stdio},
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

use crate::wait;

#[derive(Debug)]
pub struct Process {
    /// The program and its first argument, for errors.
    name: String,
    child: Child,
}

impl Process {
    pub fn spawn(command: &mut Command) -> Result<Self> {
        let program = Path::new(command.get_program());
        let words = program.file_name().into_iter().chain(command.get_args().take(1));
        let name = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
        let child = command.spawn();
        let program = command.get_program().display();
        Ok(Self { name, child: child.with_context(|| format!("starting {program}"))? })
    }

    /// Runs a command to its end, with `input` on its standard input.
    pub fn output(command: &mut Command, input: &[u8], limit: Duration) -> Result<Output> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Self::spawn(command)?;
        let (mut stdin, input) = (process.stdin(), input.to_owned());
        // The write fails only if the command has exited, and then its status gives the reason.
        thread::spawn(move || stdin.write_all(&input));
        let (stdout, stderr) = (read_to_end(process.stdout()), read_to_end(process.stderr()));
        let status = process.wait(limit)?;
        let [stdout, stderr] = [stdout, stderr].map(|it| it.join().unwrap_or_default());
        Ok(Output { status, stdout, stderr })
    }

    /// Like [`Self::output`], for a command that must succeed. Returns its standard output.
    pub fn run(command: &mut Command, input: &[u8], limit: Duration) -> Result<String> {
        let Output { status, stdout, stderr } = Self::output(command, input, limit)?;
        let [stdout, stderr] = [stdout, stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        let words: Vec<_> = command.get_args().map(|word| word.to_string_lossy()).collect();
        let (program, words) = (command.get_program().display(), words.join(" "));
        let printed = || [stdout.as_str(), stderr.trim_end()].concat();
        ensure!(status.success(), "`{program} {words}` ended with {status}: {}", printed());
        Ok(stdout)
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Takes the pipe. Like the next two, it panics unless the command had one.
    pub fn stdin(&mut self) -> ChildStdin {
        self.child.stdin.take().expect("standard input is a pipe")
    }

    pub fn stdout(&mut self) -> ChildStdout {
        self.child.stdout.take().expect("standard output is a pipe")
    }

    pub fn stderr(&mut self) -> ChildStderr {
        self.child.stderr.take().expect("standard error is a pipe")
    }

    /// Fails if the process has exited, because its id may then belong to another.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        self.ensure_running()?;
        send_signal(self.id(), signal)
    }

    /// The exit status, if the process has exited.
    pub fn poll(&mut self) -> Result<Option<ExitStatus>> {
        self.child.try_wait().with_context(|| format!("polling {}", self.name))
    }

    pub fn ensure_running(&mut self) -> Result<()> {
        match self.poll()? {
            Some(status) => anyhow::bail!("{} has ended with {status}", self.name),
            None => Ok(()),
        }
    }

    /// Waits for the exit. After `limit`, kills the process and returns `None`.
    pub fn wait_or_kill(&mut self, limit: Duration) -> Result<Option<ExitStatus>> {
        let status = wait::poll(limit, || self.poll())?;
        self.kill()?;
        Ok(status)
    }

    /// Waits for the exit, which must come within `limit`.
    pub fn wait(&mut self, limit: Duration) -> Result<ExitStatus> {
        let status = self.wait_or_kill(limit)?;
        status.with_context(|| format!("{} did not exit within {limit:?}", self.name))
    }

    /// Like [`Self::wait`], and the exit code must be zero.
    pub fn finish(&mut self, limit: Duration) -> Result<()> {
        let status = self.wait(limit)?;
        ensure!(status.success(), "{} exited with {status}", self.name);
        Ok(())
    }

    /// Sends SIGKILL unless the process has exited, and returns its status.
    pub fn kill(&mut self) -> Result<ExitStatus> {
        let killed = self.child.kill().and_then(|()| self.child.wait());
        killed.with_context(|| format!("killing {}", self.name))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _best_effort = self.kill();
    }
}

/// Signals a process that another has started, such as a node of `ottla dev`.
pub fn send_signal(process: u32, signal: Signal) -> Result<()> {
    let pid = i32::try_from(process).ok().and_then(Pid::from_raw);
    let sent = kill_process(pid.with_context(|| format!("{process} is no process id"))?, signal);
    sent.with_context(|| format!("sending {signal:?} to process {process}"))
}

fn read_to_end(mut pipe: impl Read + Send + 'static) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        let _read_so_far = pipe.read_to_end(&mut bytes);
        bytes
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    #[test]
    fn input_and_output_may_exceed_a_pipe() {
        let input = vec![b'x'; 1 << 20];
        assert_eq!(Process::run(&mut Command::new("cat"), &input, LONG).unwrap().len(), 1 << 20);
    }

    #[test]
    fn failure_has_the_command_and_its_errors() {
        let mut command = Command::new("sh");
        let error = Process::run(command.args(["-c", "echo no >&2; exit 3"]), b"", LONG);
        let expected = "`sh -c echo no >&2; exit 3` ended with exit status: 3: no";
        assert_eq!(error.unwrap_err().to_string(), expected);
    }

    #[test]
    fn process_is_killed_at_the_limit_and_takes_no_further_signal() {
        let mut process = Process::spawn(Command::new("sleep").arg("600")).unwrap();
        assert!(process.wait(Duration::ZERO).unwrap_err().to_string().contains("did not exit"));
        assert!(process.signal(Signal::TERM).unwrap_err().to_string().contains("SIGKILL"));
    }
}
