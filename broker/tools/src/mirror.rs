//! `ottla mirror`: copies topics from another cluster with identical offsets, and switches over to
//! them. The brokers do the work, so no command has to keep running.

mod comparison;
mod failover;
mod promote;
mod selection;
mod settings;
mod status;
#[cfg(test)]
mod tests;
mod view;

use std::time::Duration;

use clap::{Args, Subcommand};
use client::Admin;
use protocol::{
    ApiKey, ErrorCode,
    api::{
        describe_mirrors::DescribedMirror,
        manage_mirror::{self as action, ManageMirrorRequest, ManageMirrorResponse},
        manage_trash::{DESCRIBE, ManageTrashRequest},
    },
};
use tokio::time::timeout;

use crate::{
    Context, Error,
    cluster::counted,
    connect::Connect,
    outcomes::Outcomes,
    output::{Output, ignore_broken_pipe},
    printable,
    time::rfc3339,
    trash,
};

pub use comparison::ComparisonView;

/// The end of the report of a promotion or a failover.
const NEXT_STEPS: &str = "\
Restart the applications with this cluster's address. The source is not fenced: it still accepts
records for these topics, and they are not copied.";

const PAUSE_EXAMPLES: &str = "\
The topics stay read-only. During a long pause, the source's retention can delete records that are
not copied yet.

Examples:
  ottla mirror pause old-kafka";

const REPLACE_SCHEMAS_EXAMPLES: &str = "\
For the way back after a failover. This cluster's _schemas goes to the trash, and its registry is
read-only until the promotion. Records that need a schema that only this cluster has can no longer
be decoded.

Examples:
  ottla mirror replace-schemas back";

const DELETE_EXAMPLES: &str = "\
Topics that a promotion or a failover has made writable always stay.

Examples:
  ottla mirror delete old-kafka
  ottla mirror delete trial --delete-topics";

#[derive(Debug, Args)]
pub struct Mirror {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Start copying topics, their configs and group offsets from another cluster.
    #[command(after_help = settings::CREATE_EXAMPLES)]
    Create(settings::Create),
    /// Change a mirror's settings.
    #[command(after_help = settings::ALTER_EXAMPLES)]
    Alter(settings::Alter),
    /// List the mirrors.
    List(status::List),
    /// Show the lag of mirrors, and each problem with its remedy.
    Status(status::Status),
    /// Stop copying until the mirror is resumed.
    #[command(after_help = PAUSE_EXAMPLES)]
    Pause(Target),
    /// Continue copying after a pause.
    #[command(after_help = "Examples:\n  ottla mirror resume old-kafka")]
    Resume(Target),
    /// Make the topics writable once the copy is complete: the planned switch.
    Promote(promote::Promote),
    /// Make the topics writable at once, without the source, and report the possible loss.
    Failover(failover::Failover),
    /// Replace this cluster's schemas with a copy of the source's.
    #[command(after_help = REPLACE_SCHEMAS_EXAMPLES)]
    ReplaceSchemas(Target),
    /// Delete a mirror, with its credentials for the source.
    #[command(after_help = DELETE_EXAMPLES)]
    Delete {
        #[command(flatten)]
        target: Target,
        /// Also delete the topics that are still read-only, with their records.
        #[arg(long)]
        delete_topics: bool,
    },
}

impl Mirror {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (mut accepted, mut deletes_topics) = (Vec::new(), false);
        let (target, action, configs) = match self.action {
            Action::List(list) => return ignore_broken_pipe(list.run(context).await),
            Action::Status(status) => return status.run(context).await,
            Action::Promote(promote) if promote.cancel => {
                (promote.target, action::CANCEL_PROMOTION, Vec::new())
            }
            Action::Promote(promote) => return Box::pin(promote.run(context)).await,
            Action::Failover(failover) => return Box::pin(failover.run(context)).await,
            Action::Create(create) => {
                let configs = create.configs(&mut context)?;
                (create.target, action::CREATE, configs)
            }
            Action::Alter(alter) => {
                let configs = Box::pin(alter.configs(&mut context)).await?;
                (accepted, deletes_topics) = (alter.accept, alter.delete_topics);
                (alter.target, action::ALTER, configs)
            }
            Action::Pause(target) => (target, action::PAUSE, Vec::new()),
            Action::Resume(target) => (target, action::RESUME, Vec::new()),
            Action::ReplaceSchemas(target) => (target, action::REPLACE_SCHEMAS, Vec::new()),
            Action::Delete { target, delete_topics: false } => (target, action::DELETE, Vec::new()),
            Action::Delete { target, .. } => (target, action::DELETE_WITH_TOPICS, Vec::new()),
        };
        target.connect.announce(&mut context);
        let request = ManageMirrorRequest {
            name: target.name.clone(),
            action,
            configs,
            accepted,
            deletes_topics,
            ..Default::default()
        };
        let sending = async { target.manage(&target.admin().await?, &request).await };
        let response = target.connect.within(sending).await?;
        for warning in &response.warnings {
            context.warn(printable(warning));
        }

