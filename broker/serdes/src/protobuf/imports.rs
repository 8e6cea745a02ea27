//! Links a schema with its imports, which are its references or built-in files, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{
    DescriptorPool, FileDescriptor, prost::Message, prost_types::FileDescriptorProto,
};
use protox::file::{FileResolver, GoogleFileResolver};

use super::{prune::Pruner, text};
use crate::{excerpt::excerpt, limits::REFERENCES_MAX};

/// The name of the schema's own file.
pub(super) const ROOT: &str = "schema";

/// The length of a chain of imports: the references, and a few built-in files.
const CHAIN_MAX: usize = REFERENCES_MAX + 5;

/// The bytes of a base64 `FileDescriptorProto`. `.proto` text is never valid base64.
pub(super) fn serialized(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.trim()).ok()
}

pub(super) fn parse(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    match serialized(text) {
        Some(bytes) => FileDescriptorProto::decode(&bytes[..])
            .map_err(|_| format!("{name} is base64, but not a valid FileDescriptorProto")),
        None => text::parse(name, text),
    }
}

pub(super) fn link(
    root: FileDescriptorProto,
    references: &[(String, String)],
) -> Result<FileDescriptor, String> {
    let mut linker = Linker { references, ..Linker::default() };
    linker.add(ROOT, root)?;
    Ok(linker.pool.get_file_by_name(ROOT).expect("it was just added"))
}

#[derive(Default)]
struct Linker<'a> {
    references: &'a [(String, String)],
    pool: DescriptorPool,
    pruner: Pruner,
    /// The files that wait for their imports.
    chain: Vec<String>,
    /// For each added file, itself and the files that it passes on with `import public`. The pool
    /// gets these as plain imports, because its own search of public ones can take exponential time.
    exports: BTreeMap<String, BTreeSet<String>>,
}

impl Linker<'_> {
    fn add(&mut self, name: &str, file: FileDescriptorProto) -> Result<(), String> {
        self.chain.push(name.to_owned());
        let mut visible = BTreeSet::new();
        for import in BTreeSet::from_iter(&file.dependency) {
            if !self.exports.contains_key(import) {
                let imported = self.open(import)?;
                self.add(import, imported)?;
            }
            visible.extend(self.exports[import].iter().cloned());
        }
        self.chain.pop();
        self.add_to_pool(name, file, visible)
    }

    fn open(&self, name: &str) -> Result<FileDescriptorProto, String> {
        if self.chain.iter().any(|it| it == name) {
            return Err(format!("{name} imports itself"));
        }
        if self.chain.len() >= CHAIN_MAX {
            return Err(format!("its imports are nested more than {CHAIN_MAX} deep"));
        }
        // These win over references, because the JSON forms of their types rely on their fields.
        if let Ok(file) = GoogleFileResolver::new().open_file(name) {
            return Ok(file.into());
        }
        match (self.references.iter().find(|it| it.0 == name), registry::built_in_proto(name)) {
            (Some((_, text)), _) => parse(name, text),
            (None, Some(text)) => parse(name, &text),
            (None, None) => {
                Err(format!("it imports \"{}\", which is not among its references", excerpt(name)))
            }
        }
    }

    fn add_to_pool(
        &mut self,
        name: &str,
        file: FileDescriptorProto,
        visible: BTreeSet<String>,
    ) -> Result<(), String> {
        let import = |index: &i32| file.dependency.get(usize::try_from(*index).ok()?);
        let public = BTreeSet::from_iter(file.public_dependency.iter().filter_map(import));
        let passed_on = public.into_iter().flat_map(|it| self.exports[it].iter().cloned());
        let exports = passed_on.chain([name.to_owned()]).collect();
        self.exports.insert(name.to_owned(), exports);

        let mut file = self.pruner.file(file).map_err(|reason| format!("{name}: {reason}"))?;
        (file.name, file.dependency) = (Some(name.to_owned()), Vec::from_iter(visible));
        self.pool
            .add_file_descriptor_proto(file)
            .map_err(|error| format!("{name}: {}", excerpt(&error.to_string())))
    }
}
