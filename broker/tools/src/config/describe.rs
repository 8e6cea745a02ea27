//! `ottla config describe`.

use clap::Args;
use client::{
    Admin,
    admin::{ResourceId, ResourceKind},
};
use protocol::{
    BrokerId,
    api::describe_configs::{
        DescribeConfigsResourceResult, DescribeConfigsSynonym, SOURCE_CLIENT_METRICS,
        SOURCE_DEFAULT, SOURCE_DYNAMIC_BROKER, SOURCE_DYNAMIC_BROKER_LOGGER,
        SOURCE_DYNAMIC_DEFAULT_BROKER, SOURCE_GROUP, SOURCE_STATIC_BROKER, SOURCE_TOPIC,
    },
};
use serde::Serialize;

use crate::{
    Context, Error,
    advice::Keys,
    connect::Connect,
    output::{Output, Table, optional_cell},
    topic_pattern::TopicPattern,
};

use super::{
    change,
    loggers::Loggers,
    matching,
    resource::{self, Target},
    set::require_topic_exists,
};

const EXAMPLES: &str = "\
Examples:
  ottla config describe topic orders
  ottla config describe topic orders --all
  ottla config describe topic orders retention.ms -o json
  ottla config describe topic --pattern 'logs-.*' retention.ms
  ottla config describe broker 1
  ottla config describe broker-loggers 1 --all
  ottla config describe group billing --all
  ottla config describe --entity-type topics --entity-name orders";

#[derive(Debug, Args)]
#[command(
    after_help = EXAMPLES,
    override_usage = "ottla config describe [OPTIONS] <topic NAME|broker ID|broker-loggers ID|group ID|client-metrics NAME|cluster> [KEY]..."
)]
pub(super) struct Describe {
    #[command(flatten)]
    target: Target,
    /// Also show the keys that have their default value.
    #[arg(long, short)]
    all: bool,
    #[command(flatten)]
    pattern: TopicPattern,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    pub(super) output: Output,
}

/// One key, as printed.
#[derive(Serialize)]
pub(super) struct ConfigView {
    key: String,
    /// Null if the key has no value or is sensitive.
    value: Option<String>,
    source: &'static str,
    read_only: bool,
    sensitive: bool,
    /// The sources of the value, in order of precedence.
    synonyms: Vec<SynonymView>,
    documentation: Option<String>,
    /// The reason why an ottla broker ignores the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    no_effect: Option<&'static str>,
}

#[derive(Serialize)]
struct SynonymView {
    key: String,
    value: Option<String>,
    source: &'static str,
}

