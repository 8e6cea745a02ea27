//! The flags that name a cluster, and client properties from files and flags.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use client::{Cluster, ClusterOptions, security::read_properties};

use super::text::join;
use crate::{
    Context, Error,
    command_config::{ClientSettings, CommandConfig},
    connect::{Connect, Listener, explain_controller_listener},
    printable,
    producer_flags::millis,
    timeout::Timeout,
};

/// Kafka's `default.api.timeout.ms`. Init scripts rely on it to wait for a broker that starts.
const TIMEOUT_SECONDS: u32 = 60;

/// The lowest effective `metadata.max.age.ms`.
const METADATA_AGE_MIN: Duration = Duration::from_secs(1);

/// The prefixes of the properties that configure the connection.
const CONNECTION_PREFIXES: [&str; 8] = [
    "bootstrap.servers",
    "client.id",
    "default.api.timeout.ms",
    "metadata.max.age.ms",
    "retry.backoff.ms",
    "security.",
    "ssl.",
    "sasl.",
];

/// Without these, a command would write other records, or write them elsewhere.
const REFUSED_KEYS: [&str; 4] =
    ["interceptor.classes", "partitioner.class", "partitioner.ignore.keys", "transactional.id"];

pub(super) type Properties = BTreeMap<String, String>;

#[derive(Debug, Args)]
pub(super) struct Connection {
    /// Bootstrap brokers, separated by commas.
    #[arg(long, short, aliases = ["bootstrap", "broker-list"], value_name = "HOST:PORT")]
    #[arg(required = true)]
    bootstrap_server: Option<String>,
    /// A file of client properties, with the TLS and SASL settings.
    #[arg(long, short, aliases = ["producer.config", "consumer.config"], value_name = "FILE")]
    command_config: Option<PathBuf>,
}

// The connection of a command that controllers serve too.
#[derive(Debug, Args)]
#[command(mut_arg("bootstrap_server", |flag| flag.required(false).required_unless_present("bootstrap_controller")))]
pub(super) struct AdminConnection {
    #[command(flatten)]
    pub(super) flags: Connection,
    /// Controller listeners instead of brokers, separated by commas.
    #[arg(long, short = 'C', value_name = "HOST:PORT", conflicts_with = "bootstrap_server")]
    bootstrap_controller: Option<String>,
}

impl AdminConnection {
    pub(super) fn is_to_controllers(&self) -> bool {
        self.bootstrap_controller.is_some()
    }

    pub(super) async fn open(&self, context: &Context) -> Result<Cluster, Error> {
        let Some(controllers) = &self.bootstrap_controller else {
            return self.flags.open(context).await;
        };

        let mut properties = self.flags.properties(&[])?;
        properties.insert("bootstrap.servers".to_owned(), controllers.clone());
        self.flags.connect(Listener::Controller, properties, None, context).await
    }
}

impl Connection {
    /// The properties of the file, and then those of the `KEY=VALUE` flags.
    pub(super) fn properties(&self, flags: &[String]) -> Result<Properties, Error> {
        properties(self.file().as_deref(), flags)
    }

    pub(super) async fn open(&self, context: &Context) -> Result<Cluster, Error> {
        self.open_with(self.properties(&[])?, None, context).await
    }

    /// A producer or a consumer has a default `client_id`, and may create its topic.
    pub(super) async fn open_with(
        &self,
        mut properties: Properties,
        client_id: Option<&str>,
        context: &Context,
    ) -> Result<Cluster, Error> {
        if let Some(servers) = &self.bootstrap_server {
            properties.insert("bootstrap.servers".to_owned(), servers.clone());
        }
        self.connect(Listener::Broker, properties, client_id, context).await
    }

    async fn connect(
        &self,
        listener: Listener,
        mut properties: Properties,
        client_id: Option<&str>,
        context: &Context,
    ) -> Result<Cluster, Error> {
        let unset = || Error::Usage("give --bootstrap-server, or bootstrap.servers".to_owned());
        let servers = properties.remove("bootstrap.servers").ok_or_else(unset)?;
        let servers = servers
            .split(',')
            .map(|it| if it.starts_with(':') { format!("localhost{it}") } else { it.to_owned() });
        properties.insert("bootstrap.servers".to_owned(), join(servers, ","));
        properties
            .entry("client.id".to_owned())
            .or_insert_with(|| client_id.unwrap_or("adminclient-1").to_owned());

        let uses_sasl = properties
            .get("security.protocol")
            .is_some_and(|it| it.to_uppercase().starts_with("SASL"));
        if uses_sasl
            && !properties.contains_key("sasl.jaas.config")
            && let Some(entry) = context.client_jaas.clone().map_err(Error::Usage)?
        {
            properties.insert("sasl.jaas.config".to_owned(), entry);
        }

        let timeout_ms =
            properties.get("default.api.timeout.ms").and_then(|it| it.trim().parse::<u32>().ok());
        let timeout =
            Timeout::of_seconds(timeout_ms.map_or(TIMEOUT_SECONDS, |it| it.div_ceil(1000)));
        let options = cluster_options(&properties, client_id.is_some()).map_err(Error::Usage)?;

        let settings =
            ClientSettings::new(properties).map_err(|error| Error::Usage(error.to_string()))?;
        let connect = Connect::with_config(CommandConfig::loaded(self.file(), settings), timeout);
        connect
            .within(Box::pin(connect.open(listener, options)))
            .await
            .map_err(explain_controller_listener)
    }

    /// The variable lets the commands in a secure container log in.
    fn file(&self) -> Option<PathBuf> {
        let variable = || {
            std::env::var_os("OTTLA_COMMAND_CONFIG").filter(|it| !it.is_empty()).map(PathBuf::from)
        };
        self.command_config.clone().or_else(variable)
    }
}

fn cluster_options(properties: &Properties, may_create: bool) -> Result<ClusterOptions, String> {
    let duration = |key: &str| properties.get(key).map(|text| millis(key, text.trim())).transpose();
    let mut options = ClusterOptions {
        allow_auto_topic_creation: may_create
            && properties.get("allow.auto.create.topics").is_none_or(|it| is_true(it)),
        ..ClusterOptions::default()
    };

    if let Some(backoff) = duration("retry.backoff.ms")? {
        options.backoff.first = backoff;
    }
    if let Some(age) = duration("metadata.max.age.ms")? {
        // The client uses no expired metadata, not even that of the latest response.
        options.metadata_age_max = age.max(METADATA_AGE_MIN);
    }
    Ok(options)
}

pub(super) fn properties(file: Option<&Path>, flags: &[String]) -> Result<Properties, Error> {
    let read =
        file.map(read_properties).transpose().map_err(|error| Error::Usage(error.to_string()))?;
    // The text is not quoted: it may be a password.
    let pair = |flag: &String| match flag.split_once('=') {
        Some((key, value)) => Ok((key.trim().to_owned(), value.to_owned())),
        None => Err(Error::Usage("each property must have the form KEY=VALUE".to_owned())),
    };
    read.into_iter().flatten().map(Ok).chain(flags.iter().map(pair)).collect()
}

/// Handles a property that a producer or a consumer does not read. One file often serves all tools.
pub(super) fn other_property(key: &str, context: &mut Context) -> Result<(), String> {
    if REFUSED_KEYS.contains(&key) {
        return Err(format!("the property {key} is not supported"));
    }
    if !CONNECTION_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) {
        context.warn(format_args!("the property {} has no effect", printable(key)));
    }
    Ok(())
}

pub(super) fn is_true(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("true")
}
