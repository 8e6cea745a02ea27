//! A partition's producers by id. All but the latest few are packed into about 20 bytes each,
//! because every short-lived client leaves its state behind for a day.
//!
//! A block holds the records of a range of ids, in order. Each number is a zigzag varint:
//!
//! ```text
//! id, size of the rest, epoch, coordinator epoch, timestamp, first offset of the transaction or -1,
//! { last sequence, last offset, offset delta, distance from the timestamp } for each batch
//! ```

use std::{borrow::Cow, collections::BTreeMap, iter, mem, sync::Arc};

use protocol::{Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, limit, variation::Limit};

use super::entry::{BatchSequence, Producer};

/// The most producers that are kept unpacked.
const UNPACKED_MAX: Limit = limit!(128, 1..=4);

/// A larger block is split. A lookup scans one block, and a change copies it.
const BLOCK_BYTES_MAX: Limit = limit!(1024, 16..=128);

#[derive(Clone, Debug, Default)]
pub(super) struct ProducerTable {
    unpacked: BTreeMap<ProducerId, Producer>,
    /// The other producers. A block has the ids from its key up to the next block's key.
    blocks: BTreeMap<ProducerId, Arc<[u8]>>,
}

/// One packed producer.
#[derive(Clone, Copy, Debug)]
struct Record<'a> {
    id: ProducerId,
    /// The whole record, including its id and size.
    bytes: &'a [u8],
}

impl ProducerTable {
    pub(super) fn get(&self, id: ProducerId) -> Option<Cow<'_, Producer>> {
        if let Some(producer) = self.unpacked.get(&id) {
            return Some(Cow::Borrowed(producer));
        }

        let (_, block) = self.blocks.range(..=id).next_back()?;
        let record = records(block).find(|record| record.id == id)?;
        Some(Cow::Owned(unpack(record.bytes)))
    }

    /// Unpacks or creates a producer, so that it can be changed.
    pub(super) fn get_or_insert(&mut self, id: ProducerId) -> &mut Producer {
        if !self.unpacked.contains_key(&id) {
            // At the limit, all producers are packed. The next batch of an active one unpacks it.
            if self.unpacked.len() >= UNPACKED_MAX.get() {
                for (id, producer) in mem::take(&mut self.unpacked) {
                    self.replace_record(id, &pack(id, &producer));
                }
            }

            // A producer is either packed or unpacked, never both.
            if let Some(producer) = self.get(id).map(Cow::into_owned) {
                self.replace_record(id, &[]);
                self.unpacked.insert(id, producer);
            }
        }
        self.unpacked.entry(id).or_default()
    }

    pub(super) fn remove(&mut self, id: ProducerId) {
        let was_unpacked = self.unpacked.remove(&id).is_some();
        if !was_unpacked {
            self.replace_record(id, &[]);
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Producer) -> bool) {
        self.unpacked.retain(|_, producer| keep(producer));

        self.blocks.retain(|_, block| {
            let kept =
                records(block).map(|record| record.bytes).filter(|bytes| keep(&unpack(bytes)));
            let kept = Vec::from_iter(kept).concat();

            // An unchanged block stays shared with the table's clones.
            if kept.len() < block.len() {
                *block = kept.into();
            }
            !block.is_empty()
        });
    }

    /// All producers, packed and unpacked, merged in the order of their ids.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ProducerId, Cow<'_, Producer>)> {
        let mut unpacked = self.unpacked.iter().peekable();
        let mut packed = self.blocks.values().flat_map(|block| records(block)).peekable();

        iter::from_fn(move || {
            let next_unpacked = unpacked.peek().map(|(id, _)| **id);
            match packed.next_if(|record| next_unpacked.is_none_or(|id| record.id < id)) {
                Some(record) => Some((record.id, Cow::Owned(unpack(record.bytes)))),
                None => unpacked.next().map(|(id, producer)| (*id, Cow::Borrowed(producer))),
            }
        })
    }

    pub(super) fn len(&self) -> usize {
        self.unpacked.len() + self.blocks.values().flat_map(|block| records(block)).count()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let unpacked = self.unpacked.values().map(|producer| {
            size_of::<Producer>() + producer.batches.capacity() * size_of::<BatchSequence>()
        });
        unpacked.chain(self.blocks.values().map(|block| block.len())).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unpacked.is_empty() && self.blocks.is_empty()
    }

    /// Inserts or replaces a producer's record. An empty `replacement` removes it.
    fn replace_record(&mut self, id: ProducerId, replacement: &[u8]) {
        // An id below all blocks starts a new first block.
        let key =
            self.blocks.range(..=id).next_back().map_or(ProducerId(i64::MIN), |(key, _)| *key);
        let old = self.blocks.remove(&key).unwrap_or_default();

        // The block may be shared with a clone of the table, so the change is made in a copy.
        let start = total_bytes(records(&old).take_while(|record| record.id < id));
        let end = match records(&old[start..]).next() {
            Some(record) if record.id == id => start + record.bytes.len(),
            _ => start,
        };
        let new = [&old[..start], replacement, &old[end..]].concat();

        // An oversized block is split after half of its records. An empty part is not stored.
        let lower_bytes = if new.len() > BLOCK_BYTES_MAX.get() {
            let half = records(&new).count().div_ceil(2);
            total_bytes(records(&new).take(half))
        } else {
            new.len()
        };
        let (lower, upper) = new.split_at(lower_bytes);
        if !lower.is_empty() {
            self.blocks.insert(key, lower.into());
        }
        if let Some(first) = records(upper).next() {
            self.blocks.insert(first.id, upper.into());
        }
    }
}

