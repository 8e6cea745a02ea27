//! The token bucket of a replication throttle. A state machine without I/O.
//!
//! Kafka averages a throttle over eleven seconds, and so sends in bursts of megabytes. This bucket
//! admits small, evenly spaced fetches instead, which keeps the queues of a link short.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use protocol::BrokerId;

/// A fetch is sized to this much time at the throttle's rate.
const FETCH_INTERVAL: Duration = Duration::from_millis(10);

/// The smallest size limit of a fetch, so that a low rate does not cost a request per record.
const FETCH_BYTES_MIN: u64 = 4 << 10;

/// The bounds of the unused time that the bucket stores. A peer reaches the rate only if that covers
/// its round trip.
const BURST_MIN: Duration = Duration::from_millis(50);
const BURST_MAX: Duration = Duration::from_millis(500);

/// A peer that returns after this long was idle. A measured round trip also expires at this age.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// How long a burst of in-sync traffic may block the throttled replicas. About Kafka's window.
const DEBT_MAX: Duration = Duration::from_secs(10);

/// The bounds of a refused peer's pause. The upper one lets it notice a new rate or credit.
const RETRY_MIN: Duration = Duration::from_millis(1);
const RETRY_MAX: Duration = Duration::from_millis(50);

/// How long available tokens are kept for the first peer in the queue, which may be gone.
const TURN_MAX: Duration = Duration::from_millis(100);

/// The limit on unused credit, beyond the debt that it offsets.
const CREDIT_BYTES_MAX: u64 = 64 << 20;

/// The age at which credit expires, so that a finished move leaves no burst to the next.
const CREDIT_AGE_MAX: Duration = Duration::from_secs(5);

/// The tokens of one byte. A rate in bytes per second is then one in tokens per nanosecond.
const TOKENS_PER_BYTE: i128 = 1_000_000_000;

/// The permission for one fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Admission {
    /// The size limit of the fetch. Its first batch may exceed it, which leaves a debt.
    pub(super) bytes_max: u64,
    /// The bytes that are set aside until [`TokenBucket::release`].
    reserved: u64,
}

/// Limits the bytes of the fetches with several peers, and admits the peers in turn. All times are
/// monotonic and have one origin.
#[derive(Debug, Default)]
pub(super) struct TokenBucket {
    /// In bytes per second.
    rate: u64,
    /// Negative after a batch that was larger than its admission.
    tokens: i128,
    refilled_at: Duration,
    /// Tokens on top of the rate. They are spent first.
    credit: i128,
    credited_at: Duration,
    /// The refused peers, in the order of their turns. Each is listed once.
    queue: VecDeque<BrokerId>,
    /// Since when tokens are kept for the first peer in the queue.
    turn_since: Option<Duration>,
    /// When each peer was admitted, until it returns.
    admitted_at: BTreeMap<BrokerId, Duration>,
    /// The longest recent time from a peer's admission to its return.
    round_trip: Duration,
    round_trip_measured_at: Duration,
}

impl TokenBucket {
    /// A full bucket.
    pub(super) fn new(rate: u64, now: Duration) -> Self {
        let mut bucket = Self { rate, refilled_at: now, ..Self::default() };
        bucket.tokens = bucket.tokens_in(BURST_MIN);
        bucket
    }

    pub(super) fn rate(&self) -> u64 {
        self.rate
    }

    /// Changes the rate. A debt from a much higher rate does not block the lower one for long.
    pub(super) fn set_rate(&mut self, rate: u64, now: Duration) {
        if rate != self.rate {
            self.refill(now);
            self.rate = rate;
            self.tokens = self.tokens.clamp(-self.tokens_in(DEBT_MAX), self.capacity());
        }
    }

    /// Admits a fetch with `peer`.
    ///
    /// # Errors
    /// The time after which the peer should try again. It keeps its place in the queue.
    pub(super) fn admit(&mut self, peer: BrokerId, now: Duration) -> Result<Admission, Duration> {
        self.measure_round_trip(peer, now);
        self.refill(now);
        let ahead = self.queue.iter().position(|queued| *queued == peer).unwrap_or_else(|| {
            self.queue.push_back(peer);
            self.queue.len() - 1
        });
        let available = self.tokens + self.credit;
        if available <= 0 {
            self.turn_since = None;
            return Err(self.retry_after(-available, ahead));
        }
        if ahead > 0 && now.saturating_sub(*self.turn_since.get_or_insert(now)) < TURN_MAX {
            return Err(self.retry_after(0, ahead));
        }
        self.queue.drain(..=ahead);
        self.turn_since = None;
        self.admitted_at.insert(peer, now);
        let reserved =
            to_bytes(self.tokens.max(self.tokens_in(FETCH_INTERVAL))).max(FETCH_BYTES_MIN);
        self.tokens -= to_tokens(reserved);
        Ok(Admission { bytes_max: reserved.max(to_bytes(available)), reserved })
    }

