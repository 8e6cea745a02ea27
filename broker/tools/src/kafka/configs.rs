//! `kafka-configs`: its flags, and the configurations. Users, clients and addresses are in `quotas`.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use clap::{ArgGroup, Args, ValueEnum};
use client::{
    Admin,
    admin::{ConfigChange, ResourceId, ResourceKind},
};
use protocol::{ErrorCode, api::describe_configs as wire};

use super::{
    connection::{AdminConnection, properties},
    quotas,
    text::join,
};
use crate::{Context, Error, config::loss::ConfigLoss, printable};

/// The timeout from which the count of the records that a change gives up takes its share.
const COUNT_LIMIT: Duration = Duration::from_secs(10);

/// Java's names of a value's sources, by their code.
const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
];

/// The name of a default entity. No argument can have this text.
pub(super) const DEFAULT: &str = "\0";

/// The new value of each key. `None` deletes it.
pub(super) type Changes = BTreeMap<String, Option<String>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum EntityType {
    Topics,
    Users,
    Clients,
    Ips,
    Brokers,
    BrokerLoggers,
    Groups,
    ClientMetrics,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").required(true), group = ArgGroup::new("change").multiple(true))]
pub struct Configs {
    #[command(flatten)]
    connection: AdminConnection,
    /// Describe the entity's own settings.
    #[arg(long, group = "action", conflicts_with = "change")]
    describe: bool,
    /// Change settings.
    #[arg(long, group = "action", requires = "change")]
    alter: bool,
    /// Describe inherited settings too.
    #[arg(long)]
    all: bool,
    /// Settings such as k1=v1,k2=[a,b].
    #[arg(long, group = "change")]
    add_config: Option<String>,
    /// A properties file with settings.
    #[arg(long, group = "change")]
    add_config_file: Option<PathBuf>,
    /// Keys, separated by commas.
    #[arg(long, group = "change", value_delimiter = ',')]
    delete_config: Vec<String>,
    /// The type of the entity. Only users and clients can be combined.
    #[arg(long)]
    entity_type: Vec<EntityType>,
    #[command(flatten)]
    names: Names,
}

/// `--entity-name` and `--entity-default` in their order, and the flags such as `--topic` that imply a type.
#[derive(Debug)]
struct Names(Vec<(Option<EntityType>, String)>);

const NAME_FLAGS: [(&str, Option<EntityType>); 14] = {
    use EntityType::{BrokerLoggers, Brokers, ClientMetrics, Clients, Groups, Ips, Topics, Users};
    [
        ("entity-name", None),
        ("entity-default", None),
        ("topic", Some(Topics)),
        ("user", Some(Users)),
        ("user-defaults", Some(Users)),
        ("client", Some(Clients)),
        ("client-defaults", Some(Clients)),
        ("ip", Some(Ips)),
        ("ip-defaults", Some(Ips)),
        ("broker", Some(Brokers)),
        ("broker-defaults", Some(Brokers)),
        ("broker-logger", Some(BrokerLoggers)),
        ("group", Some(Groups)),
        ("client-metrics", Some(ClientMetrics)),
    ]
};

impl Args for Names {
    fn augment_args(command: clap::Command) -> clap::Command {
        command.args(NAME_FLAGS.map(|(name, _)| {
            // An unset variable in a script must not select the default entity.
            let flag = clap::Arg::new(name)
                .long(name)
                .action(clap::ArgAction::Append)
                .value_parser(clap::builder::NonEmptyStringValueParser::new());
            match name.contains("default") {
                true => flag.num_args(0).default_missing_value(DEFAULT).help("The default entity"),
                false => flag.value_name("NAME").help("The entity's name"),
            }
        }))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Names {
    fn from_arg_matches(matches: &clap::ArgMatches) -> Result<Self, clap::Error> {
        let mut by_position = BTreeMap::new();
        for (flag, of) in NAME_FLAGS {
            let names = matches
                .get_many::<String>(flag)
                .into_iter()
                .flatten()
                .map(|name| (of, name.clone()));
            by_position.extend(matches.indices_of(flag).into_iter().flatten().zip(names));
        }
        Ok(Self(by_position.into_values().collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &clap::ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|names| *self = names)
    }
}

impl EntityType {
    fn singular(self) -> String {
        self.to_possible_value()
            .expect("no type is skipped")
            .get_name()
            .trim_end_matches('s')
            .to_owned()
    }

    /// The kind of resource, and the source of its own values.
    fn resource(self) -> Option<(ResourceKind, i8)> {
        match self {
            Self::Topics => Some((ResourceKind::Topic, wire::SOURCE_TOPIC)),
            Self::Brokers => Some((ResourceKind::Broker, wire::SOURCE_DYNAMIC_BROKER)),
            Self::BrokerLoggers => {
                Some((ResourceKind::BrokerLoggers, wire::SOURCE_DYNAMIC_BROKER_LOGGER))
            }
            Self::Groups => Some((ResourceKind::Group, wire::SOURCE_GROUP)),
            Self::ClientMetrics => Some((ResourceKind::ClientMetrics, wire::SOURCE_CLIENT_METRICS)),
            Self::Users | Self::Clients | Self::Ips => None,
        }
    }
}

impl Configs {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (entity, changes) = (self.entity()?, self.changes()?);
        let (of, name) = entity[0];
        let is_only_on_brokers =
            of.resource().is_none() || name.is_none() && of != EntityType::Brokers;
        if self.connection.is_to_controllers() && self.describe && is_only_on_brokers {
            return Err(Error::Usage(
                "controllers describe no quotas or users, and list no entities but brokers; give \
                 --bootstrap-server"
                    .to_owned(),
            ));
        }

        let cluster = self.connection.open(&context).await?;
        let admin = Admin::new(cluster.clone());
        match (of.resource(), name.filter(|_| self.alter)) {
            (None, None) => return quotas::describe(&admin, &entity, &mut context).await,
            (None, Some(_)) => quotas::alter(&admin, &entity, changes).await?,
            (Some((kind, source)), None) => {
                for resource in resources(&admin, kind, name).await? {
                    self.describe(&admin, &resource, &of.singular(), source, &mut context).await?;
                }
                return Ok(());
            }
            (Some((kind, _)), Some(name)) => {
                let changes = changes.into_iter().map(|(key, value)| match value {
                    Some(value) => ConfigChange::set(key, value),
                    None => ConfigChange::delete(key),
                });
                let changes: Vec<_> = changes.collect();
                let resource = ResourceId::new(kind, name.replace(DEFAULT, ""));

                let loss =
                    ConfigLoss::of_resource(&cluster, &resource, &changes, COUNT_LIMIT).await;
                admin.alter_resource_configs(&resource, &changes, false).await?;
                loss.warn(&mut context, true);
            }
        }
        let of = of.singular();
        match name.filter(|name| *name != DEFAULT) {
            Some(name) => context.line(format_args!("Completed updating config for {of} {name}.")),
            None => context
                .line(format_args!("Completed updating default config for {of}s in the cluster.")),
        }
    }

    /// One or two parts. A part without a name stands for all entities of its type.
    fn entity(&self) -> Result<Vec<(EntityType, Option<&str>)>, Error> {
        use EntityType::{Brokers, Clients, Users};
        let mut names = self.names.0.iter().filter(|(of, _)| of.is_none()).map(|(_, name)| &**name);
        let mut parts: Vec<_> = self.entity_type.iter().map(|of| (*of, names.next())).collect();
        parts.extend(self.names.0.iter().filter_map(|(of, name)| Some(((*of)?, Some(&**name)))));
        let problem = match parts[..] {
            _ if names.next().is_some() => "each --entity-name needs an --entity-type",
            _ if self.alter && parts.iter().any(|it| it.1.is_none()) => {
                "--alter needs --entity-name or --entity-default"
            }
            [(of, Some(DEFAULT))] if of != Brokers && of.resource().is_some() => {
                "this type has no --entity-default"
            }
            [_] | [(Users, _), (Clients, _)] | [(Clients, _), (Users, _)] => return Ok(parts),
            _ => "name one --entity-type, or both users and clients",
        };
        Err(Error::Usage(problem.to_owned()))
    }

    fn changes(&self) -> Result<Changes, Error> {
        let mut is_in_list = false;
        let items = self.add_config.as_deref().unwrap_or_default().split_terminator(|c| {
            is_in_list = c == '[' || is_in_list && c != ']';
            c == ',' && !is_in_list
        });
        let added =
            properties(self.add_config_file.as_deref(), &Vec::from_iter(items.map(str::to_owned)))?;
        let added = added.into_iter().map(|(key, value)| {
            let list = value.trim().strip_prefix('[').and_then(|it| it.strip_suffix(']'));
            (key, Some(list.unwrap_or(&value).trim().to_owned()))
        });
        Ok(self
            .delete_config
            .iter()
            .map(|key| (key.trim().to_owned(), None))
            .chain(added)
            .collect())
    }

    async fn describe(
        &self,
        admin: &Admin,
        resource: &ResourceId,
        of: &str,
        mut source: i8,
        context: &mut Context,
    ) -> Result<(), Error> {
        let name = printable(&resource.name);
        let mut configs = match admin.describe_resource_configs(resource).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                return context.line(format_args!(
                    "The {of} '{name}' doesn't exist and doesn't have dynamic config."
                ));
            }
            configs => configs?,
        };
        if name.is_empty() {
            source = wire::SOURCE_DYNAMIC_DEFAULT_BROKER;
            context.line("Default configs for brokers in the cluster are:")?;
        } else {
            context.line(format_args!(
                "{} configs for {of} {name} are:",
                if self.all { "All" } else { "Dynamic" }
            ))?;
        }
        configs.sort_by(|a, b| a.name.cmp(&b.name));
        let pair = |name: &str, value: &Option<String>| {
            printable(&format!("{name}={}", value.as_deref().unwrap_or("null")))
        };
        for config in configs.iter().filter(|it| self.all || it.config_source == source) {
            let synonyms = config.synonyms.iter().map(|it| {
                let source =
                    SOURCES.get(usize::from(it.source.cast_unsigned())).unwrap_or(&SOURCES[0]);
                format!("{source}:{}", pair(&it.name, &it.value))
            });
            context.line(format_args!(
                "  {} sensitive={} synonyms={{{}}}",
                pair(&config.name, &config.value),
                config.is_sensitive,
                join(synonyms, ", ")
            ))?;
        }
        Ok(())
    }
}

async fn resources(
    admin: &Admin,
    kind: ResourceKind,
    name: Option<&str>,
) -> Result<Vec<ResourceId>, Error> {
    let names = match (name, kind) {
        (Some(name), _) => vec![name.replace(DEFAULT, "")],
        // These two need no right on the cluster.
        (None, ResourceKind::Topic) => {
            admin.list_topics().await?.iter().map(|it| it.name.to_string()).collect()
        }
        (None, ResourceKind::Broker) => admin
            .describe_cluster()
            .await?
            .brokers
            .iter()
            .map(|it| it.broker_id.to_string())
            .chain([String::new()])
            .collect(),
        (None, _) => return Ok(admin.list_config_resources(&[kind]).await?),
    };
    Ok(names.into_iter().map(|name| ResourceId::new(kind, name)).collect())
}
