//! Checks that the node can bind its listeners or holds them, and that its advertised addresses
//! lead to it.

use std::{io, net::IpAddr};

use base::{
    cluster::PeerNets,
    config::{Address, BrokerConfig, Listener},
    network::ListenerKind,
};
use client::net::{Net as _, Tcp};
use controller::join::join_all;
use tokio::time::timeout;

use super::{
    NodeState,
    finding::{About, Finding, Status},
    resolver::{NETWORK_TIME_MAX, is_loopback, resolve},
};
use crate::node::advertised_check::{Access, CheckFailure, Identity, probe, security_remedy};

pub(super) async fn check(
    config: &BrokerConfig,
    node: &NodeState,
    peers: Option<&PeerNets>,
) -> Vec<Finding> {
    let running = node.cluster_id.clone().filter(|_| node.is_running);
    let running = running.map(|cluster_id| Identity { cluster_id, node_id: config.node_id });
    let running = running.as_ref();
    let bound = config.listeners.iter().map(|listener| async move {
        let address = Address::new(&listener.host, listener.port);
        let about = Finding::of("listener", listener);
        // A certificate names the advertised host, not the bound address.
        let access = Access::of(config, &listener.name, None, &Tcp);
        match identify(config, access, &listener.name, &reachable(&address), running).await {
            Some(Ok(())) if matches!(access, Access::Connection(_)) => {
                about.ok("accepts connections")
            }
            Some(Ok(())) => about.ok("held by this node"),
            Some(Err(CheckFailure::Refused)) | None => bind(&about, &address, node).await,
            Some(Err(failure)) => judge_probe(&about, &failure),
        }
    });
    let admin = async {
        let address = config.admin_listener.as_ref()?;
        let about = Finding::of("listener", format_args!("ottla.admin.listener={address}"));
        if node.is_running && address.port != 0 {
            let Address { host, port } = reachable(address);
            if let Ok(Ok(_)) = timeout(NETWORK_TIME_MAX, Tcp.connect(&host, port)).await {
                return Some(about.ok("accepts connections"));
            }
        }
        Some(bind(&about, address, node).await)
    };
    let advertised = config.advertised_listeners.iter();
    let advertised = advertised.chain(&config.advertised_controller_listeners);
    let advertised = advertised.map(|listener| check_advertised(config, peers, listener, running));
    let (bound, admin, advertised) = tokio::join!(join_all(bound), admin, join_all(advertised));
    bound.into_iter().chain(admin).chain(advertised).collect()
}

/// Whether the running node responds at an address. `None` if there is nothing to ask.
async fn identify(
    config: &BrokerConfig,
    access: Access<'_>,
    listener: &str,
    address: &Address,
    running: Option<&Identity>,
) -> Option<Result<(), CheckFailure>> {
    let identity = running.filter(|_| address.port != 0)?;
    let kind = match config.is_controller_listener(listener) {
        true => ListenerKind::Controller,
        false => ListenerKind::Broker,
    };
    let probed = timeout(NETWORK_TIME_MAX, probe(access, address, kind, identity)).await;
    Some(probed.unwrap_or(Err(CheckFailure::TimedOut)))
}

/// The address at which this machine reaches a listener.
fn reachable(Address { host, port }: &Address) -> Address {
    let is_wildcard = host.is_empty() || host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    Address::new(if is_wildcard { "127.0.0.1" } else { host }, *port)
}

/// Binds an address as the node would, and releases it at once.
async fn bind(about: &About, Address { host, port }: &Address, node: &NodeState) -> Finding {
    let bound = timeout(NETWORK_TIME_MAX, Tcp.listen(host, *port)).await;
    let bound = bound.map_or_else(|_| Err(io::ErrorKind::TimedOut.into()), |bound| bound.map(drop));
    judge_bind(about, *port, node.is_running, bound)
}

fn judge_bind(about: &About, port: u16, is_running: bool, bound: io::Result<()>) -> Finding {
    let error = match bound {
        Ok(()) if is_running && port != 0 => {
            return about.warning(
                "can be bound, but the running node does not listen there",
                "restart the node if its configuration has changed",
            );
        }
        Ok(()) => return about.ok("can be bound"),
        Err(error) => error,
    };
    let remedy = match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!("stop the process that `ss -ltnp sport = :{port}` shows, or change the port")
        }
        io::ErrorKind::PermissionDenied => "use a port above 1023".to_owned(),
        _ => "listen on an address of this machine, or on 0.0.0.0".to_owned(),
    };
    about.failure(format_args!("cannot be bound: {error}"), remedy)
}

fn judge_probe(about: &About, failure: &CheckFailure) -> Finding {
    let message = format!("does not lead to this node: {failure}");
    match failure {
        CheckFailure::OtherCluster(_) | CheckFailure::OtherNode | CheckFailure::OtherKind => {
            about.failure(message, "give each listener of each node its own address")
        }
        CheckFailure::Security(error) => about.failure(error, security_remedy(error)),
        // A broker accepts clients only once it is unfenced, and in some networks only clients
        // reach an advertised address.
        _ => about.warning(
            message,
            "wait if the node is starting; otherwise check the address, and firewalls",
        ),
    }
}

