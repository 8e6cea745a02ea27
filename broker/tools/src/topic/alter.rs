//! `ottla topic alter`: adds partitions and changes the configuration.

use std::collections::BTreeMap;

use clap::Args;
use client::{
    Admin,
    admin::{ConfigChange, ResourceId, ResourceKind},
};
use protocol::{ErrorCode, TopicName};
use serde::Serialize;

use super::bulk_alter::BulkAlter;
use crate::{
    Context, Error,
    advice::{Keys, describe_topic},
    config::{
        change::{Changed, alter, as_pair, describe_change},
        loss::ConfigLoss,
    },
    connect::{Connect, TopicArgument},
    output::Output,
    record_count::RecordCount,
    setting::{Setting, setting},
    topic_pattern::{TopicPattern, not_with_pattern, or_pattern},
};

const EXAMPLES: &str = "\
Examples:
  ottla topic alter orders --partitions 20
  ottla topic alter orders --config retention.ms=12h --delete-config segment.bytes
  ottla topic alter --pattern 'logs-.*' --config retention.bytes=10GiB --execute";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, mut_arg("topic", or_pattern), mut_arg("named", not_with_pattern))]
pub(super) struct Alter {
    #[command(flatten)]
    topic: TopicArgument,
    #[command(flatten)]
    pattern: TopicPattern,
    /// The new, larger number of partitions. This changes which partition a key maps to.
    #[arg(long, short, value_name = "N")]
    partitions: Option<i32>,
    /// Set a configuration key. A time or a size may have a unit. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    config: Vec<Setting>,
    /// Reset a key to the cluster's default. May be repeated.
    #[arg(long, value_name = "KEY", value_delimiter = ',')]
    delete_config: Vec<String>,
    /// Only validate the changes, and count the records that they would delete.
    #[arg(long, visible_alias = "dry-run")]
    validate_only: bool,
    /// Alter the topics that --pattern selects, instead of only showing them.
    #[arg(long, conflicts_with = "validate_only")]
    execute: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The applied changes, for JSON output.
#[derive(Serialize)]
struct Altered<'a> {
    topic: &'a str,
    outcome: &'static str,
    /// The new partition count, if `--partitions` was given.
    partitions: Option<i32>,
    configs: Vec<Changed<'a>>,
    /// The records that the new configuration gives up, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    records: Option<RecordCount>,
}

impl Alter {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let changes = self.changes();
        if changes.is_empty() && self.partitions.is_none() {
            return Err(Error::Usage("nothing to alter".to_owned())
                .with_tip("use --partitions, --config or --delete-config"));
        }
        let cluster = self.connect.cluster(false).await?;
        let (admin, limit) = (Admin::new(cluster.clone()), self.connect.timeout.limit());
        if let Some(topics) = self.pattern.topics(&admin).await? {
            let Self { partitions, validate_only, execute, .. } = self;
            let bulk = BulkAlter { changes: &changes, partitions, validate_only, execute, limit };
            return bulk.run(&cluster, &topics, context, &self.output).await;
        }
        let name = self.topic.name();
        let topic = describe_topic(&admin, &name).await?;
        // Validate both changes before applying either, so that an invalid one does not leave the
        // topic half altered.
        self.alter_configs(&admin, &name, &changes, true).await?;
        if let Some(count) = self.partitions {
            self.create_partitions(&admin, &name, count, true).await?;
            context.warn(format_args!(
                "records with the same key may go to another partition than before: a key's \
                 partition depends on the partition count (from {} to {count})",
                topic.partitions.len()
            ));
        }

        let loss = ConfigLoss::of_topics(&cluster, &[topic], &changes, limit).await;
        if !self.validate_only {
            self.alter_configs(&admin, &name, &changes, false).await?;
        }
        loss.warn(&mut context, !self.validate_only);
        if let Some(count) = self.partitions.filter(|_| !self.validate_only) {
            self.create_partitions(&admin, &name, count, false).await?;
        }

        for warning in Keys::Topic.no_effect_warnings(changes.iter().map(as_pair)) {
            context.warn(warning);
        }
        let altered = Altered {
            topic: name.as_str(),
            outcome: if self.validate_only { "valid" } else { "altered" },
            partitions: self.partitions,
            configs: changes.iter().map(|c| Changed::new(c, self.validate_only)).collect(),
            records: loss.records_of(&name),
        };
        self.output.print_text(&mut *context.output, &altered, |_| self.summary(&name, &changes))
    }

    /// One line of text for each change.
    fn summary(&self, name: &TopicName, changes: &[ConfigChange]) -> String {
        if self.validate_only {
            return format!("topic {name} could be altered\n");
        }
        let partitions =
            self.partitions.map(|count| format!("topic {name} has {count} partitions\n"));
        let configs =
            changes.iter().map(|change| format!("topic {name}: {}\n", describe_change(change)));
        partitions.into_iter().chain(configs).collect()
    }

    fn changes(&self) -> Vec<ConfigChange> {
        let set = self.config.iter().map(|Setting { key, value }| ConfigChange::set(key, value));
        let unset = self.delete_config.iter().map(ConfigChange::delete);
        set.chain(unset).collect()
    }

    async fn alter_configs(
        &self,
        admin: &Admin,
        name: &TopicName,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<(), Error> {
        if changes.is_empty() {
            return Ok(());
        }
        alter(
            admin,
            &ResourceId::new(ResourceKind::Topic, name.as_str()),
            Keys::Topic,
            changes,
            validate_only,
        )
        .await
    }

    async fn create_partitions(
        &self,
        admin: &Admin,
        name: &TopicName,
        count: i32,
        validate_only: bool,
    ) -> Result<(), Error> {
        let counts = BTreeMap::from([(name.clone(), count)]);
        let results = admin.create_partitions(&counts, validate_only).await?;
        match results.into_values().collect::<Result<(), _>>() {
            Err(error) if error.code() == Some(ErrorCode::InvalidPartitions) => {
                let tip = "the partition count can only grow; create a new topic to have fewer";
                Err(Error::from(error).with_tip(tip))
            }
            other => Ok(other?),
        }
    }
}
