//! Enumerates the states that a crash may leave at each point of a sequence of file operations.

use std::{collections::BTreeSet, fmt};

use crate::{SimDisk, rng::Rng, tree::Tree};

/// With at most this many unsynced changes, every subset of them is tried.
const EXHAUSTIVE_CHANGES_MAX: usize = 8;

/// The number of random subsets of more changes.
const SAMPLED_SUBSETS: usize = 32;

/// The number of seeded power losses at each point, which also tear writes.
const TORN_SAMPLES: usize = 4;

/// One state that a crash may leave.
#[derive(Debug)]
pub struct CrashOutcome {
    /// A separate disk, on which the next process starts.
    pub disk: SimDisk,
    /// Whether the crash came after the last operation.
    pub is_after_last: bool,
    operations: usize,
    loss: Loss,
}

#[derive(Debug)]
enum Loss {
    /// Only the process died, so its changes are still unsynced.
    None,
    /// Whether each unsynced change reached the device.
    Subset(Vec<bool>),
    Torn {
        seed: u64,
    },
}

impl CrashOutcome {
    /// Whether only the process died.
    #[must_use]
    pub fn kept_power(&self) -> bool {
        matches!(self.loss, Loss::None)
    }
}

impl fmt::Display for CrashOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.loss {
            Loss::None => write!(f, "a crash of the process"),
            Loss::Subset(kept) => write!(f, "a power loss that keeps {kept:?}"),
            Loss::Torn { seed } => write!(f, "a power loss with seed {seed}"),
        }?;
        write!(f, " after {} operations", self.operations)
    }
}

/// The outcomes of a crash in each of these states. Power losses that leave equal files count once.
pub(crate) fn outcomes(points: Vec<Tree>, mut rng: Rng) -> Vec<CrashOutcome> {
    let (mut outcomes, mut seen) = (Vec::new(), BTreeSet::new());
    for (operations, point) in points.iter().enumerate() {
        let is_after_last = operations + 1 == points.len();
        for loss in losses(point.unsynced_changes(), &mut rng) {
            let mut tree = point.fork();
            match &loss {
                Loss::None => {}
                Loss::Subset(kept) => tree.lose_power_keeping(&mut kept.iter().copied()),
                Loss::Torn { seed } => tree.lose_power(&mut Rng::new(*seed)),
            }
            if matches!(loss, Loss::None) || seen.insert((tree.fingerprint(), is_after_last)) {
                let disk = SimDisk::with_tree(tree, rng.next_u64());
                outcomes.push(CrashOutcome { disk, is_after_last, operations, loss });
            }
        }
    }
    outcomes
}

fn losses(changes: usize, rng: &mut Rng) -> Vec<Loss> {
    let subset =
        |is_kept: &mut dyn FnMut(usize) -> bool| Loss::Subset((0..changes).map(is_kept).collect());
    let mut losses = vec![Loss::None];
    if changes <= EXHAUSTIVE_CHANGES_MAX {
        losses
            .extend((0..1_u32 << changes).map(|bits| subset(&mut |index| bits >> index & 1 == 1)));
    } else {
        // A missing sync shows when one change overtakes all others, or all others overtake it.
        for one in 0..=changes {
            losses.extend([subset(&mut |index| index == one), subset(&mut |index| index != one)]);
        }
        losses.extend((0..SAMPLED_SUBSETS).map(|_| subset(&mut |_| rng.percent(50))));
    }
    losses.extend((0..TORN_SAMPLES).map(|_| Loss::Torn { seed: rng.next_u64() }));
    losses
}
