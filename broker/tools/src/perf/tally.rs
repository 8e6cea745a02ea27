//! Matches acknowledged records with received ones.

/// Counts lost and duplicated records by sequence number.
#[derive(Debug, Default)]
pub(super) struct Tally {
    acknowledged: BitSet,
    received: BitSet,
    /// Acknowledged, and not received yet.
    missing: u64,
    duplicated: u64,
}

impl Tally {
    /// Records an acknowledgement.
    pub(super) fn acknowledged(&mut self, sequence: u64) {
        if self.acknowledged.insert(sequence) && !self.received.contains(sequence) {
            self.missing += 1;
        }
    }

    /// Records a receipt, which may precede the acknowledgement.
    pub(super) fn received(&mut self, sequence: u64) {
        if !self.received.insert(sequence) {
            self.duplicated += 1;
        } else if self.acknowledged.contains(sequence) {
            self.missing -= 1;
        }
    }

    /// The number of records that were acknowledged but not received. At the end of a run, they are
    /// lost.
    pub(super) fn missing(&self) -> u64 {
        self.missing
    }

    /// The number of receipts of records that had been received before.
    pub(super) fn duplicated(&self) -> u64 {
        self.duplicated
    }
}

/// A bit set, for numbers that are dense from 0.
#[derive(Debug, Default)]
struct BitSet(Vec<u64>);

impl BitSet {
    /// Returns whether the number is new.
    fn insert(&mut self, number: u64) -> bool {
        let (word, bit) = Self::word_and_mask(number);
        if word >= self.0.len() {
            self.0.resize(word + 1, 0);
        }
        let is_new = self.0[word] & bit == 0;
        self.0[word] |= bit;
        is_new
    }

    fn contains(&self, number: u64) -> bool {
        let (word, bit) = Self::word_and_mask(number);
        self.0.get(word).is_some_and(|word| word & bit != 0)
    }

    fn word_and_mask(number: u64) -> (usize, u64) {
        let word = usize::try_from(number / 64).expect("the bit set fits in memory");
        (word, 1 << (number % 64))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn acknowledged_but_not_received_is_missing() {
        let mut tally = Tally::default();
        for sequence in 0..130 {
            tally.acknowledged(sequence);
        }
        for sequence in (0..130).filter(|sequence| ![0, 64, 129].contains(sequence)) {
            tally.received(sequence);
        }
        assert_eq!((tally.missing(), tally.duplicated()), (3, 0));
    }

    #[test]
    fn unacknowledged_record_may_be_received() {
        let mut tally = Tally::default();
        tally.acknowledged(0);
        tally.received(0);
        tally.received(1);
        assert_eq!((tally.missing(), tally.duplicated()), (0, 0));
    }

    #[test]
    fn receipt_may_precede_acknowledgement() {
        let mut tally = Tally::default();
        tally.received(5);
        tally.acknowledged(5);
        assert_eq!((tally.missing(), tally.duplicated()), (0, 0));
        tally.received(5);
        tally.received(5);
        assert_eq!((tally.missing(), tally.duplicated()), (0, 2));
    }

    proptest! {
        #[test]
        fn counts_match_a_set_model(events in prop::collection::vec((any::<bool>(), 0_u64..200), 0..500)) {
            let (mut tally, mut acknowledged, mut received) = (Tally::default(), BTreeSet::new(), BTreeSet::new());
            let mut duplicated = 0;
            for (is_receipt, sequence) in events {
                if is_receipt {
                    tally.received(sequence);
                    duplicated += u64::from(!received.insert(sequence));
                } else {
                    tally.acknowledged(sequence);
                    acknowledged.insert(sequence);
                }
            }
            let missing = acknowledged.difference(&received).count();
            prop_assert_eq!(tally.missing(), u64::try_from(missing).unwrap());
            prop_assert_eq!(tally.duplicated(), duplicated);
        }
    }
}
