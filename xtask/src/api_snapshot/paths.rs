//! Public paths of items. Rustdoc records where an item is defined, often a private module.

use anyhow::{Result, bail};
use rustdoc_types::{Crate, Id, ItemEnum};
use std::collections::{BTreeMap, BTreeSet};

/// Items of the standard library that need no path.
const PRELUDE: &[&str] = &[
    "boxed::Box",
    "clone::Clone",
    "cmp::Eq",
    "cmp::Ord",
    "cmp::PartialEq",
    "cmp::PartialOrd",
    "convert::From",
    "convert::Into",
    "default::Default",
    "future::Future",
    "iter::IntoIterator",
    "iter::Iterator",
    "marker::Copy",
    "marker::Send",
    "marker::Sized",
    "marker::Sync",
    "ops::Fn",
    "ops::FnOnce",
    "option::Option",
    "result::Result",
    "string::String",
    "vec::Vec",
];

/// For crates that are not released: a prefix of the defining path, and the module that exports those items.
const EXPORTING_MODULES: &[(&str, &str)] = &[
    ("bytes::", "bytes"),
    ("clap_builder::", "clap"),
    ("core::sync::atomic::", "std::sync::atomic"),
    ("futures_core::future::", "futures_util::future"),
    ("madsim::sim::runtime::", "madsim::runtime"),
    ("rand_core::", "madsim::rand"),
    ("serde_core::de::", "serde::de"),
    ("serde_core::ser::", "serde::ser"),
    ("tokio::sync::mpsc::", "tokio::sync::mpsc"),
    ("tools::error::", "tools"),
    ("tracing_core::", "tracing"),
];

/// Maps the defining path of an item to a path that a downstream crate can write.
pub(super) struct PublicPaths {
    workspace_crates: BTreeSet<String>,
    shortest: BTreeMap<Vec<String>, String>,
}

impl PublicPaths {
    pub(super) fn new(crates: &[(&Crate, Exports)]) -> Self {
        let mut shortest = BTreeMap::new();
        for (krate, exports) in crates {
            for (path, id) in exports {
                if let Some(summary) = krate.paths.get(id).filter(|item| item.crate_id == 0) {
                    shortest.entry(summary.path.clone()).or_insert_with(|| path.clone());
                }
            }
        }
        let workspace_crates = crates.iter().map(|(it, _)| crate_name(it).to_owned()).collect();
        Self { workspace_crates, shortest }
    }

    pub(super) fn resolve(&self, definition: &[String]) -> Result<String> {
        match self.shortest.get(definition) {
            Some(path) => Ok(path.clone()),
            None if self.workspace_crates.contains(&definition[0]) => {
                bail!("{} has no public path", definition.join("::"))
            }
            None => Ok(third_party_path(definition)),
        }
    }
}

pub(super) fn crate_name(krate: &Crate) -> &str {
    krate.index[&krate.root].name.as_deref().unwrap_or_default()
}

/// Public paths with their items, shallow paths first.
pub(super) type Exports = Vec<(String, Id)>;

/// Every public path of `krate`.
pub(super) fn exports(krate: &Crate) -> Exports {
    let mut exports = Vec::new();
    collect_exports(krate, krate.root, crate_name(krate), &mut exports);
    sorted(exports)
}

/// The paths at which `outer` exports items of `inner`. Only the JSON of `inner` describes those.
pub(super) fn reexports(outer: &Crate, inner: &Crate) -> Exports {
    let mut found = Vec::new();
    for (path, id) in exports(outer) {
        let Some(wanted) = outer.paths.get(&id) else { continue };
        let mut own = inner.paths.iter().filter(|(_, it)| it.crate_id == 0);
        if let Some((id, _)) = own.find(|(_, it)| it.path == wanted.path && it.kind == wanted.kind)
        {
            collect_exports(inner, *id, &path, &mut found);
            found.push((path, *id));
        }
    }
    sorted(found)
}

fn sorted(mut exports: Exports) -> Exports {
    exports.sort_by_key(|(path, _)| (path.matches("::").count(), path.clone()));
    exports.dedup();
    exports
}

fn collect_exports(krate: &Crate, parent: Id, prefix: &str, exports: &mut Exports) {
    let Some(ItemEnum::Module(module)) = krate.index.get(&parent).map(|item| &item.inner) else {
        return;
    };
    for item in module.items.iter().map(|id| &krate.index[id]) {
        let (name, id) = match (&item.inner, &item.name) {
            (ItemEnum::Use(import), _) => match import.id {
                Some(id) if import.is_glob => {
                    collect_exports(krate, id, prefix, exports);
                    continue;
                }
                Some(id) => (&import.name, id),
                None => continue,
            },
            (_, Some(name)) => (name, item.id),
            (_, None) => continue,
        };
        let path = format!("{prefix}::{name}");
        collect_exports(krate, id, &path, exports);
        exports.push((path, id));
    }
}

/// Most libraries export an item from the top-level module that contains its definition. A wrong
/// guess fails to compile, and needs an entry in [`EXPORTING_MODULES`].
fn third_party_path(definition: &[String]) -> String {
    let full = definition.join("::");
    if let Some((_, module)) = EXPORTING_MODULES.iter().find(|(prefix, _)| full.starts_with(prefix))
        && let Some(name) = definition.last()
    {
        return format!("{module}::{name}");
    }
    let [krate, module, .., name] = definition else { return full };
    let path = format!("{module}::{name}");
    match krate.as_str() {
        "std" | "core" | "alloc" if PRELUDE.contains(&path.as_str()) => name.clone(),
        "std" | "core" | "alloc" => format!("std::{path}"),
        _ => format!("{krate}::{path}"),
    }
}

#[cfg(test)]
mod tests {
    use super::third_party_path;

    #[test]
    fn third_party_paths_skip_private_modules() {
        for (definition, public) in [
            ("alloc::collections::btree::map::BTreeMap", "std::collections::BTreeMap"),
            ("core::option::Option", "Option"),
            ("core::fmt::Result", "std::fmt::Result"),
            ("bytes::bytes_mut::BytesMut", "bytes::BytesMut"),
            ("tokio::time::instant::Instant", "tokio::time::Instant"),
            ("anyhow::Error", "anyhow::Error"),
            ("rand_core::RngCore", "madsim::rand::RngCore"),
        ] {
            let definition: Vec<String> = definition.split("::").map(str::to_owned).collect();
            assert_eq!(third_party_path(&definition), public);
        }
    }
}
