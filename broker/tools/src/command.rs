//! The list of client commands, and how each one reacts to a stop signal.

use std::{future, mem};

use clap::Subcommand;
use futures_util::future::LocalBoxFuture;

use crate::{
    Context, Error, acl, backup, cluster, config, consume, group, mirror, perf, probe, produce,
    profile, quota, schema, token, topic, trash, txn, user, verify,
};

/// A parsed client command.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum Command {
    /// Create, list, describe, alter, delete and undelete topics.
    Topic(topic::Topic),
    /// List, purge and restore deleted topics and other logs that have left service.
    Trash(trash::Trash),
    /// Send lines of input, or whole files, as records.
    Produce(produce::Produce),
    /// Print new records, or a range of records.
    Consume(consume::Consume),
    /// List, show, register, check and delete the schemas of a registry.
    Schema(schema::Schema),
    /// Benchmark a cluster, or compare codecs on your own data.
    Perf(perf::Perf),
    /// List, describe and delete groups of every type, and reset their offsets.
    Group(group::Group),
    /// List and describe transactions, and find and abort hanging ones.
    Txn(txn::Txn),
    /// Describe, set and unset configurations of topics and brokers.
    Config(config::Config),
    /// List, set and delete client quotas, and show which of them apply to a client.
    Quota(quota::Quota),
    /// List, add and remove ACLs, and show why an access is allowed or denied.
    Acl(acl::Acl),
    /// List, set and delete the SCRAM users.
    User(user::User),
    /// Create, list, renew and expire delegation tokens.
    Token(token::Token),
    /// Show the cluster's id, brokers, features, health and quorum.
    Cluster(cluster::Cluster),
    /// Copy topics from another cluster with identical offsets, and switch over to them.
    Mirror(Box<mirror::Mirror>),
    /// Back up a cluster to an object store from one consistent moment, and restore it.
    Backup(Box<backup::Backup>),
    /// Save the addresses and credentials of clusters under names, and choose the current one.
    Profile(profile::Profile),
    /// Check on its admin port that a node is alive, is ready, or can be stopped.
    Probe(probe::Probe),
    /// Test a cluster for lost, duplicated and reordered writes, or check a Jepsen history.
    Verify(Box<verify::Verify>),
}

impl Command {
    /// Runs the command to completion.
    ///
    /// # Errors
    /// The reason why the command failed.
    pub fn run(self, context: Context) -> LocalBoxFuture<'static, Result<(), Error>> {
        Box::pin(async move { self.dispatch(context).await.map_err(crate::access::explain) })
    }

    async fn dispatch(self, context: Context) -> Result<(), Error> {
        match self {
            Self::Topic(topic) => cancel_on_stop(context, |context| topic.run(context)).await,
            Self::Trash(trash) => cancel_on_stop(context, |context| trash.run(context)).await,
            Self::Group(group) => cancel_on_stop(context, |context| group.run(context)).await,
            Self::Schema(schema) => cancel_on_stop(context, |context| schema.run(context)).await,
            Self::Txn(txn) => cancel_on_stop(context, |context| txn.run(context)).await,
            Self::Config(config) => cancel_on_stop(context, |context| config.run(context)).await,
            Self::Acl(acl) => cancel_on_stop(context, |context| acl.run(context)).await,
            Self::Quota(quota) => cancel_on_stop(context, |context| quota.run(context)).await,
            Self::User(user) => cancel_on_stop(context, |context| user.run(context)).await,
            Self::Token(token) => cancel_on_stop(context, |context| token.run(context)).await,
            Self::Cluster(cluster) => {
                let is_endless = cluster.is_endless();
                let result = cancel_on_stop(context, |context| cluster.run(context)).await;
                accept_stop(result, is_endless)
            }
            Self::Backup(backup) => {
                let is_endless = backup.is_endless();
                let result = cancel_on_stop(context, |context| backup.run(context)).await;
                accept_stop(result, is_endless)
            }
            Self::Mirror(mirror) => cancel_on_stop(context, |context| mirror.run(context)).await,
            Self::Profile(profile) => cancel_on_stop(context, |context| profile.run(context)).await,
            Self::Probe(probe) => cancel_on_stop(context, |context| probe.run(context)).await,
            Self::Produce(produce) => Box::pin(produce.run(context)).await,
            Self::Consume(consume) => Box::pin(consume.run(context)).await,
            Self::Perf(perf) => Box::pin(perf.run(context)).await,
            Self::Verify(verify) => Box::pin(verify.run(context)).await,
        }
    }
}

/// A signal is the normal end of an endless command.
fn accept_stop(result: Result<(), Error>, is_endless: bool) -> Result<(), Error> {
    match result {
        Err(Error::Interrupted) if is_endless => Ok(()),
        result => result,
    }
}

/// Runs a command that does not handle the stop signal itself, and cancels it on that signal.
pub(crate) async fn cancel_on_stop<F>(
    mut context: Context,
    run: impl FnOnce(Context) -> F,
) -> Result<(), Error>
where
    F: Future<Output = Result<(), Error>>,
{
    let mut stop = mem::replace(&mut context.stop, Box::pin(future::pending()));
    tokio::select! {
        biased;
        () = &mut stop => Err(Error::Interrupted),
        result = Box::pin(run(context)) => result,
    }
}
