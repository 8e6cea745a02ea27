//! The cost of size: many partitions, segments, groups, connections and slow consumers. These cells
//! also run on a baseline build.

mod resources;
mod scale;
mod tenfold;

use crate::cell::Cell;

pub(super) fn cells() -> Vec<Cell> {
    [tenfold::cells(), resources::cells(), scale::cells()].into_iter().flatten().collect()
}
