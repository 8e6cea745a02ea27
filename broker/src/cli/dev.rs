//! `ottla dev`: a multi-node cluster on this machine, in one terminal.
//!
//! Each node is a separate `ottla start` process, so that it can be killed individually.

mod client_settings;
mod credentials;
mod layout;
mod node;

use std::{fmt, path::PathBuf, process::ExitStatus, time::Duration};

use clap::Args;
use client::env::{Entropy as _, SystemEntropy};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use self::{
    layout::Layout,
    node::{Event, NodeProcess},
};
use super::{
    Error, Process,
    logging::{LogFormat, json_of_node},
    start::example_commands,
};
use crate::{
    Env, FormatMode, InitialControllers, config::BrokerConfig, format_node, node::identity,
};

const EXAMPLES: &str = "\
Examples:
  ottla dev
  ottla dev --secure
  ottla dev -n 5 --dir /tmp/cluster --base-port 19092
  ottla dev --set log.flush.interval.messages=1

Every node is a broker, and the first three are also controllers. The data directory is kept, so the
next start resumes the same cluster.";

/// How often the node processes are checked for having exited.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The delay before an exited node is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The maximum number of node log lines queued for printing.
const EVENTS_MAX: usize = 1024;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Dev {
    /// Number of nodes.
    #[arg(long, short, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=99))]
    nodes: u16,
    /// Data directory of the nodes. It is formatted on the first start.
    #[arg(long, short, value_name = "DIR", default_value = "ottla-dev")]
    dir: PathBuf,
    /// Port of the first node; the other nodes use the following ports. Controllers listen 1000
    /// higher, and the console and metrics are served 2000 higher.
    #[arg(long, value_name = "PORT", default_value_t = 9092)]
    base_port: u16,
    /// Restart a node that exits or is killed.
    #[arg(long)]
    restart: bool,
    /// Use TLS on all ports, logins and ACLs, with generated certificates and a user. These are
    /// kept in DIR/secure, with the settings for clients. Brokers also listen 3000 higher.
    #[arg(long)]
    secure: bool,
    /// Set a key on all nodes. May be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    sets: Vec<String>,
}

impl Dev {
    pub(super) async fn run(self, process: Process, log: Option<String>) -> Result<(), Error> {
        let mut layout = Layout::new(self.nodes, self.dir, self.base_port, self.sets)?;
        layout.check_node_count()?;
        layout.set_secure(self.secure)?;
        format_missing(&layout, &process)?;
        let (events, event_receiver) = mpsc::channel(EVENTS_MAX);
        let mut nodes = Vec::new();
        for id in layout.ids() {
            nodes.push(NodeProcess::new(id, &layout, log.clone(), events.clone()));
        }
        let mut cluster = Cluster {
            nodes,
            event_receiver,
            layout,
            process,
            restart: self.restart,
            has_started: false,
            is_stopping: false,
            failure: None,
        };
        for index in 0..cluster.nodes.len() {
            cluster.nodes[index].start()?;
        }
        cluster.run().await
    }
}

/// Formats the directories that are not formatted yet, with the existing cluster id if there is
/// one.
fn format_missing(layout: &Layout, process: &Process) -> Result<(), Error> {
    let env = Env::production(process.quorum_runtime.clone());
    let configs: Vec<BrokerConfig> =
        layout.ids().map(|id| layout.config(id)).collect::<Result<_, _>>()?;
    let mut cluster_id = None;
    for config in &configs {
        let existing_id = identity::stored_cluster_id(config, &env)?;
        cluster_id = cluster_id.or(existing_id);
    }
    let cluster_id = cluster_id.unwrap_or_else(|| SystemEntropy.uuid().to_string());
    for config in &configs {
        let initial = InitialControllers::Configured;
        format_node(config, &env, &cluster_id, &initial, FormatMode::MissingOnly)?;
    }
    Ok(())
}

/// The running nodes, and the terminal that they share.
struct Cluster {
    nodes: Vec<NodeProcess>,
    event_receiver: mpsc::Receiver<Event>,
    layout: Layout,
    process: Process,
    restart: bool,
    /// All nodes have started serving, and the welcome message has been printed.
    has_started: bool,
    is_stopping: bool,
    /// The error that is stopping the cluster.
    failure: Option<Error>,
}

