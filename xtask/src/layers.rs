//! The `layers` step: a top-level module of a crate imports only from its own or a lower layer.
//!
//! Tests count like other code. Two modules of one layer may not import each other, directly or
//! through other modules.

mod imports;

use crate::step::{Outcome, StepContext};
use crate::tidy::tracked_files;
use anyhow::{Context, Result, ensure};
use imports::Import;
use std::collections::{BTreeMap, BTreeSet};

/// The order of the top-level modules of one crate.
struct Layering {
    /// The directory of the crate's `lib.rs`.
    source: &'static str,
    /// The modules of each layer, lowest layer first. A listed module need not exist.
    layers: &'static [&'static [&'static str]],
}

const CRATES: &[Layering] = &[
    Layering {
        source: "broker/base/src",
        layers: &[
            &["runtime"],
            &["config", "error", "metrics"],
            &["security"],
            &["network"],
            &["cluster", "remote_storage"],
        ],
    },
    Layering {
        source: "broker/src",
        layers: &[
            &["coordinators"],
            &["mirroring", "share_partitions"],
            &["api", "admin"],
            &["node"],
            &["cli"],
        ],
    },
    Layering {
        source: "sim/src",
        layers: &[
            &["entity"],
            &["hold", "journal", "markers", "schedule"],
            &["choices", "trace"],
            &["cpu"],
            &["logs"],
            &["format"],
            &["env"],
            &["cluster_spec"],
            &["cluster_view"],
            &["net"],
            &["store"],
            &["latency"],
            &["property"],
            &["history"],
            &["observer"],
            &["checker", "object_store"],
            &["machine"],
            &["world"],
            &["convergence", "stranger"],
            &["workload"],
            &["invariant"],
            &["run"],
            &["report", "shrink"],
            &["user_config"],
            &["nemesis"],
            &["density", "harness", "scenario"],
            &["planted_bugs"],
            &["replay"],
            &["cli"],
        ],
    },
];

/// The text of each source file, by its path relative to [`Layering::source`].
type Sources = BTreeMap<String, String>;

/// For an importing and an imported module, the location of the first such import.
type Edges<'a> = BTreeMap<(&'a str, &'a str), String>;

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let root = &context.project.root;
    let files = tracked_files(root)?;
    let (mut file_count, mut violation_count) = (0, 0);
    for layering in CRATES {
        let mut sources = Sources::new();
        for file in files.iter().filter(|file| file.ends_with(".rs")) {
            if let Some(relative) = file.strip_prefix(&format!("{}/", layering.source)) {
                let text = std::fs::read_to_string(root.join(file));
                sources
                    .insert(relative.to_owned(), text.with_context(|| format!("reading {file}"))?);
            }
        }
        file_count += sources.len();
        for violation in layering.violations(&sources)? {
            context.log.note(&format!("{}/{violation}", layering.source))?;
            violation_count += 1;
        }
    }
    ensure!(
        violation_count == 0,
        "{violation_count} violations of the order in xtask/src/layers.rs"
    );
    Ok(Outcome::Passed(format!("{file_count} files")))
}

impl Layering {
    /// One line per violation, starting with the file.
    fn violations(&self, sources: &Sources) -> Result<Vec<String>> {
        let root =
            sources.get("lib.rs").with_context(|| format!("no lib.rs in {}", self.source))?;
        let reexports = imports::reexports(root).context("parsing lib.rs")?;
        let modules: BTreeSet<&str> = sources.keys().map(|file| module_path(file)[0]).collect();
        let mut violations = Vec::new();
        let mut unlisted = BTreeSet::new();
        let mut edges = Edges::new();
        for (file, text) in sources {
            let path = module_path(file);
            let from = path[0];
            if matches!(from, "lib" | "main") {
                continue;
            }
            let Some(from_layer) = self.layer_of(from) else {
                if unlisted.insert(from) {
                    violations.push(format!("{file}: module `{from}` is in no layer"));
                }
                continue;
            };
            let imports = imports::from_root(text, path.len());
            for Import { name, line } in imports.with_context(|| format!("parsing {file}"))? {
                let location = format!("{file}:{line}");
                let target = modules.get(name.as_str()).or_else(|| {
                    reexports.get(&name).and_then(|module| modules.get(module.as_str()))
                });
                let Some(&to) = target else {
                    violations.push(format!(
                        "{location}: `crate::{name}` belongs to no layer: import from a module"
                    ));
                    continue;
                };
                match self.layer_of(to) {
                    Some(layer) if layer > from_layer => violations
                        .push(format!("{location}: `{from}` imports `{to}`, a higher layer")),
                    Some(layer) if layer == from_layer && from != to => {
                        edges.entry((from, to)).or_insert(location);
                    }
                    // An unlisted module is reported once, above.
                    _ => {}
                }
            }
        }
        for (&(from, to), location) in &edges {
            if reaches(&edges, to, from) {
                violations.push(format!("{location}: `{from}` imports `{to}` in a cycle"));
            }
        }
        Ok(violations)
    }

