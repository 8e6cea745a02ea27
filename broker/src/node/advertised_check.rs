//! Checks that the node's advertised listeners lead back to it.
//!
//! A wrong `advertised.listeners` is a very common mistake, and hard to diagnose: clients bootstrap
//! successfully, and then fail at the advertised address. After startup, a node therefore connects
//! to itself as a client would, and logs a warning on failure. The check is only advisory, since in
//! some networks only clients can reach that address.
//!
//! In a container, a loopback address leads to the container itself, while clients use it for a
//! port that the host publishes. The node cannot check that mapping.
//!
//! A node has credentials only for the listeners between nodes. Of another secured listener, it checks
//! only that the address accepts connections.

use std::{
    fmt, io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use base::{
    cluster::PeerNets,
    config::{Address, BrokerConfig, Listener, SecurityProtocol},
    network::ListenerKind,
};
use client::{
    Connection, ConnectionOptions, Disconnect,
    net::Net,
    protocol::{
        BrokerId, ErrorCode,
        api::{
            describe_cluster::{DescribeClusterRequest, ENDPOINT_BROKERS, ENDPOINT_CONTROLLERS},
            describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResource, RESOURCE_BROKER,
                RESOURCE_BROKER_LOGGER,
            },
        },
    },
};
use sasl::Mechanism;
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::node::Node;

/// The timeout for connecting, and for each of the two requests.
const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(3);

/// The check retries, since a DNS name may resolve only after the node is up.
const ATTEMPTS_MAX: u32 = 3;

/// The backoff between attempts, multiplied by the attempt number.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// The node that is expected at the address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) cluster_id: String,
    pub(crate) node_id: BrokerId,
}

/// Why a client would fail at an advertised address.
#[derive(Debug)]
pub(crate) enum CheckFailure {
    /// The host name does not resolve.
    Unresolvable(io::Error),
    /// The connection is refused.
    Refused,
    /// The connection attempt or a request timed out.
    TimedOut,
    /// Another network error, such as no route to the host.
    Unreachable(io::Error),
    /// The peer does not respond as a Kafka broker.
    NotABroker(client::Error),
    /// TLS or this node's login fails there.
    Security(client::Error),
    /// The peer belongs to the cluster with this id.
    OtherCluster(String),
    /// The peer is another node of this cluster.
    OtherNode,
    /// The peer is a controller listener instead of a broker listener, or the reverse.
    OtherKind,
}

