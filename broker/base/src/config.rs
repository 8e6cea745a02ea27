//! A node's configuration, read from Kafka's `server.properties` with Kafka's keys.
//!
//! One typed table (`keys`) drives parsing, defaults, validation, DescribeConfigs and
//! `docs/reference/configuration.md`. The environment overrides the file, and the command line overrides
//! both. The result is a fully parsed and validated [`BrokerConfig`]. The caller supplies the
//! file's text and the environment in [`Sources`], so loading calls the operating system only for
//! config providers, for the JAAS file, for a container's mounts and for host names in
//! `max.connections.per.ip.overrides`.

mod authorizer;
mod cluster_id;
mod console;
pub mod cordon;
mod debug;
mod defaults;
mod delegation_tokens;
mod describe;
pub mod dynamic;
#[cfg(feature = "cli")]
pub mod effect;
mod endpoints;
mod environment;
mod error;
mod groups;
mod image;
mod image_edits;
mod image_secrets;
mod initial_users;
mod jvm_options;
mod keys;
mod listener;
mod memory;
mod peers;
mod providers;
mod quorum;
mod quotas;
pub mod remote_storage;
mod replica_selector;
mod reserve;
mod restrictions;
mod roles;
mod rules;
mod sasl;
#[cfg(feature = "cli")]
mod schema_registry;
mod scrub;
mod security;
mod share;
mod sources;
mod system;
mod tls;
pub mod topic_config;
mod transactions;
mod volumes;
mod wire;
mod zookeeper;

#[cfg(any(test, feature = "test-support"))]
pub mod generated_page;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, net::IpAddr, path::PathBuf, time::Duration};

use coordinator::GroupConfig;
use metadata::config::Overrides;
use protocol::BrokerId;

pub(crate) use self::{
    sasl::{JwksSource, OAuthSettings, SaslListener},
    tls::TlsListener,
};
pub use self::{
    sasl::{SaslSettings, client_jaas},
    tls::TlsSettings,
};
pub use authorizer::AuthorizerSettings;
pub use cluster_id::ClusterId;
pub use console::{ConsoleSettings, RecordsAccess};
pub use delegation_tokens::DelegationTokenSettings;
pub use describe::{describe_broker, describe_cluster_default};
pub use environment::is_container;
pub use error::{ConfigError, Origin};
pub use groups::OffsetsTopic;
pub use groups::group_layers;
pub use image::{is_image_file, is_image_log_dir};
pub use image_edits::check_image_edits;
pub(crate) use initial_users::InitialPassword;
pub use initial_users::InitialUser;
pub use jvm_options::jvm_kerberos_file;
pub use keys::all as broker_keys;
pub use keys::key as broker_key;
pub use listener::{Address, Listener, SecurityProtocol};
pub use memory::{MemoryShares, Share};
pub use peers::PeerSettings;
pub(crate) use peers::{NodeLogin, PeerListener};
pub use providers::Providers;
pub use quorum::{Quorum, Voter};
pub use quotas::{QuotaSettings, QuotaWindow};
pub use replica_selector::ReplicaSelector;
pub use roles::Roles;
pub use scrub::ScrubConfig;
pub use share::ShareSettings;
pub use sources::Sources;
pub use transactions::{TransactionSettings, TransactionsTopic};
pub use volumes::volume_warnings;
pub use wire::to_wire;

pub use remote_storage::RemoteStorageConfig;
pub use reserve::Reserve;
pub use system::read_text;

use endpoints::Endpoints;
use memory::explicit_size;
use security::Security;
use sources::{FOREVER, Settings};

/// The number of Raft heartbeats that a voter must miss before it starts an election.
const HEARTBEATS_PER_ELECTION_TIMEOUT: u32 = 4;

/// A node's validated configuration. A duration that Kafka treats as infinite is a hundred years
/// here, or `None` if it disables a periodic task.
#[derive(Clone, PartialEq)]
pub struct BrokerConfig {
    /// This node's id.
    pub node_id: BrokerId,
    /// `process.roles`.
    pub roles: Roles,
    /// `broker.rack`.
    pub rack: Option<String>,

