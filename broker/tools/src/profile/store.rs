//! The user's profiles on disk: `profiles/NAME.properties`, and `current-profile` with a name.

#![allow(clippy::disallowed_methods)] // The user's files are not on the simulated disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fmt,
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, ErrorKind, Read as _, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    process,
    str::FromStr,
};

use client::security::read_properties;
use metadata::near_miss::nearest;

use crate::Error;

const NAME_BYTES_MAX: usize = 64;

const EXTENSION: &str = ".properties";

/// A profile's name, which is safe as a file name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name(String);

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_valid = text.len() <= NAME_BYTES_MAX
            && text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        is_valid.then(|| Self(text.to_owned())).ok_or_else(|| {
            format!(
                "a profile's name has 1 to {NAME_BYTES_MAX} ASCII letters, digits, '.', '_' and '-', \
                 and starts with a letter or a digit"
            )
        })
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[derive(Debug)]
pub(super) struct Store {
    directory: PathBuf,
}

impl Store {
    pub(super) fn of_user() -> Result<Self, Error> {
        // The XDG specification says to ignore a relative path.
        let variable = |name| env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
        let base = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
        let missing = "profiles need an absolute path in XDG_CONFIG_HOME or HOME";
        Ok(Self { directory: base.ok_or_else(|| Error::Usage(missing.to_owned()))?.join("ottla") })
    }

    pub(super) fn path(&self, name: &Name) -> PathBuf {
        self.profiles().join(format!("{name}{EXTENSION}"))
    }

    fn profiles(&self) -> PathBuf {
        self.directory.join("profiles")
    }

    fn current_path(&self) -> PathBuf {
        self.directory.join("current-profile")
    }

    pub(super) fn names(&self) -> Result<BTreeSet<Name>, Error> {
        let directory = self.profiles();
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(BTreeSet::new()),
            entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
        };
        let name = |entry: fs::DirEntry| -> Option<Name> {
            entry.file_name().to_str()?.strip_suffix(EXTENSION)?.parse().ok()
        };
        Ok(entries.map_err(failed(&directory))?.into_iter().filter_map(name).collect())
    }

    /// The file of a profile that exists.
    pub(super) fn existing(&self, name: &Name) -> Result<PathBuf, Error> {
        let path = self.path(name);
        if path.try_exists().map_err(failed(&path))? {
            return Ok(path);
        }
        let names = self.names()?;
        let tip = match nearest(&name.0, names.iter().map(|it| it.0.as_str())) {
            Some(suggestion) => format!("did you mean {suggestion}?"),
            None => "`ottla profile list` lists the profiles".to_owned(),
        };
        Err(Error::NotFound(format!("profile {name} does not exist")).with_tip(tip))
    }

    pub(super) fn read(&self, name: &Name) -> Result<BTreeMap<String, String>, Error> {
        let properties = read_properties(&self.existing(name)?);
        Ok(properties.map_err(|error| Error::Usage(error.to_string()))?.into_iter().collect())
    }

    pub(super) fn write(
        &self,
        name: &Name,
        properties: &BTreeMap<String, String>,
    ) -> Result<(), Error> {
        let line = |(key, value): (&String, &String)| {
            format!("{}={}\n", escape(key, " =:#!"), escape(value, ""))
        };
        let path = self.path(name);
        replace(&path, &properties.iter().map(line).collect::<String>()).map_err(failed(&path))
    }

    pub(super) fn delete(&self, name: &Name) -> Result<(), Error> {
        let path = self.existing(name)?;
        fs::remove_file(&path).map_err(failed(&path))
    }

    pub(super) fn current(&self) -> Result<Option<Name>, Error> {
        let (path, mut text) = (self.current_path(), String::new());
        // A service account often cannot enter the directory in HOME, and has no profiles.
        if !path.exists() {
            return Ok(None);
        }
        let read = |file: File| file.take(2 * NAME_BYTES_MAX as u64).read_to_string(&mut text);
        File::open(&path).and_then(read).map_err(failed(&path))?;
        text.trim().parse().map(Some).map_err(|problem| {
            Error::Usage(format!("{}: {problem}", path.display()))
                .with_tip("`ottla profile use` replaces the file")
        })
    }

    pub(super) fn set_current(&self, name: Option<&Name>) -> Result<(), Error> {
        let path = self.current_path();
        let result = match name {
            Some(name) => {
                self.existing(name)?;
                replace(&path, &format!("{name}\n"))
            }
            None if path.exists() => fs::remove_file(&path),
            None => Ok(()),
        };
        result.map_err(failed(&path))
    }
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::Usage(format!("{}: {error}", path.display()))
}

/// Writes a file atomically. Only its owner can read it, from the first byte on.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let temporary = directory.join(format!(".{}.tmp", process::id()));
    // A process with the same id may have been killed here.
    let _ = fs::remove_file(&temporary);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(&temporary, path)).inspect_err(|_| {
        let _ = fs::remove_file(&temporary);
    })
}

/// Escapes text for a properties file, but no more than a person who edits the file would expect.
fn escape(text: &str, special: &str) -> String {
    let mut escaped = String::new();
    for (at, c) in text.char_indices() {
        let is_outer_space = c == ' ' && (at == 0 || at + 1 == text.len());
        if c == '\\' {
            escaped.push_str(r"\\");
        } else if matches!(c, ' '..='~') && !is_outer_space && !special.contains(c) {
            escaped.push(c);
        } else {
            escaped.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04X}")));
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_leave_the_directory() {
        assert!("eu-1.prod_2".parse::<Name>().is_ok());
        for text in ["", "..", "../x", "a/b", "/a", ".a", "-a", "a b", "ü", &"a".repeat(65)] {
            assert!(text.parse::<Name>().is_err(), "{text}");
        }
    }

    #[test]
    fn any_property_reads_back_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let (store, name) = (Store { directory: directory.path().into() }, Name("a".to_owned()));
        let texts = ["a:1", "  a  b  ", "#a=\"b\";", "=:!", "a\\", "\\u0041", "a\n\tb=c\r", "ü🔑"];
        let properties = texts.map(|text| (text.to_owned(), text.to_owned())).into();
        store.write(&name, &properties).unwrap();
        assert_eq!(store.read(&name).unwrap(), properties);
        assert_eq!(store.names().unwrap(), [name].into());
    }
}
