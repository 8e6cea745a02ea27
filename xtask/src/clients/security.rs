//! Real clients and Kafka's tools against three nodes whose every listener is secured. The nodes'
//! settings, the checks and each client's program are in `clients/security`.

mod runbooks;

pub(crate) use runbooks::runbooks;

use super::{KAFKAJS, clients_python, clusters_directory, count_passed, java, ottla};
use crate::cluster::NODES;
use crate::kafka::Kafka;
use crate::project::require;
use crate::step::{Outcome, StepContext};
use crate::{go, maven, npm, programs, python};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use testkit::{Cluster, Layout, Listener, Node, Port};

/// The timeout of one program, which normally takes a few minutes.
const TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// For each node, the type, the key store and the trust store that `stores.py` creates.
const STORES: [[&str; 3]; NODES as usize] = [
    ["JKS", "node-1.jks", "trust.jks"],
    ["PKCS12", "node-2.p12", "trust.p12"],
    ["PEM", "node-3.pem", "ca.crt"],
];

/// Six clients over mutual TLS and SASL_SSL, `kafka-acls.sh` and `kafka-configs.sh`.
pub(crate) fn real_clients(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut program = match real_clients_program(context) {
        Ok(program) => program,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let (ottla, directory) = (ottla(context)?, clusters_directory(context).join("security"));
    let settings = std::fs::read_to_string(sources(context).join("node.properties"))?;
    let stores = directory.join("stores");
    let settings = settings.replace("@STORES@", &stores.display().to_string());
    let layout = Layout { has_admin_ports: true, ..Layout::new(&ottla, &directory, NODES) };
    let mut cluster = Cluster::create(layout.with(settings.lines()))?;
    create_stores(context, &stores)?;

    let (mut ports, mut addresses) = (Vec::new(), BTreeMap::new());
    let cluster_id = cluster.layout().cluster_id.clone();
    for (node, files) in cluster.nodes_mut().zip(STORES) {
        let [mutual, sessions] = [Port::reserve()?, Port::reserve()?];
        let mut own = BTreeMap::from([
            ("LOGIN", node.bootstrap()),
            ("MUTUAL", mutual.address()),
            ("SESSIONS", sessions.address()),
            ("INTERNAL", node.address(Listener::Internal)),
            ("CONTROLLER", node.address(Listener::Controller)),
        ]);
        ports.extend([mutual, sessions]);
        let listeners = Vec::from_iter(own.iter().map(|(name, at)| format!("{name}://{at}")));
        node.properties.set("listeners", listeners.join(","));
        set_stores(node, &stores, files);
        let add = |user| {
            format!(
                "--add-scram=SCRAM-SHA-512=[name={user},password={user}-scram-sha-512-password]"
            )
        };
        node.format(&cluster_id, &["broker", "admin"].map(add))?;
        node.arguments.push("--strict".to_owned());
        own.insert("ADMIN", node.address(Listener::Admin));
        addresses.insert(node.id, own);
    }
    cluster.start()?;
    program
        .env("OTTLA", ottla)
        .env("STORES", stores)
        .env("ADDRESSES", json!(addresses).to_string());
    context.log.run(&mut program, TIMEOUT)?;
    cluster.kill(&Vec::from_iter(1..=NODES))?;
    cluster.start()?;
    context.log.run(program.arg("--after-kill"), TIMEOUT)?;
    cluster.nodes_mut().try_for_each(Node::stop)?;
    check_logs(&cluster).with_context(|| format!("see {}", directory.display()))?;
    count_passed(context)
}

/// Creates `directory`, with an authority, its trust stores, and the key stores of [`STORES`].
pub(crate) fn create_stores(context: &mut StepContext<'_>, directory: &Path) -> Result<()> {
    context.log.run(script(context, "stores.py")?.arg(directory), TIMEOUT)
}

fn set_stores(node: &mut Node, directory: &Path, [kind, keys, trust]: [&str; 3]) {
    for (store, file) in [("keystore", keys), ("truststore", trust)] {
        node.properties.set(&format!("ssl.{store}.type"), kind);
        node.properties.set(&format!("ssl.{store}.location"), directory.join(file).display());
        if kind != "PEM" {
            node.properties.set(&format!("ssl.{store}.password"), "store-password");
        }
    }
    // keytool gives the key in a PKCS12 file the store's password.
    let password = if kind == "PKCS12" { "store-password" } else { "key-password" };
    node.properties.set("ssl.key.password", password);
}

fn check_logs(cluster: &Cluster) -> Result<()> {
    let logs: String = cluster.nodes().map(Node::log).collect();
    let is_denial = |line: &str| line.contains("User:alice") && line.contains("alice.orders");
    ensure!(logs.lines().any(is_denial), "no log has the denial of alice");
    // Every password has this suffix, and every token this prefix.
    ensure!(!logs.contains("-password") && !logs.contains("eyJ"), "a log has a secret");
    Ok(())
}

fn real_clients_program(context: &mut StepContext<'_>) -> Result<Command> {
    programs::install_debian(context, "kcat", "kcat")?;
    let (sources, python) = (sources(context), clients_python(context.project)?);
    let kafka = Kafka::prepare(context)?;
    let java = java::compile(context, &sources.join("SecureClient.java"), &maven::LINT_OPTIONS)?;
    let node_modules = npm::modules(context, "kafkajs", &[KAFKAJS])?;
    let franz_go = context.project.target.join("go/franz-go-security");
    let mut build = go::command(context.project, &sources.join("franz-go"), "build")?;
    context.build(build.arg("-o").arg(&franz_go))?;

    let clients = json!({
        "java": java,
        "confluent-kafka": [python, sources.join("with_confluent_kafka.py")],
        "kafka-python": [python, sources.join("with_kafka_python.py")],
        "kafkajs": ["node", sources.join("with_kafkajs.js")],
        "franz-go": [franz_go],
        "kcat": [python, sources.join("with_kcat.py")],
    });
    let mut program = script(context, "real_clients.py")?;
    program.env("CLIENTS", clients.to_string()).env("NODE_PATH", node_modules);
    program.env("KAFKA_CLASS_PATH", kafka.class_path());
    Ok(program)
}

fn script(context: &StepContext<'_>, file: &str) -> Result<Command> {
    require(&["openssl"])?;
    let mut program = python::program(&clients_python(context.project)?, &sources(context), file);
    program.env("PYTHONPATH", context.project.clients());
    Ok(program)
}

fn sources(context: &StepContext<'_>) -> PathBuf {
    context.project.clients().join("security")
}
