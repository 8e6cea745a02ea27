//! The committed offsets that an upload has and `__consumer_offsets` has lost. Each later upload carries them, until
//! their group commits in that partition again, so the highest upload is all that a restore needs.

use std::collections::BTreeMap;

use protocol::{GroupId, PartitionIndex, TopicId};

use crate::{Ancestry, CommittedOffset, GroupOffsets, OffsetsUpload};

/// The lost offsets of one partition of `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub struct LostOffsets {
    groups: BTreeMap<GroupId, BTreeMap<(TopicId, PartitionIndex), CommittedOffset>>,
}

impl LostOffsets {
    /// Takes the offsets of another leader's upload that the log may lack. Add the older upload first.
    pub fn add(&mut self, upload: OffsetsUpload, ancestry: Ancestry) {
        for GroupOffsets { group_id, offsets } in upload.groups {
            for offset in offsets {
                if offset.is_lost || ancestry != Ancestry::Included {
                    let key = (offset.topic_id, offset.partition);
                    let of_group = self.groups.entry(group_id.clone()).or_default();
                    of_group.insert(key, CommittedOffset { is_lost: true, ..offset });
                }
            }
        }
    }

    /// Forgets the offsets that `upload` has, and those of topics that are no longer tiered. Adds the rest to it.
    pub fn merge_into(&mut self, upload: &mut OffsetsUpload, is_tiered: impl Fn(TopicId) -> bool) {
        let mut others = std::mem::take(&mut self.groups);
        for of_group in others.values_mut() {
            of_group.retain(|(topic_id, _), _| is_tiered(*topic_id));
        }

        for group in &mut upload.groups {
            let Some(mut lost) = others.remove(&group.group_id) else { continue };
            for offset in &group.offsets {
                lost.remove(&(offset.topic_id, offset.partition));
            }
            group.offsets.extend(lost.values().cloned());
            self.groups.insert(group.group_id.clone(), lost);
        }
        for (group_id, lost) in &others {
            for offset in lost.values() {
                upload.push(group_id.clone(), offset.clone());
            }
        }

        self.groups.append(&mut others);
        self.groups.retain(|_, lost| !lost.is_empty());
    }

    /// The groups that have lost offsets, ascending.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = &GroupId> {
        self.groups.keys()
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Offset, Uuid};

    use super::*;

    /// An upload with a group, a topic and an offset in each row.
    fn upload(rows: &[(&str, u8, i64)]) -> OffsetsUpload {
        let mut upload = OffsetsUpload::default();
        for &(group, topic, offset) in rows {
            let (topic_id, offset) = (Uuid([topic; 16]), Offset(offset));
            upload.push(group.into(), CommittedOffset { topic_id, offset, ..Default::default() });
        }
        upload
    }

    /// The next upload of a leader whose log has `own`. Topic 9 is not tiered.
    fn next(previous: OffsetsUpload, ancestry: Ancestry, own: &[(&str, u8, i64)]) -> OffsetsUpload {
        let (mut lost, mut next) = (LostOffsets::default(), upload(own));
        lost.add(previous, ancestry);
        lost.merge_into(&mut next, |topic_id| topic_id != Uuid([9; 16]));
        next
    }

    fn rows(upload: &OffsetsUpload) -> Vec<(&str, i64, bool)> {
        let mut rows = Vec::new();
        for group in &upload.groups {
            for committed in &group.offsets {
                rows.push((group.group_id.as_str(), committed.offset.0, committed.is_lost));
            }
        }
        rows
    }

    #[test]
    fn deleted_group_does_not_return() {
        let next = next(upload(&[("deleted", 1, 17)]), Ancestry::Included, &[("a", 1, 2)]);
        assert_eq!(rows(&next), [("a", 2, false)]);
    }

    #[test]
    fn lost_offsets_stay_until_their_group_commits_again() {
        let before = upload(&[("a", 1, 5), ("a", 2, 6), ("billing", 1, 17), ("old", 9, 3)]);

        let first = next(before, Ancestry::Lost, &[("a", 1, 2)]);
        assert_eq!(rows(&first), [("a", 2, false), ("a", 6, true), ("billing", 17, true)]);

        let second = next(first, Ancestry::Included, &[("a", 1, 2), ("a", 2, 1)]);
        assert_eq!(rows(&second), [("a", 2, false), ("a", 1, false), ("billing", 17, true)]);
    }
}
