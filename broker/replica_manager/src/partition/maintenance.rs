//! The background work on a log: compaction, checks, repairs, and moves between log directories.

pub(super) mod compaction;
pub(super) mod damage;
pub(super) mod log_dir_move;
pub(super) mod repair;
pub(super) mod scrub;
mod undecided_tail;
