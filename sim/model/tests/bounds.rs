//! The bounds that are checked, and the planted bugs that the check must find.

// The simulator's build is optimised, and has the planted bugs.
#![cfg(madsim)]
#![allow(clippy::print_stdout, reason = "the tests report their states")]

use model::{Bounds, check, walk};
use protocol::Bug;

const ONE_RECORD: Bounds = Bounds {
    records: 1,
    elections: 1,
    isr_changes: 1,
    fencings: 0,
    stops: 0,
    lost_tails: 0,
    hides_losses: false,
    slow_truncations: false,
    delays: 0,
    stale_brokers: 0,
    loses_responses: false,
    syncs: false,
};

const STALE_METADATA: Bounds =
    Bounds { fencings: 1, stale_brokers: 3, loses_responses: true, ..ONE_RECORD };
const CRASH: Bounds = Bounds { stops: 1, stale_brokers: 1, loses_responses: true, ..ONE_RECORD };
const SYNCED_CRASH: Bounds = Bounds { stops: 1, syncs: true, ..ONE_RECORD };
const REJOIN: Bounds = Bounds { fencings: 2, loses_responses: true, ..ONE_RECORD };
const CRASH_WHILE_JOINING: Bounds = Bounds { elections: 0, fencings: 1, stops: 1, ..ONE_RECORD };
const LATE_PROPOSAL: Bounds = Bounds { elections: 0, fencings: 2, delays: 1, ..ONE_RECORD };
const LATE_FETCH: Bounds =
    Bounds { records: 2, isr_changes: 0, fencings: 1, delays: 1, ..ONE_RECORD };
const THREE_ELECTIONS: Bounds = Bounds { elections: 3, isr_changes: 0, fencings: 3, ..ONE_RECORD };

const SLOW_TRUNCATION: Bounds =
    Bounds { slow_truncations: true, elections: 2, fencings: 2, ..THREE_ELECTIONS };
const LOST_TAIL: Bounds = Bounds { stops: 1, lost_tails: 1, ..ONE_RECORD };
const UNNOTICED_LOSS: Bounds =
    Bounds { hides_losses: true, elections: 2, isr_changes: 0, fencings: 2, ..LOST_TAIL };
const THREE_RECORDS: Bounds = Bounds { records: 3, ..THREE_ELECTIONS };
const THREE_CRASHES: Bounds = Bounds { elections: 3, isr_changes: 0, stops: 3, ..ONE_RECORD };

/// Each bug is sought within bounds that are clean without it.
fn assert_finds_only(bugs: &[Bug], bounds: Bounds) {
    match check(bounds) {
        Ok(states) => println!("{states} states: {bounds:?}"),
        Err(counterexample) => panic!("{bounds:?}: {counterexample}"),
    }
    for bug in bugs {
        Bug::arm(Some(*bug));
        let Err(found) = check(bounds) else { panic!("{bug:?} is not found") };
        println!("    {bug:?} violates {} in {} actions", found.invariant, found.trace.len());
        Bug::arm(None);
    }
}

#[test]
fn small_bounds() {
    use Bug::*;
    assert_finds_only(
        &[AckBeforeReplication, ShrinkIsrBeforeCommit, MinIsrCheckedOnlyOnAppend],
        STALE_METADATA,
    );
    assert_finds_only(&[LastReplicaCommitsAlone, RestartedBrokerKeepsRegistration], CRASH);
    assert_finds_only(&[TruncateToHighWatermark], SYNCED_CRASH);
    assert_finds_only(&[ExpandIsrBeforeEpochStart, HighWatermarkIgnoresPendingIsr], REJOIN);
    assert_finds_only(&[StaleBrokerEpochJoinsIsr], CRASH_WHILE_JOINING);
    assert_finds_only(&[StaleAlterPartitionExpandsIsr], LATE_PROPOSAL);
    assert_finds_only(&[AppendStaleFetchResponse, FetchSkipsEpochCheck], LATE_FETCH);
    assert_finds_only(&[UncleanElectionWhileDisabled], THREE_ELECTIONS);
    assert_finds_only(&[], SLOW_TRUNCATION);
    assert_finds_only(&[], UNNOTICED_LOSS);
    assert_finds_only(&[ShortLogStaysEligible], LOST_TAIL);
}

#[test]
fn long_executions_keep_the_invariants_and_commit_records() {
    let many = u8::MAX;
    let bounds = Bounds {
        records: many,
        elections: many,
        isr_changes: many,
        fencings: many,
        stops: many,
        delays: many,
        slow_truncations: true,
        ..STALE_METADATA
    };
    let committed = (0..300).map(|seed| {
        walk(Bounds { syncs: seed % 2 == 0, ..bounds }, seed, 600)
            .unwrap_or_else(|it| panic!("seed {seed}: {it}"))
    });
    let committed: usize = committed.sum();
    println!("{committed} records are committed");
    assert!(committed > 3 * 300);
}

#[test]
#[ignore = "takes minutes"]
fn large_bounds() {
    assert_finds_only(&[Bug::ElectionIgnoresLogs], THREE_CRASHES);
    assert_finds_only(&[Bug::UnknownEpochEndsAtLaterEpoch], THREE_RECORDS);
    for bounds in [
        Bounds { syncs: true, ..THREE_CRASHES },
        Bounds { records: 2, stops: 2, ..THREE_CRASHES },
        Bounds { records: 2, ..STALE_METADATA },
        Bounds { delays: 1, ..CRASH },
        Bounds { records: 2, stops: 1, lost_tails: 1, fencings: 1, ..SLOW_TRUNCATION },
    ] {
        assert_finds_only(&[], bounds);
    }
}
