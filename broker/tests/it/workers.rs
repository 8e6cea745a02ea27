//! Non-consumer groups: Connect workers and schema registries use the classic protocol to elect a
//! leader and share work, with metadata that is opaque to the coordinator.

use std::time::Duration;

use bytes::Bytes;
use protocol::{
    ErrorCode, GroupId, MemberId,
    api::{
        describe_groups::{DescribeGroupsRequest, DescribedGroup},
        heartbeat::HeartbeatRequest,
        join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse},
        sync_group::{SyncGroupRequest, SyncGroupRequestAssignment},
    },
};

use crate::{
    client::Client,
    groups::{SINGLE_NODE, list_groups, wait_for_coordinator},
    node::TestNode,
};

/// Member metadata that does not parse as a consumer subscription.
const OPAQUE_METADATA: &[u8] = b"\xff\xff\x00{\"url\":\"http://worker\"}";

fn join(member_id: &MemberId, protocols: &[&str]) -> JoinGroupRequest {
    let protocol = |name: &&str| JoinGroupRequestProtocol {
        name: (*name).to_owned(),
        metadata: Bytes::from_static(OPAQUE_METADATA),
    };
    JoinGroupRequest {
        group_id: GroupId::from("connect-cluster"),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 60_000,
        member_id: member_id.clone(),
        protocol_type: "connect".to_owned(),
        protocols: protocols.iter().map(protocol).collect(),
        ..Default::default()
    }
}

async fn new_id(client: &mut Client, protocols: &[&str]) -> MemberId {
    let response = client.call(9, &join(&MemberId::default(), protocols)).await;
    assert_eq!(response.error_code, ErrorCode::MemberIdRequired);
    response.member_id
}

fn sync(joined: &JoinGroupResponse, work: &[(&MemberId, &'static [u8])]) -> SyncGroupRequest {
    let assignment = |(member, work): &(&MemberId, &'static [u8])| SyncGroupRequestAssignment {
        member_id: (*member).clone(),
        assignment: Bytes::from_static(work),
    };
    SyncGroupRequest {
        group_id: GroupId::from("connect-cluster"),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        protocol_type: joined.protocol_type.clone(),
        protocol_name: joined.protocol_name.clone(),
        assignments: work.iter().map(assignment).collect(),
        ..Default::default()
    }
}

/// Sends heartbeats until the coordinator starts a rebalance.
async fn wait_for_rebalance(client: &mut Client, heartbeat: &HeartbeatRequest) {
    for _ in 0..1000 {
        match client.call(4, heartbeat).await.error_code {
            ErrorCode::None => tokio::time::sleep(Duration::from_millis(10)).await,
            error => return assert_eq!(error, ErrorCode::RebalanceInProgress),
        }
    }
    panic!("the second worker did not trigger a rebalance");
}

async fn describe(client: &mut Client) -> DescribedGroup {
    let groups = vec![GroupId::from("connect-cluster")];
    let request = DescribeGroupsRequest { groups, ..Default::default() };
    client.call(5, &request).await.groups.remove(0)
}

#[tokio::test]
async fn workers_share_work_with_opaque_metadata() {
    let node = TestNode::start(SINGLE_NODE).await;
    let (mut one, mut other) = (node.connect().await, node.connect().await);
    wait_for_coordinator(&mut one, "connect-cluster").await;
    let first = new_id(&mut one, &["sessioned", "compatible"]).await;
    let alone = one.call(9, &join(&first, &["sessioned", "compatible"])).await;
    assert_eq!((alone.error_code, &alone.leader), (ErrorCode::None, &first));

    // The second worker supports only the first worker's less preferred protocol.
    let second = new_id(&mut other, &["compatible"]).await;
    let joining = other.send(9, &join(&second, &["compatible"])).await;
    let heartbeat = HeartbeatRequest {
        group_id: GroupId::from("connect-cluster"),
        generation_id: alone.generation_id,
        member_id: first.clone(),
        ..Default::default()
    };
    wait_for_rebalance(&mut one, &heartbeat).await;
    let leader = one.call(9, &join(&first, &["sessioned", "compatible"])).await;
    let follower = other.receive::<JoinGroupRequest>(9, joining).await;
    assert_eq!((leader.error_code, follower.error_code), (ErrorCode::None, ErrorCode::None));
    assert_eq!((&leader.leader, &follower.leader), (&first, &first));
    assert_eq!(leader.protocol_name.as_deref(), Some("compatible"));
    assert!(follower.members.is_empty());
    assert_eq!(leader.members.len(), 2);
    assert!(leader.members.iter().all(|member| member.metadata == OPAQUE_METADATA));

    let work: [(&MemberId, &[u8]); 2] = [(&first, b"\x00sources"), (&second, b"\xfesinks")];
    let synced = one.call(5, &sync(&leader, &work)).await;
    assert_eq!((synced.error_code, &synced.assignment[..]), (ErrorCode::None, work[0].1));
    let synced = other.call(5, &sync(&follower, &[])).await;
    assert_eq!((synced.error_code, &synced.assignment[..]), (ErrorCode::None, work[1].1));

    let described = describe(&mut one).await;
    let summary = [&*described.group_state, &*described.protocol_type, &*described.protocol_data];
    assert_eq!(summary, ["Stable", "connect", "compatible"]);
    for (member, work) in work {
        let found = described.members.iter().find(|found| found.member_id == *member).unwrap();
        assert_eq!(
            (&found.member_metadata[..], &found.member_assignment[..]),
            (OPAQUE_METADATA, work)
        );
    }
    let listed = list_groups(&mut one).await.remove(0);
    assert_eq!((&*listed.protocol_type, &*listed.group_type), ("connect", "classic"));

    // A consumer cannot join a group with a different protocol type.
    let consumer = JoinGroupRequest {
        protocol_type: "consumer".to_owned(),
        ..join(&MemberId::default(), &["compatible"])
    };
    let refused = other.call(9, &consumer).await;
    assert_eq!(refused.error_code, ErrorCode::InconsistentGroupProtocol);
    assert_eq!(describe(&mut one).await.group_state, "Stable");
}
