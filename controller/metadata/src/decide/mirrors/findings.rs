//! The stored findings of a mirror's partitions, the stored differences of its last comparison, and an
//! administrator's acceptance of differences.

use std::collections::BTreeSet;

use protocol::{
    PartitionIndex, TopicId,
    api::{
        describe_mirrors::{MirrorDifference, MirrorFindings},
        update_mirror::PartitionFindings,
    },
};

use super::{invalid, update::outdated};
use crate::{
    ClusterImage, MetadataRecord, Refusal,
    record::{MirrorDifferencesRecord, MirrorPartitionRecord, MirrorRecord},
};

/// The limit on the names that one promotion accepts, with their separators.
const ACCEPTED_BYTES_MAX: usize = 256 << 10;

impl ClusterImage {
    /// The record that replaces a mirror's stored differences, if they change.
    pub(super) fn store_differences(
        &self,
        mirror: &MirrorRecord,
        differences: &[MirrorDifference],
    ) -> Result<Option<MetadataRecord>, Refusal> {
        let limit = MirrorDifferencesRecord::DIFFERENCES_MAX;
        if differences.len() > limit {
            return Err(invalid(format!("A comparison can have at most {limit} differences.")));
        }

        let has_changed = self.mirrors().differences(mirror.id) != Some(differences);
        Ok(has_changed.then(|| {
            MirrorDifferencesRecord { mirror_id: mirror.id, differences: differences.to_vec() }
                .into()
        }))
    }

    /// Only the current leader changes a partition's findings, and only if it has seen their last version.
    pub(super) fn store_findings(
        &self,
        mirror: &MirrorRecord,
        changes: &[PartitionFindings],
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let store = |change: &PartitionFindings| {
            let key = (change.topic_id, change.partition);
            let is_current = self.mirrors().copier_of(key.0).is_some_and(|it| it.id == mirror.id)
                && self
                    .topics()
                    .partition(key.0, key.1)
                    .is_some_and(|it| it.leader_epoch == change.leader_epoch)
                && self.mirrors().findings(key).version == change.findings.version;
            match is_current {
                true => Ok(next_version(key, change.findings.clone())),
                false => Err(outdated("The partition's leader or findings have changed.")),
            }
        };
        changes.iter().map(store).collect()
    }

    /// The records that dismiss the stored findings with these names.
    pub(super) fn dismiss_findings(
        &self,
        mirror: &MirrorRecord,
        names: &[String],
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let (mut image, mut records) = (self.clone(), Vec::new());
        for name in BTreeSet::from_iter(names) {
            let (kind, topic) = name.split_once(':').unwrap_or_default();
            let unknown = || {
                invalid(format!(
                    "{name:?} is no stored finding of this mirror: expected deleted-keys:TOPIC or skipped:TOPIC. \
                 Accept other differences with `ottla mirror promote --accept`."
                ))
            };
            let is_own = |id| self.mirrors().copier_of(id).is_some_and(|it| it.id == mirror.id);
            let topic = self.topics().get(topic).filter(|it| is_own(it.id)).ok_or_else(unknown)?;
            for key in topic.partitions().map(|(index, _)| (topic.id, index)) {
                let mut findings = image.mirrors().findings(key);
                let count = match kind {
                    "deleted-keys" => &mut findings.deleted_keys,
                    "skipped" => &mut findings.skipped_offsets,
                    _ => return Err(unknown()),
                };
                if std::mem::take(count) > 0 {
                    let record = next_version(key, findings);
                    image.replay(&record);
                    records.push(record);
                }
            }
        }
        Ok(records)
    }

    /// Adds to the differences that the mirror's promotion accepts. Returns whether any is new.
    pub(super) fn accept_differences(
        &self,
        mirror: &mut MirrorRecord,
        names: &[String],
    ) -> Result<bool, Refusal> {
        let all: BTreeSet<_> = mirror.accepted.iter().chain(names).cloned().collect();
        if all.len() == mirror.accepted.len() {
            return Ok(false);
        }
        if all.iter().map(|name| name.len() + 1).sum::<usize>() > ACCEPTED_BYTES_MAX {
            return Err(invalid(format!(
                "The accepted names can have at most {ACCEPTED_BYTES_MAX} bytes."
            )));
        }
        mirror.accepted = all.into_iter().collect();
        Ok(true)
    }
}

fn next_version(
    (topic_id, partition): (TopicId, PartitionIndex),
    mut findings: MirrorFindings,
) -> MetadataRecord {
    findings.version = findings.version.wrapping_add(1);
    MirrorPartitionRecord { topic_id, partition, findings }.into()
}
