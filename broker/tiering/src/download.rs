//! The size of a consumer's downloads. They reach only as far ahead as it reads in about a second, so a slow consumer
//! keeps little in the cache, however many partitions it has, and no download is evicted before its use.

use std::time::Duration;

use protocol::records::LOG_OVERHEAD;

/// The time after which read bytes count half.
const HALF_LIFE: Duration = Duration::from_millis(500);

/// A download may leave this fraction of its bytes unused, rather than fetch the rest of its last batch.
const WASTE_DIVISOR: usize = 16;

/// The recent reads of one consumer in one partition. Times are monotonic, with one origin.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadRate {
    bytes: u64,
    at: Duration,
}

impl ReadRate {
    /// The bytes to download beyond those that the consumer requests now.
    #[must_use]
    pub fn read_ahead(self, now: Duration) -> u64 {
        let halvings = now.as_millis() / HALF_LIFE.as_millis()
            - self.at.min(now).as_millis() / HALF_LIFE.as_millis();
        self.bytes >> halvings.min(63)
    }

    /// The rate after a read.
    #[must_use]
    pub fn after(self, bytes: u64, now: Duration) -> Self {
        Self { bytes: self.read_ahead(now).saturating_add(bytes), at: now }
    }
}

/// The size of the whole batches to take from `bytes`, which start with a batch and may end within one. It exceeds
/// their length if the rest of that batch is worth another request.
#[must_use]
pub fn batches_in_prefix(bytes: &[u8]) -> usize {
    let mut end = 0;
    while let Some([.., a, b, c, d]) =
        bytes.get(end..).and_then(<[u8]>::first_chunk::<LOG_OVERHEAD>)
    {
        let next =
            (end + LOG_OVERHEAD).saturating_add(u32::from_be_bytes([*a, *b, *c, *d]) as usize);
        if next > bytes.len() && bytes.len() - end <= end / WASTE_DIVISOR {
            break;
        }
        end = next;
    }
    end
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batches::tests::batch;

    #[test]
    fn read_ahead_follows_the_recent_reads() {
        let rate = ReadRate::default().after(600, Duration::ZERO).after(200, HALF_LIFE / 2);
        assert_eq!([0, 2, 1000].map(|n| rate.read_ahead(HALF_LIFE * n)), [800, 200, 0]);
    }

    #[test]
    fn last_batch_is_completed_unless_little_of_it_is_downloaded() {
        let (size, bytes) = (batch(0, &[1]).len(), batch(0, &[1]).repeat(30));
        let taken =
            [20, size + 5, size + 20, 20 * size + 20].map(|len| batches_in_prefix(&bytes[..len]));
        assert_eq!(taken, [size, size, 2 * size, 20 * size]);
    }
}
