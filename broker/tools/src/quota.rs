//! `ottla quota`: lists, sets and deletes client quotas, and shows which of them apply to a client.

mod change;
mod entity;
mod explain;
mod list;

use clap::{Args, Subcommand};
use protocol::quota::QuotaKey;

pub use self::change::parse_limit;
use crate::{Context, Error, output::ignore_broken_pipe};

#[derive(Debug, Args)]
pub struct Quota {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the quotas of users, client ids and addresses.
    List(list::List),
    /// Set quotas of a user, a client id, both, or an address.
    Set(change::Set),
    /// Delete some or all quotas of a user, a client id, both, or an address.
    Delete(change::Delete),
    /// Show which quotas apply to a client, and which they override.
    Explain(explain::Explain),
}

impl Quota {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::List(list) => list.connect.clone(),
            Action::Set(set) => set.how.connect.clone(),
            Action::Delete(delete) => delete.how.connect.clone(),
            Action::Explain(explain) => explain.connect.clone(),
        };
        if matches!(self.action, Action::Set(_) | Action::Delete(_)) {
            connect.announce(&mut context);
        }
        let command = async {
            match self.action {
                Action::List(list) => list.run(context).await,
                Action::Set(set) => set.run(context).await,
                Action::Delete(delete) => delete.run(context).await,
                Action::Explain(explain) => explain.run(context).await,
            }
        };
        ignore_broken_pipe(connect.within(command).await)
    }
}

/// A limit with its unit, for people.
fn limit_cell(key: QuotaKey, limit: f64) -> String {
    let unit = match key {
        QuotaKey::ProducerByteRate | QuotaKey::ConsumerByteRate => "bytes/s",
        QuotaKey::RequestPercentage => "% of a thread",
        QuotaKey::ControllerMutationRate => "partitions/s",
        QuotaKey::ConnectionCreationRate => "connections/s",
        _ => "per second",
    };
    format!("{limit} {unit}")
}

fn serialize_key<S: serde::Serializer>(key: &QuotaKey, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(key.name())
}
