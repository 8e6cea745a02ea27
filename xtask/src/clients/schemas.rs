//! confluent-kafka's Avro, Protobuf and JSON Schema serializers against `ottla consume`, `ottla
//! produce` and the console. The program in `clients/schemas` starts a node and a mock registry.

use super::{CLIENT_TIMEOUT, checks_step, ottla};
use crate::project::require;
use crate::python;
use crate::step::{Outcome, StepContext};
use anyhow::Result;

const REQUIREMENTS: &str = include_str!("../../clients/schemas/requirements.txt");

pub(crate) fn schemas(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        require(&["openssl"])?;
        let python = python::environment(context.project, "schemas", REQUIREMENTS)?;
        let clients = context.project.clients();
        let mut program = python::program(&python, &clients, "schemas/with_confluent_kafka.py");
        let fixture = context.project.root.join("broker/testkit/fixtures/python");
        program.env("PYTHONPATH", std::env::join_paths([clients, fixture])?);
        program.env("OTTLA", ottla(context)?);
        context.log.run(&mut program, CLIENT_TIMEOUT)
    })
}
