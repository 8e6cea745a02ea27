//! Tests of the crate as a whole, on the stores that `testdata/generate.sh` has written.

mod chains;
mod changed_files;
mod handshakes;
mod mapping_rules;
mod stores;

use crate::{Error, Settings};

/// Settings from `key=value` pairs without the `ssl.` prefix. The last value of a key counts, and a
/// location is relative to `testdata`.
fn try_settings(pairs: &[&str]) -> Result<Settings, Error> {
    Settings::from_lookup(|key| {
        let prefix = format!("{}=", key.strip_prefix("ssl.")?);
        let value = pairs.iter().rev().find_map(|pair| pair.strip_prefix(&prefix))?;
        Some(match key.ends_with(".location") && !value.is_empty() {
            true => format!("{}/testdata/{value}", env!("CARGO_MANIFEST_DIR")),
            false => value.to_owned(),
        })
    })
}

fn settings(pairs: &[&str]) -> Settings {
    try_settings(pairs).unwrap()
}

#[track_caller]
fn assert_contains(text: impl ToString, words: &str) {
    let text = text.to_string();
    assert!(text.contains(words), "{words:?} is not in {text:?}");
}
