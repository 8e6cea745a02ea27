//! Real clients and Kafka's tools against secured clusters, and the procedures of
//! `docs/security.md`. The checks and each client's program are in `clients/security`.

use super::{KAFKAJS, clients_python, count_passed, has_kcat, java, ottla};
use crate::kafka::Kafka;
use crate::project::{Missing, require};
use crate::step::{Outcome, StepContext};
use crate::{go, maven, npm, python};
use anyhow::{Result, bail};
use serde_json::json;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// The timeout of one program, which normally takes a few minutes.
const TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// Six clients over mutual TLS and SASL_SSL, `kafka-acls.sh` and `kafka-configs.sh`.
pub(crate) fn real_clients(context: &mut StepContext<'_>) -> Result<Outcome> {
    let prepared = real_clients_program(context);
    prepared.and_then(|program| run(context, program)).or_else(Outcome::skip_if_missing)
}

/// A new secure cluster, and the move of a running one to TLS and ACLs.
pub(crate) fn runbooks(context: &mut StepContext<'_>) -> Result<Outcome> {
    let prepared = script(context, "runbooks.py");
    prepared.and_then(|program| run(context, program)).or_else(Outcome::skip_if_missing)
}

fn real_clients_program(context: &mut StepContext<'_>) -> Result<Command> {
    if !has_kcat(context) {
        bail!(Missing("kcat is missing (Debian, Ubuntu: apt-get install kcat)".to_owned()));
    }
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

fn run(context: &mut StepContext<'_>, mut program: Command) -> Result<Outcome> {
    program.env("OTTLA", ottla(context)?);
    context.log.run(&mut program, TIMEOUT)?;
    count_passed(context)
}
