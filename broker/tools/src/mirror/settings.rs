//! `ottla mirror create` and `alter`: turns their flags and `--source-config` into a mirror's keys.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use clap::Args;
use client::{
    Endpoint,
    security::{inline_properties, read_properties},
};
use metadata::config::is_mirror_connection_key;
use protocol::api::manage_mirror::MirrorConfigEntry;

use super::{Target, selection::pattern, view};
use crate::{
    Context, Error,
    cluster::Rate,
    command_config::without_schemes,
    printable,
    setting::{Setting, setting},
};

pub(super) const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";

pub(super) const CREATE_EXAMPLES: &str = "\
--bootstrap is the cluster that receives the copy. Its brokers connect to --source.

Examples:
  ottla mirror create old-kafka --source kafka-1:9092,kafka-2:9092
  ottla mirror create old-kafka --source-config client.properties --topics 'orders|billing-.*'
  ottla mirror create standby --source east-1:9092 --acls --throttle 50MB";

pub(super) const ALTER_EXAMPLES: &str = "\
--source and --source-config replace all connection settings, so a new address of a secured source
needs --source-config too.

Examples:
  ottla mirror alter old-kafka --throttle none
  ottla mirror alter old-kafka --exclude '__.*|scratch'
  ottla mirror alter old-kafka --source-config new-password.properties
  ottla mirror alter old-kafka --delete-config mirror.topics.include";

/// A mirror's keys. `None` deletes a key.
type Keys = BTreeMap<String, Option<String>>;

#[derive(Debug, Args)]
pub(super) struct Create {
    #[command(flatten)]
    flags: Flags,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Debug, Args)]
pub(super) struct Alter {
    #[command(flatten)]
    flags: Flags,
    /// Reset a mirror.* key to its default. Repeat the flag for several.
    #[arg(long, value_name = "KEY")]
    delete_config: Vec<String>,
    /// Delete the copies of the topics that --topics or --exclude now leave out.
    #[arg(long)]
    pub(super) delete_topics: bool,
    /// Dismiss a stored finding: deleted-keys:TOPIC or skipped:TOPIC. Repeat the flag for several.
    #[arg(long, value_name = "DIFFERENCE")]
    pub(super) accept: Vec<String>,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Debug, Args)]
struct Flags {
    /// Brokers of the source, separated by commas [default: those of --source-config].
    #[arg(long, value_name = "HOST:PORT")]
    source: Option<String>,
    /// A file of Kafka's client properties, with the TLS and SASL settings for the source.
    ///
    /// The stores, certificates and keys that it names are read here, and sent to the brokers. It may also have
    /// mirror.* keys.
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Copy the topics whose whole name matches [default: all].
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    topics: Option<String>,
    /// Do not copy these topics [default: __.*].
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    exclude: Option<String>,
    /// Copy the offsets of these groups [default: all].
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    groups: Option<String>,
    /// Also copy the ACLs of the topics, and those of groups and transactional ids.
    #[arg(long)]
    acls: bool,
    /// The most bytes per second that each broker copies, such as 50MB, or `none`.
    #[arg(long, value_name = "RATE")]
    throttle: Option<Rate>,
    /// The replication factor of new topics [default: the source's, up to the number of brokers].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// A config of all its topics, which wins over the source's. Repeat the flag for several.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    topic_config: Vec<Setting>,
    /// Set a mirror.* key. Repeat the flag for several.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    config: Vec<Setting>,
}

impl Create {
    pub(super) fn configs(&self, context: &mut Context) -> Result<Vec<MirrorConfigEntry>, Error> {
        let keys = self.flags.keys(context)?;
        if !keys.contains_key(BOOTSTRAP_SERVERS) {
            return Err(Error::Usage("the source's address is missing".to_owned())
                .with_tip("give --source HOST:PORT, or bootstrap.servers in --source-config"));
        }
        Ok(entries(keys))
    }
}

