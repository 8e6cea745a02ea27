//! Matches the entries of `cordoned.log.dirs`, and the paths in requests, against `log.dirs`.

use std::path::{Path, PathBuf, absolute};

use metadata::Cordon;

/// Whether `entry` names the log directory `dir`: as it is configured, or by its absolute path.
pub fn names_log_dir(entry: &str, dir: &Path) -> bool {
    let entry = Path::new(entry);
    entry == dir || absolute(dir).is_ok_and(|dir| dir == entry)
}

/// Whether a value of `cordoned.log.dirs` includes the log directory `dir`.
pub fn is_cordoned(value: &str, dir: &Path) -> bool {
    match Cordon::parse(value) {
        Ok(Cordon::Paths(paths)) => paths.iter().any(|entry| names_log_dir(entry, dir)),
        // An invalid value has a `*` among its entries.
        Ok(Cordon::All) | Err(_) => true,
    }
}

/// Checks that a value of `cordoned.log.dirs` is `*`, or lists only directories of `log_dirs`.
pub fn check(value: &str, log_dirs: &[PathBuf]) -> Result<(), String> {
    let Cordon::Paths(paths) = Cordon::parse(value)? else { return Ok(()) };
    let is_known = |entry: &&str| log_dirs.iter().any(|dir| names_log_dir(entry, dir));
    let Some(unknown) = paths.into_iter().find(|entry| !is_known(entry)) else { return Ok(()) };
    let known: Vec<_> = log_dirs.iter().map(|dir| dir.display().to_string()).collect();
    let unknown: String = unknown.escape_debug().take(ENTRY_CHARS_MAX).collect();
    Err(format!("{unknown} is not one of this broker's log directories ({})", known.join(", ")))
}

/// The most characters of an entry that an error repeats.
const ENTRY_CHARS_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_must_name_log_directories() {
        let dirs = [PathBuf::from("/a"), PathBuf::from("/b/")];
        for valid in ["", "*", "/a/", "/a, /b"] {
            assert_eq!(check(valid, &dirs), Ok(()), "{valid}");
        }
        assert!(check("/a,/c", &dirs).unwrap_err().starts_with("/c is not one of"));
        assert!(check("*,/a", &dirs).is_err());
        assert_eq!(dirs.each_ref().map(|dir| is_cordoned("/b", dir)), [false, true]);
        assert!(is_cordoned("*", &dirs[0]) && !is_cordoned("", &dirs[0]));
    }
}