    /// Ends an admitted fetch, after its bytes were charged.
    pub(super) fn release(&mut self, admission: Admission, now: Duration) {
        self.tokens += to_tokens(admission.reserved);
        self.refill(now);
    }

    /// Charges the bytes of a throttled replica.
    pub(super) fn charge(&mut self, bytes: u64, now: Duration) {
        self.refill(now);
        let from_credit = self.credit.min(to_tokens(bytes));
        self.credit -= from_credit;
        self.tokens -= to_tokens(bytes) - from_credit;
    }

    /// Charges the bytes of an in-sync replica. They were not admitted, so their debt is limited.
    pub(super) fn charge_in_sync(&mut self, bytes: u64, now: Duration) {
        self.refill(now);
        let floor = self.tokens.min(-self.tokens_in(DEBT_MAX));
        self.tokens = floor.max(self.tokens - to_tokens(bytes));
    }

    /// Allows bytes on top of the rate.
    pub(super) fn credit(&mut self, bytes: u64, now: Duration) {
        self.refill(now);
        let credit_max = to_tokens(CREDIT_BYTES_MAX) - self.tokens.min(0);
        self.credit = credit_max.min(self.credit + to_tokens(bytes));
        self.credited_at = now;
    }

    fn measure_round_trip(&mut self, peer: BrokerId, now: Duration) {
        if now.saturating_sub(self.round_trip_measured_at) >= ROUND_TRIP_MAX {
            self.round_trip = Duration::ZERO;
        }
        let Some(admitted_at) = self.admitted_at.remove(&peer) else { return };

        let round_trip = now.saturating_sub(admitted_at);
        if (self.round_trip..ROUND_TRIP_MAX).contains(&round_trip) {
            self.round_trip = round_trip;
            self.round_trip_measured_at = now;
        }
    }

    /// The most tokens that the bucket stores. The margin over the round trip is for jitter.
    fn capacity(&self) -> i128 {
        self.tokens_in((self.round_trip * 3 / 2).clamp(BURST_MIN, BURST_MAX))
    }

    fn refill(&mut self, now: Duration) {
        let earned = self.tokens_in(now.saturating_sub(self.refilled_at));
        self.tokens = self.tokens.saturating_add(earned).min(self.capacity());
        self.refilled_at = self.refilled_at.max(now);
        if now.saturating_sub(self.credited_at) > CREDIT_AGE_MAX {
            self.credit = 0;
        }
    }

    fn tokens_in(&self, time: Duration) -> i128 {
        i128::from(self.rate).saturating_mul(i128::try_from(time.as_nanos()).unwrap_or(i128::MAX))
    }

    /// The time until a debt is repaid and the peers ahead have fetched.
    fn retry_after(&self, debt: i128, peers_ahead: usize) -> Duration {
        let nanos = debt.checked_div(self.rate.into()).and_then(|nanos| u64::try_from(nanos).ok());
        let turns = FETCH_INTERVAL.saturating_mul(u32::try_from(peers_ahead).unwrap_or(u32::MAX));
        let repaid = nanos.map_or(RETRY_MAX, Duration::from_nanos);
        repaid.saturating_add(turns).clamp(RETRY_MIN, RETRY_MAX)
    }
}

fn to_tokens(bytes: u64) -> i128 {
    i128::from(bytes) * TOKENS_PER_BYTE
}

fn to_bytes(tokens: i128) -> u64 {
    u64::try_from(tokens.max(0) / TOKENS_PER_BYTE).unwrap_or(u64::MAX)
}

/// Turns samples of a partition's produced bytes into credit for one replica that catches up.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProduceMeter {
    last: Option<(u64, Duration)>,
}

impl ProduceMeter {
    /// The bytes produced since the previous sample. After a long gap they count as backlog.
    pub(super) fn sample(&mut self, total: u64, now: Duration) -> u64 {
        let last = self.last.replace((total, now));
        let recent = last.filter(|(_, at)| now.saturating_sub(*at) <= CREDIT_AGE_MAX);
        recent.map_or(0, |(before, _)| total.saturating_sub(before))
    }
}

#[cfg(test)]
mod tests;
