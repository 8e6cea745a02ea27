//! The steps that use the web console in headless Chromium. The scripts in `xtask/console` get a
//! cluster, and leave screenshots of each page in `console` under the target directory.

use crate::cluster::NODES;
use crate::step::{Outcome, StepContext};
use crate::{clients, cluster, npm, programs};
use anyhow::Result;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use testkit::{Cluster, Layout, Listener, Node, Port, Role};

const PACKAGES: [&str; 2] = ["playwright-core@1.66.1", "kafkajs@2.2.4"];

const SETTINGS: [&str; 3] = [
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "group.initial.rebalance.delay.ms=0",
];

const TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// A script, and the cluster that it needs.
struct Script<'a> {
    name: &'a str,
    nodes: u16,
    settings: &'a [&'a str],
    is_secure: bool,
    /// Whether a second cluster is the source of a mirror.
    has_source: bool,
    /// Whether the script serves a schema registry, on the port in `REGISTRY_PORT`.
    has_registry: bool,
}

impl<'a> Script<'a> {
    fn new(name: &'a str, nodes: u16) -> Self {
        Self {
            name,
            nodes,
            settings: &[],
            is_secure: false,
            has_source: false,
            has_registry: false,
        }
    }

    fn step(&self, context: &mut StepContext<'_>) -> Result<Outcome> {
        self.run(context).or_else(Outcome::skip_if_missing)
    }

    fn run(&self, context: &mut StepContext<'_>) -> Result<Outcome> {
        let Prepared { mut command, binary, directory } = prepare(context, self.name)?;
        let registry = Port::reserve()?;
        let url = format!("ottla.console.schema.registry.url=http://{}", registry.address());
        let mut settings = [&SETTINGS, self.settings].concat();
        settings.extend(self.has_registry.then_some(url.as_str()));
        let flags: &[&str] = if self.is_secure { &["--secure"] } else { &[] };
        let cluster = cluster::dev_cluster_with(&binary, &directory, self.nodes, &settings, flags)?;
        let start_source =
            || cluster::dev_cluster(&binary, &directory.with_file_name("source"), 1, &settings);
        let source = self.has_source.then(start_source).transpose()?;
        command.arg(cluster.ready().to_string());
        command.args(source.as_ref().map(|source| source.bootstrap()));
        command.env("REGISTRY_PORT", registry.address().port().to_string());
        context.log.run(&mut command, TIMEOUT)?;
        // A controlled shutdown of thousands of partitions is slow.
        (1..=self.nodes).try_for_each(|node| cluster.kill(node))?;
        Ok(Outcome::Passed(String::new()))
    }
}

/// A script's command, which still lacks the description of its cluster.
struct Prepared {
    command: Command,
    binary: PathBuf,
    directory: PathBuf,
}

/// Installs the browser and the packages, and builds the binary.
fn prepare(context: &mut StepContext<'_>, script: &str) -> Result<Prepared> {
    let modules = npm::modules(context, "playwright", &PACKAGES)?;
    programs::install_debian(context, "chromium", "chromium")?;
    let binary = clients::ottla(context)?;
    let directory = context.project.target.join("console").join(script);

    let mut command = Command::new("node");
    command.arg(context.project.root.join(format!("xtask/console/{script}.js")));
    command.arg(&binary).arg(&directory).env("NODE_PATH", modules);
    Ok(Prepared { command, binary, directory })
}

/// Visits the pages of a cluster whose names and records hold markup, and kills nodes.
pub(crate) fn pages(context: &mut StepContext<'_>) -> Result<Outcome> {
    Script { has_source: true, ..Script::new("pages", NODES) }.step(context)
}

/// The rate is low, so that the script can stop a search.
pub(crate) fn records(context: &mut StepContext<'_>) -> Result<Outcome> {
    let settings = &["ottla.console.search.bytes.per.second=1048576"];
    Script { settings, has_registry: true, ..Script::new("records", 1) }.step(context)
}

pub(crate) fn actions(context: &mut StepContext<'_>) -> Result<Outcome> {
    Script::new("actions", NODES).step(context)
}

pub(crate) fn charts(context: &mut StepContext<'_>) -> Result<Outcome> {
    Script::new("charts", NODES).step(context)
}

pub(crate) fn schemas(context: &mut StepContext<'_>) -> Result<Outcome> {
    Script::new("schemas", 1).step(context)
}

/// Visits the pages of configuration, security and reassignments, manages users, ACLs and quotas,
/// and acts as users who lack rights.
pub(crate) fn settings(context: &mut StepContext<'_>) -> Result<Outcome> {
    Script { is_secure: true, ..Script::new("settings", NODES) }.step(context)
}

/// Pages through 10,000 partitions, first in one topic and then in many.
pub(crate) fn many_partitions(context: &mut StepContext<'_>) -> Result<Outcome> {
    let settings = &["offsets.topic.num.partitions=1"];
    Script { settings, ..Script::new("many_partitions", 1) }.step(context)
}

/// Rehearses losses on the picture of three zones and a dedicated controller.
pub(crate) fn rehearsal(context: &mut StepContext<'_>) -> Result<Outcome> {
    run_rehearsal(context).or_else(Outcome::skip_if_missing)
}

/// `ottla dev` gives all nodes the same rack, so this starts the nodes itself.
fn run_rehearsal(context: &mut StepContext<'_>) -> Result<Outcome> {
    let Prepared { mut command, binary, directory } = prepare(context, "rehearsal")?;
    let mut layout = Layout::new(binary.as_path(), &directory, 4);
    layout.has_admin_ports = true;
    layout.roles.extend([(3, Role::Broker), (5, Role::Controller)]);

    let mut cluster = Cluster::create(layout)?;
    let racks = ["a", "b", "<img src=x onerror=alert(1)>,c", "a"];
    for (node, rack) in cluster.nodes_mut().zip(racks) {
        node.properties.set("broker.rack", rack);
    }
    cluster.format()?;
    cluster.start()?;

    let describe = |node: &Node| {
        let admin = format!("http://{}", node.address(Listener::Admin));
        json!({ "address": node.address(Listener::Client).to_string(), "admin": admin })
    };
    let nodes: Vec<Value> = cluster.nodes().map(describe).collect();
    command.arg(json!({ "nodes": nodes }).to_string());
    context.log.run(&mut command, TIMEOUT)?;
    Ok(Outcome::Passed(String::new()))
}
