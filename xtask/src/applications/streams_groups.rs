//! Runs `kafka-streams-groups.sh` on the group of the Streams application.

use super::application::Application;
use super::input::Input;
use super::java::Java;
use super::pipeline::SETTINGS;
use crate::clients::{self, CLIENT_TIMEOUT, share_groups};
use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use anyhow::Result;

pub(crate) fn kafka_command(context: &mut StepContext<'_>) -> Result<Outcome> {
    clients::checks_step(context, |context| {
        let application = Application::StreamsGroup;
        let kafka = Kafka::prepare(context)?;
        let java = Java::prepare(context, application.libraries())?;
        let mut checks = share_groups::script(context, "streams_groups_command.py")?;
        let directory = context.project.target.join("applications/runs/streams-command");
        testkit::recreate_dir(&directory)?;
        clients::with_cluster(context, "streams-command", &SETTINGS, |context, cluster| {
            let command =
                application.command(&java, &cluster.bootstrap(), &Input::Topic, &directory);
            checks.arg(cluster.bootstrap()).arg(kafka.class_path());
            checks.arg(command.get_program()).args(command.get_args());
            context.log.run(&mut checks, CLIENT_TIMEOUT)
        })
    })
}
