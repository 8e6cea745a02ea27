//! "Did you mean": finds the known name that is closest to a misspelt one.

/// The closest known name, if it is within an edit distance that grows with the name's length.
/// Swapping two adjacent characters counts as one edit.
pub fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let normalized = normalize(name);
    let edits_max = match name.len() {
        0..8 => 1,
        8..24 => 2,
        _ => 3,
    };
    known
        .map(|candidate| (candidate.len().abs_diff(name.len()), candidate))
        .filter(|(length_difference, _)| *length_difference <= edits_max)
        .map(|(length_difference, candidate)| {
            (strsim::osa_distance(&normalized, &normalize(candidate)), length_difference, candidate)
        })
        .filter(|(edits, ..)| *edits <= edits_max)
        .min()
        .map(|(.., candidate)| candidate)
}

/// Removes differences of case and separator.
fn normalize(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '-'], ".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_close_names() {
        let known = ["orders", "orders-eu", "page.views"];
        let table = [
            ("ordres", Some("orders")),
            ("order-eu", Some("orders-eu")),
            ("PAGE_VIEWS", Some("page.views")),
            ("odrres", None),
            ("payments", None),
        ];
        for (name, expected) in table {
            assert_eq!(nearest(name, known.into_iter()), expected, "{name}");
        }
    }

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
        for (name, suggestion) in table {
            assert_eq!(nearest(name, KNOWN.into_iter()), suggestion, "{name}");
        }
    }
}
