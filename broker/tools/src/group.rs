//! `ottla group`: lists, describes and deletes groups of every type, and resets or deletes their offsets.

mod delete;
mod delete_offsets;
mod describe;
mod list;
pub(crate) mod lookup;
pub(crate) mod reset_offsets;
pub(crate) mod scope;
mod summary;

use clap::{Args, Subcommand};
use client::Admin;
use protocol::{ErrorCode, GroupId};

use crate::{Context, Error, output::ignore_broken_pipe};
use metadata::near_miss::nearest;

#[derive(Debug, Args)]
pub struct Group {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the groups with their members and lag: classic, consumer, share and streams.
    List(list::List),
    /// Show groups: offsets, lag, members and assignments.
    Describe(describe::Describe),
    /// Reset a group's committed offsets, or a share group's start offsets.
    ResetOffsets(reset_offsets::ResetOffsets),
    /// Delete a group's offsets for some topics.
    DeleteOffsets(delete_offsets::DeleteOffsets),
    /// Delete groups and their offsets.
    Delete(delete::Delete),
}

/// One group, as an argument or, as in Kafka's tools, as a flag.
#[derive(Debug, Args)]
struct GroupArgument {
    /// The group.
    #[arg(value_name = "GROUP", required_unless_present = "named")]
    group: Option<String>,
    /// The group, as a flag.
    #[arg(short = 'g', long = "group", value_name = "GROUP", conflicts_with = "group")]
    named: Option<String>,
}

impl GroupArgument {
    fn id(&self) -> GroupId {
        let id = self.group.as_ref().or(self.named.as_ref());
        id.expect("clap requires one of the two").as_str().into()
    }
}

impl Group {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::List(list) => list.connect.clone(),
            Action::Describe(describe) => describe.connect.clone(),
            Action::ResetOffsets(reset) => reset.connect.clone(),
            Action::DeleteOffsets(delete) => delete.connect.clone(),
            Action::Delete(delete) => delete.connect.clone(),
        };
        if !matches!(self.action, Action::List(_) | Action::Describe(_)) {
            connect.announce(&mut context);
        }
        let command = async {
            match self.action {
                Action::List(list) => Box::pin(list.run(context)).await,
                Action::Describe(describe) => describe.run(context).await,
                Action::ResetOffsets(reset) => reset.run(context).await,
                Action::DeleteOffsets(delete) => Box::pin(delete.run(context)).await,
                Action::Delete(delete) => delete.run(context).await,
            }
        };
        ignore_broken_pipe(connect.within(command).await)
    }
}

/// Adds a tip to the errors for a missing or non-empty group.
async fn explain(admin: &Admin, group: &GroupId, error: client::Error) -> Error {
    match error.code() {
        Some(ErrorCode::GroupIdNotFound) => {
            let missing = Error::NotFound(format!("group {group} does not exist"));
            // The tip is best effort: if listing the groups fails, the error goes without it.
            let Ok(groups) = admin.list_groups().await else { return missing };
            let names = groups.iter().map(|group| group.group_id.as_str());
            missing.with_tip(match nearest(group.as_str(), names) {
                Some(suggestion) => format!("did you mean {suggestion}?"),
                None => "`ottla group list` lists the groups".to_owned(),
            })
        }
        // A group with members rejects an OffsetCommit without a member id with
        // `UNKNOWN_MEMBER_ID`.
        Some(ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) => {
            let tip = format!("stop its members first: `ottla group describe {group}` shows them");
            let non_empty = client::Error::Answer {
                subject: format!("group {group}").into(),
                code: ErrorCode::NonEmptyGroup,
                message: None,
            };
            Error::from(non_empty).with_tip(tip)
        }
        _ => error.into(),
    }
}
