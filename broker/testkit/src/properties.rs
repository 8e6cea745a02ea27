//! The settings of a node or a client, and their file in Java's format.

use std::{
    fmt::{self, Display, Write as _},
    fs::File,
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use anyhow::{Context as _, Result};

/// Keys with their values, in the order in which they were first set.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Properties(Vec<(String, String)>);

impl Properties {
    /// Takes `key=value` lines, as `--set` has them. See [`Self::extend`].
    pub fn of(lines: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let mut properties = Self::default();
        properties.extend(lines);
        properties
    }

    /// Sets the key of each `key=value` line, without unescaping. Blank lines and comments are
    /// skipped, and a line without `=` sets an empty value.
    pub fn extend(&mut self, lines: impl IntoIterator<Item: AsRef<str>>) {
        for line in lines {
            let line = line.as_ref().trim_start();
            if !line.is_empty() && !line.starts_with('#') {
                let (key, value) = line.split_once('=').unwrap_or((line, ""));
                self.set(key.trim_end(), value);
            }
        }
    }

    pub fn set(&mut self, key: &str, value: impl Display) {
        match self.0.iter_mut().find(|(own, _)| own == key) {
            Some((_, own)) => *own = value.to_string(),
            None => self.0.push((key.to_owned(), value.to_string())),
        }
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|(own, _)| own == key).map(|(_, value)| value.as_str())
    }

    pub fn remove(&mut self, key: &str) -> Option<String> {
        let position = self.0.iter().position(|(own, _)| own == key)?;
        Some(self.0.remove(position).1)
    }

    /// Each setting as `key=value`, without escapes.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(key, value)| format!("{key}={value}"))
    }

    /// Writes the file, which only its owner can read: a value may be a secret.
    pub fn write(&self, path: &Path) -> Result<()> {
        let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
        file.and_then(|mut file| file.write_all(self.to_string().as_bytes()))
            .with_context(|| format!("writing {}", path.display()))
    }
}

/// The file's text. Java reads it as Latin-1, so every other character is escaped.
impl Display for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (key, value) in &self.0 {
            write_escaped(f, key, |_, byte| b" =:#!".contains(&byte))?;
            f.write_char('=')?;
            write_escaped(f, value, |position, byte| position == 0 && byte == b' ')?;
            f.write_char('\n')?;
        }
        Ok(())
    }
}

/// Shows no value.
impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(key, _)| key)).finish()
    }
}

fn write_escaped(
    f: &mut fmt::Formatter<'_>,
    text: &str,
    is_special: impl Fn(usize, u8) -> bool,
) -> fmt::Result {
    for (position, unit) in text.encode_utf16().enumerate() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') if byte != b'\\' && !is_special(position, byte) => {
                f.write_char(byte.into())?;
            }
            _ => write!(f, "\\u{unit:04x}")?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_value_replaces_the_earlier_in_place() {
        let properties = Properties::of(["a=1", "# b=2", "", "c=x=y", "a=3"]);
        assert_eq!(properties.to_string(), "a=3\nc=x=y\n");
    }

    #[test]
    fn file_is_read_back_as_it_was_set() {
        let (key, value) = ("a b:c", " /é's \u{1F600}\\b\nnode.id=9");
        let mut written = Properties::default();
        written.set(key, value);
        assert!(written.to_string().is_ascii());
        let read = ::properties::parse(&written.to_string()).unwrap();
        assert_eq!(Vec::from_iter(read.iter().map(|it| (&*it.key, &*it.value))), [(key, value)]);
    }
}