/// Compares the producers and not their representation, because replicas pack at different times.
impl PartialEq for ProducerTable {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for ProducerTable {}

/// Splits a block into its records, without unpacking them.
fn records(mut block: &[u8]) -> impl Iterator<Item = Record<'_>> {
    iter::from_fn(move || {
        if block.is_empty() {
            return None;
        }

        let mut rest = block;
        let id = ProducerId(take(&mut rest));
        let body_bytes: usize = take(&mut rest);
        let header_bytes = block.len() - rest.len();

        let bytes = block.split_off(..header_bytes + body_bytes)?;
        Some(Record { id, bytes })
    })
}

fn total_bytes<'a>(records: impl Iterator<Item = Record<'a>>) -> usize {
    records.map(|record| record.bytes.len()).sum()
}

/// Encodes a producer in the format that the module's documentation shows.
fn pack(id: ProducerId, producer: &Producer) -> Vec<u8> {
    let timestamp = producer.last_timestamp.0;
    let first_offset = producer.transaction_first_offset.map_or(-1, |offset| offset.0);
    let fields: [i64; 4] =
        [producer.epoch.0.into(), producer.coordinator_epoch.into(), timestamp, first_offset];

    let batches = producer.batches.iter().flat_map(|batch| {
        [
            batch.last_sequence.0.into(),
            batch.last_offset.0,
            batch.offset_delta.into(),
            timestamp.wrapping_sub(batch.timestamp.0),
        ]
    });
    let body = varints(fields.into_iter().chain(batches));

    let body_bytes: i64 = body.len().try_into().expect("five batches are small");
    [varints([id.0, body_bytes]), body].concat()
}

/// The inverse of [`pack`]. The fields are read in the order in which they are listed.
fn unpack(mut record: &[u8]) -> Producer {
    let rest = &mut record;
    let _id_and_size: [i64; 2] = [take(rest), take(rest)];

    let mut producer = Producer {
        epoch: ProducerEpoch(take(rest)),
        coordinator_epoch: take(rest),
        last_timestamp: Timestamp(take(rest)),
        transaction_first_offset: Some(Offset(take(rest))).filter(|offset| offset.0 != -1),
        ..Producer::default()
    };

    while !rest.is_empty() {
        producer.batches.push_back(BatchSequence {
            last_sequence: Sequence(take(rest)),
            last_offset: Offset(take(rest)),
            offset_delta: take(rest),
            timestamp: Timestamp(producer.last_timestamp.0.wrapping_sub(take(rest))),
        });
    }
    producer
}

fn varints(numbers: impl IntoIterator<Item = i64>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    for number in numbers {
        // Zigzag encoding moves the sign to the lowest bit, so that -1 takes a single byte.
        let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
        while rest >= 0x80 {
            bytes.push(rest.to_le_bytes()[0] | 0x80);
            rest >>= 7;
        }
        bytes.push(rest.to_le_bytes()[0]);
    }
    bytes
}

/// Reads a number that [`varints`] has written in this process.
fn take<T: TryFrom<i64>>(bytes: &mut &[u8]) -> T {
    // Each byte holds seven bits, the lowest first. All bytes but the last have their top bit set.
    let mut zigzag = 0;
    let mut size = 0;
    while size == 0 || bytes[size - 1] >= 0x80 {
        zigzag |= u64::from(bytes[size] & 0x7f) << (7 * size);
        size += 1;
    }
    *bytes = &bytes[size..];

    let number = (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed();
    T::try_from(number).unwrap_or_else(|_| unreachable!("the number was packed from this type"))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn add_batch(producer: &mut Producer, offset: i64, time: i64) {
        producer.last_timestamp = Timestamp(time);
        producer.batches.push_back(BatchSequence {
            last_sequence: Sequence(0),
            last_offset: Offset(offset),
            offset_delta: 0,
            timestamp: Timestamp(time),
        });
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]
        #[test]
        fn table_behaves_like_a_map(steps in vec((0..600_i64, 0..400_i16, any::<i64>()), 3000)) {
            let (mut table, mut map) = (ProducerTable::default(), BTreeMap::new());
            for (id, action, number) in steps {
                let id = ProducerId(id << 50);
                if action == 0 {
                    table.retain(|it| it.last_timestamp.0 < number);
                    map.retain(|_, it: &mut Producer| it.last_timestamp.0 < number);
                } else if action < 40 {
                    table.remove(id);
                    map.remove(&id);
                } else {
                    for it in [table.get_or_insert(id), map.entry(id).or_default()] {
                        add_batch(it, !number, number);
                        (it.epoch.0, it.coordinator_epoch) = (action, -i32::from(action));
                        it.transaction_first_offset = (number >= 0).then_some(Offset(number));
                    }
                }
                prop_assert_eq!(table.get(id), map.get(&id).map(Cow::Borrowed));
            }
            prop_assert_eq!(table.len(), map.len());
            prop_assert!(table.iter().map(|(id, it)| (id, it.into_owned())).eq(map));
        }
    }

    #[test]
    fn short_lived_producer_takes_about_20_bytes() {
        let mut table = ProducerTable::default();
        for id in 1_000_000..1_010_000 {
            add_batch(table.get_or_insert(ProducerId(id)), id, 1_800_000_000_000);
        }
        assert!(table.unpacked.len() <= UNPACKED_MAX.get());
        assert!(table.blocks.values().map(|it| it.len()).sum::<usize>() <= 20 * table.len());
    }
}
