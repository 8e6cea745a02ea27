//! Compares an application's output with its input.

use super::KEYS;
use super::application::Application;
use anyhow::{Result, bail, ensure};
use std::collections::BTreeMap;

/// A record's key and value.
pub(super) type Record = (String, String);

/// Fails unless `output` has exactly one record for each of the `input_count` input records, with
/// the expected value, and the records of each key are in input order.
pub(super) fn check(application: Application, input_count: u64, output: &[Record]) -> Result<()> {
    // For each key, the number of its next input record.
    let mut next: BTreeMap<String, u64> = (0..KEYS).map(|key| (key.to_string(), key)).collect();
    for (key, value) in output {
        let Some(number) = next.get_mut(key) else { bail!("the input has no key {key}") };
        ensure!(*number < input_count, "key {key} has the value {value} after its last record");
        let expected = application.output_value(*number);
        ensure!(*value == expected, "key {key} has the value {value} in place of {expected}");
        *number += KEYS;
    }
    match next.values().filter(|number| **number < input_count).min() {
        Some(number) => bail!("input record {number} has no output"),
        None => Ok(()),
    }
}

/// Like [`check`], for an application that copies its input.
pub(crate) fn check_copy(input_count: u64, output: &[Record]) -> Result<()> {
    check(Application::MessageCopier, input_count, output)
}

#[cfg(test)]
mod tests {
    use super::{Application, KEYS, Record, check};

    const COUNT: u64 = 3 * KEYS;

    fn copies(numbers: impl IntoIterator<Item = u64>) -> Vec<Record> {
        numbers.into_iter().map(|n| ((n % KEYS).to_string(), n.to_string())).collect()
    }

    fn is_exact(numbers: impl IntoIterator<Item = u64>) -> bool {
        check(Application::Flink, COUNT, &copies(numbers)).is_ok()
    }

    #[test]
    fn records_of_different_keys_may_interleave() {
        assert!(is_exact(0..COUNT));
        assert!(is_exact([1, 0].into_iter().chain(2..COUNT)));
    }

    #[test]
    fn lost_duplicate_and_reordered_records_are_refused() {
        assert!(!is_exact(1..COUNT));
        assert!(!is_exact(0..COUNT - 1));
        assert!(!is_exact((0..2).chain(1..COUNT)));
        assert!(!is_exact((0..COUNT).chain([COUNT - 1])));
        assert!(!is_exact(0..=COUNT));
        assert!(!is_exact((1..=KEYS).chain([0]).chain(KEYS + 1..COUNT)));
    }

    #[test]
    fn streams_output_needs_the_count_of_its_key() {
        let output = |value: &str| [("0".to_owned(), value.to_owned())];
        assert!(check(Application::Streams, 1, &output("0:1")).is_ok());
        assert!(check(Application::Streams, 1, &output("0:2")).is_err());
    }
}
