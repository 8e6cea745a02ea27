//! `ottla config set` and `ottla config unset`.

use std::fmt;

use clap::Args;
use client::{
    Admin,
    admin::{ConfigChange, ResourceId, ResourceKind},
};
use protocol::BrokerId;

use crate::{
    Context, Error,
    advice::describe_topic,
    connect::Connect,
    output::Output,
    setting::{Setting, setting, settings},
    topic::bulk_alter::BulkAlter,
    topic_pattern::TopicPattern,
};

use super::{
    change::{Changed, alter, as_pair, describe_change},
    loggers::Loggers,
    loss::ConfigLoss,
    resource::{Target, keys},
};

const SET_EXAMPLES: &str = "\
Examples:
  ottla config set topic orders retention.ms=7d cleanup.policy=compact,delete
  ottla config set topic --pattern 'logs-.*' retention.bytes=10GiB --execute
  ottla config set broker 1 message.max.bytes=2MiB
  ottla config set broker-loggers 1 broker.network=DEBUG
  ottla config set cluster log.retention.ms=86400000
  ottla config set group billing consumer.session.timeout.ms=60000
  ottla config set client-metrics producers metrics=org.apache.kafka.producer. interval.ms=15000
  ottla config set --entity-type topics --entity-name orders --add-config retention.ms=60000

A time may end in ms, s, m, h or d, and a size in kB, MB, GB, TB, KiB, MiB, GiB or TiB.";

const UNSET_EXAMPLES: &str = "\
Examples:
  ottla config unset topic orders retention.ms
  ottla config unset broker-loggers 1 broker.network
  ottla config unset --entity-type topics --entity-name orders --delete-config retention.ms";

#[derive(Debug, Args)]
#[command(
    after_help = SET_EXAMPLES,
    override_usage = "ottla config set [OPTIONS] <topic NAME|broker ID|broker-loggers ID|group ID|client-metrics NAME|cluster> KEY=VALUE..."
)]
pub(super) struct Set {
    #[command(flatten)]
    target: Target,
    /// Comma-separated settings, as in kafka-configs.sh. Put brackets around a value with commas.
    #[arg(long, value_name = "KEY=VALUE", hide_short_help = true)]
    add_config: Vec<String>,
    /// Keys to unset in the same request.
    #[arg(long, value_name = "KEY", value_delimiter = ',', hide_short_help = true)]
    delete_config: Vec<String>,
    #[command(flatten)]
    pub(super) how: ChangeOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = UNSET_EXAMPLES,
    override_usage = "ottla config unset [OPTIONS] <topic NAME|broker ID|broker-loggers ID|group ID|client-metrics NAME|cluster> KEY..."
)]
pub(super) struct Unset {
    #[command(flatten)]
    target: Target,
    /// Keys to unset, as in kafka-configs.sh.
    #[arg(long, value_name = "KEY", value_delimiter = ',', hide_short_help = true)]
    delete_config: Vec<String>,
    #[command(flatten)]
    pub(super) how: ChangeOptions,
}

#[derive(Debug, Args)]
pub(super) struct ChangeOptions {
    /// Only validate the change, and count the records that it would delete.
    #[arg(long, visible_alias = "dry-run")]
    validate_only: bool,
    #[command(flatten)]
    pattern: TopicPattern,
    /// Change the topics that --pattern selects, instead of only showing them.
    #[arg(long, conflicts_with = "validate_only")]
    execute: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The subject of a change. Log levels may be those of a node that is not a live broker.
enum Resource {
    Config(ResourceId),
    Loggers(BrokerId),
    /// The topics of `--pattern`.
    Matching,
}

impl Resource {
    fn parse<'a>(target: &'a Target, how: &ChangeOptions) -> Result<(Self, &'a [String]), Error> {
        if how.pattern.is_given() {
            return Ok((Self::Matching, target.after_pattern()?));
        }
        match target.loggers()? {
            Some((node, words)) => Ok((Self::Loggers(node), words)),
            None => target.parse().map(|(resource, words)| (Self::Config(resource), words)),
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Config(resource) => resource.fmt(f),
            Self::Loggers(node) => write!(f, "broker-loggers {node}"),
            Self::Matching => f.write_str("the matching topics"),
        }
    }
}

