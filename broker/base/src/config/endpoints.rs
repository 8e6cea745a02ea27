//! A node's listeners and advertised listeners, validated by Kafka's rules.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{Ipv4Addr, Ipv6Addr},
};

use super::{
    ConfigError, Listener, Roles, SecurityProtocol,
    listener::{Address, parse_endpoint, parse_protocols},
    quorum::is_loopback,
    sources::Settings,
};

const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// A node's listeners and their roles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Endpoints {
    pub(super) listeners: Vec<Listener>,
    pub(super) advertised: Vec<Listener>,
    pub(super) inter_broker_listener: String,
    pub(super) controller_listeners: Vec<String>,
    /// `listener.security.protocol.map`, with its defaults.
    protocols: BTreeMap<String, SecurityProtocol>,
}

impl Endpoints {
    pub(super) fn from_settings(
        settings: &Settings,
        roles: Roles,
        host: &str,
    ) -> Result<Self, ConfigError> {
        let controller_listeners: Vec<String> = settings
            .list("controller.listener.names")
            .iter()
            .map(|name| name.to_ascii_uppercase())
            .collect();
        if controller_listeners.is_empty() {
            return rule_error(format!(
                "{}: every node needs this key, usually controller.listener.names=CONTROLLER",
                settings.describe("controller.listener.names")
            ));
        }
        let protocols = Protocols::from_settings(settings, &controller_listeners)?;
        let listeners = protocols.endpoints(settings, "listeners")?;
        let mut advertised = advertised(settings, roles, &listeners, &protocols, host)?;
        // The first controller listener is the one that the other controllers use.
        advertised
            .sort_by_key(|own| controller_listeners.iter().position(|name| *name == own.name));
        let inter_broker_listener = inter_broker_listener(settings)?;
        let endpoints = Self {
            listeners,
            advertised,
            inter_broker_listener,
            controller_listeners,
            protocols: protocols.map,
        };
        endpoints.check_listeners(settings)?;
        endpoints.check_controllers(settings, roles)?;
        endpoints.check_advertised(settings)?;
        if roles.broker {
            endpoints.check_brokers(settings)?;
        }
        endpoints.check_protocols(settings)?;
        Ok(endpoints)
    }

    /// The protocols of this node's listeners, and of those that it connects to.
    pub(super) fn protocols_in_use(&self) -> impl Iterator<Item = SecurityProtocol> {
        let peers = self.controller_listeners.iter().chain([&self.inter_broker_listener]);
        let peers = peers.filter_map(|name| self.protocols.get(name).copied());
        self.listeners.iter().map(|own| own.protocol).chain(peers)
    }

    /// The names of all listeners that have a protocol, also those of other nodes.
    pub(super) fn listener_names(&self) -> impl Iterator<Item = &str> {
        self.protocols.keys().map(String::as_str)
    }

    /// Whether this node's listeners, or those that it connects to, have TLS or SASL.
    pub(super) fn is_secured(&self) -> bool {
        self.protocols_in_use().any(|protocol| protocol != SecurityProtocol::Plaintext)
    }

    /// The protocol of a listener of other nodes. Only a node without any security assumes PLAINTEXT
    /// for a name that the map lacks.
    pub(super) fn protocol_of(&self, name: &str) -> Result<SecurityProtocol, String> {
        match self.protocols.get(name) {
            Some(protocol) => Ok(*protocol),
            None if !self.is_secured() => Ok(SecurityProtocol::Plaintext),
            None => Err(format!(
                "{PROTOCOL_MAP} has no protocol for {name}, which this node connects to; add it, or \
                 correct inter.broker.listener.name or controller.listener.names"
            )),
        }
    }

