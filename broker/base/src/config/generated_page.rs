//! Test support for the pages under `docs/` that are generated from tables in the code.
//!
//! Such a page has a hand-written introduction, a marker line, and the generated part.
#![allow(clippy::disallowed_methods)] // The pages are real files.

use std::{env, fs};

const MARKER: &str =
    "<!-- Generated below this line. To update: UPDATE_DOCS=1 cargo xtask test tests -->\n";

/// The generated part of a page, in Markdown.
#[derive(Debug, Default)]
pub struct GeneratedPage(String);

impl GeneratedPage {
    pub fn heading(&mut self, level: usize, title: &str) {
        self.paragraph(&format!("{} {title}", "#".repeat(level)));
    }

    pub fn paragraph(&mut self, text: &str) {
        self.0.extend(["\n", text, "\n"]);
    }

    pub fn table<const N: usize>(
        &mut self,
        header: [&str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        let mut lines = vec![format!("| {} |", header.join(" | ")), "|---".repeat(N) + "|"];
        for row in rows {
            lines.push(format!("| {} |", row.map(|cell| cell.replace('|', "\\|")).join(" | ")));
        }
        self.paragraph(&lines.join("\n"));
    }

    /// Compares with the page at `path`, which is relative to the repository's root. With
    /// `UPDATE_DOCS=1` in the environment, rewrites the page instead.
    ///
    /// # Panics
    /// If the page is out of date, or has no marker line.
    pub fn check(&self, path: &str) {
        // A path that is compiled in would make each move of the checkout rebuild the broker.
        let package = env::current_dir().expect("a test runs in its package's directory");
        let root = package.ancestors().find(|directory| directory.join("Cargo.lock").is_file());
        let file = root.expect("the package is in the workspace").join(path);
        let text = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{path}: {error}"));
        let (introduction, stored) =
            text.split_once(MARKER).unwrap_or_else(|| panic!("{path} lacks the line {MARKER}"));
        if stored == self.0 {
            return;
        }
        let difference = stored.lines().zip(self.0.lines()).find(|(old, new)| old != new);
        let (old, new) = difference.unwrap_or(("(a different number of lines)", ""));
        assert!(
            env::var_os("UPDATE_DOCS").is_some_and(|value| value == "1"),
            "{path} is out of date. Regenerate it with `UPDATE_DOCS=1 cargo xtask test tests`.\n\
             page: {old}\ncode: {new}"
        );
        fs::write(&file, [introduction, MARKER, &self.0].concat())
            .unwrap_or_else(|error| panic!("{path}: {error}"));
    }
}

/// Formats names as inline code, separated by commas.
pub fn code_list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}
