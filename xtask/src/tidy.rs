//! The `tidy` step: rules for source files that no lint checks.

use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, bail};
use std::path::Path;
use std::process::Command;

const LINES_MAX: usize = 1000;

/// Words that production code must not contain, and the only paths that may.
const SIMULATOR_WORDS: [&str; 2] = ["madsim", "planted_bugs"];
const SIMULATOR_PATHS: [&str; 6] = [
    "Cargo.toml",
    "Cargo.lock",
    "sim/",
    "xtask/",
    "client/protocol/src/bug.rs",
    "client/protocol/src/coverage.rs",
];

/// File names that do not describe the contents.
const VAGUE_NAMES: [&str; 5] = ["types", "utils", "util", "helpers", "misc"];

/// Names of plans and notes, which belong in the issue tracker.
const NOTE_NAMES: [&str; 5] = ["todo", "plan", "notes", "diary", "scratch"];

/// Helm prints the file of this name after an installation.
const HELM_NOTES: &str = "/templates/NOTES.txt";

/// Documents outside the repository, which a reader cannot open. Each name is split so that this
/// file passes the rule.
const EXTERNAL_DOCUMENTS: [&str; 3] =
    [concat!("correctness", ".md"), concat!("DESIGN", ".md"), concat!("../", "shared")];

/// The attribute of an item that stays only for old programs. It is split like those names.
const DEPRECATED: &str = concat!("#[", "deprecated");

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let root = &context.project.root;
    let files = tracked_files(root)?;
    let mut count = 0_usize;
    for file in &files {
        let text = std::fs::read(root.join(file)).with_context(|| format!("reading {file}"))?;
        for violation in violations(file, &String::from_utf8_lossy(&text)) {
            context.log.note(&format!("{file}: {violation}"))?;
            count += 1;
        }
    }
    if count > 0 {
        bail!("{count} violations");
    }
    Ok(Outcome::Passed(format!("{} files", files.len())))
}

/// The files that git tracks, and the new files that it does not ignore. Links are left out.
pub(crate) fn tracked_files(root: &Path) -> Result<Vec<String>> {
    let listed = Command::new("git")
        .current_dir(root)
        // With an explicit directory git also reads a checkout that another user owns.
        .args(["--git-dir=.git", "--work-tree=."])
        .args(["ls-files", "--cached", "--others", "--exclude-standard"])
        .output()
        .context("running git ls-files")?;
    if !listed.status.success() {
        bail!("git ls-files: {}", String::from_utf8_lossy(&listed.stderr).trim_end());
    }
    let text = String::from_utf8(listed.stdout).context("a file name is not UTF-8")?;
    let is_regular =
        |file: &&str| root.join(file).symlink_metadata().is_ok_and(|entry| entry.is_file());
    Ok(text.lines().filter(is_regular).map(str::to_owned).collect())
}

fn violations(file: &str, text: &str) -> Vec<String> {
    let mut violations = Vec::new();
    let path = Path::new(file);
    let stem = path.file_stem().unwrap_or_default().to_string_lossy().to_lowercase();
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    let is_source = matches!(&*extension, "rs" | "py" | "java" | "sh");

    // A `tests.rs` is described by its parent module and by its test names.
    if extension == "rs" && stem != "tests" && !has_module_comment(text) {
        violations.push("the module does not start with `//!`".to_owned());
    }
    if is_source && text.lines().count() > LINES_MAX {
        violations.push(format!("more than {LINES_MAX} lines"));
    }
    if is_source && VAGUE_NAMES.contains(&&*stem) {
        violations.push(format!("`{stem}` is too vague: name the file after its contents"));
    }
    if NOTE_NAMES.contains(&&*stem) && !is_source && !file.ends_with(HELM_NOTES) {
        violations.push("plans and notes belong in the issue tracker".to_owned());
    }
    let is_production = matches!(&*extension, "rs" | "toml")
        && !SIMULATOR_PATHS.iter().any(|prefix| file.starts_with(prefix));
    for (line, number) in text.lines().zip(1..) {
        for word in SIMULATOR_WORDS {
            if is_production && line.to_lowercase().contains(word) {
                violations.push(format!("line {number}: `{word}` is reserved for the simulator"));
            }
        }
        if extension == "rs" && line.contains(DEPRECATED) {
            violations.push(format!("line {number}: delete the item instead of deprecating it"));
        }
        if file.starts_with("broker/base/")
            && !file.contains("/runtime/log")
            && line.contains("tracing::")
        {
            violations.push(format!("line {number}: use `runtime::log`, which names the logger"));
        }
        for document in EXTERNAL_DOCUMENTS.iter().filter(|document| line.contains(**document)) {
            violations.push(format!(
                "line {number}: `{document}` is outside the repository: state the fact in place"
            ));
        }
    }
    violations
}

fn has_module_comment(text: &str) -> bool {
    text.starts_with("//!") || text.starts_with("#![doc = include_str!(")
}

#[cfg(test)]
mod tests {
    use super::{DEPRECATED, EXTERNAL_DOCUMENTS, LINES_MAX, violations};

    #[test]
    fn module_needs_a_comment() {
        assert!(violations("broker/src/node.rs", "//! A node.\n").is_empty());
        assert_eq!(violations("broker/src/node.rs", "use std::fmt;\n").len(), 1);
    }

    #[test]
    fn simulator_words_are_refused_in_production_code() {
        let text = "//! Tasks.\nuse madsim::task;\n";
        assert_eq!(violations("broker/src/node.rs", text).len(), 1);
        assert!(violations("sim/src/world.rs", text).is_empty());
    }

    #[test]
    fn base_logs_only_through_its_own_macros() {
        let text = "//! A.\nuse tracing::info;\n";
        assert_eq!(violations("broker/base/src/network.rs", text).len(), 1);
        assert!(violations("broker/base/src/runtime/log.rs", text).is_empty());
    }

    #[test]
    fn vague_file_names_and_notes_are_refused() {
        assert_eq!(violations("client/src/utils.rs", "//! Things.\n").len(), 1);
        assert_eq!(violations("TODO.md", "later\n").len(), 1);
    }

    #[test]
    fn references_to_external_documents_are_refused_in_any_file() {
        for document in EXTERNAL_DOCUMENTS {
            for file in ["sim/src/world.rs", "docs/start/tour.md", ".ci/run"] {
                let found = violations(file, &format!("//! A.\n//! See {document}.\n"));
                assert!(matches!(&found[..], [only] if only.starts_with("line 2: ")), "{found:?}");
            }
        }
    }

    #[test]
    fn source_file_has_a_line_limit() {
        let text = "//! A line.\n".repeat(LINES_MAX + 1);
        assert_eq!(violations("client/src/admin.rs", &text).len(), 1);
    }

    #[test]
    fn deprecated_items_are_refused() {
        for attribute in [format!("{DEPRECATED}]"), format!("{DEPRECATED}(note = \"use B\")]")] {
            let text = format!("//! A.\n{attribute}\npub type A = B;\n");
            assert_eq!(violations("client/src/lib.rs", &text).len(), 1, "{attribute}");
        }
    }
}
