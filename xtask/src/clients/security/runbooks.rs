//! Follows the procedures of `docs/secure/setup.md` on real processes, with that page's own code blocks.

use crate::clients;
use crate::manual::page::{self, Page};
use crate::project::require;
use crate::step::{Outcome, StepContext};
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use std::path::PathBuf;
use std::time::Duration;
use testkit::{Cli, Cluster, Layout, Listener, Port, Process, Properties, Quorum, wait};

const NEW_CLUSTER: &str = "A new cluster";
const RUNNING_CLUSTER: &str = "Securing a running cluster";

const VOTERS: [u16; 3] = [1, 2, 3];
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The number of acknowledgements that shows that writes continue.
const PROGRESS_RECORDS: u64 = 50;

type Runbook = fn(&mut Site, &StepContext<'_>) -> Result<()>;

/// Each with its name and its number of nodes, of which a fourth is only a broker.
const RUNBOOKS: [(&str, u16, Quorum, Runbook); 3] = [
    ("new", 3, Quorum::Voters, new_cluster_serves_its_user),
    ("listed-voters", 4, Quorum::Voters, running_cluster_is_secured),
    ("bootstrap-servers", 4, Quorum::InitialControllers, running_cluster_is_secured),
];

/// A new secure cluster, and the move of a running one to TLS and ACLs.
pub(crate) fn runbooks(context: &mut StepContext<'_>) -> Result<Outcome> {
    if let Err(error) = require(&["openssl"]) {
        return Outcome::skip_if_missing(error);
    }
    for (name, nodes, quorum, runbook) in RUNBOOKS {
        let directory = clients::clusters_directory(context).join(format!("security-{name}"));
        let layout = Layout::new(clients::ottla(context)?, &directory, nodes);
        let layout = Layout { quorum, has_admin_ports: true, ..layout };
        let mut site = Site::create(context, layout.with(["group.initial.rebalance.delay.ms=0"]))?;
        runbook(&mut site, context).with_context(|| format!("see {}", directory.display()))?;
    }
    Ok(Outcome::Passed(format!("{} runbooks", RUNBOOKS.len())))
}

fn new_cluster_serves_its_user(site: &mut Site, _: &StepContext<'_>) -> Result<()> {
    let [node, _, application] = site.page.blocks(NEW_CLUSTER, "properties")?;
    VOTERS.into_iter().for_each(|id| site.configure(id, &node));
    site.start()?;
    let [_, commands] = site.page.blocks(NEW_CLUSTER, "sh")?;
    site.shell(&commands)?;
    let alice = site.client(9092, "alice", &application)?;
    for bootstrap in alice.bootstrap.split(',').map(str::to_owned) {
        let single = Cli { bootstrap, ..alice.clone() };
        single.retry("topic describe orders", WAIT_MAX)?;
    }
    produce_and_consume_orders(&alice)?;
    site.cluster.ensure_quiet_logs()?;
    expect_denial(&alice, "produce payroll")?;
    expect_denial(&alice, "topic create payroll")
}

fn running_cluster_is_secured(site: &mut Site, context: &StepContext<'_>) -> Result<()> {
    let [open_tls, move_nodes, close_plaintext, turn_acls_on, close_rest] =
        site.page.blocks(RUNNING_CLUSTER, "properties")?;
    let issue = "/usr/share/ottla/issue-certificate.sh";
    site.shell(&format!("{issue} tls/kafka-4.pem node kafka-4 127.0.0.1"))?;
    site.shell(&format!("for name in shop stranger; do {issue} tls/$name.pem $name; done"))?;
    let (plaintext, admin) = (site.cluster.cli(), site.certified("admin")?);
    let (shop, stranger) = (site.certified("shop")?, site.certified("stranger")?);
    site.start()?;
    plaintext.run("topic create orders")?;
    let directory = site.cluster.layout().dir.clone();
    let start_load = |cli, name: &str| {
        Verify::load(cli, "--workload assign --rate 100", &directory.join(name), &context.log)
    };
    let mut load = start_load(&plaintext, "verify-plaintext")?;

    site.rolling_restart(&open_tls, &mut load)?;
    site.rolling_restart(&move_nodes, &mut load)?;
    wait::until("the quorum shows the new ports", WAIT_MAX, || {
        let quorum = admin.run("cluster quorum")?;
        Ok(VOTERS.iter().all(|id| quorum.contains(&site.local(&format!("kafka-{id}:9095")))))
    })?;
    std::mem::replace(&mut load, start_load(&shop, "verify-tls")?).finish_without_failures()?;

    site.rolling_restart(&close_plaintext, &mut load)?;
    site.rolling_restart(&turn_acls_on, &mut load)?;
    ensure!(plaintext.run("topic list --timeout=0").is_err(), "a plaintext listener is open");
    stranger.run("topic create without-acl")?;
    let [commands] = site.page.blocks(RUNNING_CLUSTER, "sh")?;
    site.shell(&commands)?;
    for topic in load.topics() {
        admin.run(&format!("acl add --allow User:CN=shop --operation all --topic {topic}"))?;
    }
    site.rolling_restart(&close_rest, &mut load)?;
    expect_denial(&stranger, "produce orders")?;
    expect_denial(&stranger, "produce without-acl")?;
    produce_and_consume_orders(&shop)?;
    load.finish_without_failures()?;
    admin.retry("cluster status --check", WAIT_MAX).map(drop)
}

/// Uses the rights that the page gives to an application.
fn produce_and_consume_orders(cli: &Cli) -> Result<()> {
    cli.run_with_input("produce orders", "one\n")?;
    let read = cli.run("consume orders --group=billing --from-beginning -n 1")?;
    ensure!(read == "one\n", "the application read {read:?}");
    Ok(())
}

fn expect_denial(cli: &Cli, line: &str) -> Result<()> {
    let output = cli.output(line, "denied\n")?;
    let error = String::from_utf8_lossy(&output.stderr).to_lowercase();
    ensure!(output.status.code() == Some(1) && error.contains("authoriz"), "{line}: {output:?}");
    Ok(())
}

/// The machines of the page, as loopback ports and one directory.
struct Site {
    cluster: Cluster,
    /// Each node's port 9095, in the order of the ids.
    secure_controller_ports: Vec<Port>,
    page: Page,
    /// The directory of the scripts that the package installs.
    deploy: PathBuf,
}

impl Site {
    /// Issues the certificates.
    fn create(context: &StepContext<'_>, layout: Layout) -> Result<Self> {
        let (root, cluster) = (&context.project.root, Cluster::create(layout)?);
        let ports = cluster.nodes().map(|_| Port::reserve()).collect::<Result<_>>()?;
        let page = Page::read(context.project, "docs/secure/setup.md")?;
        let site = Self {
            cluster,
            secure_controller_ports: ports,
            page,
            deploy: root.join("broker/deploy"),
        };
        let [issue_certificates, _] = site.page.blocks(NEW_CLUSTER, "sh")?;
        site.shell(&issue_certificates)?;
        site.certified("admin")?;
        Ok(site)
    }

    /// Replaces the page's addresses and paths.
    fn local(&self, text: &str) -> String {
        let directory = self.cluster.layout().dir.display();
        let mut text = text.replace("/usr/share/ottla", &self.deploy.display().to_string());
        text = text.replace("=/etc/ottla/", "=").replace("=tls/", &format!("={directory}/tls/"));
        for (node, port) in self.cluster.nodes().zip(&self.secure_controller_ports) {
            let kept = [Listener::Client, Listener::Controller, Listener::Internal];
            let addresses = kept.map(|it| node.address(it)).into_iter().chain([port.address()]);
            for (port, address) in (9092..).zip(addresses) {
                text = text.replace(&format!("kafka-{}:{port}", node.id), &address.to_string());
            }
        }
        text
    }

    fn shell(&self, script: &str) -> Result<()> {
        let mut shell = page::shell(&self.cluster.cli().ottla, "", &self.local(script));
        shell.current_dir(&self.cluster.layout().dir).env("PASSWORD", "PASSWORD");
        Process::run(&mut shell, b"", WAIT_MAX).map(drop)
    }

    /// Writes `NAME.properties`, for a client of one of the page's ports.
    fn client(&self, port: u16, name: &str, settings: &str) -> Result<Cli> {
        let file = self.cluster.layout().dir.join(format!("{name}.properties"));
        Properties::of(self.local(settings).lines()).write(&file)?;
        let bootstrap = self.local(&VOTERS.map(|id| format!("kafka-{id}:{port}")).join(","));
        Ok(Cli { bootstrap, command_config: Some(file), ..self.cluster.cli() })
    }

    /// A client with the administrator's settings, but with the certificate of `name`.
    fn certified(&self, name: &str) -> Result<Cli> {
        let [_, admin, _] = self.page.blocks(NEW_CLUSTER, "properties")?;
        self.client(9094, name, &admin.replace("admin.pem", &format!("{name}.pem")))
    }

    /// Applies a block that is written for node 1.
    fn configure(&mut self, id: u16, block: &str) {
        for line in block.replace("node.pem", &format!("kafka-{id}.pem")).lines() {
            let (key, value) = line.trim().split_once('=').unwrap_or_default();
            let line = match key {
                "" | "node.id" | "log.dirs" | "ottla.admin.listener" => continue,
                "listeners" => {
                    let is_own = |it: &&str| VOTERS.contains(&id) || !it.starts_with("CONTROLLER");
                    let own = Vec::from_iter(value.split(',').filter(is_own)).join(",");
                    format!("{key}={}", own.replace("kafka-1", &format!("kafka-{id}")))
                }
                "controller.quorum.voters" if self.cluster.layout().quorum != Quorum::Voters => {
                    let servers = value.split(',').filter_map(|voter| voter.rsplit('@').next());
                    format!(
                        "controller.quorum.bootstrap.servers={}",
                        Vec::from_iter(servers).join(",")
                    )
                }
                _ => line.to_owned(),
            };
            let line = self.local(&line);
            self.cluster.node_mut(id).properties.extend([line]);
        }
    }

    fn start(&mut self) -> Result<()> {
        self.cluster.format()?;
        self.cluster.nodes_mut().for_each(|node| node.arguments.push("--strict".to_owned()));
        self.cluster.start()?;
        self.cluster.nodes().try_for_each(|node| self.probe(node.id, "ready"))
    }

    fn probe(&self, id: u16, name: &str) -> Result<()> {
        let node = self.cluster.node(id);
        let has_tls = node.properties.get("ottla.admin.security.protocol").is_some();
        let cli = if has_tls { self.certified("admin")? } else { self.cluster.cli() };
        let (admin, limit) = (node.address(Listener::Admin), WAIT_MAX.as_secs());
        cli.run(&format!("probe {name} --admin {admin} --wait --timeout={limit}")).map(drop)
    }

    fn rolling_restart(&mut self, changes: &str, load: &mut Verify) -> Result<()> {
        for id in Vec::from_iter(self.cluster.nodes().map(|node| node.id)) {
            self.probe(id, "can-stop")?;
            self.cluster.node_mut(id).stop()?;
            self.configure(id, changes);
            self.cluster.node_mut(id).start()?;
            self.probe(id, "ready")?;
        }
        load.await_progress(PROGRESS_RECORDS)
    }
}
