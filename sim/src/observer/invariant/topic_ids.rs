//! `unique-topic-ids`: a topic id is never reused, even after the topic is deleted. Only an undelete
//! brings it back, from the trash.
//!
//! KIP-516: the id distinguishes a topic from an earlier one with the same name.

use std::collections::BTreeMap;

use metadata::MetadataRecord;

use super::Entry;
use crate::{
    observer::partition::PartitionId,
    property::{Finding, UNIQUE_TOPIC_IDS, demand},
};

/// Checks the topics that an entry creates.
pub(crate) fn check(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    let quorum = &entry.model.quorum;
    // Whether each topic that the entry has changed so far is in the trash.
    let mut is_trashed = BTreeMap::new();
    for record in entry.records {
        let record = match record {
            MetadataRecord::Topic(record) => record,
            MetadataRecord::TrashTopic(record) => {
                is_trashed.insert(record.topic_id, true);
                continue;
            }
            MetadataRecord::PurgedTopic(record) => {
                is_trashed.insert(record.topic_id, false);
                continue;
            }
            _ => continue,
        };

        let id = record.topic_id;
        let is_free = is_trashed.insert(id, false).unwrap_or_else(|| {
            !quorum.topic_ids.contains(&id) || quorum.image.deleted_topics().is_restorable(id)
        });
        let verdict = || {
            demand!(
                is_free,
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
    fn id_of_a_topic_in_the_trash_may_return() {
        let mut fixture = Fixture::new();
        fixture.trash_topic().create_topic(1);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn reused_id_of_a_deleted_topic_is_detected() {
        let mut fixture = Fixture::new();
        fixture.delete_topic().create_topic(1);
        assert_eq!(fixture.violated(), Some(UNIQUE_TOPIC_IDS));
    }
}
