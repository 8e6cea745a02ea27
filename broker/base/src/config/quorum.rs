//! The configured controller quorum: static voters or bootstrap servers.

use std::net::IpAddr;

use protocol::BrokerId;

use super::{Address, ConfigError, Listener, Roles, endpoints::Endpoints, sources::Settings};

const VOTERS: &str = "controller.quorum.voters";
const SERVERS: &str = "controller.quorum.bootstrap.servers";
const BITNAMI_VOTERS: &str = "KAFKA_INITIAL_CONTROLLERS";
const FORMAT_ARGUMENTS: &str = "STORAGE_FORMAT_ARGS";

/// A larger quorum is slower and hardly safer, so it causes a warning.
const VOTERS_ADVISED_MAX: usize = 7;

/// A voter of a static quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    /// Its node id.
    pub id: BrokerId,
    /// The address of its controller listener.
    pub address: Address,
}

/// The configured controllers: the voters themselves, or bootstrap servers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Quorum {
    /// All voters of a static quorum.
    pub voters: Vec<Voter>,
    /// The controllers from which a dynamic quorum is discovered.
    pub bootstrap_servers: Vec<Address>,
}

impl Quorum {
    /// A controller's initial voters from its environment, and whether it is the only voter.
    pub(super) fn own_voters(
        &self,
        settings: &Settings,
        environment: &[(String, String)],
        node: BrokerId,
        endpoints: &Endpoints,
    ) -> Result<(Vec<Voter>, bool), ConfigError> {
        let voters = match self.voters.is_empty() {
            true => initial_voters(environment, node, endpoints)?,
            false => Vec::new(),
        };
        let is_alone = match voters.len() {
            0 => self.is_single_voter(settings, node, endpoints),
            count => count == 1,
        };
        Ok((voters, is_alone))
    }

    pub(super) fn from_settings(
        settings: &mut Settings,
        node: BrokerId,
        roles: Roles,
        endpoints: &Endpoints,
    ) -> Result<Self, ConfigError> {
        let mut quorum = Self {
            voters: voters(settings, node)?,
            bootstrap_servers: bootstrap_servers(settings)?,
        };
        if quorum.voters.is_empty() && quorum.bootstrap_servers.is_empty() {
            // A node with no file and no quorum settings is a single-node cluster.
            match own_address(endpoints) {
                Some(own) if settings.is_single_node && roles.controller => {
                    if own.port == 0 {
                        return Err(ConfigError::Rule(format!(
                            "{}: the controller listener can't use port 0, because brokers \
                             could not find it; set a port, such as CONTROLLER://localhost:9093",
                            settings.describe("listeners")
                        )));
                    }
                    let address = Address::new(&own.host, own.port);
                    quorum.voters.push(Voter { id: node, address });
                }
                _ => {
                    return Err(ConfigError::Rule(format!(
                        "neither {SERVERS} nor {VOTERS} is set: list the controllers, such as \
                         {SERVERS}=localhost:9093"
                    )));
                }
            }
        }
        quorum.check(settings, node, roles)?;
        let count = quorum.voters.len();
        if count > VOTERS_ADVISED_MAX {
            settings
                .warn(VOTERS, &format!("more than {VOTERS_ADVISED_MAX} voters slow a quorum down"));
        } else if count > 0 && count.is_multiple_of(2) {
            let advice = format!("{count} voters tolerate no more failures than {}", count - 1);
            settings.warn(VOTERS, &advice);
        }
        Ok(quorum)
    }

    fn check(&self, settings: &Settings, node: BrokerId, roles: Roles) -> Result<(), ConfigError> {
        let setting = || settings.describe(VOTERS);
        let is_voter = self.voters.iter().any(|voter| voter.id == node);
        let problem = if self.voters.is_empty() {
            None
        } else if roles.controller && !is_voter {
            Some(format!("this node is a controller with node.id={node}; add {node}@host:port"))
        } else if !roles.controller && is_voter {
            Some(format!(
                "the list includes this node, node.id={node}, which is not a controller; give \
                 the node another id, or add controller to process.roles"
            ))
        } else {
            None
        };
        match problem {
            None => Ok(()),
            Some(problem) => Err(ConfigError::Rule(format!("{}: {problem}", setting()))),
        }
    }

    /// Whether this node is the whole quorum: the only voter, or the only bootstrap server.
    fn is_single_voter(&self, settings: &Settings, node: BrokerId, endpoints: &Endpoints) -> bool {
        let own = || own_address(endpoints).map(|own| Address::new(&own.host, own.port));
        match (self.voters.as_slice(), self.bootstrap_servers.as_slice()) {
            ([only], _) => only.id == node,
            ([], [only]) => own().is_some_and(|own| {
                let is_local = settings.is_single_node && is_loopback(&only.host);
                // The machine's name may be advertised in full, and listed without its domain.
                let is_short_name = own.host.split_once('.').is_some_and(|it| it.0 == only.host);
                own.port == only.port && (own.host == only.host || is_short_name || is_local)
            }),
            _ => false,
        }
    }
}

/// This node's advertised controller listener.
fn own_address(endpoints: &Endpoints) -> Option<&Listener> {
    endpoints.advertised.iter().find(|listener| endpoints.is_controller_listener(listener))
}

pub(super) fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// Parses `host:port`. Like Kafka, it skips a leading `NAME://`.
fn parse_address(text: &str) -> Option<Address> {
    Address::parse(text.split_once("://").map_or(text, |(_, address)| address))
}

