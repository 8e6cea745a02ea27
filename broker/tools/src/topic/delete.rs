//! `ottla topic delete`.

use clap::Args;
use client::Admin;
use protocol::ErrorCode;

use crate::{
    Context, Error,
    advice::explain_unknown_topic,
    connect::{Connect, TopicArguments},
    outcomes::Outcomes,
    output::Output,
};

const EXAMPLES: &str = "\
Examples:
  ottla topic delete orders
  ottla topic delete orders returns --if-exists";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Delete {
    #[command(flatten)]
    topics: TopicArguments,
    /// Skip topics that do not exist.
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Delete {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut outcomes = Outcomes::new("topic");
        for (name, result) in admin.delete_topics(&self.topics.names()).await? {
            match result {
                Ok(()) => outcomes.success(&name, format!("topic {name} deleted"), "deleted"),
                Err(error) if self.may_be_missing(&error) => {
                    outcomes.success(&name, format!("topic {name} does not exist"), "missing");
                }
                Err(error) => {
                    outcomes.failure(&name, explain_unknown_topic(&admin, &name, error).await)
                }
            }
        }
        outcomes.finish(context, &self.output)
    }

    fn may_be_missing(&self, error: &client::Error) -> bool {
        self.if_exists && error.code() == Some(ErrorCode::UnknownTopicOrPartition)
    }
}
