//! The lives of a cluster. A cluster id can be used again, so what a cluster writes outside its own
//! disks names its life.
//!
//! A format starts a life, and a disaster recovery starts one that descends from the backup's. The
//! backup's life may still run, as beside a rehearsal. So the new one writes nothing to the object
//! store until the operator takes that over, at the latest by finishing the recovery.

use protocol::{Timestamp, Uuid, bug};

use crate::{
    ClusterImage,
    record::{LifeOrigin, LifeRecord},
};

/// The most ancestors that a life records. Each disaster recovery adds one.
const ANCESTORS_MAX: usize = 100;

impl ClusterImage {
    /// The id of the life, for the objects that it writes. Zero if it has none yet.
    #[must_use]
    pub fn life_id(&self) -> Uuid {
        self.life().map_or(Uuid::ZERO, |life| life.id)
    }

    /// The record that gives this image a life, if it has none.
    /// `is_new_cluster` says that the metadata log was empty before the current entry.
    #[must_use]
    pub fn start_life(
        &self,
        is_new_cluster: bool,
        now: Timestamp,
        new_id: impl FnOnce() -> Uuid,
    ) -> Option<LifeRecord> {
        if self.life().is_some() {
            return None;
        }

        let (origin, ancestors) = if is_new_cluster {
            (LifeOrigin::Formatted, Vec::new())
        } else {
            (LifeOrigin::Upgraded, vec![Uuid::ZERO])
        };
        Some(LifeRecord {
            id: new_id(),
            origin,
            began_at: now,
            ancestors,
            kept_uploads: Vec::new(),
        })
    }

    /// The life that a disaster recovery from this image starts.
    pub(crate) fn recovered_life(&self, id: Uuid, now: Timestamp) -> LifeRecord {
        let known = self.life().map(|life| life.ancestors.clone()).unwrap_or_default();
        let ancestors = with_ancestors(known, [self.life_id()]);

        LifeRecord {
            id,
            origin: LifeOrigin::Recovered,
            began_at: now,
            ancestors,
            kept_uploads: Vec::new(),
        }
    }

    /// The record by which a takeover of the store makes its former users ancestors, if any is new.
    /// An earlier recovery from the same backup is one that the backup cannot know.
    #[must_use]
    pub fn life_succeeding(&self, former_lives: &[Uuid]) -> Option<LifeRecord> {
        let life = self.life()?;
        let others = former_lives.iter().copied().filter(|id| *id != life.id);
        let ancestors = with_ancestors(life.ancestors.clone(), others);
        (ancestors != life.ancestors).then(|| LifeRecord { ancestors, ..LifeRecord::clone(life) })
    }

    /// Whether this cluster may write and delete objects in its store. A recovered one only reads
    /// until its takeover.
    #[must_use]
    pub fn may_write_store(&self) -> bool {
        let recovery = self.recovery();
        !recovery.is_open || recovery.has_store || bug!(RecoveryWritesWithoutTakeover)
    }

    /// Whether this life is `writer`, or descends from it. Use it only for objects under the id of
    /// one of this cluster's topics: a cluster that was once below `metadata.version` 7 does not know
    /// the lives that it had before a downgrade, so it accepts every writer. So does a recovered
    /// one, which only reads, until its takeover has recorded the store's former users.
    #[must_use]
    pub fn descends_from(&self, writer: Uuid) -> bool {
        let is_known = |life: &LifeRecord| {
            life.id == writer || life.ancestors.iter().any(|id| [writer, Uuid::ZERO].contains(id))
        };
        !self.may_write_store() || self.life().is_none_or(is_known)
    }
}

/// Appends the new ones of `later`, and drops the oldest beyond [`ANCESTORS_MAX`].
fn with_ancestors(mut ancestors: Vec<Uuid>, later: impl IntoIterator<Item = Uuid>) -> Vec<Uuid> {
    for id in later {
        if ancestors.contains(&id) {
            continue;
        }

        // The first one says whether the cluster was once below `metadata.version` 7.
        let position = if id == Uuid::ZERO { 0 } else { ancestors.len() };
        ancestors.insert(position, id);
        if ancestors.len() > ANCESTORS_MAX {
            ancestors.remove(1);
        }
    }
    ancestors
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        generation::NewGeneration,
        record::{QuorumGeneration, RecoveryRecord},
    };

    fn id(byte: u8) -> Uuid {
        Uuid([byte; 16])
    }

    fn with_life(is_new_cluster: bool) -> ClusterImage {
        let mut image = ClusterImage::default();
        ClusterImage::bootstrap_records().iter().for_each(|record| image.replay(record));
        let life = image.start_life(is_new_cluster, Timestamp(5), || id(1)).unwrap();
        image.replay(&life.into());
        image
    }

    fn recover(image: &ClusterImage, byte: u8) -> ClusterImage {
        let generation = QuorumGeneration { number: image.generation().number + 1, id: id(byte) };
        image.start_generation(&NewGeneration { generation, ..NewGeneration::default() }).unwrap()
    }

    #[test]
    fn formatted_cluster_descends_from_no_other_life() {
        let image = with_life(true);

        assert_eq!(image.life().unwrap().origin, LifeOrigin::Formatted);
        assert!(image.descends_from(id(1)));
        assert!(!image.descends_from(id(2)) && !image.descends_from(Uuid::ZERO));
        assert_eq!(image.start_life(false, Timestamp(6), || id(2)), None);
    }

    #[test]
    fn upgraded_cluster_descends_from_its_released_version() {
        let image = with_life(false);

        assert_eq!(image.life().unwrap().origin, LifeOrigin::Upgraded);
        assert!(image.descends_from(Uuid::ZERO));
    }

    #[test]
    fn snapshot_keeps_the_life() {
        let image = with_life(true);
        let mut rebuilt = ClusterImage::default();
        image.to_records().iter().for_each(|record| rebuilt.replay(record));
        assert_eq!(rebuilt.life_id(), id(1));
    }

    #[test]
    fn takeover_covers_an_earlier_recovery_from_the_same_backup() {
        let mut image = recover(&with_life(true), 3);
        assert!(image.descends_from(id(2)), "it reads the objects of any life");
        assert_eq!(image.life_succeeding(&[id(1), id(3)]), None);

        let life = image.life_succeeding(&[id(1), id(2)]).unwrap();
        assert_eq!((life.id, &life.ancestors[..]), (id(3), &[id(1), id(2)][..]));
        image.replay(&life.into());
        image.replay(&RecoveryRecord { has_store: true, ..image.recovery().clone() }.into());

        assert!(image.descends_from(id(2)));
        assert!(!image.descends_from(id(4)), "a later recovery takes the store from this life");
    }

    #[test]
    fn recovered_life_writes_only_after_its_takeover() {
        let image = recover(&recover(&with_life(true), 2), 3);

        let life = image.life().unwrap();
        assert_eq!((life.id, life.origin), (id(3), LifeOrigin::Recovered));
        assert_eq!(life.ancestors, [id(1), id(2)]);
        assert!(!image.may_write_store());

        let finished = RecoveryRecord { is_open: false, ..image.recovery().clone() };
        let taken_over = RecoveryRecord { has_store: true, ..image.recovery().clone() };
        for record in [finished, taken_over] {
            let mut image = image.clone();
            image.replay(&record.into());
            assert!(image.may_write_store());
            assert!(!recover(&image, 4).may_write_store());
        }
    }
}
