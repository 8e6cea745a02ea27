//! The defaults of a node without a file. Each is derived from the user's settings, so that none
//! contradicts them. With no settings at all, the node is a cluster of one on loopback. In the
//! container image, clients and the admin port are served on every interface instead.

use super::{
    Address, ConfigError, Origin,
    environment::{BITNAMI_PREFIX, IN_CONTAINER},
    listener::{parse_endpoint, parse_protocols},
    sources::Settings,
};

pub(super) const CLIENT_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
const ADMIN_PORT: u16 = 9644;
const LOOPBACK: &str = "127.0.0.1";

pub(super) const VOTERS: &str = "controller.quorum.voters";
pub(super) const SERVERS: &str = "controller.quorum.bootstrap.servers";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// Sets the node's id, roles, listeners and log directory where the user didn't.
pub(super) fn apply(settings: &mut Settings, is_container: bool) -> Result<(), ConfigError> {
    // Not `log.dirs`, which would take precedence over the user's `log.dir`.
    settings.set_default("log.dir", "data")?;
    settings.set_default("controller.listener.names", "CONTROLLER")?;
    if !settings.is_set("broker.id") {
        settings.set_default("node.id", "1")?;
    }
    let names = settings.list("controller.listener.names");
    let names: Vec<_> = names.iter().map(|name| name.to_ascii_uppercase()).collect();
    let has_explicit_listeners = settings.is_set("listeners") && settings.is_set("process.roles");
    settings.set_default("process.roles", roles(settings, &names))?;
    if has_explicit_listeners { Ok(()) } else { complete_listeners(settings, &names, is_container) }
}

/// Turns the admin port on, with or without a file: the image's health check queries it.
pub(super) fn apply_admin_listener(settings: &mut Settings) -> Result<(), ConfigError> {
    let origin = Origin::Environment(IN_CONTAINER.to_owned());
    settings.set_default_from("ottla.admin.listener", &format!("0.0.0.0:{ADMIN_PORT}"), origin)
}

/// Both roles, unless the listeners or the quorum rule one out.
fn roles(settings: &Settings, controller_names: &[String]) -> &'static str {
    let listeners = endpoints(settings, "listeners");
    let controller_listener_count =
        listeners.iter().filter(|(name, _)| controller_names.contains(name)).count();
    let has_id = settings.origin("node.id") != Some(&Origin::SingleNode);
    let is_broker_only = if settings.list(VOTERS).is_empty() {
        !settings.list(SERVERS).is_empty()
            && !listeners.is_empty()
            && controller_listener_count == 0
    } else {
        has_id && controller_listener_count == 0 && own_voter_address(settings).is_none()
    };
    if is_broker_only {
        "broker"
    } else if !listeners.is_empty() && controller_listener_count == listeners.len() {
        "controller"
    } else {
        "broker,controller"
    }
}

/// Adds the listeners that the node's roles need.
fn complete_listeners(
    settings: &mut Settings,
    controller_names: &[String],
    is_container: bool,
) -> Result<(), ConfigError> {
    let roles = settings.list("process.roles");
    let has_role = |role: &str| roles.iter().any(|own| own == role);
    let is_from_environment = |key| matches!(settings.origin(key), Some(Origin::Environment(_)));
    // A quorum set in the environment implies a container, and Kafka's images bind every interface.
    let has_quorum = [VOTERS, SERVERS]
        .into_iter()
        .any(|key| is_from_environment(key) || is_container && settings.is_set(key));
    let host = if has_quorum { "" } else { LOOPBACK };
    if !settings.is_set("listeners") {
        if is_container && !has_quorum && has_role("broker") && !settings.has_bitnami_variables {
            // As in the apache/kafka image: a client on the host cannot resolve the container's name.
            // Bitnami's advertises that name.
            let published = format!("PLAINTEXT://localhost:{CLIENT_PORT}");
            settings.set_default("advertised.listeners", &published)?;
        }
        let listeners = match has_role("broker") {
            true => broker_listeners(settings, host, is_container),
            false => String::new(),
        };
        settings.set_default("listeners", &listeners)?;
    } else if settings.list("listeners").is_empty() {
        return Ok(());
    }
    if !has_role("controller") {
        return Ok(());
    }
    for name in controller_names {
        let listeners = endpoints(settings, "listeners");
        if listeners.iter().any(|(own, _)| own == name) {
            continue;
        }
        let address = Address::new(host, controller_port(settings, &listeners));
        settings.has_implied_controller_listener = true;
        settings.append("listeners", &format!("{name}://{address}"))?;
        let map = parse_protocols(&settings.text(PROTOCOL_MAP).unwrap_or_default());
        if settings.is_set(PROTOCOL_MAP) && map.is_ok_and(|map| !map.contains_key(name)) {
            settings.append(PROTOCOL_MAP, &format!("{name}:PLAINTEXT"))?;
        }
    }
    Ok(())
}

/// The apache/kafka and cp-kafka images listen on the advertised ports, on every interface;
/// Bitnami's listens on 9092 whatever is advertised.
fn broker_listeners(settings: &Settings, host: &str, is_container: bool) -> String {
    let advertised = endpoints(settings, "advertised.listeners");
    let variable = match settings.origin("advertised.listeners") {
        Some(Origin::Environment(variable)) if !advertised.is_empty() => Some(variable),
        _ => None,
    };
    if variable.is_none() && !is_container {
        return format!("PLAINTEXT://{host}:{CLIENT_PORT}");
    }
    if advertised.is_empty() || variable.is_some_and(|name| name.starts_with(BITNAMI_PREFIX)) {
        return format!("PLAINTEXT://:{CLIENT_PORT}");
    }
    let listener = |(name, address): &(String, Address)| format!("{name}://:{}", address.port);
    advertised.iter().map(listener).collect::<Vec<_>>().join(",")
}

/// The port of this node's voter entry, or else the first unused port from 9093 on.
fn controller_port(settings: &Settings, listeners: &[(String, Address)]) -> u16 {
    let admin = settings.text("ottla.admin.listener").and_then(|text| Address::parse(&text));
    let is_unused = |port: &u16| {
        listeners.iter().map(|(_, address)| address).chain(&admin).all(|used| used.port != *port)
    };
    let listed = own_voter_address(settings).and_then(|text| text.rsplit(':').next()?.parse().ok());
    listed.into_iter().chain(CONTROLLER_PORT..=u16::MAX).find(is_unused).unwrap_or(CONTROLLER_PORT)
}

/// The address after the `@` in this node's entry of `controller.quorum.voters`.
fn own_voter_address(settings: &Settings) -> Option<String> {
    let node_id =
        settings.value("node.id").map_or_else(|| settings.number("broker.id"), |id| id.number());
    settings.list(VOTERS).iter().find_map(|voter| {
        let (id, address) = voter.split_once('@')?;
        (id.trim().parse() == Ok(node_id)).then(|| address.to_owned())
    })
}

/// The well-formed listeners that a key is set to. Validation reports the others later.
pub(super) fn endpoints(settings: &Settings, key: &str) -> Vec<(String, Address)> {
    let texts = if settings.is_set(key) { settings.list(key) } else { Vec::new() };
    texts.iter().filter_map(|text| parse_endpoint(text).ok()).collect()
}
