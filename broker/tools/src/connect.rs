//! The flags that name a cluster and its topics, and the connection to that cluster.

use std::{
    io,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use clap::Args;
use client::{Cluster, ClusterOptions, Connection, ConnectionOptions, Endpoint, Env};
use controller::join::join_all;
use protocol::{ApiKey, TopicName};
use tokio::time::sleep;

use crate::{
    Context, Error, access,
    command_config::{ClientSettings, CommandConfig},
    diagnosis::is_dns_failure,
    printable,
    profile::selection::{Selected, Sources},
    progress::Progress,
    timeout::Timeout,
};

/// A spinner is shown once connecting has taken this long.
const SPINNER_DELAY: Duration = Duration::from_secs(1);

/// For how long a refused connection is retried without `--timeout`. A node that was just started binds
/// its port much sooner.
const REFUSAL_WAIT: Duration = Duration::from_millis(1500);

/// The minimum connect timeout for each of several bootstrap addresses.
const CONNECT_TIMEOUT_MIN: Duration = Duration::from_millis(500);

const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";

/// The kind of listener that the bootstrap addresses belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listener {
    Broker,
    Controller,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct Connect {
    #[command(flatten)]
    sources: Sources,
    /// Bootstrap brokers, separated by commas [default: 127.0.0.1:9092].
    #[arg(
        long,
        short = 'b',
        visible_alias = "bootstrap-server",
        alias = "brokers",
        value_name = "HOST:PORT",
        env = "OTTLA_BOOTSTRAP",
        hide_env_values = true
    )]
    bootstrap: Option<String>,
    #[command(flatten)]
    config: CommandConfig,
    /// Connect as saved by `ottla profile create`.
    ///
    /// Without any of --profile, --bootstrap, --command-config and their variables, the profile of
    /// `ottla profile use` applies.
    #[arg(long, value_name = "NAME", env = "OTTLA_PROFILE", hide_env_values = true)]
    profile: Option<String>,
    #[command(flatten)]
    pub(crate) timeout: Timeout,
    /// Read once, so that a command keeps its cluster when the current profile changes.
    #[arg(skip)]
    selected: Arc<OnceLock<Result<Option<Selected>, Error>>>,
}

impl Connect {
    /// For a command with flags of its own, to which no profile applies.
    pub(crate) fn with_config(config: CommandConfig, timeout: Timeout) -> Self {
        Self {
            sources: Sources::default(),
            bootstrap: None,
            config,
            profile: None,
            timeout,
            selected: Arc::new(Ok(None).into()),
        }
    }

    /// Connects to the cluster.
    pub(crate) async fn cluster(&self, allow_auto_topic_creation: bool) -> Result<Cluster, Error> {
        let connecting = self.cluster_unless_controller(allow_auto_topic_creation);
        connecting.await.map_err(explain_controller_listener)
    }

    /// Like [`Self::cluster`], but a controller listener gives the client's error for the Metadata API.
    pub(crate) async fn cluster_unless_controller(
        &self,
        allow_auto_topic_creation: bool,
    ) -> Result<Cluster, Error> {
        let options = ClusterOptions { allow_auto_topic_creation, ..Default::default() };
        Box::pin(self.open(Listener::Broker, options)).await
    }

    /// Connects to brokers or to controllers. The flags override the timeouts and the client id of
    /// `options`.
    pub(crate) async fn open(
        &self,
        listener: Listener,
        mut options: ClusterOptions,
    ) -> Result<Cluster, Error> {
        let bootstrap = self.endpoints()?;
        options.retry_for = self.timeout.retry_for();
        let settings = self.settings()?;
        if settings.client_id.is_some() {
            options.connection.client_id.clone_from(&settings.client_id);
        }

        // Addresses are tried in order, and an unresponsive one must leave time for the others.
        if let Ok(count @ 2..) = u32::try_from(bootstrap.len()) {
            let share = (self.timeout.limit() / count).max(CONNECT_TIMEOUT_MIN);
            options.connection.connect_timeout = options.connection.connect_timeout.min(share);
        }

        let (env, endpoints) = (settings.env.clone(), bootstrap.clone());
        let connecting = async {
            match listener {
                Listener::Broker => Cluster::connect(env, endpoints, options).await,
                Listener::Controller => {
                    Cluster::connect_to_controllers(env, endpoints, options).await
                }
            }
        };
        let waiting = async {
            sleep(SPINNER_DELAY).await;
            let _spinner =
                Progress::spinner(format!("waiting for a broker at {}", self.bootstrap()));
            std::future::pending().await
        };
        tokio::select! {
            biased;
            connected = connecting => connected.map_err(|error| self.name_profile(self.explain(error))),
            error = Box::pin(self.no_broker_there(&settings.env, &bootstrap)) => Err(self.name_profile(self.explain(error))),
            never = waiting => never,
        }
    }