impl Describe {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        if self.pattern.is_given() {
            let keys = self.target.after_pattern()?;
            let admin = Admin::new(self.connect.cluster(false).await?);
            let topics = self.pattern.names(&admin).await?.unwrap_or_default();
            return matching::describe(&self, &admin, &topics, keys, context).await;
        }
        if let Some((node, names)) = self.target.loggers()? {
            return self.describe_loggers(context, node, names).await;
        }
        let (resource, keys) = self.target.parse()?;
        let cluster = self.connect.cluster(false).await?;
        let admin = Admin::new(cluster.clone());
        require_topic_exists(&admin, &resource).await?;
        if resource.kind == ResourceKind::Broker
            && let Ok(id) = resource.name.parse().map(BrokerId)
            && !cluster.brokers().iter().any(|broker| broker.id == id)
        {
            return Err(Error::NotFound(format!("broker {id} is not registered, or is fenced"))
                .with_tip("`ottla cluster` lists the brokers"));
        }
        let known = resource::keys(&resource, &context.broker_keys);
        let described = change::describe(&admin, &resource, known).await?;
        let view = self.wanted(&resource, known, keys, described)?;
        self.output.print(&mut *context.output, &view, |view| {
            let mut table = Table::new(["KEY", "VALUE", "SOURCE"]);
            for config in view {
                table.row(config.cells());
            }
            table
        })?;
        if context.output_is_terminal && keys.is_empty() && !self.all {
            context.note("--all shows the defaults, too");
        }
        Ok(())
    }

    /// The keys to show: the named ones, or else those that are set.
    pub(super) fn wanted(
        &self,
        resource: &ResourceId,
        known: Keys<'_>,
        keys: &[String],
        described: Vec<DescribeConfigsResourceResult>,
    ) -> Result<Vec<ConfigView>, Error> {
        for key in keys {
            if !described.iter().any(|config| config.name == *key) {
                return Err(missing_key_error(resource, known, key));
            }
        }
        let is_wanted = |config: &DescribeConfigsResourceResult| match keys {
            [] => self.all || is_set(resource, config),
            keys => keys.contains(&config.name),
        };
        let view = |config: DescribeConfigsResourceResult| ConfigView {
            no_effect: known.no_effect(&config.name),
            ..config.into()
        };
        Ok(described.into_iter().filter(is_wanted).map(view).collect())
    }

    async fn describe_loggers(
        &self,
        mut context: Context,
        node: BrokerId,
        names: &[String],
    ) -> Result<(), Error> {
        let loggers = Loggers::of(&self.connect, node).await?;
        let shown = match names {
            [] if self.all => loggers.all(),
            [] => loggers.distinct(),
            names => names.iter().map(|name| loggers.find(name)).collect::<Result<_, _>>()?,
        };
        let view: Vec<_> = shown.into_iter().cloned().map(ConfigView::from).collect();
        self.output.print(&mut *context.output, &view, |view| {
            let mut table = Table::new(["LOGGER", "LEVEL"]);
            for logger in view {
                table.row([logger.key.clone(), optional_cell(logger.value.as_ref())]);
            }
            table
        })?;
        if context.output_is_terminal && names.is_empty() && !self.all {
            context.note("--all also shows the loggers that have their parent's level");
        }
        Ok(())
    }
}

fn missing_key_error(resource: &ResourceId, known: Keys<'_>, key: &str) -> Error {
    let error = Error::NotFound(format!("{resource} has no key {key}"));
    match known.unknown_key_tip(key) {
        Some(tip) => error.with_tip(tip),
        // A valid broker key that has no cluster-wide value.
        None => error.with_tip(format!("{key} is not set")),
    }
}

/// Whether the key is set explicitly. For a topic or a group, only its own override counts.
fn is_set(resource: &ResourceId, config: &DescribeConfigsResourceResult) -> bool {
    match resource.kind {
        ResourceKind::Topic => config.config_source == SOURCE_TOPIC,
        ResourceKind::Group => config.config_source == SOURCE_GROUP,
        _ => config.config_source != SOURCE_DEFAULT,
    }
}

impl ConfigView {
    pub(super) fn cells(&self) -> [String; 3] {
        let value = match &self.value {
            Some(value) => value.clone(),
            None if self.sensitive => "(hidden)".to_owned(),
            None => "-".to_owned(),
        };
        let source = match self.no_effect {
            Some(reason) => format!("{} (no effect on an ottla broker: {reason})", self.source),
            None => self.source.to_owned(),
        };
        [self.key.clone(), value, source]
    }
}

impl From<DescribeConfigsResourceResult> for ConfigView {
    fn from(config: DescribeConfigsResourceResult) -> Self {
        Self {
            key: config.name,
            value: config.value,
            source: source(config.config_source),
            read_only: config.read_only,
            sensitive: config.is_sensitive,
            synonyms: config.synonyms.into_iter().map(SynonymView::from).collect(),
            documentation: config.documentation,
            no_effect: None,
        }
    }
}

impl From<DescribeConfigsSynonym> for SynonymView {
    fn from(synonym: DescribeConfigsSynonym) -> Self {
        Self { key: synonym.name, value: synonym.value, source: source(synonym.source) }
    }
}

/// The printed name of a config source.
fn source(source: i8) -> &'static str {
    match source {
        SOURCE_TOPIC => "topic",
        SOURCE_GROUP => "group",
        SOURCE_CLIENT_METRICS => "subscription",
        SOURCE_DYNAMIC_BROKER | SOURCE_DYNAMIC_BROKER_LOGGER => "broker",
        SOURCE_DYNAMIC_DEFAULT_BROKER => "cluster",
        SOURCE_STATIC_BROKER => "file",
        SOURCE_DEFAULT => "default",
        _ => "unknown",
    }
}
