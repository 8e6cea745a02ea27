//! `--schema-registry` and the registry's client keys, which `consume` and `produce` share.

use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use serdes::{Format, Registry, RegistrySettings};

use crate::{Error, connect::Connect, printable};

/// The prefix of the registry's keys in a client's properties.
const PREFIX: &str = "schema.registry.";

/// Confluent's clients also read these without the prefix. A bare `ssl.*` key is for the brokers.
const BARE_KEYS: [&str; 2] = ["basic.auth.user.info", "bearer.auth.token"];

#[derive(Debug, Args)]
pub(crate) struct RegistryFlags {
    /// The URL of a schema registry with Confluent's API.
    ///
    /// The default is schema.registry.url in --command-config or the profile, which also hold
    /// basic.auth.user.info, bearer.auth.token and schema.registry.ssl.*.
    #[arg(long, value_name = "URL", env = "OTTLA_SCHEMA_REGISTRY", hide_env_values = true)]
    schema_registry: Option<String>,
}

impl RegistryFlags {
    /// Whether the flag or its variable has a URL.
    pub(crate) fn is_set(&self) -> bool {
        self.schema_registry.as_ref().is_some_and(|url| !url.is_empty())
    }

    /// `None` without a URL. Nothing is sent yet.
    pub(crate) fn registry(&self, connect: &Connect) -> Result<Option<Registry>, Error> {
        // An unreadable file fails here, so the later lookups cannot fail.
        let in_file = connect.property(&format!("{PREFIX}url"))?;
        let url =
            self.schema_registry.clone().filter(|url| !url.is_empty()).or_else(|| in_file.clone());
        // A profile's login goes only to its own registry.
        let is_foreign = connect.uses_profile() && in_file.is_some() && url != in_file;
        let property = |key: &str| connect.property(key).ok().flatten().filter(|_| !is_foreign);
        let lookup = |key: &str| match key {
            "url" => url.clone(),
            _ => property(&format!("{PREFIX}{key}"))
                .or_else(|| property(key).filter(|_| BARE_KEYS.contains(&key))),
        };
        let settings = RegistrySettings::from_lookup(PREFIX, lookup).map_err(|it| explain(&it))?;
        let registry = settings.map(|settings| Registry::new(settings, connect.timeout.limit()));
        registry.transpose().map_err(|error| explain(&error))
    }
}

/// The command's error, with the exit code of its cause.
pub(crate) fn explain(error: &serdes::Error) -> Error {
    let message = printable(&error.to_string());
    match error {
        serdes::Error::Schema(_) => Error::NotFound(message),
        serdes::Error::Registry(_) => Error::Cluster(message),
        _ => Error::Usage(message),
    }
}

/// Parses the formats that `is_offered` accepts, and lists them in the help.
pub(crate) fn formats(is_offered: fn(&Format) -> bool) -> impl TypedValueParser<Value = Format> {
    let names = Format::ALL.into_iter().filter(is_offered).map(Format::name);
    PossibleValuesParser::new(names).try_map(|name| name.parse::<Format>())
}
