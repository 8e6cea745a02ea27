//! Spelling suggestions for unknown names.

/// The closest known name, if one is close enough. Shorter names allow fewer edits.
pub(crate) fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let plain = plain(name);
    let edits_max = match name.len() {
        0..8 => 1,
        8..24 => 2,
        _ => 3,
    };
    known
        .map(|candidate| (edits(&plain, &self::plain(candidate), edits_max), candidate))
        .filter_map(|(edits, candidate)| {
            Some((edits?, candidate.len().abs_diff(name.len()), candidate))
        })
        .min()
        .map(|(_, _, candidate)| candidate)
}

/// Removes the most common mistakes from a name: case and separators.
fn plain(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '-'], ".")
}

/// The edit distance, with a transposition counting as one edit. `None` if it exceeds `limit`.
fn edits(a: &str, b: &str, most: usize) -> Option<usize> {
    // The length check bounds the work for a very long name.
    (a.len().abs_diff(b.len()) <= most)
        .then(|| strsim::osa_distance(a, b))
        .filter(|edits| *edits <= most)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: [&str; 5] =
        ["log.dirs", "log.dir", "node.id", "num.partitions", "log.retention.hours"];

    #[test]
    fn misspelled_name_gets_a_suggestion() {
        let table = [
            ("num.partition", Some("num.partitions")),
            ("num.partitons", Some("num.partitions")),
            ("num_partitions", Some("num.partitions")),
            ("Num.Partitions", Some("num.partitions")),
            ("log.retnetion.hours", Some("log.retention.hours")),
            ("node-id", Some("node.id")),
            ("nodeid", Some("node.id")),
            ("log.dirz", Some("log.dirs")),
            ("my.own.key", None),
            ("group.id", None),
            ("log.retention.days", None),
        ];
        for (name, meant) in table {
            assert_eq!(nearest(name, KNOWN.into_iter()), meant, "{name}");
        }
    }

    #[test]
    fn transposition_counts_as_one_edit() {
        assert_eq!(edits("abcd", "abdc", 4), Some(1));
        assert_eq!(edits("abc", "abc", 4), Some(0));
        assert_eq!(edits("", "abc", 4), Some(3));
        assert_eq!(edits("kitten", "sitting", 4), Some(3));
        assert_eq!(edits("kitten", "sitting", 2), None);
    }
}
