//! `unique-topic-ids`: a topic id is never reused, even after the topic is deleted.
//!
//! KIP-516: the id distinguishes a topic from an earlier one with the same name.

use std::collections::BTreeSet;

use metadata::MetadataRecord;

use super::Entry;
use crate::{
    observer::partition::PartitionId,
    property::{Finding, UNIQUE_TOPIC_IDS, demand},
};

/// Checks the topics that an entry creates.
pub(crate) fn check(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    let mut created = BTreeSet::new();
    for record in entry.records {
        let MetadataRecord::Topic(record) = record else { continue };
        let id = record.topic_id;
        let is_new = created.insert(id) && !entry.model.quorum.topic_ids.contains(&id);
        let verdict = || {
            demand!(
                is_new,
                UNIQUE_TOPIC_IDS,
                "topic {} gets the id {id}, which was already used",
                record.name
            );
            Ok(())
        };
        verdict().map_err(|finding| (finding, None))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn recreated_topic_with_a_new_id_passes() {
        let mut fixture = Fixture::new();
        fixture.delete_topic().create_topic(2);
        assert_eq!(fixture.violated(), None);
        assert_eq!(fixture.reached("a topic is created again under its name"), 1);
    }

    #[test]
    fn reused_id_of_a_deleted_topic_is_detected() {
        let mut fixture = Fixture::new();
        fixture.delete_topic().create_topic(1);
        assert_eq!(fixture.violated(), Some(UNIQUE_TOPIC_IDS));
    }
}
