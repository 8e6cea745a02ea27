//! `ottla group`: lists, describes and deletes groups of every type, and resets their offsets.

mod delete;
mod describe;
mod list;
mod lookup;
mod reset_offsets;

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
    /// List the groups: classic, consumer, share and streams.
    List(list::List),
    /// Show groups: offsets, lag, members and assignments.
    Describe(describe::Describe),
    /// Reset a group's committed offsets, or a share group's start offsets.
    ResetOffsets(reset_offsets::ResetOffsets),
    /// Delete groups and their offsets.
    Delete(delete::Delete),
}

impl Group {
    pub(crate) async fn run(self, context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::List(list) => list.connect.clone(),
            Action::Describe(describe) => describe.connect.clone(),
            Action::ResetOffsets(reset) => reset.connect.clone(),
            Action::Delete(delete) => delete.connect.clone(),
        };
        let command = async {
            match self.action {
                Action::List(list) => list.run(context).await,
                Action::Describe(describe) => describe.run(context).await,
                Action::ResetOffsets(reset) => reset.run(context).await,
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
