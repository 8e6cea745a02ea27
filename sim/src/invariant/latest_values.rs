//! `compaction-keeps-latest`: compaction keeps the last committed value of every key. This requires
//! that it never acts on records that may still be truncated.
//!
//! Planted bug `CompactionAboveHighWatermark`.

use std::collections::BTreeMap;

use crate::{
    property::{COMPACTION_KEEPS_LATEST, Verdict, Violation, demand},
    workload::latest::{DELETED, Latest, Values},
};

/// Checks the remaining values of each key, given in log order.
///
/// # Errors
/// A key's last value is neither the last acknowledged one nor one whose outcome is unknown.
pub(crate) fn check(
    written: &Values,
    remaining: &BTreeMap<u32, Vec<u64>>,
) -> Result<(), Violation> {
    let result = written.iter().try_for_each(|(key, latest)| {
        let last = remaining.get(key).and_then(|values| values.last().copied());
        check_key(*key, latest, last)
    });
    result.map_err(|finding| Violation {
        property: finding.property,
        partition: None,
        details: finding.details,
    })
}

fn check_key(key: u32, Latest { acknowledged, in_doubt }: &Latest, last: Option<u64>) -> Verdict {
    let found = last.unwrap_or(DELETED);
    demand!(
        found == acknowledged.unwrap_or(DELETED) || in_doubt.contains(&found),
        COMPACTION_KEEPS_LATEST,
        "key {key}: the last acknowledged value is {acknowledged:?}, but the log ends with \
         {last:?}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violated_property(
        acknowledged: Option<u64>,
        in_doubt: &[u64],
        remaining: &[u64],
    ) -> Option<&'static str> {
        let latest = Latest { acknowledged, in_doubt: in_doubt.iter().copied().collect() };
        let remaining = BTreeMap::from([(1, remaining.to_vec())]);
        check(&Values::from([(1, latest)]), &remaining).err().map(|violation| violation.property)
    }

    #[test]
    fn older_values_may_be_removed_and_indeterminate_ones_may_remain() {
        assert_eq!(violated_property(Some(7), &[], &[7]), None);
        assert_eq!(violated_property(Some(7), &[9], &[3, 7, 9]), None);
        assert_eq!(violated_property(None, &[2], &[]), None);
    }

    #[test]
    fn lost_last_value_and_resurrected_value_are_detected() {
        assert_eq!(violated_property(Some(7), &[9], &[3]), Some(COMPACTION_KEEPS_LATEST));
        assert_eq!(violated_property(Some(7), &[9], &[]), Some(COMPACTION_KEEPS_LATEST));
        assert_eq!(violated_property(Some(8), &[], &[8, 7]), Some(COMPACTION_KEEPS_LATEST));
    }
}