    /// Refuses settings that would leave the traffic between nodes less secure than they suggest.
    fn check_protocols(&self, settings: &Settings) -> Result<(), ConfigError> {
        const BY_PROTOCOL: &str = "security.inter.broker.protocol";
        let name = &self.inter_broker_listener;
        if settings.is_set(BY_PROTOCOL)
            && let Some(mapped) = self.protocols.get(name).filter(|mapped| mapped.name() != name)
        {
            return rule_error(format!(
                "{}: {PROTOCOL_MAP} gives the listener {name} the protocol {mapped}; set \
                 inter.broker.listener.name instead",
                settings.describe(BY_PROTOCOL)
            ));
        }
        // As in Kafka, a controller listener defaults to PLAINTEXT only if no listener is secured. A
        // node that is a cluster by itself may keep the default on loopback.
        let is_exposed = |name: &&String| {
            let own = self.listeners.iter().find(|own| own.name == **name);
            SecurityProtocol::from_name(name).is_none()
                && !own.is_some_and(|own| is_loopback(&own.host))
        };
        let has_quorum = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"]
            .into_iter()
            .any(|key| settings.is_set(key));
        match self.controller_listeners.iter().find(is_exposed) {
            Some(name) if has_quorum && !settings.is_set(PROTOCOL_MAP) && self.is_secured() => {
                rule_error(format!(
                    "{PROTOCOL_MAP} isn't set: beside a secured listener, the controller listener \
                     {name} needs an explicit protocol; list every listener there, such as {name}:SSL"
                ))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn is_controller_listener(&self, listener: &Listener) -> bool {
        self.controller_listeners.contains(&listener.name)
    }

    /// Parses the address of an HTTP listener, whose port no other listener may use.
    pub(super) fn http_listener(
        &self,
        settings: &Settings,
        key: &str,
        usual_port: u16,
    ) -> Result<Option<Address>, ConfigError> {
        let Some(text) = settings.text(key) else { return Ok(None) };
        let setting = settings.describe(key);
        let Some(address) = Address::parse(text.trim()) else {
            return rule_error(format!(
                "{setting}: expected host:port, such as 127.0.0.1:{usual_port}"
            ));
        };
        let clash = self.listeners.iter().find(|own| own.port == address.port && own.port != 0);
        match clash {
            Some(other) => rule_error(format!(
                "{setting}: listener {} already uses port {}; choose another port",
                other.name, other.port
            )),
            None => Ok(Some(address)),
        }
    }

    fn check_listeners(&self, settings: &Settings) -> Result<(), ConfigError> {
        let setting = settings.describe("listeners");
        if self.listeners.is_empty() {
            return rule_error(format!(
                "{setting}: list at least one listener, such as PLAINTEXT://:9092"
            ));
        }
        for (index, listener) in self.listeners.iter().enumerate() {
            for other in &self.listeners[..index] {
                if other.name == listener.name {
                    return rule_error(format!(
                        "{setting}: two listeners are named {}; listener names must be unique",
                        listener.name
                    ));
                }
                if other.port == listener.port
                    && listener.port != 0
                    && !are_different_ip_versions(other, listener)
                {
                    return rule_error(format!(
                        "{setting}: {} and {} share port {}; give each its own port",
                        other.name, listener.name, listener.port
                    ));
                }
            }
        }
        Ok(())
    }

    fn check_controllers(&self, settings: &Settings, roles: Roles) -> Result<(), ConfigError> {
        let setting = settings.describe("controller.listener.names");
        let listens = |name: &String| self.listeners.iter().any(|l| l.name == *name);
        if roles.controller {
            if let Some(name) = self.controller_listeners.iter().find(|name| !listens(name)) {
                return rule_error(format!(
                    "{setting}: a controller must listen on {name}; add {name}://:9093 to listeners"
                ));
            }
        } else if let Some(name) = self.controller_listeners.iter().find(|name| listens(name)) {
            return rule_error(format!(
                "{setting}: this node is not a controller; remove {name} from listeners or add \
                 controller to process.roles"
            ));
        }
        if !roles.broker
            && let Some(other) = self.listeners.iter().find(|l| !self.is_controller_listener(l))
        {
            return rule_error(format!(
                "{}: this node is only a controller; remove {other} from listeners or add \
                 broker to process.roles",
                settings.describe("listeners")
            ));
        }
        Ok(())
    }

    fn check_advertised(&self, settings: &Settings) -> Result<(), ConfigError> {
        let key = if settings.is_set("advertised.listeners") {
            "advertised.listeners"
        } else {
            "listeners"
        };
        let setting = settings.describe(key);
        for listener in &self.advertised {
            if is_wildcard(&listener.host) {
                return rule_error(format!(
                    "{setting}: cannot advertise the wildcard address {}; set \
                     advertised.listeners to a reachable address, such as {}://HOST:{}",
                    listener.host, listener.name, listener.port
                ));
            }
            if !self.listeners.iter().any(|own| own.name == listener.name) {
                return rule_error(format!(
                    "{setting}: {} isn't in listeners; add it there or remove it here",
                    listener.name
                ));
            }
        }
        Ok(())
    }

    fn check_brokers(&self, settings: &Settings) -> Result<(), ConfigError> {
        let serving: Vec<&str> = self
            .advertised
            .iter()
            .filter(|listener| !self.is_controller_listener(listener))
            .map(|listener| listener.name.as_str())
            .collect();
        if serving.is_empty() {
            return rule_error(format!(
                "{}: a broker needs a listener that isn't one of controller.listener.names; add \
                 PLAINTEXT://:9092",
                settings.describe("listeners")
            ));
        }
        if !serving.contains(&self.inter_broker_listener.as_str()) {
            let key = if settings.is_set("inter.broker.listener.name") {
                "inter.broker.listener.name"
            } else {
                "security.inter.broker.protocol"
            };
            return rule_error(format!(
                "{}: the inter-broker listener {} isn't advertised; set \
                 inter.broker.listener.name to one of {}",
                settings.describe(key),
                self.inter_broker_listener,
                serving.join(", ")
            ));
        }
        Ok(())
    }
}

fn rule_error<T>(message: String) -> Result<T, ConfigError> {
    Err(ConfigError::Rule(message))
}

/// Whether one listener is IPv4 and the other IPv6, in which case they may share a port.
fn are_different_ip_versions(a: &Listener, b: &Listener) -> bool {
    let v4 = |listener: &Listener| listener.host.parse::<Ipv4Addr>().is_ok();
    let v6 = |listener: &Listener| listener.host.parse::<Ipv6Addr>().is_ok();
    v4(a) && v6(b) || v6(a) && v4(b)
}

/// The security protocol of each listener name, and the names of the controller listeners.
struct Protocols {
    map: BTreeMap<String, SecurityProtocol>,
    controllers: BTreeSet<String>,
}

impl Protocols {
    fn from_settings(settings: &Settings, controllers: &[String]) -> Result<Self, ConfigError> {
        let text = settings.text(PROTOCOL_MAP).unwrap_or_default();
        let mut map = parse_protocols(&text).map_err(|reason| {
            ConfigError::Rule(format!("{}: {reason}", settings.describe(PROTOCOL_MAP)))
        })?;
        let controllers: BTreeSet<_> = controllers.iter().cloned().collect();
        // Unless the map is set explicitly, controller listeners default to PLAINTEXT.
        if !settings.is_set(PROTOCOL_MAP) {
            for name in &controllers {
                map.entry(name.clone()).or_insert(SecurityProtocol::Plaintext);
            }
        }
        Ok(Self { map, controllers })
    }

    /// Parses the listeners that `key` lists.
    fn endpoints(&self, settings: &Settings, key: &str) -> Result<Vec<Listener>, ConfigError> {
        let setting = || settings.describe(key);
        let mut listeners = Vec::new();
        for text in settings.list(key) {
            let (name, address) = parse_endpoint(&text)
                .map_err(|reason| ConfigError::Rule(format!("{}: {reason}", setting())))?;
            let Some(protocol) = self.map.get(&name).copied() else {
                return rule_error(format!(
                    "{}: listener {name} has no security protocol; add {name}:PLAINTEXT to \
                     {PROTOCOL_MAP}",
                    setting()
                ));
            };
            listeners.push(Listener { name, protocol, host: address.host, port: address.port });
        }
        Ok(listeners)
    }
}

/// Whether a host is `0.0.0.0` or `::`, which can be bound but not advertised.
fn is_wildcard(host: &str) -> bool {
    host.parse() == Ok(Ipv4Addr::UNSPECIFIED) || host.parse() == Ok(Ipv6Addr::UNSPECIFIED)
}

/// The advertised listeners: `advertised.listeners` plus the controller listeners that it omits, or
/// all of `listeners` if it isn't set.
fn advertised(
    settings: &Settings,
    roles: Roles,
    listeners: &[Listener],
    protocols: &Protocols,
    host: &str,
) -> Result<Vec<Listener>, ConfigError> {
    let mut advertised = protocols.endpoints(settings, "advertised.listeners")?;
    let is_set = !advertised.is_empty();
    for listener in listeners {
        let is_controller_listener =
            roles.controller && protocols.controllers.contains(&listener.name);
        let is_needed = !is_set || is_controller_listener;
        if is_needed && !advertised.iter().any(|own| own.name == listener.name) {
            let mut listener = listener.clone();
            // KAFKA-18281: a controller listener may bind the wildcard address without an
            // advertised one.
            if is_controller_listener && is_wildcard(&listener.host) {
                listener.host.clear();
            }
            advertised.push(listener);
        }
    }
    for listener in &mut advertised {
        if listener.host.is_empty() {
            host.clone_into(&mut listener.host);
        }
    }
    Ok(advertised)
}

fn inter_broker_listener(settings: &Settings) -> Result<String, ConfigError> {
    let by_name = settings.text("inter.broker.listener.name");
    if by_name.is_some() && settings.is_set("security.inter.broker.protocol") {
        return rule_error(format!(
            "{} and {}: only one of the two may be set; remove the second",
            settings.describe("inter.broker.listener.name"),
            settings.describe("security.inter.broker.protocol")
        ));
    }
    let by_protocol = settings.text("security.inter.broker.protocol").unwrap_or_default();
    Ok(by_name.map_or(by_protocol, |name| name.to_ascii_uppercase()))
}
