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
        list_groups::ListGroupsRequest,
        sync_group::{SyncGroupRequest, SyncGroupRequestAssignment},
    },
};

use crate::{
    client::Client,
    groups::{ALONE, until_coordinated},
    node::TestNode,
};

/// Member metadata that does not parse as a consumer subscription.
const OWN_WORDS: &[u8] = b"\xff\xff\x00{\"url\":\"http://worker\"}";

fn join(member_id: &MemberId, speaks: &[&str]) -> JoinGroupRequest {
    let protocol = |name: &&str| JoinGroupRequestProtocol {
        name: (*name).to_owned(),
        metadata: Bytes::from_static(OWN_WORDS),
    };
    JoinGroupRequest {
        group_id: GroupId::from("connect-cluster"),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 60_000,
        member_id: member_id.clone(),
        protocol_type: "connect".to_owned(),
        protocols: speaks.iter().map(protocol).collect(),
        ..Default::default()
    }
}

async fn new_id(client: &mut Client, speaks: &[&str]) -> MemberId {
    let told = client.call(9, &join(&MemberId::default(), speaks)).await;
    assert_eq!(told.error_code, ErrorCode::MemberIdRequired);
    told.member_id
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
async fn until_told_to_join(client: &mut Client, heartbeat: &HeartbeatRequest) {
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
    let node = TestNode::start(ALONE).await;
    let (mut one, mut other) = (node.connect().await, node.connect().await);
    until_coordinated(&mut one, "connect-cluster").await;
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
    until_told_to_join(&mut one, &heartbeat).await;
    let leads = one.call(9, &join(&first, &["sessioned", "compatible"])).await;
    let follows = other.receive::<JoinGroupRequest>(9, joining).await;
    assert_eq!((leads.error_code, follows.error_code), (ErrorCode::None, ErrorCode::None));
    assert_eq!((&leads.leader, &follows.leader), (&first, &first));
    assert_eq!(leads.protocol_name.as_deref(), Some("compatible"));
    assert!(follows.members.is_empty());
    assert_eq!(leads.members.len(), 2);
    assert!(leads.members.iter().all(|member| member.metadata == OWN_WORDS));

    let work: [(&MemberId, &[u8]); 2] = [(&first, b"\x00sources"), (&second, b"\xfesinks")];
    let given = one.call(5, &sync(&leads, &work)).await;
    assert_eq!((given.error_code, &given.assignment[..]), (ErrorCode::None, work[0].1));
    let given = other.call(5, &sync(&follows, &[])).await;
    assert_eq!((given.error_code, &given.assignment[..]), (ErrorCode::None, work[1].1));

    let described = describe(&mut one).await;
    let of = [&*described.group_state, &*described.protocol_type, &*described.protocol_data];
    assert_eq!(of, ["Stable", "connect", "compatible"]);
    for (member, work) in work {
        let found = described.members.iter().find(|found| found.member_id == *member).unwrap();
        assert_eq!((&found.member_metadata[..], &found.member_assignment[..]), (OWN_WORDS, work));
    }
    let listed = one.call(5, &ListGroupsRequest::default()).await.groups.remove(0);
    assert_eq!((&*listed.protocol_type, &*listed.group_type), ("connect", "classic"));

    // A consumer cannot join a group with a different protocol type.
    let lost = JoinGroupRequest {
        protocol_type: "consumer".to_owned(),
        ..join(&MemberId::default(), &["compatible"])
    };
    let refused = other.call(9, &lost).await;
    assert_eq!(refused.error_code, ErrorCode::InconsistentGroupProtocol);
    assert_eq!(describe(&mut one).await.group_state, "Stable");
}
