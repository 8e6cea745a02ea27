//! Runs Ottla, Apache Kafka or the stub as a child process on an empty directory.

use crate::connection::Connection;
use crate::kafka::Kafka;
use crate::namespaces;
use crate::topics::{self, TopicLayout};
use crate::usage::{self, Memory};
use anyhow::{Context, Result, bail, ensure};
use protocol::TopicName;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between readiness checks, which is the resolution of measured start times.
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// The subcommand of this program through which nodes are started; see `guarded`.
pub(crate) const GUARDED: &str = "guarded";

#[derive(Debug)]
pub(crate) struct Server {
    child: Child,
    pub(crate) address: SocketAddr,
    /// The data directory, which is removed on drop.
    directory: PathBuf,
    /// The command to restart the process.
    command: Restart,
}

#[derive(Debug, Clone)]
enum Restart {
    Never,
    Ottla { program: PathBuf, controller_port: u16, settings: Vec<String> },
}

impl Server {
    /// Starts a stub. `options` are the arguments of `bench stub` after `--dir`.
    pub(crate) fn stub(directory: &Path, options: &[String]) -> Result<Self> {
        std::fs::create_dir_all(directory).context("creating a directory")?;
        let mut child =
            Command::new(std::env::current_exe().context("locating the bench executable")?)
                .arg("stub")
                .arg("--dir")
                .arg(directory)
                .args(options)
                .stdin(Stdio::piped()) // The stub exits when its stdin closes.
                .stdout(Stdio::piped())
                .spawn()
                .context("starting the stub")?;
        let mut line = String::new();
        let stdout = child.stdout.take().context("the stub has no stdout")?;
        BufReader::new(stdout).read_line(&mut line).context("reading the stub's port")?;
        let port: u16 = line.trim().parse().context("parsing the stub's port")?;
        let address = (Ipv4Addr::LOCALHOST, port).into();
        Ok(Self { child, address, directory: directory.to_owned(), command: Restart::Never })
    }

    /// Starts a node and waits until it serves clients. Settings are `key=value`.
    pub(crate) fn ottla(program: &Path, directory: &Path, settings: &[String]) -> Result<Self> {
        let mut server = Self::ottla_starting(program, directory, settings)?;
        server.wait_until_ready(1)?;
        Ok(server)
    }

    /// Starts a node without waiting for it to be ready.
    pub(crate) fn ottla_starting(
        program: &Path,
        directory: &Path,
        settings: &[String],
    ) -> Result<Self> {
        Self::ottla_at(program, directory, free_ports()?, settings)
    }

    /// Starts a node on the given client and controller ports, without waiting.
    pub(crate) fn ottla_at(
        program: &Path,
        directory: &Path,
        [port, controller_port]: [u16; 2],
        settings: &[String],
    ) -> Result<Self> {
        std::fs::create_dir_all(directory).context("creating a directory")?;
        let settings = settings.to_vec();
        let program = program.to_owned();
        let command = Restart::Ottla { program, controller_port, settings };
        let address = (Ipv4Addr::LOCALHOST, port).into();
        let child = command.spawn(address, directory)?;
        Ok(Self { child, address, directory: directory.to_owned(), command })
    }

    /// Starts a Kafka node on a formatted directory, without waiting.
    pub(crate) fn kafka_at(kafka: &Kafka, directory: &Path, port: u16) -> Result<Self> {
        let child = spawn_with_log(kafka.broker(directory)?, directory)?;
        let address = (Ipv4Addr::LOCALHOST, port).into();
        Ok(Self { child, address, directory: directory.to_owned(), command: Restart::Never })
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(Pid::from_child(&self.child), signal).context("signalling a broker")
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn cpu(&self) -> Result<Duration> {
        usage::cpu(self.pid())
    }

    pub(crate) fn memory(&self) -> Result<Memory> {
        usage::memory(self.pid())
    }

    /// Kills the process with SIGKILL and waits for it to exit.
    pub(crate) fn kill(&mut self) -> Result<()> {
        self.child.kill().context("killing a broker")?;
        self.child.wait().context("waiting for a killed broker")?;
        Ok(())
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.child.try_wait().context("polling the broker process")?.is_none() {
            ensure!(Instant::now() < deadline, "the broker did not stop in time");
            thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Restarts an exited node on its existing directory.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.child = self.command.spawn(self.address, &self.directory)?;
        Ok(())
    }

    /// The data directory.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Waits until a Metadata response lists at least `brokers` brokers.
    pub(crate) fn wait_until_ready(&mut self, brokers: usize) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        while !self.is_ready(brokers) {
            if let Some(status) = self.child.try_wait().context("polling the broker process")? {
                bail!("the broker exited with {status} during startup");
            }
            ensure!(Instant::now() < deadline, "the broker was not ready in time");
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn is_ready(&self, brokers: usize) -> bool {
        let response = Connection::open(self.address)
            .and_then(|mut connection| topics::metadata(&mut connection, &[]));
        response.is_ok_and(|metadata| metadata.brokers.len() >= brokers)
    }

    /// Creates a topic unless it exists, and waits until every partition has a leader. `configs`
    /// are (name, value) pairs.
    pub(crate) fn create_topic(
        &self,
        topic: &TopicName,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<()> {
        topics::create_topic(self.address, topic, TopicLayout { partitions, replicas: 1 }, configs)
    }
}

impl Restart {
    fn spawn(&self, address: SocketAddr, directory: &Path) -> Result<Child> {
        let Self::Ottla { program, controller_port, settings } = self else {
            bail!("only an Ottla node can be restarted");
        };
        let mut command = namespaces::guarded(program)?;
        command.arg("start").args(node_options(address.port(), *controller_port, directory));
        for setting in settings {
            command.args(["--set", setting]);
        }
        spawn_with_log(command, directory)
    }
}

/// Starts a node, whose output goes to a file beside its data directory.
fn spawn_with_log(mut command: Command, directory: &Path) -> Result<Child> {
    let log = File::options().create(true).append(true).open(directory.with_extension("log"));
    let log = log.context("opening the node's log")?;
    command.stdin(Stdio::null()).stdout(log.try_clone().context("cloning the node's log file")?);
    command.stderr(log).spawn().context("starting a node")
}

impl Drop for Server {
    fn drop(&mut self) {
        // Best effort: the process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

/// The settings of a node's listeners and log directory.
pub(crate) fn node_settings(port: u16, controller_port: u16, directory: &Path) -> [String; 2] {
    [
        format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
        format!("log.dirs={}", directory.display()),
    ]
}

/// [`node_settings`] as command-line options.
pub(crate) fn node_options(port: u16, controller_port: u16, directory: &Path) -> [String; 4] {
    let [listeners, directories] = node_settings(port, controller_port, directory);
    ["--set".to_owned(), listeners, "--set".to_owned(), directories]
}

/// Executes another program, which the kernel kills when the parent process exits for any reason.
pub(crate) fn guarded(arguments: &[String]) -> Result<std::convert::Infallible> {
    let (program, arguments) = arguments.split_first().context("missing the program to run")?;
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
        .context("setting the parent death signal")?;
    Err(Command::new(program).args(arguments).exec()).context("executing the program")
}

/// Finds distinct ports that are currently free.
pub(crate) fn free_ports<const N: usize>() -> Result<[u16; N]> {
    let (mut ports, mut listeners) = ([0; N], Vec::new());
    for port in &mut ports {
        let listener =
            TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("finding a free port")?;
        *port = listener.local_addr()?.port();
        listeners.push(listener);
    }
    Ok(ports)
}
