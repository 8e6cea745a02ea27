//! Checks that the configured controllers respond, belong to this node's cluster, and that one is active.

use std::collections::BTreeSet;

use base::{
    cluster::PeerNets,
    config::{Address, BrokerConfig},
};
use client::{
    Connection, ConnectionOptions,
    env::{Clock as _, SystemClock},
    net::Net,
};
use controller::join::join_all;
use controller::{
    metadata_poll::{MetadataPollRequest, MetadataPollResponse},
    voter_list_difference,
};
use protocol::{
    BrokerId, ErrorCode,
    api::describe_cluster::{DescribeClusterRequest, ENDPOINT_CONTROLLERS},
};
use tokio::time::timeout;

use super::{
    NodeState,
    clock::Sample,
    finding::{Finding, Status},
    resolver::NETWORK_TIME_MAX,
};

/// The result of contacting one controller.
#[derive(Clone, Debug)]
enum Contact {
    /// `leader` is the active controller, if this one can vouch for it.
    Controller {
        cluster_id: String,
        leader: Option<BrokerId>,
        time: Option<Sample>,
        voters: BTreeSet<BrokerId>,
    },
    BrokerListener,
    Unreachable(String),
}

/// The findings, and the clocks of the other controllers.
pub(super) async fn check(
    config: &BrokerConfig,
    node: &NodeState,
    peers: Result<&PeerNets, &base::error::Error>,
) -> (Vec<Finding>, Vec<Sample>) {
    let net = match peers {
        Ok(peers) => &*peers.controllers,
        Err(error) => {
            let about = Finding::of("security", "certificates and logins");
            let remedy = "correct the setting, or run the command as the node's user";
            return (vec![about.failure(error, remedy)], Vec::new());
        }
    };
    let address = |(host, port): (String, u16)| Address { host, port };
    let voter = config.listed_voters().iter().find(|voter| voter.id == config.node_id);
    let own = voter.map(|voter| voter.address.clone());
    let own = own.or_else(|| config.own_controller_address().map(address));
    // A stopped controller's own port is the subject of the listener check.
    let is_asked = |address: &Address| node.is_running || Some(address) != own.as_ref();
    let addresses: Vec<_> =
        config.controllers().into_iter().map(address).filter(is_asked).collect();
    let contacts = addresses.iter().map(|address| async move {
        match timeout(NETWORK_TIME_MAX, contact(net, address, config)).await {
            Ok(contact) => contact.unwrap_or_else(|error| Contact::Unreachable(error.to_string())),
            Err(_) => {
                Contact::Unreachable(format!("no response in {} s", NETWORK_TIME_MAX.as_secs()))
            }
        }
    });
    let contacts = join_all(contacts).await;

    let given = config.cluster_id.as_ref().map(|given| given.id.as_str());
    let cluster_id = node.cluster_id.as_deref().or(given);
    let judged = addresses.iter().zip(&contacts);
    let mut findings: Vec<_> = judged.map(|(at, contact)| judge(at, contact, cluster_id)).collect();
    // The controllers of another cluster say nothing about this node's quorum.
    let is_stranger = |contact: &Contact| {
        matches!(contact, Contact::Controller { cluster_id: theirs, .. }
            if cluster_id.is_some_and(|own| own != theirs))
    };
    if !contacts.iter().all(is_stranger) {
        let may_be_founder = config.roles.controller && !node.is_running;
        findings.push(judge_quorum(&contacts, cluster_id, may_be_founder));
    }
    findings.extend(judge_voter_list(config, &contacts, cluster_id));
    let samples = contacts.into_iter().filter_map(|contact| match contact {
        Contact::Controller { time, .. } => time,
        Contact::BrokerListener | Contact::Unreachable(_) => None,
    });
    (findings, samples.filter(|sample| Some(&sample.controller) != own.as_ref()).collect())
}

async fn contact(
    net: &dyn Net,
    address: &Address,
    config: &BrokerConfig,
) -> Result<Contact, client::Error> {
    let options = ConnectionOptions::default();
    let connection = Connection::open(net, &address.host, address.port, &options).await?;
    let request =
        DescribeClusterRequest { endpoint_type: ENDPOINT_CONTROLLERS, ..Default::default() };
    let cluster = connection.call(&request).await?;
    match cluster.error_code {
        ErrorCode::None => {}
        ErrorCode::MismatchedEndpointType => return Ok(Contact::BrokerListener),
        code => return Ok(Contact::Unreachable(format!("DescribeCluster failed: {code}"))),
    }
    // A poll for no bytes returns at once with the controller's time. It names no broker, so
    // that the controller cannot take it for this node's report.
    let poll = MetadataPollRequest {
        cluster_id: cluster.cluster_id.clone(),
        broker_id: BrokerId(-1),
        max_bytes: 0,
        ..MetadataPollRequest::default()
    };
    let sent_at = SystemClock.now();
    let polled = connection.call(&poll).await.ok().filter(|polled| polled.error_code.is_none());
    let received_at = SystemClock.now();
    let leader = polled.as_ref().and_then(|polled| leader(polled, &config.controllers()));
    let remote = polled.map(|polled| polled.wall_clock);
    Ok(Contact::Controller {
        cluster_id: cluster.cluster_id,
        voters: cluster.brokers.iter().map(|voter| voter.broker_id).collect(),
        leader,
        time: remote.map(|remote| Sample {
            controller: address.clone(),
            sent_at,
            remote,
            received_at,
        }),
    })
}

