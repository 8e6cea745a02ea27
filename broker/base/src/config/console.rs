//! The settings of the web console.

use std::collections::BTreeSet;

use super::{Address, BrokerConfig, ConfigError, endpoints::Endpoints, sources::Settings};

const ACTIONS_ACCESS: &str = "ottla.console.actions.access";
const RECORDS_ACCESS: &str = "ottla.console.records.access";
const LOGIN_REQUIRED: &str = "ottla.admin.login.required";

/// The settings of the web console on the admin port.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsoleSettings {
    /// `ottla.console.enable`.
    pub is_enabled: bool,
    /// `ottla.console.records.access`.
    pub records_access: RecordsAccess,
    /// `ottla.console.actions.access`, which has the same values.
    #[doc(hidden)]
    pub actions_access: RecordsAccess,
    /// `ottla.console.search.bytes.per.second`.
    pub search_bytes_per_second_max: u64,
    /// `ottla.console.allowed.hosts`, in lower case.
    pub allowed_hosts: Vec<String>,
    /// The machine's name and the hosts of this node's listeners, in lower case.
    pub own_hosts: BTreeSet<String>,
    /// The `ottla.console.schema.registry.*` keys. `None` without a URL, or without a console.
    #[cfg(feature = "cli")]
    #[doc(hidden)]
    pub schema_registry: Option<Box<serdes::RegistrySettings>>,
}

/// The clients that may read records through the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordsAccess {
    /// No client.
    None,
    /// Clients on this machine that use no proxy.
    Loopback,
    /// Every client that reaches the admin port.
    All,
}

impl ConsoleSettings {
    pub(super) fn from_settings(
        settings: &Settings,
        endpoints: &Endpoints,
        admin_listener: Option<&Address>,
        hostname: &str,
    ) -> Result<Self, ConfigError> {
        const HOSTS: &str = "ottla.console.allowed.hosts";
        let allowed_hosts = settings.list(HOSTS);
        if let Some(host) = allowed_hosts.iter().find(|host| !is_host_pattern(host)) {
            return Err(ConfigError::Rule(format!(
                "{}: {host} is not a host name; list names such as console.example.com or \
                 *.example.com, without a scheme or a port",
                settings.describe(HOSTS)
            )));
        }
        let listeners = endpoints.listeners.iter().chain(&endpoints.advertised);
        let own_hosts = listeners
            .map(|listener| listener.host.as_str())
            .chain(admin_listener.map(|address| address.host.as_str()))
            .chain([hostname, hostname.split('.').next().unwrap_or_default()])
            .filter(|host| !host.is_empty());
        let access = |key| match settings.text(key).as_deref() {
            Some("all") => RecordsAccess::All,
            Some("loopback") => RecordsAccess::Loopback,
            _ => RecordsAccess::None,
        };
        Ok(Self {
            is_enabled: settings.boolean("ottla.console.enable"),
            records_access: access(RECORDS_ACCESS),
            actions_access: access(ACTIONS_ACCESS),
            search_bytes_per_second_max: settings
                .number("ottla.console.search.bytes.per.second")
                .unsigned_abs(),
            allowed_hosts: allowed_hosts.iter().map(|host| host.to_ascii_lowercase()).collect(),
            own_hosts: own_hosts.map(str::to_ascii_lowercase).collect(),
            #[cfg(feature = "cli")]
            schema_registry: super::schema_registry::from_settings(settings)?
                .filter(|_| admin_listener.is_some() && settings.boolean("ottla.console.enable")),
        })
    }

    /// Whether the operator has opened the console to every client that reaches the admin port.
    #[doc(hidden)]
    #[must_use]
    pub fn is_open(&self) -> bool {
        [self.records_access, self.actions_access].contains(&RecordsAccess::All)
    }
}

/// Warns if the keys open the console to anyone, or if `ottla.admin.login.required` has no effect.
pub(super) fn check_admin_login(config: &BrokerConfig, settings: &mut Settings) {
    if config.authorizer.is_some() {
        if config.admin_requires_login == Some(false) {
            settings.warn(LOGIN_REQUIRED, "no effect with an authorizer, whose ACLs decide");
        }
        return;
    }

    let console = &config.console;
    let is_served = console.is_enabled && config.admin_listener.is_some();
    if !is_served || config.admin_requires_login == Some(true) {
        return;
    }

    if console.actions_access == RecordsAccess::All {
        let warning = format!(
            "anyone who reaches the admin port can produce records, delete topics and reset \
             offsets; set authorizer.class.name or {LOGIN_REQUIRED}=true, or use loopback"
        );
        settings.warn(ACTIONS_ACCESS, &warning);
    }
    if console.records_access == RecordsAccess::All && config.requires_login() {
        let warning = format!(
            "clients need a login, but the console shows the whole cluster without one; set \
             authorizer.class.name or {LOGIN_REQUIRED}=true"
        );
        settings.warn(RECORDS_ACCESS, &warning);
    }
}

/// Whether the text is a host name, with an optional `*.` in front.
fn is_host_pattern(text: &str) -> bool {
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let name = text.strip_prefix("*.").unwrap_or(text);
    name.split('.').all(|label| !label.is_empty() && label.chars().all(is_name_char))
}

#[cfg(test)]
mod tests {
    use super::is_host_pattern;
    use crate::config::{BrokerConfig, Sources};

    #[test]
    fn actions_for_all_warn_without_an_authorizer() {
        let warns = |access: &str| {
            let access = format!("ottla.console.actions.access={access}");
            let sets = vec![access, "ottla.admin.listener=127.0.0.1:0".to_owned()];
            let loaded = BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap();
            loaded.warnings.iter().any(|warning| warning.contains("anyone who reaches"))
        };
        assert!(warns("all") && !warns("loopback"));
    }

    #[test]
    fn allowed_hosts_are_bare_names() {
        for host in ["ottla", "console.example.com", "*.example.com", "ottla-0.ottla"] {
            assert!(is_host_pattern(host), "{host}");
        }
        for host in ["*", "*.", "http://example.com", "example.com:443", "a.*.com", ".com"] {
            assert!(!is_host_pattern(host), "{host}");
        }
    }
}
