//! `ottla start`: loads the configuration, and runs one node until it stops.

use std::net::SocketAddr;

use base::{
    config::{
        Address, BrokerConfig, Loaded, SecurityProtocol, check_image_edits, is_container,
        volume_warnings,
    },
    runtime::{Env, build_info},
};
use clap::Args;
use client::net::Tcp;
use tracing::{info, warn};

use crate::{Node, node::advertised_check};

use super::{
    Error, Process, attached, configuration::Configuration, fallback::Fallback, file_modes,
    kafka_data, logging::LogFormat, slow_build, systemd::Systemd, unwritable,
};

const EXAMPLES: &str = "\
Examples:
  ottla start
  ottla start --set log.dirs=/var/lib/ottla --set num.partitions=10
  ottla start --config server.properties

Every key is also read from the environment: KAFKA_LOG_DIRS is log.dirs.
With CLUSTER_ID set, empty directories are formatted for that cluster.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Start {
    #[command(flatten)]
    pub(super) configuration: Configuration,
    /// For a parent process: print one line once the node is serving, and stop when standard input
    /// closes.
    #[arg(long, hide = true)]
    pub(super) attached: bool,
}

impl Start {
    pub(super) async fn run(mut self, mut process: Process) -> Result<(), Error> {
        // An attached node inherits NOTIFY_SOCKET, but is not the service's main process.
        let systemd = Systemd { is_main_process: !self.attached };
        let mut fallback = Fallback::of(&self.configuration);
        let mut result = self.run_node(&mut process, systemd, &mut fallback).await;
        if let Err(error) = &result
            && let Some(copy) = fallback.and_then(|it| it.after(error))
        {
            self.configuration.config = Some(copy);
            result = self.run_node(&mut process, systemd, &mut None).await;
        }
        if let Err(error) = &result {
            systemd.failed(error);
        }
        result
    }

    /// A successful start takes `fallback`.
    async fn run_node(
        &self,
        process: &mut Process,
        systemd: Systemd,
        fallback: &mut Option<Fallback>,
    ) -> Result<(), Error> {
        let Loaded { config, mut warnings } = self.configuration.load(process)?;
        kafka_data::refuse(&config)?;
        // An attached node belongs to `ottla dev` or a test, which chooses its files.
        let is_image_node = is_container(&process.environment) && !self.attached;
        if is_image_node {
            let file = self.configuration.config.as_deref();
            warnings.extend(check_image_edits(&process.environment, file)?);
            warnings.extend(volume_warnings(&config));
        }
        for warning in warnings {
            warn!("{warning}");
        }
        if self.attached {
            let signal = std::mem::replace(&mut process.stop, Box::pin(std::future::pending()));
            process.stop = Box::pin(either(signal, attached::wait_for_stdin_close()));
        }
        // The welcome message is for first-time users: no configuration file, or a terminal.
        // A container's collector reads standard output too, so a JSON log goes without it.
        let is_trial =
            self.configuration.config.is_none() && LogFormat::current() == LogFormat::Text;
        let shows_welcome = !self.attached && (is_trial || process.output_is_terminal);

        let (version, commit) = (build_info::VERSION, build_info::commit());
        info!(node_id = config.node_id.0, %version, %commit, "starting");
        // A welcome message has the notice: this node's own, or that of `ottla dev`.
        if let Some(notice) = slow_build::notice().filter(|_| !self.attached && !shows_welcome) {
            info!("{notice}");
        }

        systemd.starting();
        file_modes::close_node_directories(&config);
        let env = Env::production(process.quorum_runtime.clone());
        let explain = |error| unwritable::explain(error, &config, &process.environment);
        let node = tokio::select! {
            biased;
            () = &mut process.stop => {
                systemd.stopping();
                info!("stopped before the node was up");
                return Ok(());
            }
            started = Box::pin(Node::start(config.clone(), env)) => started.map_err(explain)?,
        };
        if let Some(fallback) = fallback.take() {
            fallback.save();
        }
        file_modes::close_store(&config, node.cluster_id());
        systemd.ready(config.node_id, node.cluster_id());
        if is_image_node {
            // Testcontainers' modules and many scripts wait for one of these phrases of Kafka's log.
            info!(
                "[KafkaServer id={}] started (Transitioning from RECOVERY to RUNNING; Kafka Server started)",
                config.node_id
            );
        }
        // A failed write must not end the node: the terminal may have closed during startup.
        if shows_welcome
            && let Some(welcome) =
                welcome(&config, node.addresses(), node.admin_address(), &process.program)
        {
            let _ = writeln!(process.output, "{welcome}");
        }
        if self.attached {
            let _ = writeln!(process.output, "{}", testkit::SERVING_LINE);
        }
        let _ = process.output.flush();
        // The check of `advertised.listeners` runs in the background, and delays nothing.
        let check = async {
            advertised_check::run(&config, &node, &Tcp, is_image_node).await;
            std::future::pending().await
        };
        let failed = tokio::select! {
            biased;
            () = &mut process.stop => None,
            error = node.failed() => Some(error),
            never = Box::pin(check) => never,
        };
        systemd.stopping();
        info!("shutting down");
        Box::pin(node.shutdown()).await;
        failed.map_or(Ok(()), |error| Err(error.into()))
    }
}