impl Cluster {
    /// Runs until a stop signal, or until all nodes have exited.
    async fn run(mut self) -> Result<(), Error> {
        loop {
            tokio::select! {
                biased;
                () = &mut self.process.stop, if !self.is_stopping => self.stop(),
                () = &mut self.process.stop_at_once, if self.is_stopping => {
                    self.nodes.iter_mut().for_each(NodeProcess::kill);
                    return Err(Error::Interrupted);
                }
                Some(event) = self.event_receiver.recv() => self.handle_event(event)?,
                () = sleep(EXIT_POLL_INTERVAL) => self.poll_nodes()?,
            }
            if self.nodes.iter().all(|node| !node.is_running() && node.restarts_at.is_none()) {
                self.print_pending_lines();
                let all_exited = !self.is_stopping && self.failure.is_none();
                let message = "all nodes have exited; see their last log lines above";
                return match self.failure.take() {
                    Some(error) => Err(error),
                    None if all_exited => Err(Error::Ended(message.to_owned())),
                    None => Ok(()),
                };
            }
        }
    }

    fn stop(&mut self) {
        self.is_stopping = true;
        for node in &mut self.nodes {
            node.restarts_at = None;
            node.stop();
        }
    }

    fn handle_event(&mut self, event: Event) -> Result<(), Error> {
        match event {
            Event::Line { id, text } => self.print(id, &text),
            Event::Serving { id } => {
                if let Some(node) = self.nodes.iter_mut().find(|node| node.id == id) {
                    node.is_serving = true;
                }
                if !self.has_started && self.nodes.iter().all(|node| node.is_serving) {
                    self.has_started = true;
                    self.print_welcome()?;
                }
            }
        }
        Ok(())
    }

    /// Handles nodes that have exited, and starts those whose restart is due.
    fn poll_nodes(&mut self) -> Result<(), Error> {
        for index in 0..self.nodes.len() {
            if let Some(status) = self.nodes[index].poll_exit()? {
                self.handle_exit(index, status);
            }
            let is_due = |at: Instant| Instant::now() >= at;
            if self.nodes[index].restarts_at.is_some_and(is_due) {
                self.nodes[index].start()?;
            }
        }
        Ok(())
    }

    fn handle_exit(&mut self, index: usize, status: ExitStatus) {
        let id = self.nodes[index].id;
        if self.is_stopping {
            if !status.success() {
                self.print(id, &format!("did not shut down cleanly: {status}"));
            }
            return;
        }
        if !self.has_started {
            self.print_pending_lines();
            self.failure = Some(Error::Ended(format!(
                "node {id} failed to start ({status}); see its last log lines above"
            )));
            return self.stop();
        }
        if self.restart {
            self.nodes[index].restarts_at = Some(Instant::now() + RESTART_DELAY);
            self.print(id, &format!("exited: {status}; restarting it"));
        } else {
            self.print(id, &format!("exited: {status}; the other nodes keep running"));
        }
    }

    fn print_pending_lines(&mut self) {
        while let Ok(event) = self.event_receiver.try_recv() {
            if let Event::Line { id, text } = event {
                self.print(id, &text);
            }
        }
    }

    /// Prints a node's log line with the node's id. Write errors are ignored.
    fn print(&mut self, id: u16, text: &str) {
        let _ = match LogFormat::current() {
            LogFormat::Text => writeln!(self.process.warnings, "{} {text}", Prefix(id)),
            LogFormat::Json => writeln!(self.process.warnings, "{}", json_of_node(id, text)),
        };
    }

    fn print_welcome(&mut self) -> Result<(), Error> {
        let bootstrap = self.layout.bootstrap();
        let pids: Vec<_> = self.nodes.iter().filter_map(NodeProcess::pid).collect();
        let pids: Vec<_> = pids.iter().map(u32::to_string).collect();
        let console = self.layout.console()?.map(|url| format!("The console is on {url}\n"));
        let Process { program, output_is_terminal, output, .. } = &mut self.process;
        let examples = match self.layout.credentials() {
            Some(credentials) => {
                client_settings::write(credentials, &bootstrap)?;
                client_settings::welcome(credentials, &bootstrap, program, *output_is_terminal)
            }
            None => example_commands(&bootstrap, program),
        };
        writeln!(
            output,
            "\nOttla's {} nodes are ready on {bootstrap}, with their data in {}. Ctrl-C stops them.\n\
             Their process ids are {}: kill -9 one to see a failover.\n\
             Their metrics are on {}.\n{}{examples}",
            self.nodes.len(),
            self.layout.dir().display(),
            pids.join(", "),
            self.layout.metrics().join(", "),
            console.unwrap_or_default(),
        )?;
        Ok(output.flush()?)
    }
}

/// The prefix of a node's log lines.
struct Prefix(u16);

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use anstyle::AnsiColor::{BrightBlue, Cyan, Green, Magenta, Yellow};
        let colours = [Cyan, Magenta, Yellow, Green, BrightBlue];
        let colour = colours[usize::from(self.0 - 1) % colours.len()].on_default();
        write!(f, "{colour}node {} |{colour:#}", self.0)
    }
}
