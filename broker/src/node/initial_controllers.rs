//! The initial voters of the quorum, as given by the flags of `ottla format`, which match
//! `kafka-storage format` (KIP-853).

use std::{fmt, str::FromStr};

use base::config::{Address, BrokerConfig};
use controller::{VoterEndpoint, VoterKey};
use protocol::{BrokerId, DirectoryId};

/// The initial voters that a controller is formatted with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum InitialControllers {
    /// The voters of `controller.quorum.voters`, which exchange their directory ids at first start.
    /// A single controller is its own voter.
    #[default]
    Configured,
    /// This controller is the only voter: `--standalone`.
    Standalone,
    /// The listed voters, which must be the same on each of them: `--initial-controllers`.
    Known(Vec<InitialController>),
    /// This controller is not an initial voter, and joins the quorum as an observer:
    /// `--no-initial-controllers`.
    Others,
    /// This controller replaces the lost disk of the voter with this directory id, and catches up
    /// before it votes: `--directory-id`.
    Replaced(DirectoryId),
}

/// An initial voter, written as `id@host:port:directory-id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialController {
    /// The voter's node id.
    pub id: BrokerId,
    /// The address of its controller listener.
    pub address: Address,
    /// The id that its metadata directory gets when it is formatted.
    pub directory_id: DirectoryId,
}

impl InitialControllers {
    /// Parses a comma-separated list in the format of `kafka-storage format`.
    ///
    /// # Errors
    /// A message, if the list is empty, or has a malformed or duplicate entry.
    pub fn parse(list: &str) -> Result<Self, String> {
        let all = list.split(',').map(str::trim).filter(|voter| !voter.is_empty());
        let all: Vec<InitialController> = all.map(str::parse).collect::<Result<_, _>>()?;
        let mut ids: Vec<_> = all.iter().map(|voter| voter.id).collect();
        ids.sort();
        if let Some(pair) = ids.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!("names controller {} twice", pair[0]));
        }
        if all.is_empty() { Err("names no controller".to_owned()) } else { Ok(Self::Known(all)) }
    }
}

impl InitialControllers {
    /// The directory id that the flags give for a node, if any.
    pub(crate) fn directory_of(&self, node: BrokerId) -> Option<DirectoryId> {
        match self {
            Self::Known(all) => {
                all.iter().find(|voter| voter.id == node).map(|voter| voter.directory_id)
            }
            Self::Replaced(directory_id) => Some(*directory_id),
            Self::Configured | Self::Standalone | Self::Others => None,
        }
    }

    /// Whether a controller formatted with this value may be an initial voter.
    pub(crate) fn may_be_initial_voter(&self) -> bool {
        !matches!(self, Self::Others | Self::Replaced(_))
    }

    /// Checks this value against the node's configuration. The error describes the conflict.
    pub(crate) fn check(&self, config: &BrokerConfig) -> Result<(), String> {
        let Some(flag) = self.flag() else {
            let has_known_voters = !config.roles.controller
                || config.is_quorum_of_one
                || !config.listed_voters().is_empty();
            // Otherwise each controller would form its own quorum under the same cluster id.
            return if has_known_voters { Ok(()) } else { Err(UNKNOWN_VOTERS_MESSAGE.to_owned()) };
        };
        if !config.roles.controller {
            return Err(format!(
                "{flag} is for controllers, but process.roles does not include controller"
            ));
        }
        let is_replaced = matches!(self, Self::Replaced(_));
        if !config.quorum.voters.is_empty() && !config.is_quorum_of_one && !is_replaced {
            return Err(format!(
                "{flag} cannot be used with controller.quorum.voters: leave it out, or set \
                 controller.quorum.bootstrap.servers instead of controller.quorum.voters"
            ));
        }
        match self {
            Self::Known(all) if !all.iter().any(|voter| voter.id == config.node_id) => {
                Err(format!(
                    "{flag} doesn't name this node: add {}@host:port:directory-id, or format it with \
                 --no-initial-controllers",
                    config.node_id
                ))
            }
            Self::Known(all) if config.is_quorum_of_one && all.len() > 1 => Err(format!(
                "{flag} names {} controllers, but the configuration has only this node: set \
                 controller.quorum.bootstrap.servers to all of them",
                all.len()
            )),
            _ => Ok(()),
        }
    }

    fn flag(&self) -> Option<&'static str> {
        match self {
            Self::Configured => None,
            Self::Standalone => Some("--standalone"),
            Self::Known(_) => Some("--initial-controllers"),
            Self::Others | Self::Replaced(_) => Some("--no-initial-controllers"),
        }
    }
}

const UNKNOWN_VOTERS_MESSAGE: &str = "\
    the initial voters are unknown. For a new cluster, add --standalone if this is the only \
    controller, --initial-controllers if there are several, or --no-initial-controllers if this \
    one is not an initial voter. After a disk loss, add --no-initial-controllers --directory-id \
    with this node's directory id from `ottla cluster quorum`";

