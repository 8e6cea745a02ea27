//! Runs the rows of the permission table against Apache Kafka.

use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use crate::toolchain::BuildMode;
use anyhow::Result;

pub(crate) fn compare_with_kafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let mut command = context.cargo(BuildMode::Real, "test");
    // The packages are those of the step `tests`, so that nothing is built twice.
    command.args(BuildMode::Real.packages()).args(["--test", "it"]);
    command.args(["--", "--ignored", "permissions::kafka"]);
    context.tests(command.env("KAFKA_CLASS_PATH", kafka.class_path()))
}
