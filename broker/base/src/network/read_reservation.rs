//! The response memory that a consumer's fetch reserves before it reads.
//!
//! A fetch first takes only memory that is available at once, and reads less if there is little. It
//! waits only if its first batch does not fit. It then takes a *turn*: it queues for that batch's size,
//! among the holders of a similar size.

use std::{mem::take, time::Duration};

use protocol::{limit, variation::Limit};
use tokio::time::timeout;

use super::{MemoryBudget, MemoryPermit, SizeClass};

/// How long a consumer waits for its turn, before it gets a response without the batch. Clients time
/// out after 30 s.
const TURN_WAIT_MAX: Duration = Duration::from_secs(10);

/// The records that a response may have however little memory is free, so that slow consumers do not
/// delay those at the log end.
pub(super) const WITHOUT_TURN_BYTES: usize = 32 << 10;

/// The reservation for a first batch whose size is not known yet: about the default size limit of a batch.
const FIRST_BATCH_BYTES: Limit = limit!(1 << 20, 1..=2048);

/// A response may use at most the available memory divided by this, so that responses shrink as slow
/// consumers fill the budget.
const AVAILABLE_DIVISOR: usize = 8;

/// The memory for the next read of one response. The unused part carries over to the read after it.
#[derive(Debug)]
pub struct ReadReservation<'a> {
    budget: &'a MemoryBudget,
    reserved: MemoryPermit,
    /// The size of the batch for which `reserved` is a turn, or 0.
    turn_bytes: usize,
    /// The rest of [`WITHOUT_TURN_BYTES`].
    allowance: usize,
}

impl<'a> ReadReservation<'a> {
    pub fn new(budget: &'a MemoryBudget) -> Self {
        Self {
            budget,
            reserved: MemoryPermit::default(),
            turn_bytes: 0,
            allowance: WITHOUT_TURN_BYTES,
        }
    }

    /// The size limit of a response that starts now, except for its first batch.
    pub fn response_bytes_max(&self) -> usize {
        (self.budget.available_bytes() / AVAILABLE_DIVISOR).max(WITHOUT_TURN_BYTES)
    }

    /// Reserves up to `bytes` without a wait. Returns how many of them may be read into memory.
    pub fn reserve(&mut self, bytes: usize) -> usize {
        let missing = bytes.saturating_sub(self.reserved.bytes());
        if missing > 0 {
            self.reserved.merge(self.budget.acquire_up_to(missing));
        }
        bytes.min(self.reserved.bytes().max(self.allowance))
    }

    /// Like [`Self::reserve`], for a response's first read, whose first batch may exceed `bytes`.
    /// After a turn, the result covers that batch.
    pub fn reserve_first(&mut self, bytes: usize) -> usize {
        self.reserve(bytes.max(FIRST_BATCH_BYTES.get()).max(self.turn_bytes))
    }

    /// Waits for the memory of a first batch that did not fit. The response must have no records yet.
    /// False if no turn has come in time for a fetch that has already `waited`.
    pub async fn take_turn(&mut self, batch_bytes: usize, waited: Duration) -> bool {
        // Waiters that held memory could deadlock.
        self.release();

        let acquiring = self.budget.acquire(SizeClass::of(batch_bytes), batch_bytes);
        let Ok(turn) = timeout(TURN_WAIT_MAX.saturating_sub(waited), acquiring).await else {
            return false;
        };
        (self.reserved, self.turn_bytes) = (turn, batch_bytes);
        true
    }

    /// Ends a read that has left `bytes` in memory, and returns their permit.
    pub fn keep(&mut self, bytes: usize) -> MemoryPermit {
        self.allowance = self.allowance.saturating_sub(bytes);
        let permit = self.reserved.split(bytes.next_multiple_of(1024));

        // The next in the queue need not wait for this response's other reads.
        if self.turn_bytes > 0 {
            self.release();
        }
        permit
    }

    fn release(&mut self) {
        drop(take(&mut self.reserved));
        self.turn_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::poll;

    use super::*;

    const MIB: usize = 1 << 20;

    #[tokio::test(start_paused = true)]
    async fn large_batches_take_turns_and_delay_no_smaller_one() {
        let budget = MemoryBudget::new(24 * MIB);
        let [mut first, mut second, mut other] = [(); 3].map(|()| ReadReservation::new(&budget));
        assert_eq!(first.reserve_first(MIB), MIB);
        assert!(first.take_turn(20 * MIB, Duration::ZERO).await);
        assert_eq!(first.reserve_first(MIB), 20 * MIB);
        let unsent = first.keep(20 * MIB);

        let mut waiting = pin!(second.take_turn(20 * MIB, Duration::ZERO));
        assert!(poll!(waiting.as_mut()).is_pending());
        assert_eq!(budget.used_bytes(), 20 * MIB);
        assert_eq!(other.reserve_first(MIB), MIB);

        drop(unsent);
        assert!(waiting.await);
    }

    #[tokio::test(start_paused = true)]
    async fn small_batch_gets_its_turn_while_ordinary_responses_fill_the_budget() {
        let budget = MemoryBudget::new(8 * MIB);
        let _unsent = budget.acquire_up_to(8 * MIB);
        let mut reservation = ReadReservation::new(&budget);
        assert_eq!(reservation.response_bytes_max(), WITHOUT_TURN_BYTES);
        assert_eq!(reservation.reserve_first(MIB), WITHOUT_TURN_BYTES);

        assert!(!reservation.take_turn(MIB, Duration::ZERO).await);
        assert!(reservation.take_turn(100 << 10, TURN_WAIT_MAX).await);
        assert_eq!(reservation.reserve_first(1), 100 << 10);

        let _kept = reservation.keep(100 << 10);
        assert_eq!(reservation.reserve(MIB), 0, "a response has the allowance only once");
    }

    #[tokio::test]
    async fn turn_of_a_batch_that_stays_in_its_file_is_returned() {
        let budget = MemoryBudget::new(24 * MIB);
        let mut reservation = ReadReservation::new(&budget);
        assert!(reservation.take_turn(20 * MIB, Duration::ZERO).await);

        let _kept = reservation.keep(0);
        assert_eq!(budget.used_bytes(), 0);
    }
}
