//! `ottla profile create`.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _},
    path::{self, PathBuf},
};

use clap::Args;
use client::{Endpoint, Security, security::read_properties};

use super::{
    BOOTSTRAP_SERVERS,
    secrets::is_secret,
    selection::warn_if_overridden,
    store::{Name, Store},
};
use crate::{
    Context, Error,
    command_config::{KEYS_OF_FLAGS, without_schemes},
    outcomes::Outcomes,
    output::Output,
    password, printable,
    setting::{Setting, setting},
};

const EXAMPLES: &str = "\
Examples:
  ottla profile create staging --bootstrap kafka.staging:9092 --use
  ottla profile create prod --command-config client.properties
  ottla profile create prod --bootstrap kafka-1:9093 --set security.protocol=SASL_SSL \\
    --set sasl.mechanism=SCRAM-SHA-512 --set sasl.username=alice --ask sasl.password";

type Properties = BTreeMap<String, String>;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Create {
    /// The profile.
    name: Name,
    /// Bootstrap brokers, separated by commas [default: those of --command-config].
    #[arg(long, short = 'b', visible_alias = "bootstrap-server", value_name = "HOST:PORT")]
    bootstrap: Option<String>,
    /// A file of Kafka's client properties to copy. Its relative paths become absolute.
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Set a client property that is not a secret. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<Setting>,
    /// Read this property's value from a prompt, or from standard input. May be repeated.
    #[arg(long, value_name = "KEY")]
    ask: Vec<String>,
    /// Also make it the current profile.
    #[arg(long = "use")]
    is_current: bool,
    /// Replace a profile of that name.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: Output,
}

impl Create {
    pub(super) async fn run(self, store: &Store, mut context: Context) -> Result<(), Error> {
        let name = &self.name;
        if !self.force && store.path(name).exists() {
            let error = Error::Usage(format!("profile {name} already exists"));
            return Err(error.with_tip("--force replaces it"));
        }
        let mut properties = self.given()?;
        for key in &self.ask {
            let value = password::read(None, format!("{}: ", printable(key))).await?;
            properties.insert(key.clone(), value.expose().clone());
        }
        for key in KEYS_OF_FLAGS {
            if properties.remove(key).is_some() {
                context.note(format_args!("{key} is left out; the flags of each command decide"));
            }
        }
        make_paths_absolute(&mut properties).map_err(Error::Input)?;
        Security::from_properties(&properties).map_err(|error| Error::Usage(error.to_string()))?;
        store.write(name, &properties)?;
        let mut line = format!("profile {name} created");
        if self.is_current {
            store.set_current(Some(name))?;
            warn_if_overridden(&mut context);
            line.push_str(", and is the current one");
        }
        let mut outcomes = Outcomes::new("profile");
        outcomes.success(name, line, "created");
        outcomes.finish(context, &self.output)
    }

    /// The properties of the file and the flags. No error quotes a value, which may be a secret.
    fn given(&self) -> Result<Properties, Error> {
        let mut properties = Properties::new();
        if let Some(path) = &self.command_config {
            let read = read_properties(path);
            properties.extend(read.map_err(|it| Error::Usage(format!("--command-config {it}")))?);
        }
        for Setting { key, value } in &self.set {
            if is_secret(key, value) {
                let key = printable(key);
                let message = format!("{key} holds a secret, and other users can read arguments");
                return Err(Error::Usage(message).with_tip(format!("use --ask {key}")));
            }
            properties.insert(key.clone(), value.clone());
        }
        if self.ask.iter().any(|key| key.is_empty() || key.contains('=')) {
            return Err(Error::Usage("--ask takes a key, without a value".to_owned()));
        }
        if self.ask.len() > 1 && !io::stdin().is_terminal() {
            let error = Error::Usage("standard input can hold only one value of --ask".to_owned());
            return Err(error.with_tip("--command-config /dev/stdin reads several properties"));
        }
        let librdkafka = properties.remove("metadata.broker.list");
        let in_file = properties.remove(BOOTSTRAP_SERVERS).or(librdkafka);
        let servers = self.bootstrap.clone().or(in_file).ok_or_else(|| {
            Error::Usage("the cluster's address is missing".to_owned())
                .with_tip("give --bootstrap HOST:PORT, or bootstrap.servers in --command-config")
        })?;
        let servers = without_schemes(servers.trim());
        if servers.contains('@') || Endpoint::parse_list(&servers).is_err() {
            return Err(Error::Usage(
                "the cluster's address is not a list of HOST:PORT".to_owned(),
            ));
        }
        properties.insert(BOOTSTRAP_SERVERS.to_owned(), servers);
        Ok(properties)
    }
}

/// A profile is used from any working directory.
fn make_paths_absolute(properties: &mut Properties) -> io::Result<()> {
    for (key, value) in properties {
        let (prefix, path) = match value.trim().strip_prefix("file:") {
            Some(path) if key.ends_with(".url") => {
                ("file:", path.strip_prefix("//").unwrap_or(path))
            }
            _ if key.ends_with(".location") => ("", value.trim()),
            _ => continue,
        };
        // For librdkafka, `probe` selects the system's authorities.
        if !path.is_empty() && path != "probe" {
            *value = format!("{prefix}{}", path::absolute(path)?.display());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_relative_paths_change() {
        let here = std::env::current_dir().unwrap().display().to_string();
        for (key, value, expected) in [
            ("ssl.truststore.location", "ca.p12", format!("{here}/ca.p12")),
            ("sasl.oauthbearer.token.endpoint.url", "file:jwt", format!("file:{here}/jwt")),
            ("ssl.key.location", "/etc/key.pem", "/etc/key.pem".to_owned()),
            ("ssl.ca.location", "probe", "probe".to_owned()),
            ("sasl.password", "file:x", "file:x".to_owned()),
        ] {
            let mut properties = Properties::from([(key.to_owned(), value.to_owned())]);
            make_paths_absolute(&mut properties).unwrap();
            assert_eq!(properties[key], expected);
        }
    }
}
