//! Decides which manifests and checkpoints `prune` deletes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::Timestamp;

use crate::{BackupId, Manifest, Root};

/// How long roots are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// For a backup, from its cut.
    pub backups: Duration,
    /// For all checkpoints of a run, from its last one.
    pub checkpoints: Duration,
}

/// The roots that count, in the given order. Checkpoints without their run's checkpoint 0 do not: that run has finished
/// or was given up, and its packs may be gone.
#[must_use]
pub fn live_roots(roots: &[Root]) -> Vec<Root> {
    let listed: BTreeSet<Root> = roots.iter().copied().collect();
    let is_live = |root: &Root| match *root {
        Root::Checkpoint(id, _) => listed.contains(&Root::Checkpoint(id, 0)),
        Root::Backup(_) => true,
    };
    roots.iter().copied().filter(is_live).collect()
}

/// The roots to delete, in that order: a run's checkpoint 0 precedes its others. The newest backup, the newest complete
/// one, and the newest that is complete and consistent are never among them.
#[must_use]
pub fn expired_roots(roots: &[(Root, Manifest)], keep: Keep, now: Timestamp) -> Vec<Root> {
    let mut backups: BTreeMap<BackupId, &Manifest> = BTreeMap::new();
    let mut last_checkpoints: BTreeMap<BackupId, Timestamp> = BTreeMap::new();
    for (root, manifest) in roots {
        if let Root::Checkpoint(id, _) = root {
            let last = last_checkpoints.entry(*id).or_insert(manifest.taken_at);
            *last = manifest.taken_at.max(*last);
        } else {
            backups.insert(root.id(), manifest);
        }
    }

    // A run that still has checkpoints may yet withdraw its manifest, so that one replaces no earlier backup.
    let mut protected = newest(&backups);
    backups.retain(|id, _| !last_checkpoints.contains_key(id));
    protected.extend(newest(&backups));

    let listed: Vec<Root> = roots.iter().map(|(root, _)| *root).collect();
    let live: BTreeSet<Root> = live_roots(&listed).into_iter().collect();
    let is_older = |time: Timestamp, age: Duration| {
        u128::try_from(now.0.saturating_sub(time.0)).is_ok_and(|millis| millis >= age.as_millis())
    };

    let mut expired = Vec::new();
    for (root, manifest) in roots {
        let is_expired = match root {
            Root::Checkpoint(id, _) => {
                !live.contains(root) || is_older(last_checkpoints[id], keep.checkpoints)
            }
            Root::Backup(id) => {
                !protected.contains(id) && is_older(manifest.taken_at, keep.backups)
            }
        };
        if is_expired {
            expired.push(*root);
        }
    }
    expired.sort_unstable();
    expired
}

/// The newest backup, the newest complete one, and the newest that is also consistent: each by id, and by time. The
/// two differ after overlapping runs, or with a wrong clock.
fn newest(backups: &BTreeMap<BackupId, &Manifest>) -> Vec<BackupId> {
    let last = |is_wanted: fn(&Manifest) -> bool| {
        let cuts: Vec<(Timestamp, BackupId)> = backups
            .iter()
            .filter_map(|(id, manifest)| is_wanted(manifest).then_some((manifest.taken_at, *id)))
            .collect();
        [cuts.last().copied(), cuts.iter().max().copied()]
    };
    let cuts = [
        last(|_| true),
        last(Manifest::is_complete),
        last(|manifest| manifest.is_complete() && manifest.is_consistent()),
    ];
    cuts.into_iter().flatten().flatten().map(|(_, id)| id).collect()
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;
    use crate::{Note, NoteKind};

    const KEEP: Keep =
        Keep { backups: Duration::from_millis(100), checkpoints: Duration::from_millis(10) };
    const NOW: Timestamp = Timestamp(1000);

    fn id(number: i64) -> BackupId {
        BackupId { number, run: Uuid::ZERO }
    }

    fn backup(number: i64, time: i64, note: Option<NoteKind>) -> (Root, Manifest) {
        let notes = note.map(|kind| Note::new(kind, "", "")).into_iter().collect();
        let manifest =
            Manifest { taken_at: Timestamp(time), has_cut: true, notes, ..Manifest::default() };
        (Root::Backup(id(number)), manifest)
    }

    fn checkpoint(number: i64, sequence: i64, time: i64) -> (Root, Manifest) {
        let manifest = Manifest { taken_at: Timestamp(time), ..Manifest::default() };
        (Root::Checkpoint(id(number), sequence), manifest)
    }

    #[test]
    fn newest_backup_of_each_quality_stays_at_any_age() {
        let roots = [
            backup(1, 1, None),
            backup(2, 2, None),
            backup(3, 3, Some(NoteKind::NoCut)),
            backup(4, 4, Some(NoteKind::NoCut)),
            backup(5, 5, Some(NoteKind::Unavailable)),
            backup(6, 6, Some(NoteKind::Unavailable)),
        ];
        assert_eq!(expired_roots(&roots, KEEP, NOW), [1, 3, 5].map(id).map(Root::Backup));
    }

    #[test]
    fn last_cut_stays_although_another_run_began_later() {
        let roots = [backup(1, 1, None), backup(2, 9, None), backup(3, 5, None)];
        assert_eq!(expired_roots(&roots, KEEP, NOW), [Root::Backup(id(1))]);
    }

    #[test]
    fn young_backups_and_those_from_the_future_stay() {
        let roots =
            [backup(1, 900, None), backup(2, 901, None), backup(3, 5000, None), backup(4, 0, None)];
        assert_eq!(expired_roots(&roots, KEEP, NOW), [Root::Backup(id(1))]);
    }

    #[test]
    fn checkpoints_of_a_run_expire_together_and_the_first_goes_first() {
        let roots = [
            checkpoint(1, 1, 990),
            checkpoint(1, 0, 0),
            checkpoint(2, 0, 0),
            checkpoint(2, 1, 995),
            checkpoint(3, 4, 1000),
        ];
        assert_eq!(expired_roots(&roots, KEEP, NOW), [roots[1].0, roots[0].0, roots[4].0]);
    }

    #[test]
    fn backup_that_may_be_withdrawn_replaces_no_other() {
        let roots = [backup(1, 1, None), backup(2, 2, None), checkpoint(2, 0, 1)];
        assert_eq!(expired_roots(&roots, KEEP, NOW), [roots[2].0]);
    }
}
