//! The options of the subcommands of `cargo xtask sim`.

use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;

/// The options that were given. A flag has an empty value.
#[derive(Debug)]
pub(super) struct Options(BTreeMap<String, String>);

impl Options {
    pub(super) fn parse(arguments: &[String], with_value: &[&str], flags: &[&str]) -> Result<Self> {
        let (mut given, mut rest) = (BTreeMap::new(), arguments.iter());
        while let Some(name) = rest.next() {
            let value = if with_value.contains(&name.as_str()) {
                rest.next().with_context(|| format!("{name} needs a value"))?.clone()
            } else if flags.contains(&name.as_str()) {
                String::new()
            } else {
                bail!(
                    "unknown option {name}; the options are {}",
                    [with_value, flags].concat().join(", ")
                );
            };
            given.insert(name.clone(), value);
        }
        Ok(Self(given))
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>> {
        let parse = |text: &str| {
            text.parse().with_context(|| format!("{name} takes a number, not {text:?}"))
        };
        self.text(name).map(parse).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options> {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Options::parse(&arguments, &["--minutes"], &["--no-lines"])
    }

    #[test]
    fn values_and_flags_are_read_and_mistakes_are_refused() {
        let options = parse("--no-lines --minutes 5").unwrap();
        assert_eq!(
            (options.number("--minutes").unwrap(), options.text("--no-lines")),
            (Some(5), Some(""))
        );
        assert!(parse("--minutes").is_err() && parse("--hours 1").is_err());
        assert!(parse("--minutes -1").unwrap().number("--minutes").is_err());
    }
}
