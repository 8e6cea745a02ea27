//! The list of known bugs, and the selection of those to measure.

use anyhow::{Context, Result, bail, ensure};

/// The list, relative to the root of the checkout.
pub(super) const FILE: &str = "sim/known-bugs.txt";

/// The mark of a bug whose results must not guide a change of the swarm.
const HELD_OUT: &str = "held-out";

/// A line of the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KnownBug {
    /// The name of its planted bug.
    pub(super) name: String,
    /// Where it comes from.
    pub(super) group: String,
    pub(super) is_held_out: bool,
}

pub(super) fn parse(text: &str) -> Result<Vec<KnownBug>> {
    let mut bugs: Vec<KnownBug> = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        let words: Vec<_> = line.split_whitespace().collect();
        let (name, group, is_held_out) = match words[..] {
            [name, group] => (name, group, false),
            [name, group, HELD_OUT] => (name, group, true),
            _ => bail!("expected `BUG GROUP [{HELD_OUT}]`, but found `{line}`"),
        };

        ensure!(bugs.iter().all(|bug| bug.name != name), "{name} is listed twice");
        bugs.push(KnownBug { name: name.to_owned(), group: group.to_owned(), is_held_out });
    }
    Ok(bugs)
}

/// The options that select bugs.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Selection {
    /// Measure only these bugs, and the bugs of these groups.
    #[arg(long, value_name = "NAME,..", value_delimiter = ',')]
    only: Vec<String>,
    /// Also measure the held-out bugs. Do so only after the swarm has been changed.
    #[arg(long)]
    with_held_out: bool,
    /// Measure only this many of the selected bugs, evenly spaced in the list.
    #[arg(long, value_name = "N")]
    sample: Option<std::num::NonZero<usize>>,
}

impl Selection {
    /// The selected bugs, in the order of the list.
    pub(super) fn apply(&self, mut bugs: Vec<KnownBug>) -> Result<Vec<KnownBug>> {
        for name in &self.only {
            let named = bugs.iter().find(|bug| bug.name == *name || bug.group == *name);
            let named = named.with_context(|| format!("{FILE} has no bug or group {name}"))?;
            let is_withheld = named.name == *name && named.is_held_out && !self.with_held_out;
            ensure!(!is_withheld, "{name} is held out: add --with-held-out to measure it");
        }

        let is_named =
            |bug: &KnownBug| self.only.contains(&bug.name) || self.only.contains(&bug.group);
        bugs.retain(|bug| self.only.is_empty() || is_named(bug));
        bugs.retain(|bug| self.with_held_out || !bug.is_held_out);

        let count = self.sample.map_or(bugs.len(), |sample| sample.get().min(bugs.len()));
        Ok((0..count).map(|index| bugs[index * bugs.len() / count].clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "# A comment.\n\nA old\nB old\nC old held-out\nD new\nE new\n";

    fn select(selection: &Selection) -> Result<String> {
        Ok(selection.apply(parse(LIST)?)?.into_iter().map(|bug| bug.name).collect())
    }

    fn only(names: &[&str]) -> Selection {
        let only = names.iter().map(|name| (*name).to_owned()).collect();
        Selection { only, ..Selection::default() }
    }

    #[test]
    fn held_out_bugs_are_measured_only_on_request() {
        assert_eq!(select(&Selection::default()).unwrap(), "ABDE");
        assert_eq!(select(&only(&["E", "old"])).unwrap(), "ABE");
        assert!(select(&only(&["C"])).unwrap_err().to_string().contains("--with-held-out"));
        assert_eq!(select(&Selection { with_held_out: true, ..only(&["C"]) }).unwrap(), "C");
    }

    #[test]
    fn sample_is_spread_over_the_list() {
        for (count, expected) in [(1, "A"), (2, "AD"), (9, "ABDE")] {
            let sample = std::num::NonZero::new(count);
            assert_eq!(select(&Selection { sample, ..Selection::default() }).unwrap(), expected);
        }
    }

    #[test]
    fn unknown_names_and_malformed_lines_are_refused() {
        assert!(select(&only(&["F"])).is_err());
        for text in ["A", "A old aside", "A old\nA new"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn list_has_planted_bugs_and_holds_out_every_third() {
        let switches = include_str!("../../../../client/protocol/src/bug.rs");
        let bugs = parse(include_str!("../../../../sim/known-bugs.txt")).unwrap();
        assert!(!bugs.is_empty());
        for (index, KnownBug { name, is_held_out, .. }) in bugs.into_iter().enumerate() {
            assert!(switches.contains(&format!(" {name},\n")), "{name} is no planted bug");
            assert_eq!(is_held_out, index % 3 == 2, "{name}");
        }
    }
}
