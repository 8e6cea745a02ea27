//! `ottla dev`: a multi-node cluster on this machine, in one terminal or for one test.
//!
//! Each node is a separate `ottla start` process, so that it can be killed individually. `testkit`
//! supervises them. This module has the flags, the settings and the output.

mod client_settings;
mod credentials;
mod layout;
mod printer;
mod tiered;

use std::{path::PathBuf, sync::Arc};

use base::{
    config::BrokerConfig,
    runtime::{Env, blocking},
};
use clap::{Args, ValueEnum};
use client::env::{Entropy as _, SystemEntropy};
use serde_json::Value;
use testkit::{
    Cluster, Node,
    supervisor::{Event, FaultOptions, NODES_MAX, Options, Supervisor, TempDir},
};
use tokio::sync::mpsc;

use self::{credentials::Credentials, printer::Printer};
use super::{
    Error, Process,
    logging::LogFormat,
    slow_build,
    start::{console_url, example_commands},
};
use crate::node::identity;

const EXAMPLES: &str = "\
Examples:
  ottla dev
  ottla dev --secure
  ottla dev --tiered
  ottla dev -n 5 --dir /tmp/cluster --base-port 19092
  ottla dev --set num.partitions=6
  ottla dev --ephemeral -n 1 -o json
  ottla dev --chaos 42

Every node is a broker, and the first three are also controllers. The data directory is kept, so the
next start resumes the same cluster.";

/// The nodes' log filter in a test, whose own output should stay readable.
const EPHEMERAL_LOG: &str = "error";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Dev {
    /// Number of nodes. [default: as many as the directory has, or 3]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    nodes: Option<u16>,
    /// Data directory of the nodes. It is formatted on the first start.
    #[arg(long, short, value_name = "DIR", default_value = "ottla-dev")]
    dir: PathBuf,
    /// Port of the first node; the other nodes use the following ports. Controllers listen 1000
    /// higher, and the console and metrics are served 2000 higher. With 0, all ports are free ones.
    #[arg(long, value_name = "PORT", default_value_t = 9092)]
    base_port: u16,
    /// Restart a node that exits or is killed.
    #[arg(long)]
    restart: bool,
    /// Use TLS on all ports, logins and ACLs, with generated certificates and a user. These are
    /// kept in DIR/secure, with the settings for clients. Brokers also listen 3000 higher.
    #[arg(long)]
    secure: bool,
    /// Enable tiered storage, with DIR/bucket as the object store and with short intervals. The
    /// cluster keeps it at later starts.
    #[arg(long)]
    tiered: bool,
    /// Set a key on all nodes. May be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = crate::cli::configuration::without_units)]
    sets: Vec<String>,
    /// A cluster for one test: free ports, a temporary directory, loaded coordinators, and
    /// --faults. It is removed at a signal, or when the parent process ends.
    #[arg(long, conflicts_with_all = ["dir", "base_port"])]
    ephemeral: bool,
    /// Put a proxy before each node, and serve a control URL that injects faults on request.
    #[arg(long)]
    faults: bool,
    /// Inject the faults of this seed one after the other, and print each. Implies --faults.
    #[arg(long, value_name = "SEED")]
    chaos: Option<u64>,
    /// Format of the message that the cluster is ready.
    #[arg(long, short, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Human-readable text.
    #[value(alias = "table")]
    Text,
    /// One line of JSON, for fixtures and scripts.
    Json,
}

