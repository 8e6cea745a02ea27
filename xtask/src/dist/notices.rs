//! The licence texts of the crates in the binary, which most of them require in a distribution.

use super::output;
use crate::project::Project;
use anyhow::{Context, Result};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Deep enough for the C and C++ sources that a `-sys` crate bundles.
const DEPTH_MAX: usize = 3;

const LICENCE_PREFIXES: [&str; 4] = ["LICENSE", "LICENCE", "COPYING", "NOTICE"];

/// A list of the crates, followed by each distinct licence text.
pub(super) fn collect(project: &Project) -> Result<String> {
    let cargo = |arguments: &str| {
        output(Command::new(env!("CARGO")).current_dir(&project.root).args(arguments.split(' ')))
    };
    let tree = cargo("tree --locked -p ottla-broker --edges normal,no-proc-macro --prefix none")?;
    let linked: BTreeSet<&str> = tree.lines().collect();
    let metadata: Value = serde_json::from_str(&cargo("metadata --locked --format-version 1")?)?;

    let mut notices =
        "The ottla binary is built from these crates by other authors.\n\n".to_owned();
    let mut users_by_text: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for package in metadata["packages"].as_array().context("cargo metadata lists no packages")? {
        let field = |name: &str| package[name].as_str().unwrap_or_default();
        let name = format!("{} v{}", field("name"), field("version"));
        // The line of a crate of this workspace also has its path.
        if !linked.contains(name.as_str()) {
            continue;
        }
        notices.push_str(&format!("{name}: {}\n", field("license")));
        let source = Path::new(field("manifest_path")).parent().context("a crate has no path")?;
        for file in licence_files(source, DEPTH_MAX) {
            let text = std::fs::read(&file).with_context(|| format!("reading {file:?}"))?;
            let users = users_by_text.entry(String::from_utf8_lossy(&text).trim().to_owned());
            users.or_default().push(format!("{name}, {}", file.strip_prefix(source)?.display()));
        }
    }
    for (text, users) in users_by_text {
        notices.push_str(&format!("\n{}\n{}\n\n{text}\n", "=".repeat(80), users.join("\n")));
    }
    Ok(notices)
}

fn licence_files(directory: &Path, depth: usize) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_uppercase());
        if path.is_dir() && depth > 0 {
            files.extend(licence_files(&path, depth - 1));
        } else if path.is_file() && LICENCE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            files.insert(path);
        }
    }
    files
}
