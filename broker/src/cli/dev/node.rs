//! One node's child process and its output.
#![allow(clippy::disallowed_methods)] // Threads block on pipes; this code is not simulated.

use std::{
    io::{BufRead as _, BufReader, Read},
    process::{Child, Command, ExitStatus, Stdio},
    thread,
};

use protocol::Secret;
use tokio::{sync::mpsc, time::Instant};

use super::{
    super::{Error, attached, logging::LogFormat},
    layout::Layout,
};

/// Output of a node's process.
#[derive(Debug)]
pub(super) enum Event {
    /// A log line.
    Line { id: u16, text: String },
    /// The node has started serving.
    Serving { id: u16 },
}

/// A node, whose process may or may not be running.
#[derive(Debug)]
pub(super) struct NodeProcess {
    pub(super) id: u16,
    settings: Vec<String>,
    environment: Vec<(&'static str, Secret<String>)>,
    log: Option<String>,
    events: mpsc::Sender<Event>,
    child: Option<Child>,
    /// Whether the node has started serving since its last start.
    pub(super) is_serving: bool,
    /// The time of a scheduled restart.
    pub(super) restarts_at: Option<Instant>,
}

impl NodeProcess {
    /// Creates a node without starting its process.
    pub(super) fn new(
        id: u16,
        layout: &Layout,
        log: Option<String>,
        events: mpsc::Sender<Event>,
    ) -> Self {
        Self {
            id,
            settings: layout.settings(id),
            environment: layout.environment(),
            log,
            events,
            child: None,
            is_serving: false,
            restarts_at: None,
        }
    }

    /// Spawns the node's process.
    pub(super) fn start(&mut self) -> Result<(), Error> {
        self.restarts_at = None;
        self.is_serving = false;
        let mut command = Command::new(std::env::current_exe().map_err(Error::Process)?);
        command.args(["start", "--attached", "--log-format", LogFormat::current().name()]);
        if let Some(filter) = &self.log {
            command.args(["--log", filter]);
        }
        for setting in &self.settings {
            command.args(["--set", setting]);
        }
        command.envs(self.environment.iter().map(|(name, value)| (name, value.expose())));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // A separate process group, so that Ctrl-C reaches only the parent. The parent stops the
        // nodes by closing their standard input.
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let mut child = command.spawn().map_err(Error::Process)?;
        let (id, events) = (self.id, self.events.clone());
        forward_lines(child.stderr.take(), events.clone(), move |text| Event::Line { id, text });
        forward_lines(child.stdout.take(), events, move |text| match text.as_str() {
            attached::SERVING => Event::Serving { id },
            _ => Event::Line { id, text },
        });
        self.child = Some(child);
        Ok(())
    }

    pub(super) fn is_running(&self) -> bool {
        self.child.is_some()
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Returns the exit status if the process has exited. Each exit is returned once.
    pub(super) fn poll_exit(&mut self) -> Result<Option<ExitStatus>, Error> {
        let Some(child) = &mut self.child else { return Ok(None) };
        let status = child.try_wait().map_err(Error::Process)?;
        if status.is_some() {
            self.child = None;
        }
        Ok(status)
    }

    /// Requests a clean shutdown.
    pub(super) fn stop(&mut self) {
        if let Some(child) = &mut self.child {
            drop(child.stdin.take());
        }
    }

    /// Kills the process and waits for it.
    pub(super) fn kill(&mut self) {
        if let Some(child) = &mut self.child {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Forwards each line of a pipe as an event, until the pipe closes.
fn forward_lines(
    pipe: Option<impl Read + Send + 'static>,
    events: mpsc::Sender<Event>,
    event: impl Fn(String) -> Event + Send + 'static,
) {
    let pipe = pipe.expect("the process was spawned with this pipe");
    thread::spawn(move || {
        for line in BufReader::new(pipe).lines() {
            let Ok(line) = line else { return };
            if events.blocking_send(event(line)).is_err() {
                return;
            }
        }
    });
}