    /// The address of the admin port, which serves metrics.
    pub admin_listener: Option<Address>,
    /// `ottla.registry.listener`, on a broker.
    pub registry_listener: Option<Address>,
    /// The time from which a request is logged as slow. `None` if none is.
    pub request_slow_time: Option<Duration>,
    /// The settings of the web console on the admin port.
    pub console: ConsoleSettings,
    /// `ottla.admin.login.required`, if it is set.
    #[doc(hidden)]
    pub admin_requires_login: Option<bool>,
    /// The listeners to bind.
    pub listeners: Vec<Listener>,
    /// The endpoints advertised to clients and other brokers.
    pub advertised_listeners: Vec<Listener>,
    /// The endpoints advertised for this node's controller listeners.
    pub advertised_controller_listeners: Vec<Listener>,
    /// The listener for traffic between brokers.
    pub inter_broker_listener_name: String,
    /// The names of the controller listeners. The configured controllers are reached on the first.
    pub controller_listener_names: Vec<String>,
    /// The TLS settings of the listeners and the admin port.
    pub tls: TlsSettings,
    /// The logins that the listeners accept, and the node's own.
    pub sasl: SaslSettings,
    /// The security of the connections to other nodes.
    pub peers: PeerSettings,
    /// The authorizer's settings. `None` if everything is allowed.
    pub authorizer: Option<AuthorizerSettings>,
    /// `ottla.acls.ignore`.
    #[doc(hidden)]
    pub may_ignore_acls: bool,
    /// `ottla.mirror.config.providers`.
    pub mirror_providers: Providers,
    /// The configured voters or bootstrap servers.
    pub quorum: Quorum,
    /// Whether this node is configured as the quorum's only voter.
    pub is_quorum_of_one: bool,
    /// `controller.quorum.auto.join.enable`.
    pub quorum_auto_join: bool,
    /// Whether the node formats its empty directories at start. Only a sole voter without a
    /// configuration file does: on other nodes an empty directory may be an unmounted disk.
    pub formats_itself: bool,
    /// The cluster id from the environment. Empty directories are formatted with it.
    pub cluster_id: Option<ClusterId>,
    /// The voters of `KAFKA_INITIAL_CONTROLLERS` or `STORAGE_FORMAT_ARGS`, if this controller is one of
    /// them.
    pub initial_voters: Vec<Voter>,
    /// The brokers that must report that they have no data, before a new quorum is bootstrapped.
    pub quorum_bootstrap_brokers: Vec<BrokerId>,

    /// The directories that hold partition logs.
    pub log_dirs: Vec<PathBuf>,
    /// The directory of the metadata log. It may be one of `log_dirs`.
    pub metadata_log_dir: PathBuf,
    /// `ottla.files.private.enable`.
    #[doc(hidden)]
    pub has_private_files: bool,
    /// The free disk space below which produce requests are rejected. The default scales down on a
    /// small volume.
    pub log_dir_free_bytes_min: u64,
    /// The number of metadata log entries between two snapshots.
    pub metadata_snapshot_entries: u64,
    /// The number of metadata log entries retained behind a snapshot.
    pub metadata_log_entries_kept: u64,
    /// The number of logs recovered concurrently in each directory.
    pub recovery_threads_per_data_dir: usize,
    /// The interval between retention checks.
    pub log_retention_check_interval: Duration,
    /// The interval between checks for logs that need a flush. `None` disables them.
    pub log_flush_scheduler_interval: Option<Duration>,
    /// The interval between recovery point checkpoints.
    pub recovery_point_checkpoint_interval: Duration,
    /// Whether the records of compressed batches are validated.
    pub compressed_batch_validation_enable: bool,
    /// Whether log compaction runs.
    pub log_cleaner_enable: bool,
    /// The number of logs compacted concurrently.
    pub log_cleaner_threads: usize,
    /// The total size of all cleaners' offset maps, in bytes.
    pub log_cleaner_dedupe_buffer_size: usize,
    /// The limit on all cleaners' combined I/O.
    pub log_cleaner_io_bytes_per_second_max: f64,
    /// How long a cleaner sleeps when no log needs compaction.
    pub log_cleaner_backoff: Duration,
    /// How long an idle producer's state is kept.
    pub producer_id_expiration: Duration,
    /// The interval between checks for expired producer ids.
    pub producer_id_expiration_check_interval: Duration,
    /// The settings of tiered storage. `None` if it is off, or the node is no broker.
    #[doc(hidden)]
    pub remote_storage: Option<RemoteStorageConfig>,

