//! The cleaner's offset map: a fixed-size hash table from each key to its latest offset.
//!
//! Only a 128-bit hash of the key is stored, so an entry takes 24 bytes whatever the key's length.
//! A hash collision would lose a record. With a billion keys, that happens by chance once in 10^20
//! rounds. The hash is keyed differently in each round, so collisions cannot be crafted, as they
//! can with Kafka's MD5.

use protocol::Offset;
use siphasher::sip128::SipHasher13;

/// The maximum load factor, as a fraction. Probe sequences grow long in a fuller table.
const LOAD_MAX: (usize, usize) = (3, 4);

#[derive(Clone, Copy, Debug)]
struct Slot {
    hash: (u64, u64),
    /// -1 in a free slot.
    offset: Offset,
}

const FREE: Slot = Slot { hash: (0, 0), offset: Offset(-1) };

/// An open-addressing hash table with linear probing.
pub(super) struct OffsetMap {
    hasher: SipHasher13,
    slots: Vec<Slot>,
    free: usize,
}

impl OffsetMap {
    /// Creates a map that uses at most `memory_bytes`, and no more than `keys_max` keys need. It
    /// holds at least one key.
    pub(super) fn new(hash_key: [u8; 16], memory_bytes: usize, keys_max: usize) -> Self {
        let (used, of) = LOAD_MAX;
        let slots = (memory_bytes / size_of::<Slot>()).min(keys_max.saturating_mul(of) / used + 1);
        let slots = slots.max(2);
        let free = slots.saturating_mul(used) / of;
        Self { hasher: SipHasher13::new_with_key(&hash_key), slots: vec![FREE; slots], free }
    }

    /// Records `offset` as the latest offset of `key`. Returns false if the key is new and the map
    /// is full.
    pub(super) fn insert(&mut self, key: &[u8], offset: Offset) -> bool {
        let (hash, index) = self.find(key);
        let slot = &mut self.slots[index];
        if slot.offset == FREE.offset {
            if self.free == 0 {
                return false;
            }
            self.free -= 1;
        }
        *slot = Slot { hash, offset };
        true
    }

    /// The latest offset of `key`.
    pub(super) fn get(&self, key: &[u8]) -> Option<Offset> {
        let (_, index) = self.find(key);
        let offset = self.slots[index].offset;
        (offset != FREE.offset).then_some(offset)
    }

    /// Returns the key's hash and the index of its slot, or of the free slot that it would take. A
    /// free slot always exists.
    fn find(&self, key: &[u8]) -> ((u64, u64), usize) {
        let hash = self.hasher.hash(key).as_u64();
        let len = self.slots.len();
        let mut index =
            usize::try_from(hash.0 % len as u64).expect("the index is less than the table length");
        while self.slots[index].offset != FREE.offset && self.slots[index].hash != hash {
            index = if index + 1 == len { 0 } else { index + 1 };
        }
        (hash, index)
    }
}

impl std::fmt::Debug for OffsetMap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { slots, free, .. } = self;
        f.debug_struct("OffsetMap").field("slots", &slots.len()).field("free", free).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: i64) -> [u8; 8] {
        number.to_be_bytes()
    }

    #[test]
    fn returns_latest_offset_of_each_key() {
        let mut map = OffsetMap::new([7; 16], 1 << 20, 1000);
        for offset in 0..1000 {
            assert!(map.insert(&key(offset % 300), Offset(offset)));
        }
        for number in 0..300 {
            let last = (0..1000).rfind(|offset| offset % 300 == number).unwrap();
            assert_eq!(map.get(&key(number)), Some(Offset(last)));
        }
        assert_eq!(map.get(&key(300)), None);
        assert_eq!(map.get(b""), None);
    }

    #[test]
    fn full_map_updates_existing_keys() {
        for memory_bytes in [0, 24, 240, 2400] {
            let mut map = OffsetMap::new([7; 16], memory_bytes, 1000);
            let capacity = (0..1000).take_while(|at| map.insert(&key(*at), Offset(*at))).count();
            assert!(
                (1..1000).contains(&capacity) && capacity * 24 <= memory_bytes.max(24),
                "{capacity} keys"
            );
            assert!(map.insert(&key(0), Offset(2000)));
            assert_eq!(map.get(&key(0)), Some(Offset(2000)));
            assert_eq!(map.get(&key(999)), None);
        }
    }

    #[test]
    fn holds_keys_max_keys() {
        for keys in 1..200 {
            let mut map = OffsetMap::new([7; 16], usize::MAX, usize::try_from(keys).unwrap());
            assert!((0..keys).all(|number| map.insert(&key(number), Offset(number))), "{keys}");
        }
    }
}