/// The initial voters that a container's variables name: Bitnami's list, or the arguments that the
/// apache/kafka image passes to its storage tool. None unless this node is one of them.
///
/// Their directory ids are dropped. A voter that lost its disk would otherwise format itself with
/// its old id, and vote as if it still had its log.
fn initial_voters(
    environment: &[(String, String)],
    node: BrokerId,
    endpoints: &Endpoints,
) -> Result<Vec<Voter>, ConfigError> {
    let value = |variable| environment.iter().find(|(name, _)| name == variable).map(|it| &it.1);
    if let Some(list) = value(BITNAMI_VOTERS).filter(|list| !list.trim().is_empty()) {
        return parse_initial_voters(BITNAMI_VOTERS, list, node);
    }
    let arguments = value(FORMAT_ARGUMENTS).map_or("", String::as_str);
    let mut words = arguments.split_whitespace();
    let mut voters = Vec::new();
    while let Some(word) = words.next() {
        let (flag, attached) = word.split_once('=').map_or((word, None), |(a, b)| (a, Some(b)));
        match flag {
            "--initial-controllers" | "-I" => {
                let list = attached.or_else(|| words.next()).unwrap_or_default();
                voters =
                    parse_initial_voters(FORMAT_ARGUMENTS, list.trim_matches(['"', '\'']), node)?;
            }
            "--standalone" | "-s" => {
                let own = own_address(endpoints).map(|own| Address::new(&own.host, own.port));
                voters.extend(own.map(|address| Voter { id: node, address }));
            }
            "--no-initial-controllers" | "-N" | "--ignore-formatted" | "-g" => {}
            // The argument of a flag may be a password.
            _ => {
                let flag = if flag.starts_with('-') { flag } else { "an argument" };
                return Err(ConfigError::Rule(format!(
                    "{FORMAT_ARGUMENTS}: {flag} is not supported; only --initial-controllers, \
                     --standalone and --no-initial-controllers are. For --add-scram, set \
                     ottla.scram.initial.users"
                )));
            }
        }
    }
    Ok(voters)
}

fn parse_initial_voters(
    variable: &str,
    list: &str,
    node: BrokerId,
) -> Result<Vec<Voter>, ConfigError> {
    let mut voters: Vec<Voter> = Vec::new();
    for text in list.split(',').map(str::trim).filter(|text| !text.is_empty()) {
        let parse = || {
            let (id, rest) = text.split_once('@')?;
            let id = BrokerId(id.parse::<i32>().ok().filter(|id| *id >= 0)?);
            let address = Address::parse(rest.rsplit_once(':')?.0)?;
            let is_valid = !address.host.is_empty() && voters.iter().all(|voter| voter.id != id);
            is_valid.then_some(Voter { id, address })
        };
        let voter = parse().ok_or_else(|| {
            ConfigError::Rule(format!(
                "{variable}: {text} isn't of the form id@host:port:directory-id with a unique id"
            ))
        })?;
        voters.push(voter);
    }
    Ok(if voters.iter().any(|voter| voter.id == node) { voters } else { Vec::new() })
}

fn voters(settings: &Settings, node: BrokerId) -> Result<Vec<Voter>, ConfigError> {
    let is_sole_voter = settings.list(VOTERS).len() == 1;
    let mut voters: Vec<Voter> = Vec::new();
    for text in settings.list(VOTERS) {
        let refuse = |reason: &str| {
            ConfigError::Rule(format!("{}: {text} {reason}", settings.describe(VOTERS)))
        };
        let malformed = || refuse("isn't of the form id@host:port");
        let (id, address) = text.split_once('@').ok_or_else(malformed)?;
        let id = id.trim().parse().ok().filter(|id: &i32| *id >= 0).ok_or_else(malformed)?;
        let id = BrokerId(id);
        let mut address = parse_address(address).ok_or_else(malformed)?;
        if matches!(address.host.as_str(), "" | "0.0.0.0") {
            if !is_sole_voter || id != node {
                return Err(refuse("can't be reached; use the controller's own address"));
            }
            // Only this node connects to it, and the wildcard address reaches loopback.
            "127.0.0.1".clone_into(&mut address.host);
        }
        if voters.iter().any(|voter| voter.id == id) {
            return Err(refuse("has the id of another voter"));
        }
        voters.push(Voter { id, address });
    }
    Ok(voters)
}

/// Parses `ottla.quorum.bootstrap.brokers`.
pub(super) fn bootstrap_brokers(settings: &Settings) -> Result<Vec<BrokerId>, ConfigError> {
    const KEY: &str = "ottla.quorum.bootstrap.brokers";
    let parse = |text: &String| {
        text.parse().ok().filter(|id: &i32| *id >= 0).map(BrokerId).ok_or_else(|| {
            ConfigError::Rule(format!("{}: {text} isn't a node id", settings.describe(KEY)))
        })
    };
    settings.list(KEY).iter().map(parse).collect()
}

fn bootstrap_servers(settings: &Settings) -> Result<Vec<Address>, ConfigError> {
    let parse = |text: &String| {
        parse_address(text).filter(|address| !address.host.is_empty()).ok_or_else(|| {
            ConfigError::Rule(format!(
                "{}: {text} isn't of the form host:port",
                settings.describe(SERVERS)
            ))
        })
    };
    settings.list(SERVERS).iter().map(parse).collect()
}