    /// The size limit of a request.
    pub socket_request_bytes_max: usize,
    /// The unsent bytes of a connection whose throughput needs no more. `None` for an even part.
    pub socket_send_buffer_bytes: Option<u64>,
    /// The same for the receive buffer.
    pub socket_receive_buffer_bytes: Option<u64>,
    /// The connection limit of each listener.
    pub connections_max: usize,
    /// The connection limit of each IP address.
    pub connections_per_ip_max: usize,
    /// Per-address overrides of `connections_per_ip_max`.
    pub connections_per_ip_overrides: BTreeMap<IpAddr, usize>,
    /// The idle time after which a connection is closed.
    pub connections_max_idle: Duration,
    /// The memory limit for buffered requests.
    pub request_bytes_queued_max: usize,
    /// The shares of `ottla.memory.bytes`.
    #[doc(hidden)]
    pub memory: MemoryShares,
    /// The size limit of a Fetch response.
    pub fetch_bytes_max: usize,
    /// `ottla.fetch.verify.every.read`.
    pub fetch_verifies_every_read: bool,
    /// The size from which a partition's batches are sent with `sendfile`.
    pub fetch_zero_copy_bytes_min: usize,
    /// The size limit of each log directory's journal; 0 turns it off.
    pub log_journal_bytes: usize,
    /// `ottla.log.dirs.ephemeral`.
    pub is_ephemeral: bool,
    /// The background scrub; `None` if it is off.
    pub scrub: Option<ScrubConfig>,
    /// `ottla.set.aside.retention.ms`; `None` for ever.
    pub set_aside_retention: Option<Duration>,
    /// `ottla.trash.volume.percent.max`.
    pub trash_volume_percent_max: u64,
    /// `ottla.lost.log.dirs`.
    pub lost_log_dirs: Vec<String>,
    /// The capacity of the incremental fetch session cache.
    pub fetch_sessions_max: usize,
    /// The windows of client quotas.
    pub quotas: QuotaSettings,
    /// The maximum number of partitions in a DescribeTopicPartitions response.
    pub described_partitions_max: usize,
    /// The size limit of a client's telemetry push.
    pub telemetry_bytes_max: usize,
    /// The timeout of a request to another node.
    pub request_timeout: Duration,
    /// The initial timeout for connecting to another node.
    pub connection_setup_timeout: Duration,

    /// Whether a Metadata request may create a missing topic.
    pub auto_create_topics_enable: bool,
    /// `num.partitions`, as CreateTopics takes it: -1 if this node leaves it to the cluster.
    pub num_partitions: i32,
    /// `default.replication.factor`, likewise.
    pub default_replication_factor: i16,

    /// The group coordinator's settings.
    pub groups: GroupConfig,
    /// Whether `group.coordinator.rebalance.protocols` includes `consumer` (KIP-848).
    pub serves_consumer_protocol: bool,
    /// The settings with which `__consumer_offsets` is created.
    pub offsets_topic: OffsetsTopic,
    /// How long an offset commit may wait for replication.
    pub offsets_commit_timeout: Duration,
    /// The settings of share groups.
    pub share: ShareSettings,
    /// The settings of transactions.
    pub transactions: TransactionSettings,
    /// The settings of delegation tokens.
    pub delegation_tokens: DelegationTokenSettings,
    /// The SCRAM users that a controller is formatted with.
    pub initial_users: Vec<InitialUser>,