    fn layer_of(&self, module: &str) -> Option<usize> {
        self.layers.iter().position(|layer| layer.contains(&module))
    }
}

/// `["api", "fetch"]` for `api/fetch.rs` and for `api/fetch/mod.rs`.
fn module_path(file: &str) -> Vec<&str> {
    file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect()
}

fn reaches(edges: &Edges<'_>, start: &str, goal: &str) -> bool {
    let mut visited = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        if visited.insert(module) {
            pending.extend(edges.keys().filter(|(from, _)| *from == module).map(|(_, to)| *to));
        }
    }
    visited.contains(goal)
}

#[cfg(test)]
mod tests {
    use super::{Layering, Sources};

    const SAMPLE: Layering =
        Layering { source: "src", layers: &[&["low"], &["absent"], &["a", "b", "c"], &["high"]] };

    fn violations(files: &[(&str, &str)]) -> Vec<String> {
        let empty = ["lib.rs", "low.rs", "a.rs", "b.rs", "c.rs", "high.rs"].map(|file| (file, ""));
        let files = empty.iter().chain(files);
        let sources: Sources = files.map(|&(file, text)| (file.into(), text.into())).collect();
        SAMPLE.violations(&sources).unwrap()
    }

    #[test]
    fn imports_from_the_same_or_a_lower_layer_pass() {
        let files = [("a.rs", "use crate::{a::X, b::Y, low};"), ("high/x.rs", "use crate::a;")];
        assert_eq!(violations(&files), [""; 0]);
    }

    #[test]
    fn import_from_a_higher_layer_fails() {
        assert_eq!(
            violations(&[("low/tests/mod.rs", "\nuse super::super::high::X;")]),
            ["low/tests/mod.rs:2: `low` imports `high`, a higher layer"]
        );
    }

    #[test]
    fn cycles_within_a_layer_fail() {
        let (a, c) = (("a.rs", "use crate::b;"), ("c.rs", "use crate::a;"));
        assert_eq!(
            violations(&[a, ("b.rs", "use crate::a;"), c]),
            ["a.rs:1: `a` imports `b` in a cycle", "b.rs:1: `b` imports `a` in a cycle"]
        );
        assert_eq!(violations(&[a, ("b.rs", "use crate::c;"), c]).len(), 3);
    }

    #[test]
    fn unlisted_module_is_reported_once() {
        let files = [("new.rs", ""), ("new/x.rs", ""), ("a.rs", "use crate::new;")];
        assert_eq!(violations(&files), ["new.rs: module `new` is in no layer"]);
    }

    #[test]
    fn root_reexport_counts_as_its_module() {
        let root = ("lib.rs", "pub use high::Node; pub use low::Error;");
        assert_eq!(
            violations(&[root, ("a.rs", "use crate::{Error, Node};")]),
            ["a.rs:1: `a` imports `high`, a higher layer"]
        );
    }

    #[test]
    fn other_root_items_are_refused() {
        for text in ["use crate::Defined;", "use crate::*;", "use super::*;", "use crate as root;"]
        {
            let found = violations(&[("lib.rs", "struct Defined;"), ("a.rs", text)]);
            assert!(matches!(&found[..], [only] if only.contains("belongs to no layer")), "{text}");
        }
    }

    #[test]
    fn crate_roots_are_exempt() {
        assert_eq!(violations(&[("main.rs", "use crate::high;")]), [""; 0]);
    }
}