impl Dev {
    pub(super) async fn run(self, mut process: Process, log: Option<String>) -> Result<(), Error> {
        super::file_modes::restrict_umask_by_default(&process.environment, &self.sets);

        let temp_dir = self.ephemeral.then(|| TempDir::create(&random_name())).transpose();
        let temp_dir = temp_dir.map_err(failed)?;
        let dir = temp_dir.as_ref().map_or(&*self.dir, TempDir::path);
        let (mut layout, credentials) = layout::of(&self, dir)?;
        // An application's own KAFKA_ variables must not configure the brokers of its tests.
        let environment = if self.ephemeral { Vec::new() } else { process.environment.clone() };
        layout.is_published = base::config::is_container(&process.environment);
        layout.cluster_id = cluster_id(&layout, &process)?;
        let cluster = Cluster::new(layout).map_err(failed)?;
        let config = layout::config(cluster.node(1))?;
        let admin = config.admin_listener.as_ref().filter(|_| config.console.is_enabled);
        let console = admin.map(|admin| console_url(&config, admin));
        if self.tiered {
            tiered::create_bucket(dir).map_err(failed)?;
        }
        if let Some(credentials) = &credentials {
            client_settings::write(credentials, &cluster.bootstrap())?;
        }

        let printer =
            Printer::start(std::mem::replace(&mut process.warnings, Box::new(std::io::sink())));
        let (ready, mut is_ready) = mpsc::channel(1);
        let notes = printer.notes();
        // As in `start`, openraft is quiet unless the filter names it.
        let log = log.map(|it| {
            if it == "off" || it.contains("openraft") { it } else { format!("{it},openraft=error") }
        });
        let log = log.or_else(|| self.ephemeral.then(|| EPHEMERAL_LOG.to_owned()));
        let faults = self.has_faults().then(|| self.fault_options(&cluster, credentials.as_ref()));
        let options = Options {
            restarts_nodes: self.restart,
            is_ephemeral: self.ephemeral,
            faults: faults.transpose()?,
            prepare_node: node_preparer(log, environment, printer.log_sink()),
            report: Box::new(move |event| match event {
                Event::Ready(status) => drop(ready.try_send(status)),
                Event::Note(node, text) => notes(node, text),
            }),
        };
        let supervisor = Supervisor::new(cluster, options);
        let mut running = blocking::spawn({
            let supervisor = Arc::clone(&supervisor);
            move || supervisor.run()
        });
        let (mut is_stopping, mut outcome) = (false, Ok(()));
        let result = loop {
            tokio::select! {
                biased;
                result = &mut running => break result.expect("the supervisor does not panic"),
                () = &mut process.stop, if !is_stopping => {
                    is_stopping = true;
                    supervisor.stop();
                }
                () = &mut process.stop_at_once, if is_stopping && outcome.is_ok() => {
                    outcome = Err(Error::Interrupted);
                    supervisor.kill();
                }
                Some(status) = is_ready.recv() => {
                    let announced = match self.output {
                        Format::Json => print_json(&mut process, status, credentials.as_ref()),
                        Format::Text => {
                            let (console, secure) = (console.as_deref(), credentials.as_ref());
                            print_welcome(&mut process, &status, dir, console, secure, &config)
                        }
                    };
                    let announced = announced.inspect_err(|_| supervisor.stop());
                    outcome = outcome.and(announced);
                }
            }
        };
        drop(temp_dir);
        printer.finish().await;
        outcome?;
        result.map_err(failed)
    }

    fn has_faults(&self) -> bool {
        self.faults || self.ephemeral || self.chaos.is_some()
    }

    fn fault_options(
        &self,
        cluster: &Cluster,
        credentials: Option<&Credentials>,
    ) -> Result<FaultOptions, Error> {
        let mut options = FaultOptions {
            token: random_name(),
            chaos_seed: self.chaos,
            tls: None,
            security: client::Security::plaintext(),
        };
        if let Some(credentials) = credentials {
            let properties = &cluster.node(1).properties;
            let settings = tls::Settings::from_lookup(|key| properties.get(key).map(str::to_owned));
            options.tls = Some(settings.map_err(failed)?);
            let file = credentials.path(client_settings::JAVA_FILE);
            options.security = client::Security::from_file(file).map_err(failed)?;
        }
        Ok(options)
    }
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Ended(format!("{error:#}"))
}

fn random_name() -> String {
    let mut random = [0; 16];
    SystemEntropy.fill(&mut random);
    format!("{:032x}", u128::from_le_bytes(random))
}