    /// Whether a broker moves its leaderships to other replicas before it stops.
    pub controlled_shutdown_enable: bool,
    /// The timeout of a controlled shutdown, after which the broker stops anyway.
    pub controlled_shutdown_time_max: Duration,
    /// The interval between a broker's heartbeats to the controller.
    pub broker_heartbeat_interval: Duration,
    /// The time without a heartbeat after which a broker is fenced.
    pub broker_session_timeout: Duration,
    /// The timeout of the first registration with the controller.
    pub initial_broker_registration_timeout: Duration,
    /// The timeout of the whole startup.
    pub startup_time_max: Duration,

    /// How long a follower may lag before it is removed from the ISR.
    pub replica_lag_time_max: Duration,
    /// The timeout of a follower's Fetch request.
    pub replica_socket_timeout: Duration,
    /// The per-partition size limit of a follower's fetch.
    pub replica_fetch_bytes_max: usize,
    /// How long the leader may delay a follower's fetch while waiting for records.
    pub replica_fetch_wait_max: Duration,
    /// The backoff after a failed fetch.
    pub replica_fetch_backoff: Duration,
    /// The bytes that a follower's fetch waits for, up to `replica_fetch_wait_max`.
    pub replica_fetch_bytes_min: usize,
    /// The total size limit of a follower's fetch.
    pub replica_fetch_response_bytes_max: usize,
    /// `replica.selector.class`.
    pub replica_selector: ReplicaSelector,
    /// The interval between high watermark checkpoints.
    pub high_watermark_checkpoint_interval: Duration,
    /// Whether the controller moves leadership back to preferred replicas.
    pub auto_leader_rebalance_enable: bool,
    /// The interval between checks for preferred leader elections.
    pub leader_imbalance_check_interval: Duration,

    /// The Raft election timeout.
    pub quorum_election_timeout: Duration,
    /// The interval between the Raft leader's heartbeats.
    pub quorum_heartbeat_interval: Duration,

    /// Every key that was set, as text: the static layer under dynamic and topic configuration.
    pub static_overrides: Overrides,
}

/// A loaded configuration and its warnings.
#[derive(Debug, Clone)]
pub struct Loaded {
    /// The configuration.
    pub config: BrokerConfig,
    /// Warnings to log, one line each.
    pub warnings: Vec<String>,
}

/// Whether a command needs the SASL logins. Often only the service's environment names their file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Logins {
    Required,
    /// No node starts with a configuration whose logins are missing.
    Optional,
}

impl BrokerConfig {
    /// Merges the sources and validates the result.
    ///
    /// # Errors
    /// One line that names the key, its value, where it was set, and what to do.
    pub fn load(sources: &Sources) -> Result<Loaded, ConfigError> {
        Self::load_with(sources, Logins::Required)
    }

    #[doc(hidden)]
    pub fn load_with(sources: &Sources, logins: Logins) -> Result<Loaded, ConfigError> {
        Self::load_within(sources, logins, None)
    }

    /// `memory_bytes` is the limit of the process's cgroup or machine.
    #[doc(hidden)]
    pub fn load_within(
        sources: &Sources,
        logins: Logins,
        memory_bytes: Option<u64>,
    ) -> Result<Loaded, ConfigError> {
        let mut settings = Settings::merge(sources)?;
        let memory = MemoryShares::from_settings(&mut settings, memory_bytes)?;
        let config = Self::from_settings(&mut settings, sources, logins, &memory);
        let config = config.map_err(|error| settings.redact(error))?;
        security::check_open_controllers(&config, &mut settings)?;
        console::check_admin_login(&config, &mut settings);
        Ok(Loaded { config, warnings: settings.warnings })
    }

    /// Whether any listener of the broker requires a login. One without may be reachable only from this machine.
    #[doc(hidden)]
    #[must_use]
    pub fn requires_login(&self) -> bool {
        let names = self.listeners.iter().map(|it| &it.name);
        names.filter(|name| !self.roles.broker || !self.is_controller_listener(name)).any(|name| {
            self.sasl.listeners.contains_key(name)
                || self.tls.listeners.get(name).is_some_and(TlsListener::requires_certificates)
        })
    }

