//! The values of the broker keys that can change at run time. A broker's own dynamic value takes
//! precedence, then the cluster's, then the static configuration.
//!
//! The topic defaults are resolved with each topic's configuration instead: see `topic_config`.

use std::{collections::BTreeMap, net::IpAddr, pin::pin, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use metadata::{
    Configs,
    config::{ConfigValue, listener_limit_key, parse_host_limits},
};
use tokio::sync::Notify;

use super::{BrokerConfig, keys, sources::FOREVER, system};
use crate::runtime::{
    blocking,
    log::{info, warn},
};

/// The effective values at one index of the metadata log.
#[derive(Clone, Debug, PartialEq)]
pub struct DynamicValues {
    pub cleaners: CleanerSettings,
    pub(crate) connections: ConnectionLimits,
    pub recovery_threads_per_data_dir: usize,
    pub producer_id_expiration: Duration,
    pub(crate) remote: RemoteSettings,
}

/// The keys of tiered storage that are not topic defaults. A "thread" is a concurrent task here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteSettings {
    pub copier_threads: usize,
    pub expiration_threads: usize,
    pub(crate) reader_threads: usize,
    /// `None` is no limit.
    pub copy_bytes_per_second_max: Option<u64>,
    /// `None` is no limit.
    pub(crate) fetch_bytes_per_second_max: Option<u64>,
    /// `remote.fetch.max.wait.ms`.
    pub fetch_wait_max: Duration,
    /// `remote.list.offsets.request.timeout.ms`.
    pub list_offsets_timeout: Duration,
    /// `follower.fetch.last.tiered.offset.enable`.
    pub follower_skips_tiered: bool,
}

/// The `log.cleaner.` keys that are not topic defaults.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerSettings {
    /// 0 if compaction is off.
    pub threads: usize,
    pub dedupe_buffer_size: usize,
    pub io_bytes_per_second_max: f64,
    pub backoff: Duration,
}

/// The `max.connection` keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    /// The limit on each listener's connections, and on the whole broker's rate.
    pub(crate) common: ListenerLimits,
    /// The further limits of each listener, by its name.
    pub(crate) listeners: BTreeMap<String, ListenerLimits>,
    pub(crate) per_ip_max: usize,
    pub(crate) per_ip_overrides: BTreeMap<IpAddr, usize>,
    /// The dynamic overrides that name a host: see [`DynamicConfig::host_limit`].
    pub(crate) per_host_overrides: BTreeMap<String, usize>,
}

/// `max.connections` and `max.connection.creation.rate`. `None` is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ListenerLimits {
    pub(crate) connections_max: Option<usize>,
    pub(crate) creation_rate_max: Option<u32>,
}

/// Reads the values of one broker.
struct Lookup<'a> {
    config: &'a BrokerConfig,
    configs: &'a Configs,
}

