//! The usage of each budget, in bounded memory.
//!
//! Under a default quota every client id has a budget, and clients choose their ids. The table
//! therefore has two generations: when the recent one is full, the older one is dropped. A budget in
//! use moves to the recent one, so only budgets that were unused for a whole generation are reset.

use std::collections::BTreeMap;

use protocol::quota::QuotaEntity;

/// The memory of one generation: about 10,000 budgets with short names.
const GENERATION_BYTES_MAX: usize = 8 << 20;

#[derive(Debug)]
pub(super) struct Budgets<T> {
    recent: BTreeMap<QuotaEntity, T>,
    recent_bytes: usize,
    older: BTreeMap<QuotaEntity, T>,
    /// The memory of an entry without its names.
    entry_bytes: usize,
}

impl<T: Default> Budgets<T> {
    /// `heap_bytes` is the most that a `T` allocates.
    pub(super) fn new(heap_bytes: usize) -> Self {
        // The nodes of a B-tree are at least half full.
        let entry_bytes = heap_bytes.saturating_add(2 * size_of::<(QuotaEntity, T)>());
        // However long the window is, a generation holds the budgets of a few hundred clients.
        let entry_bytes = entry_bytes.min(GENERATION_BYTES_MAX / 512);
        Self { recent: BTreeMap::new(), recent_bytes: 0, older: BTreeMap::new(), entry_bytes }
    }

    pub(super) fn get(&mut self, budget: &QuotaEntity) -> &mut T {
        if !self.recent.contains_key(budget) {
            let usage = self.older.remove(budget).unwrap_or_default();
            let names = budget.parts().filter_map(|(_, name)| name.as_str());
            let bytes = self.entry_bytes + names.map(str::len).sum::<usize>();
            if self.recent_bytes + bytes > GENERATION_BYTES_MAX {
                self.older = std::mem::take(&mut self.recent);
                self.recent_bytes = 0;
            }
            self.recent_bytes += bytes;
            self.recent.insert(budget.clone(), usage);
        }
        self.recent.get_mut(budget).expect("inserted above")
    }

    pub(super) fn clear(&mut self) {
        (self.recent, self.recent_bytes, self.older) = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_client_ids_is_bounded_and_keeps_the_budgets_in_use() {
        let mut budgets = Budgets::<u32>::new(0);
        let (active, idle) = (QuotaEntity::user("active"), QuotaEntity::user("idle"));
        *budgets.get(&idle) = 1;
        let padding = "x".repeat(32_000);
        for index in 0..1000 {
            *budgets.get(&QuotaEntity::client_id(format!("{index}{padding}").as_str())) = 1;
            if index % 100 == 0 {
                *budgets.get(&active) += 1;
            }
            let held = budgets.recent.len() + budgets.older.len();
            assert!(held <= 2 * GENERATION_BYTES_MAX / padding.len() + 2, "{held}");
        }
        assert_eq!(*budgets.get(&active), 10);
        assert_eq!(*budgets.get(&idle), 0);
    }
}
