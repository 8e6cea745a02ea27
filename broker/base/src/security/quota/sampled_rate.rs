//! A rate over a sliding window of samples, as Kafka's `Rate` measures it.
//!
//! A state machine: the caller passes the time and the limit, so a new limit applies at once to the
//! amounts already recorded.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

use super::to_delay;
use crate::config::QuotaWindow;

#[derive(Debug, Default)]
pub(super) struct SampledRate {
    /// Oldest first. There is at most one more than the window has, since two start at least
    /// `sample_time` apart.
    samples: VecDeque<Sample>,
    /// The sum of the samples.
    total: u128,
}

#[derive(Debug)]
struct Sample {
    started: Instant,
    last_recorded: Instant,
    amount: u128,
}

/// A rate compared with its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowance {
    /// The amount that can be recorded without exceeding the limit.
    Left(u64),
    /// The limit is exceeded, and this pause brings the rate back to it.
    Exceeded(Duration),
}

impl SampledRate {
    pub(super) fn record(&mut self, window: QuotaWindow, amount: u64, now: Instant) {
        self.expire(window, now);
        let amount = u128::from(amount);
        self.total += amount;
        match self.samples.back_mut() {
            Some(last) if now.saturating_duration_since(last.started) < window.sample_time => {
                last.amount += amount;
                last.last_recorded = last.last_recorded.max(now);
            }
            _ => self.samples.push_back(Sample { started: now, last_recorded: now, amount }),
        }
    }

    /// Compares the rate with `limit` units per second. The delay is Kafka's
    /// (rate - limit) / limit × window.
    #[expect(clippy::cast_possible_truncation, reason = "the cast rounds down, and saturates")]
    pub(super) fn allowance(&mut self, window: QuotaWindow, limit: f64, now: Instant) -> Allowance {
        self.expire(window, now);
        let left = limit * self.measured_time(window, now).as_secs_f64() - self.total as f64;
        match left < 0.0 {
            true => Allowance::Exceeded(to_delay(-left / limit)),
            false => Allowance::Left(left as u64),
        }
    }

    /// The time since the oldest sample started. Whole samples are added until only one is missing,
    /// or else the first request of a client would have an enormous rate.
    fn measured_time(&self, window: QuotaWindow, now: Instant) -> Duration {
        let oldest = self.samples.front();
        let elapsed = oldest.map_or(Duration::ZERO, |it| now.saturating_duration_since(it.started));
        let whole = elapsed.as_nanos() / window.sample_time.as_nanos();
        let missing = (window.samples - 1).saturating_sub(u32::try_from(whole).unwrap_or(u32::MAX));
        let padded = elapsed.saturating_add(window.sample_time.saturating_mul(missing));
        padded.max(Duration::from_millis(1))
    }

    fn expire(&mut self, window: QuotaWindow, now: Instant) {
        while let Some(oldest) = self.samples.front()
            && now.saturating_duration_since(oldest.last_recorded) >= window.length()
        {
            self.total -= oldest.amount;
            self.samples.pop_front();
        }
    }

    /// The most heap memory that a rate uses.
    pub(super) fn heap_bytes_max(window: QuotaWindow) -> usize {
        let samples = (window.samples as usize + 1).next_power_of_two().max(4);
        samples.saturating_mul(size_of::<Sample>())
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;
    use crate::security::quota::THROTTLE_TIME_MAX;

    const SECOND: Duration = Duration::from_secs(1);
    const WINDOW: QuotaWindow = QuotaWindow { samples: 11, sample_time: SECOND };

    #[test]
    fn ten_seconds_of_the_limit_pass_at_once_and_the_excess_is_the_delay() {
        let (mut rate, now) = (SampledRate::default(), Instant::now());
        assert_eq!(rate.allowance(WINDOW, 100.0, now), Allowance::Left(1000));
        rate.record(WINDOW, 1000, now);
        assert_eq!(rate.allowance(WINDOW, 100.0, now), Allowance::Left(0));
        rate.record(WINDOW, 250, now);
        assert_eq!(rate.allowance(WINDOW, 100.0, now), Allowance::Exceeded(SECOND * 5 / 2));
    }

    #[test]
    fn a_new_limit_applies_to_the_recorded_amounts() {
        let (mut rate, now) = (SampledRate::default(), Instant::now());
        rate.record(WINDOW, 2000, now);
        assert_eq!(rate.allowance(WINDOW, 100.0, now), Allowance::Exceeded(SECOND * 10));
        assert_eq!(rate.allowance(WINDOW, 300.0, now), Allowance::Left(1000));
    }

    #[test]
    fn a_sample_expires_one_window_after_its_last_amount() {
        let (mut rate, start) = (SampledRate::default(), Instant::now());
        rate.record(WINDOW, 1000, start);
        rate.record(WINDOW, 1000, start + SECOND / 2);
        let later = start + WINDOW.length();
        assert_eq!(rate.allowance(WINDOW, 100.0, later), Allowance::Exceeded(SECOND * 9));
        assert_eq!(rate.allowance(WINDOW, 100.0, later + SECOND / 2), Allowance::Left(1000));
    }

    #[test]
    fn extreme_limits_and_windows_saturate() {
        let (mut rate, now) = (SampledRate::default(), Instant::now());
        let longest = QuotaWindow { samples: u32::MAX, sample_time: SECOND * u32::MAX };
        rate.record(longest, u64::MAX, now);
        assert_eq!(rate.allowance(longest, f64::MAX, now), Allowance::Left(u64::MAX));
        let exceeded = Allowance::Exceeded(THROTTLE_TIME_MAX);
        assert_eq!(rate.allowance(WINDOW, f64::MIN_POSITIVE, now), exceeded);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

        #[test]
        fn a_client_that_obeys_its_delays_stays_near_the_limit(
            sizes in vec(100..1000_u64, 1..8),
            request_millis in 1..50_u64,
        ) {
            let (limit, start) = (1000.0, Instant::now());
            let (mut rate, mut now, mut sent) = (SampledRate::default(), start, 0);
            for size in sizes.iter().cycle() {
                rate.record(WINDOW, *size, now);
                sent += size;
                prop_assert!(rate.samples.len() <= 12);
                now += match rate.allowance(WINDOW, limit, now) {
                    Allowance::Exceeded(delay) => delay,
                    Allowance::Left(_) => Duration::from_millis(request_millis),
                };
                if now - start > SECOND * 300 {
                    break;
                }
            }
            let ratio = sent as f64 / (now - start).as_secs_f64() / limit;
            prop_assert!((0.9..1.2).contains(&ratio), "{ratio}");
        }

        #[test]
        fn a_client_below_the_limit_is_never_delayed(pauses in vec(1..3000_u64, 1..200)) {
            let (mut rate, mut now) = (SampledRate::default(), Instant::now());
            for millis in pauses {
                // At most 700 units per second, and one second's worth at a time.
                rate.record(WINDOW, millis.min(1000) * 7 / 10, now);
                let is_within = matches!(rate.allowance(WINDOW, 1000.0, now), Allowance::Left(_));
                prop_assert!(is_within);
                now += Duration::from_millis(millis);
            }
        }
    }
}