impl Lookup<'_> {
    /// The dynamic value. One that this build cannot parse counts as unset.
    fn dynamic(&self, name: &str) -> Option<ConfigValue> {
        parse(name, self.configs.broker_value(self.config.node_id, name)?)
    }

    fn count<T: TryFrom<i64>>(&self, name: &str) -> Option<T> {
        self.dynamic(name)?.number().try_into().ok()
    }

    fn millis(&self, name: &str) -> Option<Duration> {
        self.count(name).map(|ms| Duration::from_millis(ms).min(FOREVER))
    }

    /// The dynamic or static value.
    fn configured(&self, name: &str) -> Option<ConfigValue> {
        self.dynamic(name).or_else(|| parse(name, self.config.static_overrides.get(name)?))
    }

    /// The dynamic or static value of a limit whose default is `i32::MAX`.
    fn limit<T: TryFrom<i64>>(&self, name: &str) -> Option<T> {
        let limit = self.configured(name)?.number();
        limit.try_into().ok().filter(|_| limit < i64::from(i32::MAX))
    }

    fn remote(&self) -> RemoteSettings {
        let value = |name: &str| {
            let default = || keys::key(name)?.default_value();
            self.configured(name).or_else(default).expect("the key has a default")
        };
        // The range of each of these numbers starts at 1.
        let number = |name: &str| value(name).number().unsigned_abs();
        let count = |name: &str| usize::try_from(number(name)).unwrap_or(usize::MAX);
        let rate = |name: &str| Some(number(name)).filter(|&rate| rate < i64::MAX.unsigned_abs());
        let millis = |name: &str| Duration::from_millis(number(name)).min(FOREVER);
        RemoteSettings {
            copier_threads: count("remote.log.manager.copier.thread.pool.size"),
            expiration_threads: count("remote.log.manager.expiration.thread.pool.size"),
            reader_threads: count("remote.log.reader.threads"),
            copy_bytes_per_second_max: rate("remote.log.manager.copy.max.bytes.per.second"),
            fetch_bytes_per_second_max: rate("remote.log.manager.fetch.max.bytes.per.second"),
            fetch_wait_max: millis("remote.fetch.max.wait.ms"),
            list_offsets_timeout: millis("remote.list.offsets.request.timeout.ms"),
            follower_skips_tiered: value("follower.fetch.last.tiered.offset.enable").boolean(),
        }
    }

    fn cleaners(&self) -> CleanerSettings {
        let config = self.config;
        let threads = self.count("log.cleaner.threads").unwrap_or(config.log_cleaner_threads);
        CleanerSettings {
            threads: if config.log_cleaner_enable { threads } else { 0 },
            dedupe_buffer_size: self
                .count("log.cleaner.dedupe.buffer.size")
                .unwrap_or(config.log_cleaner_dedupe_buffer_size)
                .min(config.memory.dynamic_bytes_max(super::Share::Cleaner)),
            io_bytes_per_second_max: self
                .dynamic("log.cleaner.io.max.bytes.per.second")
                .map_or(config.log_cleaner_io_bytes_per_second_max, |rate| rate.double()),
            backoff: self.millis("log.cleaner.backoff.ms").unwrap_or(config.log_cleaner_backoff),
        }
    }

    fn connections(&self) -> ConnectionLimits {
        let config = self.config;
        let of_listener = |name: &str| {
            let prefix = format!("listener.name.{}", name.to_ascii_lowercase());
            let limits = ListenerLimits {
                connections_max: self.limit(&format!("{prefix}.max.connections")),
                creation_rate_max: self.limit(&format!("{prefix}.max.connection.creation.rate")),
            };
            (name.to_owned(), limits)
        };
        let mut limits = ConnectionLimits {
            common: ListenerLimits {
                connections_max: self.count("max.connections").or(Some(config.connections_max)),
                creation_rate_max: self.limit("max.connection.creation.rate"),
            },
            listeners: config.listeners.iter().map(|it| of_listener(&it.name)).collect(),
            per_ip_max: self
                .count("max.connections.per.ip")
                .unwrap_or(config.connections_per_ip_max),
            ..ConnectionLimits::default()
        };
        let overrides = self.dynamic("max.connections.per.ip.overrides");
        let Some(Ok(overrides)) = overrides.as_ref().map(|it| parse_host_limits(it.text())) else {
            limits.per_ip_overrides.clone_from(&config.connections_per_ip_overrides);
            return limits;
        };
        for (host, limit) in overrides {
            match host.parse() {
                Ok(address) => limits.per_ip_overrides.insert(address, limit),
                Err(_) => limits.per_host_overrides.insert(host.to_owned(), limit),
            };
        }
        limits
    }
}

fn parse(name: &str, text: &str) -> Option<ConfigValue> {
    keys::key(listener_limit_key(name).unwrap_or(name))?.parse(text).ok()
}

impl DynamicValues {
    pub fn resolve(config: &BrokerConfig, configs: &Configs) -> Self {
        let lookup = Lookup { config, configs };
        Self {
            cleaners: lookup.cleaners(),
            connections: lookup.connections(),
            recovery_threads_per_data_dir: lookup
                .count("num.recovery.threads.per.data.dir")
                .unwrap_or(config.recovery_threads_per_data_dir),
            producer_id_expiration: lookup
                .millis("producer.id.expiration.ms")
                .unwrap_or(config.producer_id_expiration),
            remote: lookup.remote(),
        }
    }
}

/// The current [`DynamicValues`], for the components that use them.
#[derive(Debug)]
pub struct DynamicConfig {
    values: ArcSwap<DynamicValues>,
    changed: Notify,
    /// The addresses of the hosts in `per_host_overrides`, each with its limit.
    host_limits: ArcSwap<BTreeMap<IpAddr, usize>>,
}

impl DynamicConfig {
    /// Starts with the static values.
    pub fn new(config: &BrokerConfig) -> Self {
        let values = ArcSwap::from_pointee(DynamicValues::resolve(config, &Configs::default()));
        Self { values, changed: Notify::new(), host_limits: ArcSwap::default() }
    }

    pub fn values(&self) -> Arc<DynamicValues> {
        self.values.load_full()
    }

    /// Publishes new values, if they differ. Only one task calls this.
    pub fn set(&self, values: DynamicValues) {
        let before = self.values();
        if values == *before {
            return;
        }
        if values.cleaners != before.cleaners {
            info!(settings = ?values.cleaners, "log cleaners reconfigured");
        }
        if values.connections != before.connections {
            info!(limits = ?values.connections, "connection limits reconfigured");
        }
        if values.remote != before.remote {
            info!(settings = ?values.remote, "tiered storage reconfigured");
        }
        self.values.store(Arc::new(values));
        self.changed.notify_waiters();
    }

    /// Waits until `known` are no longer the current values.
    pub async fn changed_from(&self, known: &Arc<DynamicValues>) {
        let mut changed = pin!(self.changed.notified());
        changed.as_mut().enable();
        if Arc::ptr_eq(known, &self.values()) {
            changed.await;
        }
    }