async fn check_advertised(
    config: &BrokerConfig,
    peers: Option<&PeerNets>,
    listener: &Listener,
    running: Option<&Identity>,
) -> Finding {
    let finding = judge_advertised(config, listener, resolve(&listener.host).await);
    if finding.status != Status::Ok {
        return finding;
    }
    let about = Finding::of("advertised", listener);
    let address = Address::new(&listener.host, listener.port);
    let access = Access::of(config, &listener.name, peers, &Tcp);
    match identify(config, access, &listener.name, &address, running).await {
        None => finding,
        Some(Ok(())) if matches!(access, Access::Connection(_)) => {
            about.ok(format_args!("accepts connections; {}", finding.message))
        }
        Some(Ok(())) => about.ok(format_args!("leads to this node; {}", finding.message)),
        Some(Err(failure)) => judge_probe(&about, &failure),
    }
}

fn judge_advertised(
    config: &BrokerConfig,
    listener: &Listener,
    resolved: Result<Vec<IpAddr>, String>,
) -> Finding {
    let about = Finding::of("advertised", listener);
    let remedy = "set advertised.listeners to a name or an address at which others reach this node";
    // Clients may have their own DNS, or a forwarded port. The nodes have neither.
    let is_for_nodes = listener.name == config.inter_broker_listener_name
        || config.is_controller_listener(&listener.name);
    let severity = if is_for_nodes { Status::Failure } else { Status::Warning };
    let addresses = match resolved {
        Ok(addresses) => addresses,
        Err(reason) => {
            return about.problem(severity, format_args!("does not resolve: {reason}"), remedy);
        }
    };
    let own = config.own_controller_address();
    let is_remote = |other: &(String, u16)| {
        !is_loopback(&other.0) && own.as_ref().is_none_or(|own| own.0 != other.0)
    };
    let spans_machines = config.controllers().iter().any(is_remote);
    let resolves_to_loopback = addresses.iter().all(IpAddr::is_loopback);
    let binds_loopback =
        config.listeners.iter().any(|own| own.name == listener.name && is_loopback(&own.host));
    let listed = addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
    if addresses.iter().any(IpAddr::is_unspecified) {
        about.failure(format_args!("resolves to the wildcard address ({listed})"), remedy)
    } else if !is_for_nodes
        && !binds_loopback
        && is_loopback(&listener.host)
        && config.advertised_listeners.len() > 1
    {
        // The usual second listener of a container, whose port is published.
        about.ok("only clients on this machine or its host can reach it")
    } else if spans_machines && is_loopback(&listener.host) {
        about.problem(severity, "is a loopback address, but the cluster has other machines", remedy)
    } else if spans_machines && resolves_to_loopback {
        about.warning(
            format_args!("resolves to {listed} here, but the cluster has other machines"),
            "map the name to this machine's network address in /etc/hosts",
        )
    } else if resolves_to_loopback {
        about.ok("only clients on this machine can reach it")
    } else if binds_loopback {
        about.warning(
            format_args!("resolves to {listed}, but the listener is bound to loopback"),
            "bind the listener to 0.0.0.0, unless a proxy forwards to it",
        )
    } else {
        about.ok(format_args!("resolves to {listed}"))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::config, *};

    const CLUSTER: &str = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093";

    /// The status of the last listener of `advertised`, which resolves to `ip`.
    fn advertised(settings: &[&str], advertised: &str, ip: &str) -> Status {
        let advertised = format!("advertised.listeners={advertised}");
        let config = config(&[settings, &[advertised.as_str()]].concat());
        let resolved = ip.parse().map(|ip| vec![ip]).map_err(|_| "unknown".to_owned());
        judge_advertised(&config, config.advertised_listeners.last().unwrap(), resolved).status
    }

    #[test]
    fn loopback_is_a_problem_only_in_a_cluster_of_several_machines() {
        let cluster = [CLUSTER, "listeners=PLAINTEXT://:9092,CONTROLLER://a:9093"];
        assert_eq!(advertised(&[], "PLAINTEXT://localhost:9092", "127.0.0.1"), Status::Ok);
        assert_eq!(advertised(&cluster, "PLAINTEXT://localhost:9092", "::1"), Status::Failure);
        assert_eq!(advertised(&cluster, "PLAINTEXT://a:9092", "127.0.1.1"), Status::Warning);
        assert_eq!(advertised(&cluster, "PLAINTEXT://a:9092", "192.0.2.1"), Status::Ok);
        assert_eq!(advertised(&cluster, "PLAINTEXT://a:9092", "0.0.0.0"), Status::Failure);
    }

    #[test]
    fn unresolvable_name_fails_only_if_nodes_use_it() {
        assert_eq!(advertised(&[], "PLAINTEXT://a:9092", "none"), Status::Failure);
        let two = [
            "listeners=PLAINTEXT://:9092,OUTSIDE://:9094,CONTROLLER://127.0.0.1:9093",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT",
        ];
        assert_eq!(advertised(&two, "PLAINTEXT://a:9092,OUTSIDE://b:1", "none"), Status::Warning);
    }

    #[test]
    fn network_address_of_a_loopback_listener_warns() {
        let local = ["listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"];
        assert_eq!(advertised(&local, "PLAINTEXT://a:9092", "192.0.2.1"), Status::Warning);
    }

    #[test]
    fn free_port_is_ok_unless_the_running_node_should_hold_it() {
        let about = Finding::of("listener", "");
        let status = |is_running, bound| judge_bind(&about, 9092, is_running, bound).status;
        assert_eq!([status(false, Ok(())), status(true, Ok(()))], [Status::Ok, Status::Warning]);
        assert_eq!(status(false, Err(io::ErrorKind::AddrInUse.into())), Status::Failure);
    }
}