impl InitialController {
    pub(crate) fn voter(&self) -> (VoterKey, VoterEndpoint) {
        let key = VoterKey { node_id: self.id, directory_id: self.directory_id };
        let Address { host, port } = self.address.clone();
        (key, VoterEndpoint { host, port })
    }
}

impl FromStr for InitialController {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (id, rest) = text.split_once('@')?;
            let (address, directory_id) = rest.rsplit_once(':')?;
            let id = id.trim().parse().ok().filter(|id: &i32| *id >= 0).map(BrokerId)?;
            let address = Address::parse(address).filter(|address| !address.host.is_empty())?;
            let directory_id: DirectoryId = directory_id.trim().parse().ok()?;
            let is_valid = directory_id != DirectoryId::ZERO;
            is_valid.then_some(Self { id, address, directory_id })
        };
        parse()
            .ok_or_else(|| format!("has {text}, which isn't of the form id@host:port:directory-id"))
    }
}

impl fmt::Display for InitialController {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}:{}", self.id, self.address, self.directory_id)
    }
}

#[cfg(test)]
mod tests {
    use base::config::Sources;

    use super::*;

    const LIST: &str = "1@a:9093:4L6g3nShT-eMCtK--X86sw, 2@[::1]:9093:MkU3OEVBNTcwNTJENDM2Qg, \
                        3@c:9093:u_ucTMKWRwGUGuWNYVmUTA";

    #[test]
    fn parses_kafkas_list_format() {
        let Ok(InitialControllers::Known(all)) = InitialControllers::parse(LIST) else {
            panic!("a valid list must parse as `Known`")
        };
        assert_eq!(all.iter().map(|voter| voter.id.0).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(all[0].to_string(), "1@a:9093:4L6g3nShT-eMCtK--X86sw");
        assert_eq!((all[1].address.host.as_str(), all[1].address.port), ("::1", 9093));
    }

    #[test]
    fn invalid_lists_are_rejected() {
        let parse_error = |list: &str| InitialControllers::parse(list).unwrap_err();
        assert!(parse_error("").contains("names no controller"));
        assert!(parse_error("1@a:9093").contains("id@host:port:directory-id"));
        assert!(parse_error("1@a:9093:AAAAAAAAAAAAAAAAAAAAAA").contains("isn't of the form"));
        let two = LIST.rsplit_once(',').unwrap().0;
        assert!(InitialControllers::parse(two).is_ok());
        assert!(parse_error(&format!("{two},1@c:1:u_ucTMKWRwGUGuWNYVmUTA")).contains("1 twice"));
    }

    fn checked(sets: &[&str], initial: &InitialControllers) -> Result<(), String> {
        let sets = sets.iter().map(|set| (*set).to_owned()).collect();
        let config = BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap().config;
        initial.check(&config)
    }

    #[test]
    fn single_controller_needs_no_flag() {
        for initial in [InitialControllers::Configured, InitialControllers::Standalone] {
            assert_eq!(checked(&[], &initial), Ok(()));
        }
        let error = checked(&[], &InitialControllers::parse(LIST).unwrap()).unwrap_err();
        assert!(error.contains("names 3 controllers, but the configuration has only this node"));
    }

    #[test]
    fn static_voters_reject_the_flags() {
        let listed = ["controller.quorum.voters=1@a:1,2@b:1,3@c:1"];
        assert_eq!(checked(&listed, &InitialControllers::Configured), Ok(()));
        let known = InitialControllers::parse(LIST).unwrap();
        for initial in [InitialControllers::Standalone, InitialControllers::Others, known] {
            let error = checked(&listed, &initial).unwrap_err();
            assert!(error.contains("cannot be used with controller.quorum.voters"));
        }
    }

    #[test]
    fn bootstrap_servers_require_a_flag() {
        let servers = "controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093";
        let error = checked(&[servers], &InitialControllers::Configured).unwrap_err();
        assert!(error.contains("--initial-controllers"), "{error}");
        let known = InitialControllers::parse(LIST).unwrap();
        for initial in [InitialControllers::Standalone, InitialControllers::Others, known.clone()] {
            assert_eq!(checked(&[servers], &initial), Ok(()));
        }
        let error = checked(&[servers, "node.id=4"], &known).unwrap_err();
        assert!(error.contains("add 4@host:port:directory-id"), "{error}");
    }

    #[test]
    fn broker_rejects_the_flags() {
        let broker = [
            "process.roles=broker",
            "listeners=PLAINTEXT://127.0.0.1:9092",
            "controller.quorum.bootstrap.servers=h:9093",
        ];
        assert_eq!(checked(&broker, &InitialControllers::Configured), Ok(()));
        let error = checked(&broker, &InitialControllers::Standalone).unwrap_err();
        assert!(error.contains("--standalone is for controllers"), "{error}");
    }
}