    fn from_settings(
        settings: &mut Settings,
        sources: &Sources,
        logins: Logins,
        memory: &MemoryShares,
    ) -> Result<Self, ConfigError> {
        let roles = Roles::from_settings(settings)?;
        let node_id = roles::node_id(settings)?;
        let endpoints = Endpoints::from_settings(settings, roles, &sources.hostname)?;
        let quorum = Quorum::from_settings(settings, node_id, roles, &endpoints)?;
        security::check(settings, &endpoints, &sources.environment)?;
        let admin_listener = endpoints.http_listener(settings, "ottla.admin.listener", 9644)?;
        let console = ConsoleSettings::from_settings(
            settings,
            &endpoints,
            admin_listener.as_ref(),
            &sources.hostname,
        )?;
        let log_dirs = log_dirs(settings)?;
        let metadata_log_dir = match settings.text("metadata.log.dir") {
            Some(dir) => PathBuf::from(dir),
            None => log_dirs.first().expect("log_dirs is not empty").clone(),
        };
        let (initial_voters, is_quorum_of_one) = match roles.controller {
            true => quorum.own_voters(settings, &sources.environment, node_id, &endpoints)?,
            false => (Vec::new(), false),
        };
        let node = security::Node { roles, is_quorum_of_one, environment: &sources.environment };
        let Security { tls, sasl, peers, authorizer } =
            Security::from_settings(settings, &endpoints, node, logins)?;
        let (advertised_controller_listeners, advertised_listeners) = endpoints
            .advertised
            .iter()
            .cloned()
            .partition(|own| endpoints.is_controller_listener(own));
        let quorum_election_timeout = settings.millis("controller.quorum.election.timeout.ms")?;
        Ok(Self {
            node_id,
            roles,
            rack: settings.text("broker.rack"),

            admin_listener,
            registry_listener: endpoints
                .http_listener(settings, "ottla.registry.listener", 8081)?
                .filter(|_| roles.broker),
            // The only negative value is -1.
            request_slow_time: settings.millis("ottla.request.slow.ms").ok(),
            console,
            admin_requires_login: settings
                .value("ottla.admin.login.required")
                .map(|value| value.boolean()),
            listeners: endpoints.listeners,
            advertised_listeners,
            advertised_controller_listeners,
            inter_broker_listener_name: endpoints.inter_broker_listener,
            controller_listener_names: endpoints.controller_listeners,
            tls,
            sasl,
            peers,
            authorizer,
            may_ignore_acls: settings.boolean("ottla.acls.ignore"),
            mirror_providers: settings.mirror_providers.clone(),
            quorum,
            is_quorum_of_one,
            quorum_auto_join: settings.boolean("controller.quorum.auto.join.enable"),
            formats_itself: is_quorum_of_one && settings.is_single_node,
            cluster_id: ClusterId::from_environment(settings, &sources.environment)?,
            initial_voters,
            quorum_bootstrap_brokers: quorum::bootstrap_brokers(settings)?,

            log_dirs,
            metadata_log_dir,
            has_private_files: settings.boolean("ottla.files.private.enable"),
            log_dir_free_bytes_min: non_negative(settings, "ottla.log.dir.free.bytes.min"),
            metadata_snapshot_entries: non_negative(settings, "ottla.metadata.snapshot.entries"),
            metadata_log_entries_kept: non_negative(settings, "ottla.metadata.log.entries.kept"),
            recovery_threads_per_data_dir: settings.count("num.recovery.threads.per.data.dir")?,
            log_retention_check_interval: settings.millis("log.retention.check.interval.ms")?,
            log_flush_scheduler_interval: Some(settings.millis("log.flush.scheduler.interval.ms")?)
                .filter(|interval| *interval < FOREVER),
            recovery_point_checkpoint_interval: settings
                .millis("log.flush.offset.checkpoint.interval.ms")?,
            compressed_batch_validation_enable: settings
                .boolean("ottla.compressed.batch.validation.enable"),
            log_cleaner_enable: settings.boolean("log.cleaner.enable"),
            log_cleaner_threads: settings.count("log.cleaner.threads")?,
            log_cleaner_dedupe_buffer_size: settings
                .count("log.cleaner.dedupe.buffer.size")?
                .min(memory.bytes(Share::Cleaner)),
            log_cleaner_io_bytes_per_second_max: settings
                .double("log.cleaner.io.max.bytes.per.second"),
            log_cleaner_backoff: settings.millis("log.cleaner.backoff.ms")?,
            producer_id_expiration: settings.millis("producer.id.expiration.ms")?,
            producer_id_expiration_check_interval: settings
                .millis("producer.id.expiration.check.interval.ms")?,
            remote_storage: RemoteStorageConfig::from_settings(settings, roles, memory)?,

            socket_request_bytes_max: settings.count("socket.request.max.bytes")?,
            socket_send_buffer_bytes: explicit_size(settings, "socket.send.buffer.bytes"),
            socket_receive_buffer_bytes: explicit_size(settings, "socket.receive.buffer.bytes"),
            connections_max: settings.count("max.connections")?,
            connections_per_ip_max: settings.count("max.connections.per.ip")?,
            connections_per_ip_overrides: rules::connections_per_ip(
                settings,
                system::resolve_host,
            )?,
            connections_max_idle: connections_max_idle(settings)?,
            request_bytes_queued_max: memory.bytes(Share::Requests),
            memory: memory.clone(),
            fetch_bytes_max: settings.count("fetch.max.bytes")?,
            fetch_verifies_every_read: settings.boolean("ottla.fetch.verify.every.read"),
            fetch_zero_copy_bytes_min: settings.count("ottla.fetch.zero.copy.min.bytes")?,
            log_journal_bytes: settings.count("ottla.log.journal.bytes")?,
            is_ephemeral: settings.boolean("ottla.log.dirs.ephemeral"),
            scrub: ScrubConfig::from_settings(settings)?,
            set_aside_retention: settings
                .number("ottla.set.aside.retention.ms")
                .try_into()
                .ok()
                .map(Duration::from_millis),
            trash_volume_percent_max: non_negative(settings, "ottla.trash.volume.percent.max"),
            lost_log_dirs: settings
                .list("ottla.lost.log.dirs")
                .iter()
                .map(ToString::to_string)
                .collect(),
            fetch_sessions_max: settings.count("max.incremental.fetch.session.cache.slots")?,
            quotas: QuotaSettings::from_settings(settings),
            described_partitions_max: settings.count("max.request.partition.size.limit")?,
            telemetry_bytes_max: settings.count("telemetry.max.bytes")?,
            request_timeout: settings.millis("request.timeout.ms")?,
            connection_setup_timeout: settings.millis("socket.connection.setup.timeout.ms")?,

            auto_create_topics_enable: settings.boolean("auto.create.topics.enable"),
            num_partitions: i32::try_from(settings.set_number("num.partitions").unwrap_or(-1))
                .expect("the key's type is int"),
            default_replication_factor: i16::try_from(
                settings.set_number("default.replication.factor").unwrap_or(-1),
            )
            .expect("rules::check validated the range"),

            groups: groups::group_config(settings)?,
            serves_consumer_protocol: groups::serves_consumer_protocol(settings)?,
            offsets_topic: OffsetsTopic::from_settings(settings),
            offsets_commit_timeout: settings.millis("offsets.commit.timeout.ms")?,
            share: ShareSettings::from_settings(settings)?,
            transactions: TransactionSettings::from_settings(settings)?,
            delegation_tokens: DelegationTokenSettings::from_settings(settings)?,
            initial_users: InitialUser::from_settings(settings)?,

            controlled_shutdown_enable: settings.boolean("controlled.shutdown.enable"),
            controlled_shutdown_time_max: settings.millis("ottla.controlled.shutdown.max.ms")?,
            broker_heartbeat_interval: settings.millis("broker.heartbeat.interval.ms")?,
            broker_session_timeout: settings.millis("broker.session.timeout.ms")?,
            initial_broker_registration_timeout: settings
                .millis("initial.broker.registration.timeout.ms")?,
            startup_time_max: settings.millis("server.max.startup.time.ms")?,

            replica_lag_time_max: settings.millis("replica.lag.time.max.ms")?,
            replica_socket_timeout: settings.millis("replica.socket.timeout.ms")?,
            replica_fetch_bytes_max: settings.count("replica.fetch.max.bytes")?,
            replica_fetch_wait_max: settings.millis("replica.fetch.wait.max.ms")?,
            replica_fetch_backoff: settings.millis("replica.fetch.backoff.ms")?,
            replica_fetch_bytes_min: settings.count("replica.fetch.min.bytes")?,
            replica_fetch_response_bytes_max: memory.fetched_bytes_max(settings)?,
            replica_selector: ReplicaSelector::from_settings(settings),
            high_watermark_checkpoint_interval: settings
                .millis("replica.high.watermark.checkpoint.interval.ms")?,
            auto_leader_rebalance_enable: settings.boolean("auto.leader.rebalance.enable"),
            leader_imbalance_check_interval: settings
                .seconds("leader.imbalance.check.interval.seconds")?,

            quorum_election_timeout,
            quorum_heartbeat_interval: quorum_election_timeout / HEARTBEATS_PER_ELECTION_TIMEOUT,

            static_overrides: settings.overrides(),
        })
    }

