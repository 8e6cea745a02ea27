//! Keeps ids unique across a gap in the registry's history.
//!
//! Records may carry ids that this registry does not know: its log has lost them, or another cluster gave them out. So
//! it skips a margin of ids. Its length is random, because two registries may skip from the same state, as a primary
//! does that returns without its standby's schemas.
//!
//! Compaction leaves offsets without a record too, so a missing offset proves nothing. Instead each change ends with a
//! checkpoint, which says how far the ids had come.

use std::{collections::BTreeSet, ops::Range};

use serde_json::json;

use crate::{RawRecord, Registry, record::Key, schema::digest, subject::DEFAULT_CONTEXT};

/// The number of ids that a takeover skips.
const MARGIN: Range<i32> = 100_000..1_000_000;

/// The start of the name of a gap in which the log has lost records.
pub const LOSS_PREFIX: &str = "loss.";

/// The ids of another registry that do not name the same schemas in this one.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct IdDifferences {
    /// The ids that name other schemas here.
    pub conflicting: Vec<String>,
    /// The ids that name no schema here.
    pub missing: Vec<String>,
}

impl Registry {
    /// Ends the records of a change with their checkpoint.
    pub fn with_checkpoint(&self, mut records: Vec<RawRecord>) -> Vec<RawRecord> {
        let id_sum = self.after(&records).id_sum;
        records.push(Key::Checkpoint.record(json!({ "ids": id_sum })));
        records
    }

    /// Whether the record of some context's highest id is missing before the last checkpoint.
    pub fn has_lost_ids(&self) -> bool {
        self.id_sum < self.checkpoint_id_sum
    }

    /// Whether this state has skipped ids for a loss of records that `earlier` does not know of.
    pub(crate) fn has_lost_records_since(&self, earlier: &Self) -> bool {
        self.settings.keys().any(|key| {
            matches!(key, Key::Takeover(name) if name.starts_with(LOSS_PREFIX))
                && !earlier.settings.contains_key(key)
        })
    }

    /// The state after these records of our own.
    #[must_use]
    pub fn after(&self, records: &[RawRecord]) -> Self {
        let mut after = self.clone();
        for record in records {
            // Only the records of other registries depend on their offset.
            after.replay(0, record);
        }
        after
    }

    /// Whether ids were skipped for the takeover with this name.
    pub fn has_skipped_ids(&self, takeover: &str) -> bool {
        self.settings.contains_key(&Key::Takeover(takeover.to_owned()))
    }

    /// The records that skip one margin in every context, unless that was done for all of these takeovers. The first
    /// new name decides its length, and must be random.
    pub fn skip_ids(&self, takeovers: &[String]) -> Vec<RawRecord> {
        let new: Vec<_> = takeovers.iter().filter(|name| !self.has_skipped_ids(name)).collect();
        let Some(first) = new.first() else { return Vec::new() };

        let [a, b, c, d, ..] = digest(first);
        let random = i32::from_be_bytes([a, b, c, d]);
        let margin = MARGIN.start + random.rem_euclid(MARGIN.end - MARGIN.start);
        // An import may have brought a context close to its last id.
        let after_margin = |id: i32| json!({ "id": id + margin.min((i32::MAX - id) / 2) });

        // The takeovers come last, so that an interrupted write is repeated.
        let contexts = self.contexts().map(|context| {
            Key::MaxId(context.to_owned()).record(after_margin(self.last_taken_id(context)))
        });
        let takeovers = new
            .iter()
            .map(|name| Key::Takeover(String::clone(name)).record(after_margin(self.id_floor)));
        contexts.chain(takeovers).collect()
    }

    /// Adds a takeover's margin to the records that a snapshot has found [missing](Self::records_missing_from) from
    /// this registry, since its writer may have given out further ids. The margin precedes the last record, which makes
    /// the registry writable again.
    pub fn with_margin(&self, mut missing: Vec<RawRecord>, takeover: &str) -> Vec<RawRecord> {
        let after = self.after(&missing);
        let last = missing.pop();
        missing.extend(after.skip_ids(&[takeover.to_owned()]));
        missing.extend(last);
        missing
    }

    /// Compares every id of `source`, also the soft-deleted ones, which records may still carry.
    pub fn id_differences(&self, source: &Self) -> IdDifferences {
        let (mut differences, mut compared) = (IdDifferences::default(), BTreeSet::new());
        for theirs in source.versions.all(()) {
            let (id, context) = (theirs.id, theirs.context());
            if !compared.insert((context, id)) {
                continue;
            }

            let list = match self.by_id.in_context(id, context).next() {
                Some(own) if own.schema == theirs.schema => continue,
                Some(_) => &mut differences.conflicting,
                None => &mut differences.missing,
            };
            list.push(match context {
                DEFAULT_CONTEXT => id.to_string(),
                _ => format!("{id} of the context {context}"),
            });
        }
        differences
    }
}