    /// Completes if every address serves HTTP or refuses connections, which retries hardly change.
    async fn no_broker_there(&self, env: &Env, bootstrap: &[Endpoint]) -> client::Error {
        sleep(REFUSAL_WAIT).await;
        let options = ConnectionOptions::default();
        let attempts = bootstrap.iter().map(|Endpoint { host, port }| {
            Connection::open_without_login(&*env.net, host, *port, &options)
        });
        let is_final = |error: &client::Error| match error {
            client::Error::Connect { source, .. } => {
                source.kind() == io::ErrorKind::ConnectionRefused
                    && self.timeout.explicit().is_none()
            }
            error => serves_http(error),
        };
        let errors = join_all(attempts).await.into_iter().map(|it| it.err().filter(is_final));
        match errors.collect::<Option<Vec<_>>>().and_then(|mut errors| errors.pop()) {
            Some(error) => error,
            None => std::future::pending().await,
        }
    }

    /// Runs a command, or the start of one that streams records, within `--timeout`.
    pub(crate) async fn within<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let result = self.timeout.bound(self.env()?, &self.endpoints()?, work).await;
        result.map_err(|error| self.name_profile_after_timeout(error))
    }

    /// Runs the endless part of a consumer: see [`Timeout::while_reachable`].
    pub(crate) async fn while_reachable<T>(
        &self,
        cluster: &Cluster,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let result = self.timeout.while_reachable(&self.endpoints()?, cluster, work).await;
        result.map_err(|error| self.name_profile_after_timeout(error))
    }

    /// The addresses as given, for the commands that a message suggests.
    pub(crate) fn bootstrap(&self) -> &str {
        let given = self.bootstrap.as_deref().filter(|_| matches!(self.profile(), Ok(None)));
        let in_file = || self.settings().ok()?.bootstrap.as_deref();
        given.or_else(in_file).unwrap_or(DEFAULT_BOOTSTRAP)
    }

    /// The file of `--command-config` or of the profile, likewise.
    pub(crate) fn command_config(&self) -> Option<&Path> {
        match self.profile() {
            Ok(Some(profile)) => Some(&profile.path),
            _ => self.config.path(),
        }
    }

    /// Names the profile in use before a command changes or deletes something, since the command line
    /// may not show the cluster.
    pub(crate) fn announce(&self, context: &mut Context) {
        if let Ok(Some(Selected { name, .. })) = self.profile() {
            context.note(format_args!("using profile {name} ({})", printable(self.bootstrap())));
        }
    }

    pub(crate) fn uses_profile(&self) -> bool {
        matches!(self.profile(), Ok(Some(_)))
    }

    fn profile(&self) -> Result<Option<&Selected>, Error> {
        let has_other = self.bootstrap.is_some() || self.config.path().is_some();
        match self.selected.get_or_init(|| self.sources.select(self.profile.as_deref(), has_other))
        {
            Ok(selected) => Ok(selected.as_ref()),
            // Never `NotFound`, whose exit code would claim that the topic or group is missing.
            Err(error) => Err(match error.tip() {
                Some(tip) => Error::Usage(error.to_string()).with_tip(tip),
                None => Error::Usage(error.to_string()),
            }),
        }
    }

    fn settings(&self) -> Result<&ClientSettings, Error> {
        match self.profile()? {
            Some(profile) => Ok(&profile.settings),
            None => self.config.settings(),
        }
    }

    /// Starts the tip of a connection error with the profile in use.
    fn name_profile(&self, error: Error) -> Error {
        let Ok(Some(Selected { name, .. })) = self.profile() else { return error };
        let prefix = format!("profile {name} is in use; ");
        match access::explain(error) {
            Error::Advised { error, tip } if !tip.starts_with(&prefix) => {
                let flags = ["--command-config FILE", "--command-config", "in --bootstrap"];
                let pairs = flags.into_iter().zip(["the profile", "the profile", "in the profile"]);
                let tip = pairs.fold(tip, |tip, (flag, text)| tip.replace(flag, text));
                Error::Advised { error, tip: prefix + &tip }
            }
            error => error,
        }
    }

    fn name_profile_after_timeout(&self, error: Error) -> Error {
        let is_timeout = error.tip().is_some_and(|tip| tip.starts_with("--timeout"));
        if is_timeout { self.name_profile(error) } else { error }
    }

    /// A key of the `--command-config` file or of the profile, unless its value is empty.
    pub(crate) fn property(&self, key: &str) -> Result<Option<String>, Error> {
        Ok(self.settings()?.property(key).map(str::to_owned))
    }

    /// The environment of every connection, with the TLS and SASL settings.
    pub(crate) fn env(&self) -> Result<&Env, Error> {
        Ok(&self.settings()?.env)
    }

    fn endpoints(&self) -> Result<Vec<Endpoint>, Error> {
        let profile = self.profile()?;
        Endpoint::parse_list(self.bootstrap()).map_err(|error| match profile {
            Some(Selected { name, .. }) => Error::Usage(format!("profile {name}: {error}")),
            None => Error::Usage(format!("--bootstrap: {error}")),
        })
    }

    /// Adds a tip to a connection error.
    fn explain(&self, error: client::Error) -> Error {
        let address = self.bootstrap();
        let tip = match &error {
            error if is_dns_failure(error) => {
                "the DNS lookup failed: check the host name in --bootstrap".to_owned()
            }
            client::Error::Connect { source, .. } if source.to_string().starts_with("no OAuth") => {
                "check sasl.oauthbearer.token.endpoint.url in --command-config".to_owned()
            }
            client::Error::Connect { source, .. }
                if source.to_string().starts_with("no Kerberos") =>
            {
                "check the realm's kdc in /etc/krb5.conf, or in the file of KRB5_CONFIG".to_owned()
            }
            client::Error::Connect { .. } => {
                "is a node running there? `ottla start` starts one on 127.0.0.1:9092; \
                 --bootstrap HOST:PORT selects another address, and --timeout SECONDS waits for one"
                    .to_owned()
            }
            error if serves_http(error) => format!(
                "{address} may be the admin port, with the console; --bootstrap takes a broker's \
                 listener, usually on port 9092"
            ),
            client::Error::Disconnected { .. } | client::Error::Malformed { .. }
                if self.command_config().is_some() =>
            {
                format!("is {address} a client listener with the protocol of --command-config?")
            }
            client::Error::Disconnected { .. } | client::Error::Malformed { .. } => format!(
                "the server at {address} does not speak the Kafka protocol in plain text: is it \
                 a client listener without TLS?"
            ),
            _ => return error.into(),
        };
        Error::from(error).with_tip(tip)
    }
}

