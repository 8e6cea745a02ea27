//! Tests of voter changes, on three controllers in one process.

use protocol::api::{
    add_raft_voter::{AddRaftVoterListener, AddRaftVoterRequest},
    remove_raft_voter::RemoveRaftVoterRequest,
};

use super::{
    three_voters::{ThreeVoters, eventually},
    *,
};

type Outcome = (ErrorCode, String);

/// Calls the active controller, again if it loses its leadership on a loaded machine.
async fn on_active(
    cluster: &ThreeVoters,
    call: impl AsyncFn(&Controller) -> Result<(ErrorCode, Option<String>), ErrorCode>,
) -> Outcome {
    loop {
        if let Ok((error, message)) = call(&*cluster.at(cluster.active().await)).await {
            return (error, message.unwrap_or_default());
        }
    }
}

async fn remove(cluster: &ThreeVoters, key: VoterKey) -> Outcome {
    let request = RemoveRaftVoterRequest {
        cluster_id: Some(CLUSTER.into()),
        voter_id: key.node_id,
        voter_directory_id: key.directory_id,
    };
    on_active(cluster, async |active| {
        let response = active.remove_raft_voter(request.clone()).await?;
        Ok((response.error_code, response.error_message))
    })
    .await
}

fn add_request(controller: &Controller, key: VoterKey) -> AddRaftVoterRequest {
    let VoterEndpoint { host, port } = controller.quorum().member(&key).unwrap().endpoint.clone();
    AddRaftVoterRequest {
        timeout_ms: 30_000,
        voter_id: key.node_id,
        voter_directory_id: key.directory_id,
        listeners: vec![AddRaftVoterListener { name: "CONTROLLER".into(), host, port }],
        ..Default::default()
    }
}

async fn add(cluster: &ThreeVoters, request: AddRaftVoterRequest) -> Outcome {
    on_active(cluster, async |active| {
        let response = active.add_raft_voter(request.clone()).await?;
        Ok((response.error_code, response.error_message))
    })
    .await
}

#[track_caller]
fn expect((error, message): Outcome, expected: ErrorCode, text: &str) {
    assert!(error == expected && message.contains(text), "{error}: {message}");
}

#[tokio::test]
async fn removed_leader_observes_and_the_quorum_keeps_its_identity() {
    let cluster = ThreeVoters::start(|_| {}).await;
    cluster.create("one").await;
    let number = cluster.active().await;
    let (removed, initial) = (cluster.at(number).key, cluster.at(number).quorum.initial_voters());
    expect(remove(&cluster, removed).await, ErrorCode::None, "");
    assert!(!cluster.at(number).is_active());
    cluster.create("two").await;
    cluster.wait_for_topics(&["one", "two"]).await;

    cluster.at(number).quorum.snapshot_and_purge().await;
    cluster.stop_voter(number).await;
    let request = add_request(&cluster.running()[0], removed);
    expect(add(&cluster, request.clone()).await, ErrorCode::RequestTimedOut, "unreachable");
    cluster.start_voter(number).await;
    assert_eq!(cluster.at(number).quorum.initial_voters(), initial);

    let foreign = AddRaftVoterRequest { cluster_id: Some("other".into()), ..request.clone() };
    expect(add(&cluster, foreign).await, ErrorCode::InconsistentClusterId, "other");
    let wrong = AddRaftVoterRequest { voter_directory_id: Uuid([8; 16]), ..request.clone() };
    expect(add(&cluster, wrong).await, ErrorCode::InvalidVoterKey, "has directory id");
    expect(add(&cluster, request.clone()).await, ErrorCode::None, "");
    expect(add(&cluster, request).await, ErrorCode::DuplicateVoter, "already");
    eventually(|| (cluster.at(number).quorum().voters.len() == 3).then_some(())).await;

    for controller in cluster.running() {
        controller.shut_down().await;
    }
}

#[tokio::test]
async fn quorum_shrinks_only_while_a_majority_stays_up() {
    let cluster = ThreeVoters::start(|_| {}).await;
    cluster.create("one").await;
    let active = cluster.active().await;
    let [leader, live, dead] = [0, 1, 2].map(|step| cluster.at((active + step) % 3).key);
    cluster.stop_voter((active + 2) % 3).await;
    expect(remove(&cluster, live).await, ErrorCode::InvalidRequest, "no live majority");
    expect(remove(&cluster, dead).await, ErrorCode::None, "");
    expect(remove(&cluster, dead).await, ErrorCode::VoterNotFound, "not a voter");
    expect(remove(&cluster, leader).await, ErrorCode::None, "");
    cluster.create("two").await;
    expect(remove(&cluster, live).await, ErrorCode::InvalidRequest, "last voter");

    let sole = cluster.at((active + 1) % 3);
    let _other_change = sole.voter_changes.changing_voters.lock().await;
    expect(add(&cluster, add_request(&sole, leader)).await, ErrorCode::RequestTimedOut, "progress");
    for controller in cluster.running() {
        controller.shut_down().await;
    }
}
