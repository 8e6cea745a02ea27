//! Tests of the quorum bootstrap: three controllers that start without each other's directory ids.

use super::{
    three_voters::{ThreeVoters, eventually},
    *,
};

async fn shut_down(voters: &ThreeVoters) {
    for controller in voters.running() {
        controller.shut_down().await;
    }
}

#[tokio::test]
async fn voters_bootstrap_a_quorum_from_addresses_alone() {
    let voters = ThreeVoters::listed().await;
    for number in 0..3 {
        voters.start_voter(number).await;
    }
    voters.create("orders").await;
    voters.wait_for_topics(&["orders"]).await;
    assert_eq!(voters.at(0).quorum().voters.len(), 3);
    shut_down(&voters).await;
}

#[tokio::test]
async fn bootstrap_waits_for_a_late_voter() {
    let voters = ThreeVoters::listed().await;
    voters.start_voter(0).await;
    voters.start_voter(1).await;
    sleep(Duration::from_millis(300)).await;
    assert!(voters.running().iter().all(|one| !one.is_active() && one.leader().is_none()));
    voters.start_voter(2).await;
    voters.create("orders").await;
    voters.wait_for_topics(&["orders"]).await;
    shut_down(&voters).await;
}

#[tokio::test]
async fn bootstrapped_quorum_restarts_with_only_a_majority() {
    let voters = ThreeVoters::listed().await;
    for number in 0..3 {
        voters.start_voter(number).await;
    }
    voters.create("orders").await;
    voters.wait_for_topics(&["orders"]).await;
    for number in 0..3 {
        voters.stop_voter(number).await;
    }
    // After the bootstrap, two of three voters are enough.
    voters.start_voter(1).await;
    voters.start_voter(2).await;
    voters.create("payments").await;
    voters.wait_for_topics(&["orders", "payments"]).await;
    shut_down(&voters).await;
}

#[tokio::test]
async fn bootstrap_resumes_after_a_restart() {
    let voters = ThreeVoters::listed().await;
    let pinned = |number: usize| {
        let controller = voters.at(number);
        let store = controller.store.lock();
        crate::quorum_bootstrap::pinned_voters(&**store.as_ref().unwrap()).unwrap()
    };
    for number in 0..3 {
        voters.start_voter(number).await;
    }
    eventually(|| pinned(1)).await;
    // Stop all voters, whichever step the other two have reached.
    for number in [0, 1, 2] {
        voters.stop_voter(number).await;
    }
    for number in [2, 1, 0] {
        voters.start_voter(number).await;
    }
    voters.create("orders").await;
    voters.wait_for_topics(&["orders"]).await;
    shut_down(&voters).await;
}

#[tokio::test]
async fn voter_with_a_wiped_disk_is_rejected() {
    let mut voters = ThreeVoters::listed().await;
    for number in 0..3 {
        voters.start_voter(number).await;
    }
    voters.create("orders").await;
    voters.stop_voter(2).await;
    voters.format_listed(2, 9);
    voters.start_voter(2).await;
    let reason = voters.at(2).stopped().await.to_string();
    assert!(reason.contains("directory id does not match the quorum's"), "{reason}");
    voters.create("payments").await;
    shut_down(&voters).await;
}

#[tokio::test]
async fn two_wiped_voters_do_not_elect_an_empty_cluster() {
    let mut voters = ThreeVoters::listed().await;
    for number in 0..3 {
        voters.start_voter(number).await;
    }
    voters.create("orders").await;
    for number in 0..3 {
        voters.stop_voter(number).await;
    }
    voters.format_listed(0, 9);
    voters.format_listed(1, 9);
    for number in 0..3 {
        voters.start_voter(number).await;
    }
    for number in [0, 1] {
        let reason = voters.at(number).stopped().await.to_string();
        assert!(reason.contains("directory id does not match the quorum's"), "{reason}");
    }
    assert!(!voters.at(2).is_active());
    shut_down(&voters).await;
}