impl Alter {
    pub(super) async fn configs(
        &self,
        context: &mut Context,
    ) -> Result<Vec<MirrorConfigEntry>, Error> {
        let mut keys = self.flags.keys(context)?;
        for key in &self.delete_config {
            if keys.insert(mirror_key("--delete-config", key)?, None).flatten().is_some() {
                return Err(Error::Usage(format!("{} is both set and deleted", printable(key))));
            }
        }
        if keys.is_empty() && self.accept.is_empty() {
            return Err(Error::Usage("there is nothing to change".to_owned())
                .with_tip("`ottla mirror alter --help` lists the settings"));
        }
        // The brokers replace all connection keys together.
        if !keys.contains_key(BOOTSTRAP_SERVERS)
            && keys.keys().any(|it| is_mirror_connection_key(it))
        {
            let describing = async { self.target.describe(&self.target.admin().await?).await };
            let mirror = self.target.connect.within(describing).await?;
            keys.insert(BOOTSTRAP_SERVERS.to_owned(), Some(view::source(&mirror)));
        }
        Ok(entries(keys))
    }
}

impl Flags {
    /// A named flag wins over `--config`, which wins over the file.
    fn keys(&self, context: &mut Context) -> Result<Keys, Error> {
        let mut keys = BTreeMap::new();
        if let Some(path) = &self.source_config {
            keys = read_source_config(path)?;
            if keys.is_empty() {
                let path = path.display();
                context.warn(format!("--source-config {path} has no connection or mirror.* key"));
            }
        }
        for Setting { key, value } in &self.config {
            keys.insert(mirror_key("--config", key)?, value.clone());
        }
        for Setting { key, value } in &self.topic_config {
            keys.insert(format!("mirror.topic.config.{key}"), value.clone());
        }
        let named = [
            (BOOTSTRAP_SERVERS, self.source.clone()),
            ("mirror.topics.include", self.topics.clone()),
            ("mirror.topics.exclude", self.exclude.clone()),
            ("mirror.groups.include", self.groups.clone()),
            ("mirror.acls.enable", self.acls.then(|| "true".to_owned())),
            ("mirror.throttle.bytes.per.second", self.throttle.map(|rate| rate.0.to_string())),
            ("mirror.replication.factor", self.replication_factor.map(|count| count.to_string())),
        ];
        keys.extend(named.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
        if let Some(servers) = keys.get_mut(BOOTSTRAP_SERVERS) {
            *servers = addresses(servers)?;
        }
        Ok(keys.into_iter().map(|(key, value)| (key, Some(value))).collect())
    }
}

/// The connection keys of a file, with the files that they name inlined, and its `mirror.*` keys.
fn read_source_config(path: &Path) -> Result<BTreeMap<String, String>, Error> {
    let properties =
        read_properties(path).map_err(|error| Error::Usage(format!("--source-config {error}")))?;
    let properties = BTreeMap::from_iter(properties);
    let mut keys = inline_properties(properties.clone())
        .map_err(|error| Error::Usage(format!("--source-config {}: {error}", path.display())))?;
    for (key, value) in properties {
        let value = value.trim().to_owned();
        if key.starts_with("mirror.") {
            keys.insert(key, value);
        } else if [BOOTSTRAP_SERVERS, "metadata.broker.list"].contains(&&*key) && !value.is_empty()
        {
            keys.entry(BOOTSTRAP_SERVERS.to_owned()).or_insert(value);
        }
    }
    Ok(keys)
}

/// Rewrites a list of servers as `HOST:PORT,..`. The error does not quote it: a URL can hold a password.
fn addresses(servers: &str) -> Result<String, Error> {
    match Endpoint::parse_list(&without_schemes(servers)) {
        Ok(endpoints) if !servers.contains('@') => {
            Ok(endpoints.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
        }
        _ => Err(Error::Usage("the source's address is not a list of HOST:PORT".to_owned())),
    }
}

/// Refuses the connection keys, because other users can read a command line.
fn mirror_key(flag: &str, key: &str) -> Result<String, Error> {
    if key.starts_with("mirror.") {
        return Ok(key.to_owned());
    }
    let key = printable(key.split('=').next().unwrap_or_default());
    Err(Error::Usage(format!("{flag} takes only mirror.* keys, not {key}")).with_tip(
        "the connection settings come from --source and --source-config, and those of topics from \
         --topic-config",
    ))
}

fn entries(keys: Keys) -> Vec<MirrorConfigEntry> {
    keys.into_iter().map(|(name, value)| MirrorConfigEntry { name, value }).collect()
}