    /// The connection limit that an override by host name gives an address.
    pub(crate) fn host_limit(&self, address: IpAddr) -> Option<usize> {
        self.host_limits.load().get(&address).copied()
    }

    /// Resolves the hosts of `per_host_overrides` whenever they change. This is a task of its own,
    /// so that a slow DNS server delays no metadata.
    pub async fn resolve_hosts(&self) {
        let mut resolved = BTreeMap::new();
        loop {
            let values = self.values();
            if values.connections.per_host_overrides != resolved {
                resolved.clone_from(&values.connections.per_host_overrides);
                let mut limits = BTreeMap::new();
                for (host, limit) in &resolved {
                    let name = host.clone();
                    let found = blocking::spawn(move || system::resolve_host(&name)).await;
                    match found.expect("resolving a name doesn't panic") {
                        Ok(addresses) => {
                            limits.extend(addresses.into_iter().map(|it| (it, *limit)))
                        }
                        Err(error) => warn!(
                            ?host,
                            %error,
                            "an entry of max.connections.per.ip.overrides has no effect"
                        ),
                    }
                }
                self.host_limits.store(Arc::new(limits));
            }
            self.changed_from(&values).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata::{
        ClusterImage,
        config::{GROUP_KEYS, Update},
        record::ConfigRecord,
    };

    use super::*;
    use crate::config::Sources;

    fn config(sets: &[&str]) -> BrokerConfig {
        let sets = sets.iter().map(|&set| set.to_owned()).collect();
        BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap().config
    }

    fn set(image: &mut ClusterImage, broker: &str, name: &str, value: Option<&str>) {
        let (resource_name, name) = (broker.to_owned(), name.to_owned());
        let value = value.map(str::to_owned);
        image.replay(&ConfigRecord { resource_type: 4, resource_name, name, value }.into());
    }

    /// Each key must resolve to the same values as the static setting that it overrides.
    #[test]
    fn own_value_overrides_the_clusters_and_deletion_reverts() {
        for (key, [own, cluster, fixed]) in [
            ("log.cleaner.threads", ["2", "3", "4"]),
            ("log.cleaner.dedupe.buffer.size", ["2", "3", "4"]),
            ("log.cleaner.io.max.bytes.per.second", ["2", "3", "4"]),
            ("log.cleaner.backoff.ms", ["2", "3", "4"]),
            ("max.connections", ["2", "3", "4"]),
            ("max.connections.per.ip", ["2", "3", "4"]),
            ("max.connections.per.ip.overrides", ["[::1]:2", "", "10.0.0.1:4"]),
            ("max.connection.creation.rate", ["2147483647", "3", "4"]),
            ("listener.name.plaintext.max.connections", ["2", "3", "4"]),
            ("listener.name.plaintext.max.connection.creation.rate", ["2", "3", "4"]),
            ("num.recovery.threads.per.data.dir", ["5", "3", "4"]),
            ("producer.id.expiration.ms", ["2", "3", "4"]),
            ("remote.log.manager.copier.thread.pool.size", ["2", "3", "4"]),
            ("remote.log.manager.expiration.thread.pool.size", ["2", "3", "4"]),
            ("remote.log.reader.threads", ["2", "3", "4"]),
            ("remote.log.manager.copy.max.bytes.per.second", ["2", "3", "4"]),
            ("remote.log.manager.fetch.max.bytes.per.second", ["2", "3", "4"]),
            ("remote.fetch.max.wait.ms", ["2", "3", "4"]),
            ("remote.list.offsets.request.timeout.ms", ["2", "3", "4"]),
            ("follower.fetch.last.tiered.offset.enable", ["true", "false", "true"]),
        ] {
            let def = keys::key(listener_limit_key(key).unwrap_or(key)).unwrap();
            assert_eq!(def.update, Update::ClusterWide, "{key}");
            let with = |value| config(&[&format!("{key}={value}")]);
            let as_static = |value| DynamicValues::resolve(&with(value), &Configs::default());
            assert_ne!(as_static(own), as_static(cluster), "{key}");
            let (node, mut image) = (with(fixed), ClusterImage::default());
            let id = node.node_id.to_string();
            set(&mut image, "77", key, Some(own));
            for (broker, value, expected) in [
                ("", Some(cluster), cluster),
                (id.as_str(), Some(own), own),
                (id.as_str(), None, cluster),
                ("", None, fixed),
            ] {
                set(&mut image, broker, key, value);
                let resolved = DynamicValues::resolve(&node, image.configs());
                assert_eq!(resolved, as_static(expected), "{key}");
            }
        }
    }

    #[test]
    fn group_keys_have_the_defaults_of_their_broker_keys() {
        for def in GROUP_KEYS {
            for synonym in def.synonyms {
                let default = keys::key(synonym.0).unwrap().default;
                // DescribeConfigs lists no synonym that Kafka lacks, unless it is set.
                let listed = default.filter(|_| !synonym.0.starts_with("ottla."));
                assert_eq!((def.default, synonym.2), (default, listed), "{}", def.name);
            }
        }
    }
}