    /// The listeners that serve clients and other brokers.
    pub fn broker_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(|listener| !self.is_controller_listener(&listener.name))
    }

    /// The voters that the configuration lists by address. They exchange their directory ids when
    /// they bootstrap the quorum.
    #[must_use]
    pub fn listed_voters(&self) -> &[Voter] {
        if self.quorum.voters.is_empty() { &self.initial_voters } else { &self.quorum.voters }
    }

    /// The host and port of each controller to contact first.
    #[must_use]
    pub fn controllers(&self) -> Vec<(String, u16)> {
        let voters = self.quorum.voters.iter().map(|voter| &voter.address);
        let addresses: Vec<&Address> = if self.quorum.voters.is_empty() {
            self.quorum.bootstrap_servers.iter().collect()
        } else {
            voters.collect()
        };
        addresses.into_iter().map(|address| (address.host.clone(), address.port)).collect()
    }

    /// This node's advertised controller address, if it is a controller.
    #[must_use]
    pub fn own_controller_address(&self) -> Option<(String, u16)> {
        let own = self.advertised_controller_listeners.first()?;
        Some((own.host.clone(), own.port))
    }

    /// Whether `name` is in `controller.listener.names`.
    #[must_use]
    pub fn is_controller_listener(&self, name: &str) -> bool {
        self.controller_listener_names.iter().any(|own| own == name)
    }
}

