//! The rate limits of the admin port's logins: failures per address, and SCRAM derivations per node.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use tokio::time::Instant;

/// An address may fail this often at once, and then once per [`FAILURE_INTERVAL`].
const FAILURES_AT_ONCE_MAX: u32 = 10;
const FAILURE_INTERVAL: Duration = Duration::from_secs(1);

/// A derivation takes milliseconds of CPU time, which the node's clients need.
const DERIVATIONS_AT_ONCE_MAX: u32 = 20;
const DERIVATION_INTERVAL: Duration = Duration::from_millis(100);

/// The limit on addresses with recent failures. Further ones share one allowance.
const ADDRESSES_MAX: usize = 1024;

/// A leaky bucket, as the time at which it is empty.
#[derive(Clone, Copy, Debug, Default)]
struct Bucket(Option<Instant>);

impl Bucket {
    fn add(&mut self, now: Instant, interval: Duration, capacity: u32) -> bool {
        let empty_at = self.0.map_or(now, |at| at.max(now)) + interval;
        let has_space = empty_at <= now + interval * capacity;
        if has_space {
            self.0 = Some(empty_at);
        }
        has_space
    }
}

#[derive(Debug, Default)]
pub(super) struct Limiter {
    failures: BTreeMap<IpAddr, Bucket>,
    other_failures: Bucket,
    derivations: Bucket,
}

impl Limiter {
    /// Whether an address may try a password. The attempt counts as a failure until it succeeds.
    pub(super) fn begin_attempt(&mut self, address: IpAddr, now: Instant) -> bool {
        if self.failures.len() >= ADDRESSES_MAX {
            self.failures.retain(|_, bucket| bucket.0 > Some(now));
        }
        let bucket =
            match self.failures.len() < ADDRESSES_MAX || self.failures.contains_key(&address) {
                true => self.failures.entry(address).or_default(),
                false => &mut self.other_failures,
            };
        bucket.add(now, FAILURE_INTERVAL, FAILURES_AT_ONCE_MAX)
    }

    /// Takes back one attempt, and only one: a valid login must not buy further guesses.
    pub(super) fn succeeded(&mut self, address: IpAddr) {
        let bucket = self.failures.get_mut(&address).unwrap_or(&mut self.other_failures);
        bucket.0 = bucket.0.and_then(|at| at.checked_sub(FAILURE_INTERVAL));
    }

    pub(super) fn begin_derivation(&mut self, now: Instant) -> bool {
        self.derivations.add(now, DERIVATION_INTERVAL, DERIVATIONS_AT_ONCE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u32) -> IpAddr {
        IpAddr::from(number.to_be_bytes())
    }

    #[test]
    fn failures_slow_down_only_their_address() {
        let (mut limiter, now) = (Limiter::default(), Instant::now());
        assert_eq!((0..100).filter(|_| limiter.begin_attempt(address(1), now)).count(), 10);
        assert!(limiter.begin_attempt(address(2), now));
        let later = now + 3 * FAILURE_INTERVAL;
        assert_eq!((0..100).filter(|_| limiter.begin_attempt(address(1), later)).count(), 3);
    }

    #[test]
    fn successes_are_free_and_buy_no_guesses() {
        let (mut limiter, now) = (Limiter::default(), Instant::now());
        assert!((0..9).all(|_| limiter.begin_attempt(address(1), now)));
        for _ in 0..100 {
            assert!(limiter.begin_attempt(address(1), now));
            limiter.succeeded(address(1));
        }
        assert_eq!((0..100).filter(|_| limiter.begin_attempt(address(1), now)).count(), 1);
    }

    #[test]
    fn many_addresses_use_bounded_memory_and_derivations() {
        let (mut limiter, now) = (Limiter::default(), Instant::now());
        let admitted = (0..1100).filter(|it| limiter.begin_attempt(address(*it), now)).count();
        assert_eq!((admitted, limiter.failures.len()), (ADDRESSES_MAX + 10, ADDRESSES_MAX));
        assert_eq!((0..100).filter(|_| limiter.begin_derivation(now)).count(), 20);
    }
}