/// How far a listener can be checked.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Access<'a> {
    /// This network may send requests to it.
    Requests(&'a dyn Net),
    /// This network may only connect. A request would be refused, and be logged as a failed login or a denial.
    Connection(&'a dyn Net),
}

impl<'a> Access<'a> {
    /// `peers` is `None` where this node's credentials are missing, or do not fit the address.
    pub(crate) fn of(
        config: &BrokerConfig,
        listener: &str,
        peers: Option<&'a PeerNets>,
        transport: &'a dyn Net,
    ) -> Self {
        let is_plaintext =
            |own: &Listener| own.name == listener && own.protocol == SecurityProtocol::Plaintext;
        if config.authorizer.is_none() && config.listeners.iter().any(is_plaintext) {
            return Self::Requests(transport);
        }
        let net = peers.and_then(|peers| peers.for_own_listener(config, listener));
        net.map_or(Self::Connection(transport), Self::Requests)
    }
}

/// Checks each advertised listener, and warns about those that do not lead to this node.
pub(crate) async fn run(config: &BrokerConfig, node: &Node, net: &dyn Net, is_container: bool) {
    if !config.roles.broker {
        return;
    }
    let identity = Identity { cluster_id: node.cluster_id().to_owned(), node_id: config.node_id };
    for (name, address) in addresses(config, node.addresses()) {
        let access = Access::of(config, &name, Some(&node.broker.peers), net);
        let Err(failure) = check(access, &address, &identity).await else {
            debug!(listener = name, %address, "advertised listener is reachable");
            continue;
        };

        // Other brokers are in other containers, where no published port is on loopback.
        let is_for_peers = name == config.inter_broker_listener_name && !config.is_quorum_of_one;
        let bound = node.addresses().iter().find(|(own, _)| *own == name).map(|(_, bound)| *bound);
        match bound.filter(|bound| is_container && may_be_published(&address, *bound, &failure)) {
            Some(bound) if !is_for_peers => info!(
                "advertised.listeners={name}://{address} cannot be checked from inside a \
                 container; it serves the clients on a host that publishes the ports {}:{}",
                address.port,
                bound.port()
            ),
            _ => warn!("{}", warning(&name, &address, &failure, is_container)),
        }
    }
}

/// Whether a port that the host publishes for `bound` explains a failure inside the container.
fn may_be_published(advertised: &Address, bound: SocketAddr, failure: &CheckFailure) -> bool {
    let is_loopback = advertised.host.eq_ignore_ascii_case("localhost")
        || advertised.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let missed_listener =
        advertised.port != bound.port() || matches!(failure, CheckFailure::Refused);
    is_loopback && missed_listener && !bound.ip().is_loopback()
}

/// The advertised address of each listener, with port 0 replaced by the bound port.
fn addresses(config: &BrokerConfig, bound: &[(String, SocketAddr)]) -> Vec<(String, Address)> {
    let port_of = |listener: &Listener| match listener.port {
        0 => bound.iter().find(|(name, _)| *name == listener.name).map(|(_, own)| own.port()),
        port => Some(port),
    };
    let listeners = config.advertised_listeners.iter();
    let advertised = |listener: &Listener| {
        Some((listener.name.clone(), Address::new(&listener.host, port_of(listener)?)))
    };
    listeners.filter_map(advertised).collect()
}

async fn check(
    access: Access<'_>,
    address: &Address,
    identity: &Identity,
) -> Result<(), CheckFailure> {
    let mut attempt = 1;
    loop {
        match probe(access, address, ListenerKind::Broker, identity).await {
            Err(
                CheckFailure::Unresolvable(_)
                | CheckFailure::Refused
                | CheckFailure::TimedOut
                | CheckFailure::Unreachable(_),
            ) if attempt < ATTEMPTS_MAX => sleep(RETRY_BACKOFF * attempt).await,
            done => return done,
        }
        attempt += 1;
    }
}

/// Checks once whether an address leads to a listener of this kind on the node.
pub(crate) async fn probe(
    access: Access<'_>,
    address: &Address,
    kind: ListenerKind,
    identity: &Identity,
) -> Result<(), CheckFailure> {
    let net = match access {
        Access::Requests(net) => net,
        Access::Connection(net) => {
            let connected = timeout(ATTEMPT_TIME_MAX, net.connect(&address.host, address.port));
            return connected
                .await
                .map_err(|_| CheckFailure::TimedOut)?
                .map(drop)
                .map_err(|error| (&error).into());
        }
    };
    let options = ConnectionOptions {
        connect_timeout: ATTEMPT_TIME_MAX,
        request_timeout: ATTEMPT_TIME_MAX,
        ..ConnectionOptions::default()
    };
    let connection = Connection::open(net, &address.host, address.port, &options).await?;
    let (endpoint_type, resource_type) = match kind {
        ListenerKind::Broker => (ENDPOINT_BROKERS, RESOURCE_BROKER),
        ListenerKind::Controller => (ENDPOINT_CONTROLLERS, RESOURCE_BROKER_LOGGER),
    };
    let cluster =
        connection.call(&DescribeClusterRequest { endpoint_type, ..Default::default() }).await?;
    if cluster.error_code == ErrorCode::MismatchedEndpointType {
        return Err(CheckFailure::OtherKind);
    }
    // An error response has no cluster id to compare.
    if cluster.error_code.is_none() && cluster.cluster_id != identity.cluster_id {
        return Err(CheckFailure::OtherCluster(cluster.cluster_id));
    }
    // A node rejects DescribeConfigs for any node id but its own.
    let own = DescribeConfigsResource {
        resource_type,
        resource_name: identity.node_id.to_string(),
        configuration_keys: Some(vec!["node.id".to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![own], ..Default::default() };
    let described = connection.call(&request).await?;
    let is_refused = |code| code == ErrorCode::InvalidRequest;
    if described.results.iter().any(|result| is_refused(result.error_code)) {
        return Err(CheckFailure::OtherNode);
    }
    Ok(())
}

impl From<client::Error> for CheckFailure {
    fn from(error: client::Error) -> Self {
        match &error {
            client::Error::Connect { source, .. } => Self::from(&**source),
            // A node that has just restarted may be busy, or wait for a controller.
            client::Error::Disconnected { reason: Disconnect::TimedOut { .. }, .. } => {
                Self::TimedOut
            }
            _ if error.is_security_failure() => Self::Security(error),
            _ => Self::NotABroker(error),
        }
    }
}

impl From<&io::Error> for CheckFailure {
    fn from(source: &io::Error) -> Self {
        let copy = || io::Error::new(source.kind(), source.to_string());
        match source.kind() {
            io::ErrorKind::ConnectionRefused => Self::Refused,
            io::ErrorKind::TimedOut => Self::TimedOut,
            // Resolver errors have no OS error code.
            _ if source.raw_os_error().is_none() => Self::Unresolvable(copy()),
            _ => Self::Unreachable(copy()),
        }
    }
}

impl fmt::Display for CheckFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unresolvable(error) => write!(f, "its host name can't be resolved ({error})"),
            Self::Refused => f.write_str("connection refused"),
            Self::TimedOut => {
                write!(f, "no response within {} seconds", ATTEMPT_TIME_MAX.as_secs())
            }
            Self::Unreachable(error) => write!(f, "it can't be reached ({error})"),
            Self::NotABroker(error) => write!(f, "the peer is not a Kafka broker ({error})"),
            Self::Security(error) => write!(f, "{error}"),
            Self::OtherCluster(id) => {
                write!(f, "the address belongs to a node of another cluster ({id})")
            }
            Self::OtherNode => f.write_str("the address belongs to another node of this cluster"),
            Self::OtherKind => {
                f.write_str("the ports of a broker and a controller listener are mixed up")
            }
        }
    }
}

