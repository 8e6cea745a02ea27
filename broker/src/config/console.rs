//! The settings of the web console.

use std::collections::BTreeSet;

use super::{Address, ConfigError, endpoints::Endpoints, sources::Settings};

/// The settings of the web console on the admin port.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsoleSettings {
    /// `ottla.console.enable`.
    pub is_enabled: bool,
    /// `ottla.console.records.access`.
    pub records_access: RecordsAccess,
    /// `ottla.console.allowed.hosts`, in lower case.
    pub allowed_hosts: Vec<String>,
    /// The machine's name and the hosts of this node's listeners, in lower case.
    pub own_hosts: BTreeSet<String>,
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
        Ok(Self {
            is_enabled: settings.boolean("ottla.console.enable"),
            records_access: match settings.text("ottla.console.records.access").as_deref() {
                Some("all") => RecordsAccess::All,
                Some("loopback") => RecordsAccess::Loopback,
                _ => RecordsAccess::None,
            },
            allowed_hosts: allowed_hosts.iter().map(|host| host.to_ascii_lowercase()).collect(),
            own_hosts: own_hosts.map(str::to_ascii_lowercase).collect(),
        })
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
