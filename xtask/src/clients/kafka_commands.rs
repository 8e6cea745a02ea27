//! Kafka's commands, as built into `ottla` and as the Java originals. Both must reproduce
//! `clients/commands/transcript.txt`.

use super::{CLIENT_TIMEOUT, checks_step, clusters_directory, ottla};
use crate::kafka::Kafka;
use crate::python;
use crate::step::{Outcome, StepContext};
use anyhow::Result;
use std::ffi::OsStr;
use testkit::{Cluster, Layout, Listener};

const SETTINGS: [&str; 5] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
];

pub(crate) fn ours(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        let binary = ottla(context)?;
        replay(context, "ottla", binary.as_ref())
    })
}

pub(crate) fn originals(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        let kafka = Kafka::prepare(context)?;
        replay(context, "kafka", kafka.class_path().as_ref())
    })
}

fn replay(context: &mut StepContext<'_>, kind: &str, program: &OsStr) -> Result<()> {
    crate::project::require(&["python3", "bash"])?;
    let directory = clusters_directory(context).join(format!("commands-of-{kind}"));
    let mut node = Cluster::launch(Layout::new(ottla(context)?, &directory, 1).with(SETTINGS))?;
    let mut script =
        python::program("python3".as_ref(), &context.project.clients(), "commands/transcript.py");
    let controller = node.node(1).address(Listener::Controller).to_string();
    context.log.run(
        script.args([node.bootstrap().as_str(), &controller, kind]).arg(program),
        CLIENT_TIMEOUT,
    )?;
    node.stop()
}
