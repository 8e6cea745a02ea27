//! `compaction-keeps-latest`: however often a log is compacted, the last value of every key is
//! there that was committed, unless a later one is. So nothing is compacted that may yet be
//! truncated.
//!
//! Planted bug `CompactionAboveHighWatermark`.

use std::collections::BTreeMap;

use crate::{
    property::{COMPACTION_KEEPS_LATEST, Verdict, Violation, demand},
    workload::latest::{Latest, Values},
};

/// Judges what is left of each key's values, in the order of the log.
///
/// # Errors
/// One has gone that nothing has replaced.
pub fn check(written: &Values, there: &BTreeMap<u32, Vec<u64>>) -> Result<(), Violation> {
    let judged = written.iter().try_for_each(|(key, latest)| {
        let last = there.get(key).and_then(|values| values.last().copied());
        check_key(*key, latest, last)
    });
    judged.map_err(|finding| Violation {
        property: finding.property,
        partition: None,
        details: finding.details,
    })
}

fn check_key(key: u32, Latest { acknowledged, in_doubt }: &Latest, last: Option<u64>) -> Verdict {
    demand!(
        last == *acknowledged || last.is_some_and(|last| in_doubt.contains(&last)),
        COMPACTION_KEEPS_LATEST,
        "of key {key}, {acknowledged:?} was acknowledged last, and {last:?} is there, which was replaced"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(acknowledged: Option<u64>, in_doubt: &[u64], there: &[u64]) -> Option<&'static str> {
        let latest = Latest { acknowledged, in_doubt: in_doubt.iter().copied().collect() };
        let there = BTreeMap::from([(1, there.to_vec())]);
        check(&Values::from([(1, latest)]), &there).err().map(|violation| violation.property)
    }

    #[test]
    fn earlier_values_may_go_and_a_doubtful_one_may_be_there() {
        assert_eq!(judge(Some(7), &[], &[7]), None);
        assert_eq!(judge(Some(7), &[9], &[3, 7, 9]), None);
        assert_eq!(judge(None, &[2], &[]), None);
    }

    #[test]
    fn a_last_value_that_went_and_an_earlier_one_that_came_back_are_caught() {
        assert_eq!(judge(Some(7), &[9], &[3]), Some(COMPACTION_KEEPS_LATEST));
        assert_eq!(judge(Some(7), &[9], &[]), Some(COMPACTION_KEEPS_LATEST));
        assert_eq!(judge(Some(8), &[], &[8, 7]), Some(COMPACTION_KEEPS_LATEST));
    }
}
