//! Tests of the token bucket, with simulated peers.

use super::*;

const PEER: BrokerId = BrokerId(1);
const OTHER: BrokerId = BrokerId(2);

fn at(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// The outcome of [`run`] for one peer.
#[derive(Clone, Copy, Debug, Default)]
struct Fetched {
    bytes: u64,
    largest: u64,
    attempts: u64,
}

/// Runs peers with an endless backlog of whole batches for `seconds`. Each is given as its batch
/// size and its round trip in milliseconds. `produce_rate` is credited throughout.
fn run(rate: u64, produce_rate: u64, peers: &[(u64, u64)], seconds: u64) -> Vec<Fetched> {
    let mut bucket = TokenBucket::new(rate, at(0));
    let mut fetched = vec![Fetched::default(); peers.len()];
    let mut states: Vec<(Duration, Option<Admission>)> = vec![(at(0), None); peers.len()];
    for now in (0..seconds * 1000).map(at) {
        bucket.credit(produce_rate / 1000, now);
        for (index, (batch, round_trip)) in peers.iter().enumerate() {
            let ((due, in_flight), total) = (&mut states[index], &mut fetched[index]);
            if *due > now {
                continue;
            }
            if let Some(admission) = in_flight.take() {
                let bytes = (admission.bytes_max / batch).max(1) * batch;
                bucket.charge(bytes, now);
                bucket.release(admission, now);
                (total.bytes, total.largest) = (total.bytes + bytes, total.largest.max(bytes));
            }
            total.attempts += 1;
            match bucket.admit(BrokerId(i32::try_from(index).unwrap()), now) {
                Ok(admission) => (*due, *in_flight) = (now + at(*round_trip), Some(admission)),
                Err(pause) => *due = now + pause,
            }
        }
    }
    fetched
}

fn assert_near(actual: u64, expected: u64) {
    assert!(actual.abs_diff(expected) <= expected / 20, "{actual} is not near {expected}");
}

#[test]
fn rate_holds_for_any_batch_size_and_round_trip() {
    for (batch, round_trip) in
        [(100, 1), (7_000, 1), (300_000, 1), (1_000, 40), (1_000, 70), (1_000, 150)]
    {
        assert_near(run(1_000_000, 0, &[(batch, round_trip)], 10)[0].bytes, 10_000_000);
    }
}

/// A leader holds an admission only while it reads, and the follower returns a round trip later.
#[test]
fn leader_reaches_the_rate_with_a_distant_follower() {
    let (mut bucket, mut sent) = (TokenBucket::new(2_000_000, at(0)), 0);
    for now in (0..10_000).step_by(70).map(at) {
        let admission = bucket.admit(PEER, now).unwrap();
        bucket.charge(admission.bytes_max, now);
        bucket.release(admission, now);
        sent += admission.bytes_max;
    }
    assert_near(sent, 20_000_000);

    let after_a_pause = bucket.admit(PEER, at(20_000)).unwrap();
    assert_eq!(after_a_pause.bytes_max, 100_000);
}

#[test]
fn fetches_are_small_and_retries_are_few() {
    let fetched = run(1_000_000, 0, &[(100, 1)], 10)[0];
    assert!(fetched.largest <= 50_000, "{fetched:?}");
    assert!(fetched.attempts <= 3_000, "{fetched:?}");
    let paused = run(0, 0, &[(100, 1)], 10)[0];
    assert_eq!((paused.bytes, paused.attempts), (0, 200));
}

#[test]
fn peer_with_a_long_round_trip_is_not_starved() {
    let fetched = run(1_000_000, 0, &[(1_000, 1), (1_000, 3), (1_000, 15)], 10);
    assert_near(fetched.iter().map(|peer| peer.bytes).sum(), 10_000_000);
    // A peer is out of the queue during its round trip, so the slowest gets two turns of eight.
    assert!(fetched.iter().all(|peer| peer.bytes >= 2_500_000), "{fetched:?}");
}

#[test]
fn produce_rate_is_allowed_on_top_of_the_rate() {
    for batch in [1_000, 60_000, 1_000_000] {
        assert_near(run(100_000, 20_000_000, &[(batch, 5)], 10)[0].bytes, 201_000_000);
    }
}

#[test]
fn peer_that_is_gone_loses_its_turn() {
    let mut bucket = TokenBucket::new(1_000_000, at(0));
    bucket.charge(60_000, at(0));
    assert_eq!(bucket.admit(PEER, at(0)), Err(at(10)));
    assert!(bucket.admit(OTHER, at(20)).is_err());
    assert!(bucket.admit(OTHER, at(119)).is_err());
    assert!(bucket.admit(OTHER, at(120)).is_ok());
}

#[test]
fn in_sync_traffic_counts_with_a_limited_debt() {
    let mut bucket = TokenBucket::new(1_000, at(0));
    bucket.charge_in_sync(1 << 30, at(0));
    assert!(bucket.admit(PEER, at(9_999)).is_err());
    assert!(bucket.admit(PEER, at(10_001)).is_ok());
}

#[test]
fn new_rate_applies_to_an_old_debt() {
    let mut bucket = TokenBucket::new(1, at(0));
    bucket.charge(1_000_000, at(0));
    bucket.set_rate(1_000_000, at(0));
    assert!(bucket.admit(PEER, at(999)).is_err());
    assert!(bucket.admit(PEER, at(1_001)).is_ok());
    bucket.charge(5_000_000, at(1_001));
    bucket.set_rate(1_000, at(2_000));
    assert!(bucket.admit(PEER, at(12_001)).is_ok());
}

#[test]
fn unused_time_and_credit_do_not_accumulate() {
    let mut bucket = TokenBucket::new(1_000_000, at(0));
    bucket.credit(1 << 20, at(0));
    for second in 10..20 {
        let admission = bucket.admit(PEER, at(second * 1000)).unwrap();
        assert_eq!(admission.bytes_max, 50_000);
        bucket.release(admission, at(second * 1000 + 500));
    }
}

#[test]
fn largest_rate_does_not_overflow() {
    let mut bucket = TokenBucket::new(u64::MAX, at(0));
    bucket.charge_in_sync(u64::MAX, at(0));
    bucket.credit(u64::MAX, at(0));
    let admission = bucket.admit(PEER, Duration::MAX).unwrap();
    bucket.release(admission, Duration::MAX);
}

#[test]
fn meter_credits_only_recent_growth() {
    let mut meter = ProduceMeter::default();
    let samples = [(500, 0), (800, 100), (9_000, 60_000), (9_100, 60_100), (10, 60_200)];
    assert_eq!(samples.map(|(total, ms)| meter.sample(total, at(ms))), [0, 300, 0, 100, 0]);
}
