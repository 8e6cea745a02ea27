//! Links a schema with its imports, which the registry's parser has read from its references or its built-in files.

use prost_reflect::{DescriptorPool, prost::Message, prost_types::FileDescriptorProto};

use super::prune::Pruner;
use crate::excerpt::excerpt;

/// The name of the schema's own file.
const ROOT: &str = "schema";

/// `files` are those of a `ProtoLayout`.
pub(super) fn link(files: &[(String, Vec<u8>)]) -> Result<DescriptorPool, String> {
    let (mut pool, mut pruner) = (DescriptorPool::new(), Pruner::default());
    let mut earlier = Vec::new();
    for (path, bytes) in files {
        let name = if path.is_empty() { ROOT } else { path.as_str() };
        let explain = |reason: String| format!("{name}: {}", excerpt(&reason));
        // The parser wrote these bytes, so only prost's limit on recursion can refuse them.
        let mut file = FileDescriptorProto::decode(&bytes[..])
            .map_err(|_| explain("its messages are nested too deeply".to_owned()))?;
        pruner.file(&mut file).map_err(explain)?;

        // The type names are already resolved. The pool's own search of public imports can take exponential time.
        file.name = Some(name.to_owned());
        file.dependency.clone_from(&earlier);
        pool.add_file_descriptor_proto(file).map_err(|error| explain(error.to_string()))?;
        earlier.push(name.to_owned());
    }
    Ok(pool)
}
