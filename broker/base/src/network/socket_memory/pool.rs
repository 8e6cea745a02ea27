//! Divides a pool of memory between buffers of one kind, with max-min fairness.
//!
//! A buffer's minimum is outside the pool, so that a crowd of idle or slow connections takes nothing
//! from a busy one. Limits are mostly powers of two, so that they seldom change.

/// The levels that are tried, as powers of two: 16 KiB to 64 MiB.
const LEVEL_EXPONENTS: [u32; 13] = [14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26];

/// Until the next division, a new buffer gets at most this part of the free memory.
const NEW_BUFFER_DIVISOR: u64 = 32;

/// One buffer's claims, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Demand {
    /// The size below which the connection could stall.
    pub(super) min: u64,
    /// The bytes in the buffer, which a lower limit does not free.
    pub(super) held: u64,
    /// The size that lets the connection's throughput grow.
    pub(super) needed: u64,
    /// The present size, if a shrink has a cost.
    pub(super) size: u64,
}

/// The result of a division, from which each buffer's limit follows.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Division {
    /// The most that a buffer gets for its throughput.
    needed_max: u64,
    /// What each buffer gets without a need.
    even: u64,
    /// The most that a buffer keeps of its size without a need.
    kept_max: u64,
    free: u64,
}

impl Division {
    /// Needs get up to three quarters of the pool. Half of the rest is spread evenly, up to
    /// `even_max` for each buffer, and half of what then remains avoids shrinks.
    pub(super) fn new(pool: u64, even_max: u64, demands: &[Demand]) -> Self {
        let mut division = Self::default();
        let and_half_of_the_rest = |cost: u64| cost.midpoint(pool);

        division.needed_max =
            highest_level(pool / 4 * 3, |needed_max| Self { needed_max, ..division }.cost(demands));

        let cost_max = and_half_of_the_rest(division.cost(demands));
        let even = highest_level(cost_max, |even| Self { even, ..division }.cost(demands));
        division.even = even.min(even_max);

        let cost_max = and_half_of_the_rest(division.cost(demands));
        division.kept_max =
            highest_level(cost_max, |kept_max| Self { kept_max, ..division }.cost(demands));

        division.free = pool.saturating_sub(division.cost(demands));
        division
    }

    pub(super) fn limit(&self, demand: &Demand) -> u64 {
        let needed = demand.needed.min(self.needed_max);
        let kept = demand.size.min(self.kept_max);
        demand.min.max(needed).max(self.even).max(kept)
    }

    /// Takes the limit of a buffer that the division does not include from the free memory.
    pub(super) fn admit(&mut self, min: u64) -> u64 {
        let part = (self.free / NEW_BUFFER_DIVISOR).checked_ilog2().map_or(0, |log| 1_u64 << log);
        let limit = part.min(self.even).max(min);
        self.free -= limit - min;
        limit
    }

    /// The most that the buffers can hold beyond their minimums.
    fn cost(&self, demands: &[Demand]) -> u64 {
        demands.iter().map(|demand| self.limit(demand).max(demand.held) - demand.min).sum()
    }
}

/// The highest level whose cost is at most `cost_max`, or 0. The cost must grow with the level.
fn highest_level(cost_max: u64, cost: impl Fn(u64) -> u64) -> u64 {
    let affordable = LEVEL_EXPONENTS.partition_point(|exponent| cost(1 << *exponent) <= cost_max);
    LEVEL_EXPONENTS[..affordable].last().map_or(0, |exponent| 1 << *exponent)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KIB: u64 = 1 << 10;
    const MIB: u64 = 1 << 20;
    const IDLE: Demand = Demand { min: 32 * KIB, held: 0, needed: 0, size: 0 };

    /// The limit of the first buffer.
    fn limit(pool: u64, first: Demand, others: &[Demand]) -> u64 {
        Division::new(pool, u64::MAX, &[&[first][..], others].concat()).limit(&first)
    }

    #[test]
    fn limits_shrink_as_connections_grow() {
        let limits = [0, 15, 4999].map(|others| limit(16 * MIB, IDLE, &vec![IDLE; others]));
        assert_eq!(limits, [8 * MIB, 512 * KIB, IDLE.min]);
    }

    #[test]
    fn crowd_at_its_minimum_takes_nothing_from_a_busy_buffer() {
        let crowd = vec![Demand { held: IDLE.min, ..IDLE }; 5000];
        assert_eq!(limit(16 * MIB, Demand { needed: 8 * MIB, ..IDLE }, &crowd), 8 * MIB);
    }

    #[test]
    fn small_need_is_met_beside_large_ones() {
        let (small, large) = (Demand { needed: MIB, ..IDLE }, Demand { needed: 64 * MIB, ..IDLE });
        assert_eq!(limit(16 * MIB, large, &[large, large, small]), 2 * MIB);
        assert!(limit(16 * MIB, small, &[large; 3]) >= MIB);
    }

    #[test]
    fn held_bytes_are_not_given_out_again() {
        let stalled = [Demand { held: 4 * MIB, ..IDLE }; 5];
        assert_eq!(limit(16 * MIB, Demand { needed: MIB, ..IDLE }, &stalled), IDLE.min);
    }

    #[test]
    fn buffer_keeps_its_size_while_the_pool_has_space() {
        let paused = Demand { size: MIB, ..IDLE };
        assert_eq!(limit(16 * MIB, paused, &vec![IDLE; 1000]), MIB);
        assert!(limit(16 * MIB, paused, &[paused; 24]) < MIB);
    }

    #[test]
    fn even_max_does_not_cap_a_need() {
        let busy = Demand { needed: 8 * MIB, ..IDLE };
        let division = Division::new(64 * MIB, 100 * KIB, &[IDLE, busy]);
        assert_eq!([division.limit(&IDLE), division.limit(&busy)], [100 * KIB, 8 * MIB]);
    }

    proptest! {
        #[test]
        fn limits_fit_the_pool_after_any_burst_of_connections(
            pool in MIB..256 * MIB,
            claims in prop::collection::vec((0..16 * MIB, 0..16 * MIB), 0..100),
            arrivals in 0..1000_usize,
        ) {
            let demands: Vec<_> =
                claims.into_iter().map(|(needed, size)| Demand { needed, size, ..IDLE }).collect();
            let mut division = Division::new(pool, u64::MAX, &demands);

            let mut limits: Vec<_> = demands.iter().map(|demand| division.limit(demand)).collect();
            limits.extend((0..arrivals).map(|_| division.admit(IDLE.min)));

            prop_assert!(limits.iter().map(|limit| limit - IDLE.min).sum::<u64>() <= pool);
        }
    }
}