impl Set {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        let (resource, words) = Resource::parse(&self.target, &self.how)?;
        let usage = |word: &str, error: String| Error::Usage(format!("{word}: {error}"));
        let mut set: Vec<Setting> = Vec::new();
        for word in words {
            set.push(setting(word).map_err(|error| usage(word, error))?);
        }
        for word in &self.add_config {
            set.extend(settings(word).map_err(|error| usage(word, error))?);
        }
        let set = set.into_iter().map(|Setting { key, value }| ConfigChange::set(key, value));
        let changes: Vec<_> =
            set.chain(self.delete_config.iter().map(ConfigChange::delete)).collect();
        self.how.change(context, &resource, &changes, "KEY=VALUE").await
    }
}

impl Unset {
    pub(super) async fn run(self, context: Context) -> Result<(), Error> {
        let (resource, words) = Resource::parse(&self.target, &self.how)?;
        let keys = words.iter().chain(&self.delete_config);
        let changes: Vec<_> = keys.map(ConfigChange::delete).collect();
        self.how.change(context, &resource, &changes, "KEY").await
    }
}

impl ChangeOptions {
    async fn change(
        &self,
        mut context: Context,
        resource: &Resource,
        changes: &[ConfigChange],
        expected_argument: &str,
    ) -> Result<(), Error> {
        if changes.is_empty() {
            let tip = format!("add {expected_argument} after the resource");
            return Err(Error::Usage(format!("nothing to change for {resource}")).with_tip(tip));
        }
        let limit = self.connect.timeout.limit();
        let changes = match resource {
            Resource::Config(resource) => {
                let cluster = self.connect.cluster(false).await?;
                let admin = Admin::new(cluster.clone());
                require_topic_exists(&admin, resource).await?;
                let loss = ConfigLoss::of_resource(&cluster, resource, changes, limit).await;

                let keys = keys(resource, &context.broker_keys);
                alter(&admin, resource, keys, changes, self.validate_only).await?;
                for warning in keys.no_effect_warnings(changes.iter().map(as_pair)) {
                    context.warn(warning);
                }
                loss.warn(&mut context, !self.validate_only);
                changes.to_vec()
            }
            Resource::Matching => {
                let cluster = self.connect.cluster(false).await?;
                let admin = Admin::new(cluster.clone());
                let topics = self.pattern.topics(&admin).await?.unwrap_or_default();
                let (validate_only, execute) = (self.validate_only, self.execute);
                let bulk = BulkAlter { changes, partitions: None, validate_only, execute, limit };
                return bulk.run(&cluster, &topics, context, &self.output).await;
            }
            Resource::Loggers(node) => {
                Loggers::of(&self.connect, *node).await?.alter(changes, self.validate_only).await?
            }
        };
        let suffix = if self.validate_only { " (validated only)" } else { "" };
        let line = |change| format!("{resource}: {}{suffix}\n", describe_change(change));
        let changed = changes.iter().map(|change| Changed::new(change, self.validate_only));
        let changed: Vec<_> = changed.collect();
        let out = &mut *context.output;
        self.output.print_text(out, &changed, |_| changes.iter().map(line).collect())
    }
}

/// Fails early, with a tip, if the resource is a topic that does not exist.
pub(super) async fn require_topic_exists(
    admin: &Admin,
    resource: &ResourceId,
) -> Result<(), Error> {
    if resource.kind != ResourceKind::Topic {
        return Ok(());
    }
    describe_topic(admin, &resource.name.as_str().into()).await.map(drop)
}