fn non_negative(settings: &Settings, name: &str) -> u64 {
    u64::try_from(settings.number(name)).expect("the key's range excludes negative values")
}

/// `log.dirs`, or `log.dir` where it isn't set.
fn connections_max_idle(settings: &Settings) -> Result<Duration, ConfigError> {
    match settings.number("connections.max.idle.ms") {
        ..0 => Ok(FOREVER),
        _ => settings.millis("connections.max.idle.ms"),
    }
}

fn log_dirs(settings: &mut Settings) -> Result<Vec<PathBuf>, ConfigError> {
    let key = settings.log_dirs_key();
    let mut dirs: Vec<PathBuf> = Vec::new();
    for dir in settings.list(key).into_iter().map(PathBuf::from) {
        if dirs.contains(&dir) {
            settings.warn(key, "a directory is listed twice; the duplicate is ignored");
        } else {
            dirs.push(dir);
        }
    }
    if dirs.is_empty() {
        return Err(ConfigError::Rule(format!(
            "{}: list at least one directory, such as log.dirs=/var/lib/ottla",
            settings.describe(key)
        )));
    }
    cordon::check(&settings.list(metadata::CORDONED_LOG_DIRS).join(","), &dirs).map_err(
        |reason| {
            ConfigError::Rule(format!(
                "{}: {reason}",
                settings.describe(metadata::CORDONED_LOG_DIRS)
            ))
        },
    )?;
    Ok(dirs)
}