/// The welcome message, with example commands. `None` if no client listener is advertised.
///
/// `bound` holds the actual ports of listeners that were configured with port 0.
fn welcome(
    config: &BrokerConfig,
    bound: &[(String, SocketAddr)],
    admin: Option<SocketAddr>,
    program: &str,
) -> Option<String> {
    let listener = config.advertised_listeners.first()?;
    let bound_listener = bound.iter().find(|(name, _)| *name == listener.name);
    let port = match listener.port {
        0 => bound_listener?.1.port(),
        port => port,
    };
    let address = Address::new(&listener.host, port);

    let data: Vec<_> = config
        .log_dirs
        .iter()
        .map(|dir| std::path::absolute(dir).unwrap_or_else(|_| dir.clone()).display().to_string())
        .collect();
    let console = admin.filter(|_| config.console.is_enabled).map(|admin| {
        let url = console_url(config, &Address::new(&admin.ip().to_string(), admin.port()));
        format!("Its console is on {url}\n")
    });
    let examples = match listener.protocol {
        SecurityProtocol::Plaintext => example_commands(&address.to_string(), program),
        protocol => format!("Clients need security.protocol={protocol}: see --command-config.\n"),
    };
    Some(format!(
        "\nOttla is ready on {address}, with its data in {}. Ctrl-C stops it.\n{}{}{examples}",
        data.join(", "),
        console.unwrap_or_default(),
        slow_build::notice_line(),
    ))
}

/// The console's URL for a browser on this machine.
pub(super) fn console_url(config: &BrokerConfig, admin: &Address) -> String {
    let scheme = if config.tls.has_admin_tls() { "https" } else { "http" };
    match admin.host.as_str() {
        "" | "0.0.0.0" | "::" => format!("{scheme}://127.0.0.1:{}/", admin.port),
        _ => format!("{scheme}://{admin}/"),
    }
}

/// Example commands for a first produce and consume.
pub(super) fn example_commands(address: &str, program: &str) -> String {
    format!(
        "\n\
         A first record, in another terminal:\n\
         \n  \
           echo hello | {program} produce greetings --bootstrap {address}\n  \
           {program} consume greetings --bootstrap {address} --from-beginning\n\
         \n\
         Or with kcat:\n\
         \n  \
           echo hello | kcat -b {address} -P -t greetings\n  \
           kcat -b {address} -C -t greetings -e\n"
    )
}

async fn either(one: impl Future<Output = ()>, other: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = one => {}
        () = other => {}
    }
}

#[cfg(test)]
mod tests {
    use base::config::Sources;

    use super::*;

    #[test]
    fn welcome_names_the_console_if_it_is_served() {
        let mut config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let admin = "[::]:9644".parse().ok();
        let text = |config: &BrokerConfig, admin| welcome(config, &[], admin, "ottla").unwrap();
        assert!(text(&config, admin).contains("\nIts console is on http://127.0.0.1:9644/\n"));
        assert!(!text(&config, None).contains("console"));
        config.console.is_enabled = false;
        assert!(!text(&config, admin).contains("console"));
    }

    #[test]
    fn welcome_names_the_absolute_path_of_the_data() {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let data = std::env::current_dir().unwrap().join("data");
        let text = welcome(&config, &[], None, "ottla").unwrap();
        assert!(text.contains(&format!("with its data in {}.", data.display())), "{text}");
    }

    #[test]
    fn welcome_warns_against_measuring_a_slow_build() {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let text = welcome(&config, &[], None, "ottla").unwrap();
        assert_eq!(text.contains("not the one to measure"), env!("OTTLA_OPT_LEVEL") != "3");
    }

    #[test]
    fn welcome_has_runnable_commands() {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let text = welcome(&config, &[], None, "target/release/ottla").unwrap();
        let lines: Vec<_> = text.lines().filter(|line| line.starts_with("  ")).collect();
        assert_eq!(
            lines,
            [
                "  echo hello | target/release/ottla produce greetings --bootstrap 127.0.0.1:9092",
                "  target/release/ottla consume greetings --bootstrap 127.0.0.1:9092 \
                 --from-beginning",
                "  echo hello | kcat -b 127.0.0.1:9092 -P -t greetings",
                "  kcat -b 127.0.0.1:9092 -C -t greetings -e",
            ]
        );
    }
}
