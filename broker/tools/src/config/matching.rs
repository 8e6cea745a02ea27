//! `ottla config describe topic --pattern`: the configurations of several topics in one table.

use client::{
    Admin,
    admin::{ResourceId, ResourceKind},
};
use protocol::TopicName;
use serde::Serialize;

use super::{
    change::describe_topics,
    describe::{ConfigView, Describe},
};
use crate::{
    Context, Error,
    advice::Keys,
    output::{Table, ignore_broken_pipe},
};

#[derive(Serialize)]
struct TopicConfigView {
    topic: String,
    #[serde(flatten)]
    config: ConfigView,
}

pub(super) async fn describe(
    command: &Describe,
    admin: &Admin,
    topics: &[TopicName],
    keys: &[String],
    mut context: Context,
) -> Result<(), Error> {
    let (mut view, mut failures) = (Vec::new(), Vec::new());
    for (topic, described) in describe_topics(admin, topics).await? {
        let resource = ResourceId::new(ResourceKind::Topic, topic.as_str());
        match described {
            Ok(described) => {
                let wanted = command.wanted(&resource, Keys::Topic, keys, described)?.into_iter();
                view.extend(
                    wanted.map(|config| TopicConfigView { topic: topic.to_string(), config }),
                );
            }
            Err(error) => failures.push(error.into()),
        }
    }
    ignore_broken_pipe(command.output.print(&mut *context.output, &view, |view| {
        let mut table = Table::new(["TOPIC", "KEY", "VALUE", "SOURCE"]);
        for TopicConfigView { topic, config } in view {
            let [key, value, source] = config.cells();
            table.row([topic.clone(), key, value, source]);
        }
        table
    }))?;
    context.report_failures(failures)
}