/// A controller keeps naming a leader that has died or lost its majority, so only the leader's own
/// word counts. The exception is a leader that is not `configured`, and is therefore not asked.
fn leader(polled: &MetadataPollResponse, configured: &[(String, u16)]) -> Option<BrokerId> {
    let endpoint = polled.active_endpoint.as_ref()?;
    let is_asked = configured.contains(&(endpoint.host.clone(), endpoint.port));
    (polled.is_active || !is_asked).then_some(polled.active_controller)
}

fn judge(address: &Address, contact: &Contact, own_cluster: Option<&str>) -> Finding {
    let about = Finding::of("controller", address);
    match contact {
        Contact::Controller { cluster_id, .. } => match own_cluster {
            Some(own) if own != cluster_id => about.failure(
                format_args!("belongs to cluster {cluster_id}, but this node to {own}"),
                "correct the controllers' addresses or log.dirs, or format a new directory with \
                 their cluster's id",
            ),
            _ => about.ok(format_args!("responds, for cluster {cluster_id}")),
        },
        Contact::BrokerListener => about.failure(
            "is a broker listener",
            "use the port of the listener that controller.listener.names names",
        ),
        Contact::Unreachable(reason) => {
            about.warning(reason, "start that controller, or check its address and firewalls")
        }
    }
}

/// Compares the configuration with the voters, preferably as a controller with a leader has them.
fn judge_voter_list(
    config: &BrokerConfig,
    contacts: &[Contact],
    own_cluster: Option<&str>,
) -> Option<Finding> {
    let views = contacts.iter().filter_map(|contact| match contact {
        Contact::Controller { cluster_id, leader, voters, .. }
            if own_cluster.is_none_or(|own| own == cluster_id) =>
        {
            Some((leader.is_some(), voters))
        }
        _ => None,
    });
    let (_, voters) = views.max_by_key(|(has_leader, _)| *has_leader)?;
    let listed = config.listed_voters().iter().map(|voter| voter.id).collect();
    let difference = voter_list_difference(&listed, config.is_quorum_of_one, voters)?;
    let advice = "list the current voters in controller.quorum.bootstrap.servers";
    Some(Finding::of("voters", "").warning(difference, advice))
}

/// A stopped controller `may_be_founder`: the quorum may be waiting for it.
fn judge_quorum(contacts: &[Contact], own_cluster: Option<&str>, may_be_founder: bool) -> Finding {
    let about = Finding::of("quorum", "");
    let leader = contacts.iter().find_map(|contact| match contact {
        Contact::Controller { cluster_id, leader, .. }
            if own_cluster.is_none_or(|own| own == cluster_id) =>
        {
            *leader
        }
        _ => None,
    });
    match leader {
        Some(leader) => about.ok(format_args!("controller {leader} is active")),
        None => about.problem(
            if may_be_founder { Status::Warning } else { Status::Failure },
            "no controller is active",
            "start a majority of the controllers, or all of them for a new cluster",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn controller(cluster_id: &str, leader: Option<i32>) -> Contact {
        let (cluster_id, leader) = (cluster_id.to_owned(), leader.map(BrokerId));
        Contact::Controller { cluster_id, leader, time: None, voters: BTreeSet::new() }
    }

    #[test]
    fn leader_that_lost_its_majority_does_not_count() {
        let polled = |is_active| MetadataPollResponse {
            active_controller: BrokerId(1),
            active_endpoint: Some(controller::VoterEndpoint { host: "a".to_owned(), port: 1 }),
            is_active,
            ..MetadataPollResponse::default()
        };
        let configured = [("a".to_owned(), 1)];
        assert_eq!(leader(&polled(true), &configured), Some(BrokerId(1)));
        assert_eq!(leader(&polled(false), &configured), None);
        assert_eq!(leader(&polled(false), &[]), Some(BrokerId(1)));
    }

    #[test]
    fn one_dead_controller_warns_and_a_wrong_address_fails() {
        let status = |contact| judge(&Address::new("c", 1), &contact, Some("a")).status;
        assert_eq!(status(controller("a", None)), Status::Ok);
        assert_eq!(status(Contact::Unreachable(String::new())), Status::Warning);
        let wrong = [controller("b", None), Contact::BrokerListener];
        assert_eq!(wrong.map(status), [Status::Failure; 2]);
    }

    #[test]
    fn missing_leader_fails_unless_the_quorum_may_wait_for_this_node() {
        let mut contacts = vec![controller("a", None), controller("b", Some(2))];
        assert_eq!(judge_quorum(&contacts, Some("a"), false).status, Status::Failure);
        assert_eq!(judge_quorum(&contacts, Some("a"), true).status, Status::Warning);
        contacts.push(controller("a", Some(3)));
        assert_eq!(judge_quorum(&contacts, Some("a"), false).message, "controller 3 is active");
    }
}
