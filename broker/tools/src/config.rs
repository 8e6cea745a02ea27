//! `ottla config`: describes and changes the configurations of topics, brokers and groups, client
//! metrics subscriptions, and log levels.

pub(crate) mod change;
mod describe;
mod list;
mod loggers;
pub(crate) mod loss;
mod matching;
mod resource;
mod set;

use clap::{Args, Subcommand};

use crate::{Context, Error, output::ignore_broken_pipe};

#[derive(Debug, Args)]
pub struct Config {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show a configuration, with the source of each value.
    Describe(describe::Describe),
    /// List the resources that have a configuration.
    List(list::List),
    /// Set keys of a topic, a broker, all brokers, a group or a client metrics subscription, or a
    /// node's log levels.
    #[command(alias = "alter")]
    Set(set::Set),
    /// Reset keys to their defaults.
    Unset(set::Unset),
}

impl Config {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::Describe(describe) => describe.connect.clone(),
            Action::List(list) => list.connect.clone(),
            Action::Set(set) => set.how.connect.clone(),
            Action::Unset(unset) => unset.how.connect.clone(),
        };
        if matches!(self.action, Action::Set(_) | Action::Unset(_)) {
            connect.announce(&mut context);
        }
        let command = async {
            match self.action {
                Action::Describe(describe) => Box::pin(describe.run(context)).await,
                Action::List(list) => list.run(context).await,
                Action::Set(set) => Box::pin(set.run(context)).await,
                Action::Unset(unset) => Box::pin(unset.run(context)).await,
            }
        };
        ignore_broken_pipe(connect.within(command).await)
    }
}