        if action == action::REPLACE_SCHEMAS && !response.topics.is_empty() {
            // The replacement is done, even if this user may not describe the trash.
            let expiry = target.connect.within(Box::pin(target.expiry_of_replaced_schemas())).await;
            let until = expiry.ok().flatten().map_or_else(|| "it expires".to_owned(), rfc3339);
            context.note(format_args!(
                "the trash keeps this cluster's own _schemas until {until}, unless the disks fill up"
            ));
        }

        let topics = counted(response.topics.len(), "read-only topic");
        let name = printable(&target.name);
        let (outcome, line) = match action {
            action::CREATE => (
                "created",
                format!("Created mirror {name}. `ottla mirror status {name}` shows its progress."),
            ),
            action::ALTER if deletes_topics => {
                ("altered", format!("Altered mirror {name}, and deleted {topics}."))
            }
            action::ALTER => ("altered", format!("Altered mirror {name}.")),
            action::PAUSE => ("paused", format!("Paused mirror {name}.")),
            action::RESUME => ("resumed", format!("Resumed mirror {name}.")),
            action::CANCEL_PROMOTION => {
                ("cancelled", format!("Cancelled the promotion of mirror {name}."))
            }
            action::REPLACE_SCHEMAS => ("replaced", format!("Mirror {name} now copies _schemas.")),
            action::DELETE => ("deleted", format!("Deleted mirror {name}.")),
            _ => ("deleted", format!("Deleted mirror {name}. It had {topics}.")),
        };
        let mut outcomes = Outcomes::new("mirror");
        outcomes.success(&target.name, line, outcome);
        outcomes.finish(context, &target.output)
    }
}

/// The mirror that a command acts on.
#[derive(Debug, Args)]
struct Target {
    /// The mirror's name.
    name: String,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Target {
    async fn admin(&self) -> Result<Admin, Error> {
        Ok(Admin::new(self.connect.cluster(false).await?))
    }

    async fn manage(
        &self,
        admin: &Admin,
        request: &ManageMirrorRequest,
    ) -> Result<ManageMirrorResponse, Error> {
        admin.manage_mirror(request).await.map_err(|error| explain(error, &self.name, "Alter"))
    }

    /// The time at which the last deleted `_schemas` leaves the trash.
    async fn expiry_of_replaced_schemas(&self) -> Result<Option<i64>, Error> {
        let name = Some(metadata::SCHEMAS_TOPIC.into());
        let request = ManageTrashRequest { action: DESCRIBE, name, ..Default::default() };
        let cluster = self.connect.cluster(false).await?;
        let response = trash::manage(&cluster, &request).await?;
        Ok(response.topics.iter().map(|topic| topic.expires_at.0).max())
    }

    async fn describe(&self, admin: &Admin) -> Result<DescribedMirror, Error> {
        describe(admin, Some(&self.name)).await?.pop().ok_or_else(|| not_found(&self.name))
    }
}

async fn describe(admin: &Admin, name: Option<&str>) -> Result<Vec<DescribedMirror>, Error> {
    let described = admin.describe_mirrors(name).await;
    described.map_err(|error| explain(error, name.unwrap_or_default(), "Describe"))
}

/// The mirrors, for a command that also works without them: none if the cluster lacks the API, denies
/// it, or does not respond within `limit`.
pub(crate) async fn try_describe(admin: &Admin, limit: Duration) -> Vec<DescribedMirror> {
    let described = Box::pin(timeout(limit, admin.describe_mirrors(None))).await;
    described.ok().and_then(Result::ok).unwrap_or_default()
}

/// The line of `ottla cluster status` for a mirror that has problems.
pub(crate) fn problem_line(mirror: &DescribedMirror) -> Option<String> {
    let (name, count) = (printable(&mirror.name), view::problems(mirror).len());
    let problems = counted(count, "problem");
    (count > 0).then(|| format!("mirror {name} has {problems}: see `ottla mirror status {name}`"))
}

fn not_found(name: &str) -> Error {
    Error::NotFound(format!("mirror {} does not exist", printable(name)))
        .with_tip("`ottla mirror list` lists the mirrors")
}

/// Adds a tip to an error. `operation` is the one that the command needs on the cluster.
fn explain(error: client::Error, name: &str, operation: &str) -> Error {
    match error {
        client::Error::UnsupportedVersion {
            address,
            api: ApiKey::ManageMirror | ApiKey::DescribeMirrors,
            ..
        } => Error::Cluster(format!("the broker at {address} does not support mirrors"))
            .with_tip("--bootstrap takes the Ottla cluster that receives the copy, not the source"),
        client::Error::Answer { code: ErrorCode::ResourceNotFound, .. } => not_found(name),
        client::Error::Answer { code: ErrorCode::ClusterAuthorizationFailed, .. } => {
            Error::from(error).with_tip(format!("this command needs {operation} on the cluster"))
        }
        // The message can quote the source.
        client::Error::Answer { subject, code, message } => {
            let message = message.map(|message| printable(&message).into());
            client::Error::Answer { subject: printable(&subject).into(), code, message }.into()
        }
        error => error.into(),
    }
}