/// Names the cause if Metadata was refused because the address is that of a controller listener.
pub(crate) fn explain_controller_listener(error: Error) -> Error {
    match error {
        Error::Client(client::Error::UnsupportedVersion {
            api: ApiKey::Metadata, address, ..
        }) => {
            Error::Cluster(format!("{address} is a controller listener, which serves no clients"))
                .with_tip("--bootstrap takes a broker's listener, usually on port 9092")
        }
        error => error,
    }
}

fn serves_http(error: &client::Error) -> bool {
    matches!(error, client::Error::Disconnected { reason, .. } if reason.to_string().ends_with("serves HTTP"))
}

/// One topic, as an argument or, as in Kafka's tools, as a flag.
#[derive(Debug, Args)]
pub(crate) struct TopicArgument {
    /// The topic.
    #[arg(value_name = "TOPIC", required_unless_present = "named")]
    topic: Option<String>,
    /// The topic, as a flag.
    #[arg(short = 't', long = "topic", value_name = "TOPIC", conflicts_with = "topic")]
    named: Option<String>,
}

impl TopicArgument {
    pub(crate) fn name(&self) -> TopicName {
        let name = self.topic.as_ref().or(self.named.as_ref());
        name.expect("clap requires one of the two").as_str().into()
    }
}

/// Several topics, as arguments or as a flag.
#[derive(Debug, Args)]
pub(crate) struct TopicArguments {
    /// The topics.
    #[arg(value_name = "TOPIC", required_unless_present = "named")]
    topics: Vec<String>,
    /// The topics, as a comma-separated flag.
    #[arg(
        short = 't',
        long = "topic",
        value_name = "TOPIC",
        value_delimiter = ',',
        conflicts_with = "topics"
    )]
    named: Vec<String>,
}

impl TopicArguments {
    pub(crate) fn names(&self) -> Vec<TopicName> {
        let names = if self.topics.is_empty() { &self.named } else { &self.topics };
        names.iter().map(|name| name.as_str().into()).collect()
    }
}
