//! `--schema-registry` and the registry's client keys, and the way to the cluster's own registry.

use std::{sync::mpsc, time::Duration};

use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use client::Cluster;
use protocol::{
    ErrorCode,
    api::call_registry::{CallRegistryRequest, CallRegistryResponse},
};
use serdes::{Format, Registry, RegistrySettings};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

use crate::{Error, connect::Connect, printable};

const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The prefix of the registry's keys in a client's properties.
const PREFIX: &str = "schema.registry.";

/// Confluent's clients also read these without the prefix. A bare `ssl.*` key is for the brokers.
const BARE_KEYS: [&str; 2] = ["basic.auth.user.info", "bearer.auth.token"];

#[derive(Clone, Debug, Args)]
pub(crate) struct RegistryFlags {
    /// The URL of a schema registry with Confluent's API.
    ///
    /// The default is schema.registry.url in --command-config or the profile, which also hold
    /// basic.auth.user.info, bearer.auth.token and schema.registry.ssl.*. Without any URL, it is the
    /// cluster's own registry.
    #[arg(long, value_name = "URL", env = "OTTLA_SCHEMA_REGISTRY", hide_env_values = true)]
    schema_registry: Option<String>,
}

impl RegistryFlags {
    /// Whether the flag or its variable has a URL.
    pub(crate) fn is_set(&self) -> bool {
        self.schema_registry.as_ref().is_some_and(|url| !url.is_empty())
    }

    /// The registry at the URL, or else the cluster's, if it has one.
    pub(crate) async fn find(&self, connect: &Connect) -> Result<Option<Registry>, Error> {
        match self.registry(connect)? {
            None => {
                Box::pin(
                    connect
                        .within(async { of_cluster(connect.cluster(false).await?, connect).await }),
                )
                .await
            }
            named => Ok(named),
        }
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
        at_url(url.as_deref(), property, connect.timeout.limit())
    }
}

/// The registry at a URL, with the login and the TLS settings in a client's properties. `None`
/// without a URL. Nothing is sent yet.
pub(crate) fn at_url(
    url: Option<&str>,
    property: impl Fn(&str) -> Option<String>,
    limit: Duration,
) -> Result<Option<Registry>, Error> {
    let lookup = |key: &str| match key {
        "url" => url.map(str::to_owned),
        _ => property(&format!("{PREFIX}{key}"))
            .or_else(|| property(key).filter(|_| BARE_KEYS.contains(&key))),
    };
    let settings = RegistrySettings::from_lookup(PREFIX, lookup).map_err(|it| explain(&it))?;
    let registry = settings.map(|settings| Registry::new(settings, limit));
    registry.transpose().map_err(|error| explain(&error))
}

/// The cluster's registry, through a broker's listener and with its login. `None` if it is off, or the cluster is not Ottla.
pub(crate) async fn of_cluster(
    cluster: Cluster,
    connect: &Connect,
) -> Result<Option<Registry>, Error> {
    let probe = CallRegistryRequest {
        method: "GET".to_owned(),
        target: "/".to_owned(),
        principal: None,
        ..Default::default()
    };
    match call(cluster.clone(), probe).await {
        Err(client::Error::UnsupportedVersion { .. }) => return Ok(None),
        Ok(response) if response.error_code == ErrorCode::UnsupportedVersion => return Ok(None),
        response => response?,
    };
    let runtime = Handle::current();
    let transport = move |request, limit| {
        let ((sender, receiver), calling) = (mpsc::sync_channel(1), call(cluster.clone(), request));
        runtime.spawn(async move { timeout(limit, calling).await.map(|it| drop(sender.send(it))) });
        match receiver
            .recv()
            .map_err(|_| "no response in time")?
            .map_err(|error| error.to_string())?
        {
            response if response.error_code.is_none() => Ok(response),
            response => Err(response.error_code.to_string()),
        }
    };
    Ok(Some(Registry::of_cluster(Box::new(transport), connect.timeout.limit())))
}

/// Tries the brokers until one responds. The caller limits the time.
async fn call(
    cluster: Cluster,
    request: CallRegistryRequest,
) -> Result<CallRegistryResponse, client::Error> {
    loop {
        match async { cluster.any().await?.call(&request).await }.await {
            Err(error) if error.is_retriable() && request.method != "DELETE" => {
                sleep(RETRY_BACKOFF).await
            }
            result => return result,
        }
    }
}

/// The error of a command or a flag without a registry.
pub(crate) fn needed_by(user: &str) -> Error {
    Error::Usage(format!("{user} needs a schema registry")).with_tip("give --schema-registry URL, or schema.registry.url in --command-config or the profile; ottla.registry.listener on a broker turns on the cluster's own")
}

/// Runs calls of a registry's client, which block.
pub(crate) async fn off_runtime<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    controller::blocking::spawn(work).await.expect("the registry's client does not panic")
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
