//! A backup's hold, during which no new commit is decided.

use std::time::Duration;

use super::fixture::*;

const HOLD: Duration = Duration::from_secs(2);

fn hold(coordinator: &mut Coordinator, length: Duration) {
    coordinator.machine.hold_commits(length, coordinator.now);
}

fn in_flight(coordinator: &Coordinator) -> Option<usize> {
    coordinator.machine.commits_in_flight(coordinator.now)
}

#[test]
fn commit_is_refused_at_once_and_succeeds_after_the_release() {
    for (protocol, epoch) in [(V1, 0), (V2, 1)] {
        let mut coordinator = Coordinator::ongoing(protocol);
        hold(&mut coordinator, HOLD);
        let batches = coordinator.log.len();

        let ending = coordinator.send(end(protocol, producer(1, 0), COMMIT));
        assert_eq!(coordinator.response(ending), Some(error(ConcurrentTransactions)));
        assert_eq!(coordinator.log.len(), batches);
        assert_eq!(in_flight(&coordinator), Some(0));

        hold(&mut coordinator, Duration::ZERO);
        assert_eq!(in_flight(&coordinator), None);
        assert_eq!(coordinator.call(end(protocol, producer(1, 0), COMMIT)), granted(1, epoch));
    }
}

#[test]
fn hold_ends_by_itself_and_with_its_coordinator() {
    let mut expired = Coordinator::ongoing(V2);
    hold(&mut expired, HOLD);
    expired.pass(HOLD);

    let mut replaced = Coordinator::ongoing(V2);
    hold(&mut replaced, HOLD);
    replaced.fail_over(0);

    for mut coordinator in [expired, replaced] {
        assert_eq!(in_flight(&coordinator), None);
        assert_eq!(coordinator.call(end(V2, producer(1, 0), COMMIT)), granted(1, 1));
    }
}

#[test]
fn commit_that_waited_before_the_hold_is_refused() {
    let mut coordinator = Coordinator::ongoing(V2);
    coordinator.send(add(V2, producer(1, 0), &[1]));
    let ending = coordinator.send(end(V2, producer(1, 0), COMMIT));
    assert_eq!(coordinator.response(ending), None);

    hold(&mut coordinator, HOLD);
    coordinator.commit();
    assert_eq!(coordinator.response(ending), Some(error(ConcurrentTransactions)));
    assert_eq!(coordinator.stored().state, Ongoing);
}

#[test]
fn adds_aborts_and_repeated_commits_go_on() {
    for (protocol, epoch) in [(V1, 0), (V2, 1)] {
        let mut coordinator = Coordinator::complete(protocol, COMMIT);
        hold(&mut coordinator, HOLD);
        assert_eq!(coordinator.call(end(protocol, producer(1, 0), COMMIT)), granted(1, epoch));

        let next = producer(1, epoch);
        assert_eq!(coordinator.call(add(protocol, next, &[1])), INCLUDED);
        assert_eq!(coordinator.call(end(protocol, next, ABORT)), granted(1, 2 * epoch));
        assert_eq!(in_flight(&coordinator), Some(0));
    }
}

#[test]
fn commit_is_in_flight_from_its_append_until_its_markers_are_acknowledged() {
    for protocol in [V1, V2] {
        let mut coordinator = Coordinator::ongoing(protocol);
        coordinator.send(end(protocol, producer(1, 0), COMMIT));
        hold(&mut coordinator, HOLD);
        assert_eq!(in_flight(&coordinator), Some(1));

        // The record may still be committed.
        coordinator.time_out_write();
        assert_eq!(in_flight(&coordinator), Some(1));

        coordinator.commit();
        assert_eq!(in_flight(&coordinator), Some(1));

        coordinator.write_markers();
        assert_eq!(in_flight(&coordinator), Some(0));
    }
}

#[test]
fn loaded_commit_is_in_flight_and_a_refused_one_is_not() {
    let mut loaded = Coordinator::prepared(V2, COMMIT);
    loaded.fail_over(0);
    hold(&mut loaded, HOLD);
    assert_eq!(in_flight(&loaded), Some(1));

    let mut refused = Coordinator::ongoing(V2);
    refused.refusal = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(refused.call(end(V2, producer(1, 0), COMMIT)), error(CoordinatorNotAvailable));
    hold(&mut refused, HOLD);
    assert_eq!(in_flight(&refused), Some(0));
}
