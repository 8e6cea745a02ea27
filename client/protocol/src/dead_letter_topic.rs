//! The names of the topics that Ottla creates for the dead letters of share groups.
//!
//! The name is `__SOURCE.dead-letters`, so that neither a pattern for the source's prefix nor one for
//! its suffix matches it. If that is too long or taken, a hash follows. A user's topic may have such
//! a name too: only the cluster's metadata says which topics are the brokers'.

use crate::TopicName;

/// The part of each name that follows the source's.
pub const SUFFIX: &str = ".dead-letters";

const PREFIX: &str = "__";

/// The length of a hash, with its hyphen.
const HASH_LENGTH: usize = 17;

/// The number of names with a hash that a source has.
const HASHED_NAMES: u8 = 3;

/// Kafka's limit on a topic's name.
const NAME_LENGTH_MAX: usize = 249;

/// The names that the dead-letter topic of `source` may have, in order of preference. Stored topics
/// are recognised by them, so they must never change.
pub fn names(source: &str) -> impl Iterator<Item = TopicName> {
    let plain = Some(format!("{PREFIX}{source}{SUFFIX}"));
    let plain = plain.filter(|name| name.len() <= NAME_LENGTH_MAX);

    let kept_max = NAME_LENGTH_MAX - PREFIX.len() - SUFFIX.len() - HASH_LENGTH;
    let start = source.get(..kept_max).unwrap_or(source);
    let hashed = (0..HASHED_NAMES).map(move |salt| {
        // FNV-1a, because std's hashers may differ between builds.
        let hash = source.bytes().chain([salt]).fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        format!("{PREFIX}{start}{SUFFIX}-{hash:016x}")
    });

    plain.into_iter().chain(hashed).map(|name| TopicName::from(name.as_str()))
}

/// The source as `name` spells it, which for a long one is only its start. `None` unless the name has
/// the form of a dead-letter topic's.
#[must_use]
pub fn spelled_source(name: &str) -> Option<&str> {
    let (source, hash) = name.strip_prefix(PREFIX)?.rsplit_once(SUFFIX)?;
    let is_hash = hash.len() == HASH_LENGTH && hash.starts_with('-');
    (hash.is_empty() || is_hash).then_some(source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_stable_and_spell_their_source() {
        let all: Vec<_> = names("jobs").collect();
        assert_eq!(all[0].as_str(), "__jobs.dead-letters");
        assert_eq!(all[1].as_str(), "__jobs.dead-letters-f1e26d801f4a1487");
        assert!(all.iter().all(|name| spelled_source(name.as_str()) == Some("jobs")));

        for other in ["jobs.dead-letters", "__jobs", "__jobs.dead-letters.old"] {
            assert_eq!(spelled_source(other), None, "{other}");
        }
    }

    #[test]
    fn long_sources_with_the_same_start_get_different_names_that_fit() {
        let [one, other] = ["1", "2"].map(|last| "x".repeat(248) + last);
        for name in names(&one) {
            assert_eq!(name.as_str().len(), NAME_LENGTH_MAX);
            assert!(names(&other).all(|theirs| theirs != name));
        }
        assert_eq!(names(&one).count(), usize::from(HASHED_NAMES));
    }
}
