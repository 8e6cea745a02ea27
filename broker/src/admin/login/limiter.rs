//! The rate limits of the admin port's logins: failures per address, and SCRAM derivations per node.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use base::runtime::TokenBucket;
use tokio::time::Instant;

/// An address may fail this often at once, and then at the rate.
const FAILURES_AT_ONCE_MAX: f64 = 10.0;
const FAILURES_PER_SECOND: f64 = 1.0;

/// A derivation takes milliseconds of CPU time, which the node's clients need.
const DERIVATIONS_AT_ONCE_MAX: f64 = 20.0;
const DERIVATIONS_PER_SECOND: f64 = 10.0;

/// The limit on addresses with recent failures. Further ones share one allowance.
const ADDRESSES_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Limiter {
    failures: BTreeMap<IpAddr, TokenBucket>,
    other_failures: TokenBucket,
    derivations: TokenBucket,
}

impl Limiter {
    /// Whether an address may try a password. The attempt counts as a failure until it succeeds.
    pub(super) fn begin_attempt(&mut self, address: IpAddr, now: Instant) -> bool {
        if self.failures.len() >= ADDRESSES_MAX {
            self.failures.retain(|_, bucket| {
                !bucket.refill(FAILURES_PER_SECOND, now).delay(Duration::ZERO).is_zero()
            });
        }
        let bucket =
            match self.failures.len() < ADDRESSES_MAX || self.failures.contains_key(&address) {
                true => self.failures.entry(address).or_default(),
                false => &mut self.other_failures,
            };
        bucket.refill(FAILURES_PER_SECOND, now).try_take(FAILURES_AT_ONCE_MAX)
    }

    /// Takes back one attempt, and only one: a valid login must not buy further guesses.
    pub(super) fn succeeded(&mut self, address: IpAddr) {
        self.failures.get_mut(&address).unwrap_or(&mut self.other_failures).spend(-1.0);
    }

    pub(super) fn begin_derivation(&mut self, now: Instant) -> bool {
        self.derivations.refill(DERIVATIONS_PER_SECOND, now).try_take(DERIVATIONS_AT_ONCE_MAX)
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
        let later = now + Duration::from_secs(3);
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
