//! `ottla trash`: the logs that have left service, and the requests that `topic delete` and
//! `topic undelete` share with it.
//!
//! The controller knows the deleted topics (ManageTrash), and each broker knows the entries on its
//! own disks (DescribeTrash).

pub(crate) mod access_gain;
mod list;
pub(crate) mod purge;
mod restore;
pub(crate) mod sole_copies;
pub(crate) mod summary;
pub(crate) mod survey;
pub(crate) mod verification;

use std::time::Duration;

use clap::{Args, Subcommand};
use client::Cluster;
use protocol::{
    ErrorCode, Uuid,
    api::manage_trash::{
        DESCRIBE, DeletedTopicDescription, ManageTrashRequest, ManageTrashResponse,
    },
};
use tokio::time::{Instant, sleep};

use crate::{Context, Error, output::ignore_broken_pipe, printable::printable};

/// The pause before a request is repeated, or a condition is checked again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub struct Trash {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show what the trash has, why, and until when.
    List(list::List),
    /// Erase deleted topics and other entries for good.
    Purge(purge::Purge),
    /// Turn entries into a new topic that consumers can read.
    Restore(restore::Restore),
}

impl Trash {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        ignore_broken_pipe(match self.action {
            Action::List(list) => list.connect.within(Box::pin(list.run(context))).await,
            Action::Purge(purge) => {
                purge.connect.announce(&mut context);
                purge.connect.within(Box::pin(purge.run(context))).await
            }
            Action::Restore(restore) => {
                restore.connect.announce(&mut context);
                Box::pin(restore.run(context)).await
            }
        })
    }
}

/// Whether the cluster has a trash. Apache Kafka has none.
pub(crate) async fn has_trash(cluster: &Cluster) -> Result<bool, Error> {
    Ok(cluster.any().await?.version_of::<ManageTrashRequest>().is_ok())
}

pub(crate) async fn require_trash(cluster: &Cluster) -> Result<(), Error> {
    if has_trash(cluster).await? {
        return Ok(());
    }
    Err(Error::Cluster("this cluster has no trash".to_owned())
        .with_tip("it may be another Kafka implementation, or an older version of Ottla"))
}

/// Sends ManageTrash, and retries while no controller is active.
pub(crate) async fn manage(
    cluster: &Cluster,
    request: &ManageTrashRequest,
) -> Result<ManageTrashResponse, client::Error> {
    let deadline = Instant::now() + cluster.options().retry_for;
    loop {
        let response = cluster.any().await?.call(request).await?;
        match response.error_code {
            ErrorCode::None => return Ok(response),
            ErrorCode::NotController if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            code => {
                let message = response.error_message.map(|text| printable(&text).into());
                return Err(client::Error::Answer { subject: "trash".into(), code, message });
            }
        }
    }
}

/// All topics that can be undeleted, the latest deletion first.
pub(crate) async fn deleted_topics(
    cluster: &Cluster,
) -> Result<Vec<DeletedTopicDescription>, Error> {
    require_trash(cluster).await?;

    let request = ManageTrashRequest { action: DESCRIBE, ..Default::default() };
    Ok(manage(cluster, &request).await?.topics)
}

/// Parses the id of a topic or of an entry on the command line.
pub(crate) fn parse_id(text: &str) -> Result<Uuid, String> {
    text.parse().map_err(|_| "expected an id of 22 characters from `ottla trash list`".to_owned())
}
