//! The record values of a benchmark.

use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use client::env::Entropy;

/// The random data repeats after this many bytes, which is too far apart for a codec to find within
/// a batch.
const RANDOM_BYTES: usize = 8 << 20;

/// The payload file is held in memory, so at most this much of it is read.
pub(crate) const PAYLOAD_FILE_BYTES_MAX: u64 = 1 << 30;

/// The source of record values.
#[derive(Clone, Debug)]
pub(crate) enum Payload {
    /// Consecutive slices of one block. The block is one record longer than `RANDOM_BYTES`, so that
    /// no slice wraps around.
    Random { block: Bytes, size: usize },
    /// These values, round robin.
    Given(Vec<Bytes>),
}

impl Payload {
    /// Random, incompressible values.
    pub(super) fn random(size: usize, entropy: &dyn Entropy) -> Self {
        let mut block = vec![0; RANDOM_BYTES];
        entropy.fill(&mut block);
        Self::slices_of(block, size)
    }

    /// Random capital letters, as Kafka's benchmark sends. They compress to about 60 %.
    pub(crate) fn letters(size: usize, entropy: &dyn Entropy) -> Self {
        let mut block = vec![0; RANDOM_BYTES];
        entropy.fill(&mut block);
        Self::slices_of(block.into_iter().map(|byte| b'A' + byte % 26).collect(), size)
    }

    fn slices_of(mut block: Vec<u8>, size: usize) -> Self {
        block.extend_from_within(..size.min(RANDOM_BYTES));
        // A record larger than the random data repeats that data.
        while block.len() < RANDOM_BYTES + size {
            block.extend_from_within(..RANDOM_BYTES.min(RANDOM_BYTES + size - block.len()));
        }
        Self::Random { block: Bytes::from(block), size }
    }

    /// The lines of a file. `None` if it has no lines.
    pub(super) fn lines(file: Vec<u8>) -> Option<Self> {
        let file = Bytes::from(file);
        let lines: Vec<_> = lines(&file).map(|line| file.slice_ref(line)).collect();
        (!lines.is_empty()).then_some(Self::Given(lines))
    }

    /// The n-th record's value. It is a slice of shared memory, not a copy.
    pub(crate) fn value(&self, n: u64) -> Bytes {
        match self {
            Self::Random { block, size } => {
                let start = index(u128::from(n) * to_u128(*size), RANDOM_BYTES);
                block.slice(start..start + size)
            }
            Self::Given(values) => values[index(n.into(), values.len())].clone(),
        }
    }
}

/// The lines of a text, without their line endings.
pub(super) fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    // An empty text has no lines, but empty lines within a text count.
    let lines = (!text.is_empty()).then(|| text.split(|byte| *byte == b'\n'));
    lines.into_iter().flatten().map(|line| line.strip_suffix(b"\r").unwrap_or(line))
}

fn index(number: u128, count: usize) -> usize {
    usize::try_from(number % to_u128(count)).expect("the remainder is less than a usize")
}

fn to_u128(size: usize) -> u128 {
    u128::try_from(size).expect("a size has at most 128 bits")
}

/// The prefix by which the consumer identifies a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    /// The run's id. Other runs may have left records in the topic.
    pub(super) run: u64,
    /// The record's sequence number within the run.
    pub(super) sequence: u64,
    /// When the record was due, relative to the start of the run.
    pub(super) due: Duration,
}

impl Stamp {
    /// In bytes.
    pub(super) const SIZE: usize = 24;

    /// Copies `value` with its first bytes replaced by the stamp. `value` must be at least as long
    /// as the stamp.
    pub(super) fn overwrite_prefix(&self, value: &Bytes) -> Bytes {
        let mut stamped = BytesMut::with_capacity(value.len());
        stamped.put_u64(self.run);
        stamped.put_u64(self.sequence);
        stamped.put_u64(u64::try_from(self.due.as_nanos()).unwrap_or(u64::MAX));
        stamped.put_slice(&value[Self::SIZE..]);
        stamped.freeze()
    }

    /// Parses a record's stamp. `None` if it has none, or belongs to another run.
    pub(super) fn parse(run: u64, value: &[u8]) -> Option<Self> {
        let (stamp, _) = value.split_first_chunk::<{ Self::SIZE }>()?;
        let number = |at: usize| {
            u64::from_be_bytes(stamp[at..at + 8].try_into().expect("the slice has eight bytes"))
        };
        (number(0) == run).then(|| Self {
            run,
            sequence: number(8),
            due: Duration::from_nanos(number(16)),
        })
    }
}

#[cfg(test)]
mod tests {
    use client::env::SystemEntropy;

    use super::*;

    #[test]
    fn random_values_have_the_requested_size() {
        let payload = Payload::random(1000, &SystemEntropy);
        let (first, second) = (payload.value(0), payload.value(1));
        assert_eq!((first.len(), second.len()), (1000, 1000));
        assert_ne!(first, second);
        for n in [8388, 8389, u64::MAX] {
            assert_eq!(payload.value(n).len(), 1000);
        }
        assert_eq!(Payload::random(0, &SystemEntropy).value(7).len(), 0);
        let large = Payload::random(RANDOM_BYTES * 2 + 5, &SystemEntropy).value(1);
        assert_eq!(large.len(), RANDOM_BYTES * 2 + 5);
    }

    #[test]
    fn lines_repeat_round_robin() {
        let payload = Payload::lines(b"a\r\n\nbc".to_vec()).unwrap();
        let values: Vec<_> = (0..4).map(|n| payload.value(n)).collect();
        assert_eq!(values, ["a", "", "bc", "a"]);
        assert!(Payload::lines(Vec::new()).is_none());
    }

    #[test]
    fn stamp_is_parsed_only_by_its_own_run() {
        let stamp = Stamp { run: 7, sequence: 1 << 40, due: Duration::from_nanos(123_456_789) };
        let stamped = stamp.overwrite_prefix(&Bytes::from(vec![b'x'; 30]));
        assert_eq!(stamped.len(), 30);
        assert!(stamped.ends_with(b"xxxxxx"));
        assert_eq!(Stamp::parse(7, &stamped), Some(stamp));
        assert_eq!(Stamp::parse(8, &stamped), None);
        assert_eq!(Stamp::parse(7, &stamped[..23]), None);
    }
}