/// The id in the existing directories, or a new one. This also validates each node's settings.
fn cluster_id(layout: &testkit::Layout, process: &Process) -> Result<String, Error> {
    let env = Env::production(process.quorum_runtime.clone());
    let mut cluster_id = None;
    for node in Cluster::new(layout.clone()).map_err(failed)?.nodes() {
        cluster_id = cluster_id.or(identity::stored_cluster_id(&layout::config(node)?, &env)?);
    }
    Ok(cluster_id.unwrap_or_else(|| SystemEntropy.uuid().to_string()))
}

fn node_preparer(
    log: Option<String>,
    environment: Vec<(String, String)>,
    log_sink: testkit::LogSink,
) -> Box<dyn Fn(&mut Node) + Send + Sync> {
    Box::new(move |node| {
        node.arguments = vec![format!("--log-format={}", LogFormat::current().name())];
        node.arguments.extend(log.iter().map(|filter| format!("--log={filter}")));
        // A variable overrides the file, so the settings are repeated where they override both.
        // Other users of the machine can read a process's arguments, but not its file.
        let lines = node.properties.lines().filter(|line| !layout::is_secret(line));
        node.arguments.extend(lines.flat_map(|line| ["--set".to_owned(), line]));
        node.environment.clone_from(&environment);
        node.log_sink = Some(Arc::clone(&log_sink));
    })
}

fn print_json(
    process: &mut Process,
    mut status: Value,
    credentials: Option<&Credentials>,
) -> Result<(), Error> {
    for (field, file) in [
        ("java_config", client_settings::JAVA_FILE),
        ("librdkafka_config", client_settings::LIBRDKAFKA_FILE),
    ] {
        status[field] = credentials.map(|it| it.path(file).to_string_lossy().into_owned()).into();
    }
    writeln!(process.output, "{status}")?;
    Ok(process.output.flush()?)
}

fn print_welcome(
    process: &mut Process,
    status: &Value,
    dir: &std::path::Path,
    console: Option<&str>,
    credentials: Option<&Credentials>,
    config: &BrokerConfig,
) -> Result<(), Error> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let nodes = status["nodes"].as_array().map_or(&[][..], Vec::as_slice);
    let list_per_node = |field: &str, suffix: &str| {
        Vec::from_iter(nodes.iter().map(|node| text(&node[field]) + suffix)).join(", ")
    };
    let bootstrap = text(&status["bootstrap"]);

    // Each of these lines appears only if the cluster has the feature.
    let console = console.map(|url| format!("The console is on {url}\n"));
    let registry =
        status["registry"].as_str().map(|url| format!("The schema registry is on {url}\n"));
    let control = status["control"]
        .as_str()
        .map(|url| format!("Faults are injected on request: curl -X POST {url}/nodes/1/isolate\n"));

    let Process { program, output_is_terminal, output, .. } = process;
    let examples = match credentials {
        Some(credentials) => {
            client_settings::welcome(credentials, &bootstrap, program, *output_is_terminal)
        }
        None => example_commands(&bootstrap, program),
    };
    let tiering = config.remote_storage.as_ref();
    let tiering = tiering.map(|remote| tiered::welcome(&remote.url, &bootstrap, program));

    let pids = list_per_node("pid", "");
    let metrics_urls = list_per_node("admin", "/metrics");
    writeln!(
        output,
        "\nOttla's {} nodes are ready on {bootstrap}, with their data in {}. Ctrl-C stops them.\n\
         Their process ids are {pids}: kill -9 one to see a failover.\n\
         Their metrics are on {metrics_urls}.\n{}{}{}{}{examples}{}",
        nodes.len(),
        dir.display(),
        console.unwrap_or_default(),
        registry.unwrap_or_default(),
        control.unwrap_or_default(),
        slow_build::notice_line(),
        tiering.unwrap_or_default(),
    )?;
    Ok(output.flush()?)
}