/// The fix for a failure of TLS, or of this node's login at its own listener.
pub(crate) fn security_remedy(error: &client::Error) -> &'static str {
    match error {
        client::Error::Authentication { mechanism, .. } => login_remedy(mechanism),
        client::Error::Tls { .. } => {
            "give the node a certificate that names this host, and a trust store that accepts it"
        }
        _ => "use an address that leads to a listener with the same security protocol",
    }
}

fn login_remedy(mechanism: &str) -> &'static str {
    if mechanism == Mechanism::Gssapi.name() {
        "create the Kerberos principal SERVICE/HOST for this host, with the service of \
         sasl.kerberos.service.name, and put its current key in the node's keytab"
    } else {
        "give the node a login that the listener accepts"
    }
}

/// The warning for the operator: the key, its value, the failure and the fix.
fn warning(
    listener: &str,
    address: &Address,
    failure: &CheckFailure,
    is_container: bool,
) -> String {
    let fix = match failure {
        CheckFailure::Unresolvable(_) => {
            "advertise a host name or an address that clients can resolve"
        }
        CheckFailure::Security(error) => security_remedy(error),
        CheckFailure::OtherCluster(_) | CheckFailure::OtherNode => {
            "advertise a different address on each node"
        }
        CheckFailure::Refused
        | CheckFailure::TimedOut
        | CheckFailure::Unreachable(_)
        | CheckFailure::OtherKind
        | CheckFailure::NotABroker(_) => {
            "advertise the address at which clients reach this node, or forward it to this \
             node's port"
        }
    };

    let is_network_failure = matches!(
        failure,
        CheckFailure::Unresolvable(_)
            | CheckFailure::Refused
            | CheckFailure::TimedOut
            | CheckFailure::Unreachable(_)
    );
    if is_container && is_network_failure {
        return format!(
            "clients are sent to advertised.listeners={listener}://{address}, which fails from \
             inside this container: {failure}. If it fails for clients or other brokers too, {fix}"
        );
    }
    format!(
        "clients are sent to advertised.listeners={listener}://{address} and will fail there: \
         {failure}. To fix it, {fix}"
    )
}

#[cfg(test)]
mod tests {
    use client::net::{Stream, Tcp};
    use futures_util::future::BoxFuture;

    use crate::node::tests::single_node;

    use super::*;

    fn connect(kind: io::ErrorKind) -> CheckFailure {
        let source = io::Error::from(kind).into();
        CheckFailure::from(client::Error::Connect { address: "kafka:9092".into(), source })
    }

