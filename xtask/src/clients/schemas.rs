//! Real serializers: against `ottla consume`, `ottla produce` and the console with a mock registry, and against the
//! built-in registry. The programs in `clients/schemas` start their own nodes.

use super::{CLIENT_TIMEOUT, checks_step, ottla};
use crate::applications::Java;
use crate::maven::FAST_START_OPTIONS;
use crate::project::Missing;
use crate::step::{Outcome, StepContext};
use crate::{go, npm, programs, python};
use anyhow::{Result, bail};
use serde_json::json;
use std::process::Command;

const REQUIREMENTS: &str = include_str!("../../clients/schemas/requirements.txt");

const QUIET_JAVA_LOG: &str = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn";

/// Maven's warning about a library that none of its repositories has.
const UNRESOLVED_CONFLUENT_JAR: &str = "The POM for io.confluent:";

pub(crate) fn schemas(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        programs::install_debian(context, "openssl", "openssl")?;
        let mut program = program(context, "schemas/with_confluent_kafka.py")?;
        context.log.run(&mut program, CLIENT_TIMEOUT)
    })
}

pub(crate) fn built_in_registry(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        let (sources, franz_go) = (
            context.project.clients().join("schemas"),
            context.project.target.join("go/franz-go-registry"),
        );
        let modules =
            npm::modules(context, "schemaregistry", &["@confluentinc/schemaregistry@1.10.1"])?;
        context.build(
            go::command(context.project, &sources.join("franz-go"), "build")?
                .arg("-o")
                .arg(&franz_go),
        )?;
        let others =
            [json!([franz_go]), json!(["node", sources.join("with_confluent_javascript.js")])];
        let mut program = program(context, "schemas/built_in_registry.py")?;
        context.log.run(
            program.args(others.map(|it| it.to_string())).env("NODE_PATH", modules),
            CLIENT_TIMEOUT,
        )
    })
}

pub(crate) fn confluent_java(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        let prepared = Java::prepare(context, "confluent");
        if prepared.is_err() && context.log.text()?.contains(UNRESOLVED_CONFLUENT_JAR) {
            bail!(Missing("add Confluent's repository to Maven's settings".to_owned()));
        }

        let Java { class_path } = prepared?;
        let options = FAST_START_OPTIONS.into_iter().chain([QUIET_JAVA_LOG, "-cp", &class_path]);
        let java = Vec::from_iter(["java"].into_iter().chain(options).chain(["Serializers"]));

        let mut program = program(context, "schemas/built_in_registry.py")?;
        context.log.run(program.arg(json!(java).to_string()), CLIENT_TIMEOUT)
    })
}

fn program(context: &mut StepContext<'_>, file: &str) -> Result<Command> {
    let python = python::environment(context.project, "schemas", REQUIREMENTS)?;
    let clients = context.project.clients();
    let mut program = python::program(&python, &clients, file);
    let fixture = context.project.root.join("broker/testkit/fixtures/python");
    program.env("PYTHONPATH", std::env::join_paths([clients, fixture])?);
    program.env("OTTLA", ottla(context)?);
    Ok(program)
}
