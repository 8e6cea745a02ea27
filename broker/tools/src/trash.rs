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
use client::{Cluster, connection::api_versions_request};
use metadata::MetadataVersion;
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

/// How much of the trash a cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Support {
    /// Apache Kafka, or an older Ottla.
    Nothing,
    /// The brokers list their entries, but `metadata.version` is too low for deleted topics.
    Entries,
    DeletedTopics,
}

impl Support {
    pub(crate) async fn of(cluster: &Cluster) -> Result<Self, Error> {
        let connection = cluster.any().await?;
        if connection.version_of::<ManageTrashRequest>().is_err() {
            return Ok(Self::Nothing);
        }

        let features = connection.call(&api_versions_request()).await?.finalized_features;
        let is_upgraded = features.iter().any(|feature| {
            feature.name == MetadataVersion::FEATURE
                && feature.max_version_level >= MetadataVersion::TRASH.level()
        });
        Ok(if is_upgraded { Self::DeletedTopics } else { Self::Entries })
    }

    /// Fails unless the cluster has at least the `needed` support.
    pub(crate) fn require(self, needed: Self) -> Result<(), Error> {
        match (self, needed) {
            (Self::Nothing, Self::Entries | Self::DeletedTopics) => Err(Error::Cluster(
                "this cluster has no trash".to_owned(),
            )
            .with_tip("it may be another Kafka implementation, or an older version of Ottla")),
            (Self::Entries, Self::DeletedTopics) => {
                let level = MetadataVersion::TRASH.level();
                Err(Error::Cluster(format!("this command needs metadata.version {level}"))
                    .with_tip("`ottla cluster upgrade` raises it, once every node is upgraded"))
            }
            _ => Ok(()),
        }
    }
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
    let support = Support::of(cluster).await?;
    support.require(Support::Entries)?;
    if support == Support::Entries {
        return Ok(Vec::new());
    }

    let request = ManageTrashRequest { action: DESCRIBE, ..Default::default() };
    Ok(manage(cluster, &request).await?.topics)
}

/// Parses the id of a topic or of an entry on the command line.
pub(crate) fn parse_id(text: &str) -> Result<Uuid, String> {
    text.parse().map_err(|_| "expected an id of 22 characters from `ottla trash list`".to_owned())
}
