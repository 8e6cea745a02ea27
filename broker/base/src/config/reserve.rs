//! The free space that producers may not use on the disk of a log directory.

use super::{BrokerConfig, keys};

const KEY: &str = "ottla.log.dir.free.bytes.min";

/// A scaled reserve is this fraction of the volume.
const VOLUME_DIVISOR: u64 = 8;

/// The lower limit of a scaled reserve. Its last quarter, 8 MiB, must hold a flush of the
/// controller's store: a new write-ahead log, for which RocksDB preallocates 2.2 MiB, a table of up
/// to 2 MiB, and the output of a compaction.
const SCALED_BYTES_MIN: u64 = 32 << 20;

/// The rule that gives a log directory's reserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reserve {
    /// The operator's value, on a volume of any size.
    Fixed(u64),
    /// The default, which scales down on a small volume.
    UpTo(u64),
}

impl Reserve {
    /// The reserve on a volume of `total` bytes.
    pub fn bytes(self, total: u64) -> u64 {
        match self {
            Self::Fixed(bytes) => bytes,
            // Some network file systems report no size.
            Self::UpTo(bytes) if total == 0 => bytes,
            Self::UpTo(bytes) => {
                (total / VOLUME_DIVISOR).max(SCALED_BYTES_MIN).min(total / 2).min(bytes)
            }
        }
    }
}

impl BrokerConfig {
    /// The reserve of each log directory. It is fixed if a source sets the key, or if a program has
    /// changed [`Self::log_dir_free_bytes_min`].
    #[doc(hidden)]
    pub fn log_dir_reserve(&self) -> Reserve {
        let bytes = self.log_dir_free_bytes_min;
        let default = keys::key(KEY).and_then(|def| def.default?.parse::<u64>().ok());
        match self.static_overrides.contains_key(KEY) || default != Some(bytes) {
            true => Reserve::Fixed(bytes),
            false => Reserve::UpTo(bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Sources;

    const MIB: u64 = 1 << 20;

    fn config(sets: &[&str]) -> BrokerConfig {
        let sets = sets.iter().map(|set| (*set).to_owned()).collect();
        BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap().config
    }

    #[test]
    fn default_scales_down_below_two_gibibytes() {
        let reserve = config(&[]).log_dir_reserve();
        let table =
            [(1 << 20, 256), (2048, 256), (1024, 128), (256, 32), (64, 32), (32, 16), (0, 256)];
        for (total, expected) in table {
            assert_eq!(reserve.bytes(total * MIB), expected * MIB, "{total} MiB");
        }
    }

    #[test]
    fn explicit_value_holds_even_if_it_equals_the_default() {
        let set = config(&["ottla.log.dir.free.bytes.min=268435456"]);
        assert_eq!(set.log_dir_reserve().bytes(64 * MIB), 256 * MIB);
        let changed = BrokerConfig { log_dir_free_bytes_min: 60 * MIB, ..config(&[]) };
        assert_eq!(changed.log_dir_reserve().bytes(64 * MIB), 60 * MIB);
    }
}
