//! `ottla topic delete`.

use clap::Args;
use client::Admin;
use protocol::ErrorCode;

use crate::{
    Context, Error, advice::explain_unknown_topic, connect::Connect, outcomes::Outcomes,
    output::Output, topic_pattern::TopicSelection,
};

const EXAMPLES: &str = "\
Examples:
  ottla topic delete orders
  ottla topic delete orders returns --if-exists
  ottla topic delete --pattern 'test-.*'             dry run
  ottla topic delete --pattern 'test-.*' --execute   delete";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Delete {
    #[command(flatten)]
    topics: TopicSelection,
    /// Delete the topics that --pattern selects, instead of only showing them.
    #[arg(long)]
    execute: bool,
    /// Skip topics that do not exist, and accept a pattern without a match.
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
        let names = match self.topics.names(&admin).await {
            Err(Error::Advised { error, .. })
                if self.if_exists && matches!(*error, Error::NotFound(_)) =>
            {
                outcomes.note("no topic matches");
                return outcomes.finish(context, &self.output);
            }
            names => names?,
        };
        if self.topics.pattern.is_given() && !self.execute {
            for name in &names {
                outcomes.success(name, format!("topic {name} would be deleted"), "planned");
            }
            outcomes.note("no topics were deleted: add --execute to delete them");
            return outcomes.finish(context, &self.output);
        }
        for (name, result) in admin.delete_topics(&names).await? {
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