    #[test]
    fn connect_errors_are_classified() {
        assert!(matches!(connect(io::ErrorKind::ConnectionRefused), CheckFailure::Refused));
        assert!(matches!(connect(io::ErrorKind::TimedOut), CheckFailure::TimedOut));
        let unresolved = io::Error::other("failed to lookup address information");
        let unresolved =
            client::Error::Connect { address: "kafka:9092".into(), source: unresolved.into() };
        assert!(matches!(CheckFailure::from(unresolved), CheckFailure::Unresolvable(_)));
        assert!(matches!(CheckFailure::from(client::Error::Closed), CheckFailure::NotABroker(_)));
    }

    #[test]
    fn slow_response_is_a_timeout_and_not_another_protocol() {
        let api = protocol::ApiKey::DescribeConfigs;
        let reason = Disconnect::TimedOut { api, after: ATTEMPT_TIME_MAX };
        let error = client::Error::Disconnected { address: "kafka:9092".into(), reason };
        assert!(matches!(CheckFailure::from(error), CheckFailure::TimedOut));
    }

    #[test]
    fn the_warning_names_the_key_the_value_and_the_fix() {
        let address = Address::new("kafka", 9092);
        let line =
            |is_container| warning("PLAINTEXT", &address, &CheckFailure::Refused, is_container);
        assert!(line(true).contains("fails from inside this container"));
        assert_eq!(
            line(false),
            "clients are sent to advertised.listeners=PLAINTEXT://kafka:9092 and will fail \
             there: connection refused. To fix it, advertise the address at which clients reach \
             this node, or forward it to this node's port"
        );
    }

    #[test]
    fn published_port_explains_only_a_loopback_address_that_misses_the_listener() {
        for (host, port, bound, failure, expected) in [
            ("localhost", 29092, "0.0.0.0:9092", CheckFailure::Refused, true),
            ("127.0.0.1", 9093, "0.0.0.0:9092", CheckFailure::OtherKind, true),
            ("localhost", 9092, "10.0.0.2:9092", CheckFailure::Refused, true),
            ("localhost", 9092, "0.0.0.0:9092", CheckFailure::OtherNode, false),
            ("localhost", 29092, "127.0.0.1:9092", CheckFailure::Refused, false),
            ("kafka", 29092, "0.0.0.0:9092", CheckFailure::Refused, false),
        ] {
            let found =
                may_be_published(&Address::new(host, port), bound.parse().unwrap(), &failure);
            assert_eq!(found, expected, "{host}:{port} {bound}");
        }
    }

    #[test]
    fn failed_login_does_not_advise_a_certificate() {
        assert!(login_remedy("GSSAPI").contains("keytab"));
        for mechanism in Mechanism::ALL {
            assert!(!login_remedy(mechanism.name()).contains("certificate"));
        }
    }

    #[tokio::test]
    async fn other_node_and_other_cluster_are_detected() {
        let directory = tempfile::tempdir().unwrap();
        let node = Box::pin(single_node(directory.path())).await;
        let bound = node.addresses()[0].1;
        let address = Address::new(&bound.ip().to_string(), bound.port());
        let identity = |node_id| Identity { cluster_id: node.cluster_id().to_owned(), node_id };
        assert!(check(Access::Requests(&Tcp), &address, &identity(BrokerId(1))).await.is_ok());
        let other = check(Access::Requests(&Tcp), &address, &identity(BrokerId(2))).await;
        assert!(matches!(other, Err(CheckFailure::OtherNode)), "{other:?}");
        let foreign = Identity { cluster_id: "other".to_owned(), node_id: BrokerId(1) };
        let foreign = check(Access::Requests(&Tcp), &address, &foreign).await;
        assert!(matches!(foreign, Err(CheckFailure::OtherCluster(_))), "{foreign:?}");
        Box::pin(node.shutdown()).await;
    }

    #[tokio::test(start_paused = true)]
    async fn unresponsive_address_times_out() {
        /// A network whose connection attempts never complete.
        #[derive(Debug)]
        struct BlackHole;
        impl Net for BlackHole {
            fn listen(
                &self,
                _: &str,
                _: u16,
            ) -> BoxFuture<'static, io::Result<Box<dyn client::net::Listener>>> {
                unreachable!("the check never listens")
            }

            fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
                Box::pin(std::future::pending())
            }
        }
        let identity = Identity { cluster_id: "c".to_owned(), node_id: BrokerId(1) };
        let checked =
            check(Access::Requests(&BlackHole), &Address::new("kafka", 9092), &identity).await;
        assert!(matches!(checked, Err(CheckFailure::TimedOut)));
    }
}
