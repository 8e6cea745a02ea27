//! Bounds and adapts a file descriptor for prost-reflect, which trusts its descriptors: it stores the full name of each
//! definition, and panics on some malformed ones. The registry's parser has already left out what records do not depend on.

use std::collections::BTreeMap;

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FieldDescriptorProto, FileDescriptorProto,
    MessageOptions,
    field_descriptor_proto::{Label, Type},
};

use crate::limits::DEPTH_MAX;

/// The length of a name, with its package and its enclosing messages.
const NAME_BYTES_MAX: usize = 512;

/// The messages, fields, oneofs, enums and enum values of a schema and its imports.
const DEFINITIONS_MAX: usize = 30_000;

#[derive(Debug, Default)]
pub(super) struct Pruner {
    definitions: usize,
}

impl Pruner {
    pub(super) fn file(&mut self, file: &mut FileDescriptorProto) -> Result<(), String> {
        let mut parts = file.package.iter().flat_map(|package| package.split('.'));
        let scope = parts.try_fold(0, |scope, part| self.define(scope, part))?;
        file.message_type.iter_mut().try_for_each(|message| self.message(message, scope, 1))?;
        file.enum_type.iter_mut().try_for_each(|enumeration| self.enumeration(enumeration, scope))
    }

    /// Counts a definition, and returns the length of its full name. `scope` is its parent's.
    fn define(&mut self, scope: usize, name: &str) -> Result<usize, String> {
        self.definitions += 1;
        if self.definitions > DEFINITIONS_MAX {
            Err(format!("it has more than {DEFINITIONS_MAX} definitions"))
        } else if scope + name.len() > NAME_BYTES_MAX {
            Err(format!("a name has more than {NAME_BYTES_MAX} bytes"))
        } else if name.is_empty() || name.contains(|it: char| !it.is_alphanumeric() && it != '_') {
            // The JSON has names without escapes.
            Err(format!("{name:?} is not a valid name"))
        } else {
            Ok(scope + name.len() + 1)
        }
    }

    fn message(
        &mut self,
        message: &mut DescriptorProto,
        scope: usize,
        depth: usize,
    ) -> Result<(), String> {
        if depth > DEPTH_MAX {
            return Err(format!("its messages are nested more than {DEPTH_MAX} deep"));
        }
        let scope = self.define(scope, message.name())?;
        let is_entry = message.options.as_ref().is_some_and(MessageOptions::map_entry);
        if is_entry && !has_key_and_value(message) {
            return Err(format!("{} is not a valid map entry", message.name()));
        }

        for oneof in &mut message.oneof_decl {
            self.define(scope, oneof.name())?;
            oneof.options = None;
        }
        message.field.iter().try_for_each(|it| self.field(it, scope))?;
        separate_similar_names(&mut message.field);
        message.enum_type.iter_mut().try_for_each(|it| self.enumeration(it, scope))?;
        message.nested_type.iter_mut().try_for_each(|it| self.message(it, scope, depth + 1))
    }

    fn field(&mut self, field: &FieldDescriptorProto, scope: usize) -> Result<(), String> {
        self.define(scope, field.name())?;
        if field.label() == Label::Repeated && field.oneof_index.is_some() {
            return Err(format!("the repeated field {} is in a oneof", field.name()));
        }
        Ok(())
    }

    fn enumeration(&mut self, it: &mut EnumDescriptorProto, scope: usize) -> Result<(), String> {
        self.define(scope, it.name())?;
        it.options = Some(EnumOptions { allow_alias: Some(true), ..Default::default() });
        it.value.iter().try_for_each(|value| self.define(scope, value.name()).map(drop))
    }
}

/// prost-reflect refuses names that differ only in case and underscores, which protoc accepts. Such fields get their number
/// as a suffix, and are found by their JSON name.
fn separate_similar_names(fields: &mut [FieldDescriptorProto]) {
    let mut by_letters = BTreeMap::<_, Vec<_>>::new();
    for field in fields {
        by_letters
            .entry(field.name().replace('_', "").to_ascii_lowercase())
            .or_default()
            .push(field);
    }
    for field in by_letters.into_values().filter(|it| it.len() > 1).flatten() {
        let unique = format!("{}#{}", field.name(), field.number());
        field.json_name = field.name.replace(unique);
    }
}

/// A field's name in the `.proto` file.
pub(crate) fn declared_name(field: &prost_reflect::FieldDescriptor) -> &str {
    field.name().split('#').next().unwrap_or_default()
}

fn has_key_and_value(entry: &DescriptorProto) -> bool {
    let [key, value] = &entry.field[..] else { return false };
    (key.number(), value.number()) == (1, 2)
        && key.type_name().is_empty()
        && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
        && [key, value].iter().all(|it| it.label() != Label::Repeated && it.oneof_index.is_none())
}
