//! Reduces an untrusted file descriptor to the parts that a record's JSON depends on.
//!
//! prost-reflect trusts its descriptors. It parses options recursively, compares each field with
//! each reserved range, stores the full name of each definition, and panics on some malformed ones.

use std::collections::BTreeMap;

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FieldDescriptorProto, FieldOptions,
    FileDescriptorProto, MessageOptions, UninterpretedOption,
    field_descriptor_proto::{Label, Type},
};

use crate::limits::DEPTH_MAX;

/// The length of a name, with its package and its enclosing messages.
pub(super) const NAME_BYTES_MAX: usize = 512;

/// The messages, fields, oneofs, enums and enum values of a schema and its imports.
const DEFINITIONS_MAX: usize = 30_000;

#[derive(Debug, Default)]
pub(super) struct Pruner {
    definitions: usize,
}

impl Pruner {
    /// The file without its name and imports.
    pub(super) fn file(
        &mut self,
        file: FileDescriptorProto,
    ) -> Result<FileDescriptorProto, String> {
        let FileDescriptorProto { package, syntax, mut message_type, mut enum_type, .. } = file;
        let syntax = syntax.filter(|it| !it.is_empty());
        if !matches!(syntax.as_deref(), None | Some("proto2" | "proto3")) {
            return Err("its syntax is not proto2 or proto3".to_owned());
        }
        let package = package.filter(|it| !it.is_empty());
        let mut parts = package.iter().flat_map(|it| it.split('.'));
        let scope = parts.try_fold(0, |scope, part| self.define(scope, part))?;
        message_type.iter_mut().try_for_each(|it| self.message(it, scope, 1))?;
        enum_type.iter_mut().try_for_each(|it| self.enumeration(it, scope))?;
        Ok(FileDescriptorProto { package, syntax, message_type, enum_type, ..Default::default() })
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
        let options = message.options.take().unwrap_or_default();
        let is_entry =
            options.map_entry.or_else(|| flag(&options.uninterpreted_option, "map_entry"));
        if is_entry == Some(true) {
            if !has_key_and_value(message) {
                return Err(format!("{} is not a valid map entry", message.name()));
            }
            message.options = Some(MessageOptions { map_entry: is_entry, ..Default::default() });
        }
        (message.extension, message.extension_range) = Default::default();
        (message.reserved_name, message.reserved_range) = Default::default();
        for oneof in &mut message.oneof_decl {
            self.define(scope, oneof.name())?;
            oneof.options = None;
        }
        message.field.iter_mut().try_for_each(|it| self.field(it, scope))?;
        separate_similar_names(&mut message.field);
        message.enum_type.iter_mut().try_for_each(|it| self.enumeration(it, scope))?;
        message.nested_type.iter_mut().try_for_each(|it| self.message(it, scope, depth + 1))
    }

    fn field(&mut self, field: &mut FieldDescriptorProto, scope: usize) -> Result<(), String> {
        self.define(scope, field.name())?;
        if field.label() == Label::Repeated && field.oneof_index.is_some() {
            return Err(format!("the repeated field {} is in a oneof", field.name()));
        }
        let options = field.options.take().unwrap_or_default();
        let packed = options.packed.or_else(|| flag(&options.uninterpreted_option, "packed"));
        field.options = packed.map(|_| FieldOptions { packed, ..Default::default() });
        (field.extendee, field.default_value) = (None, None);
        Ok(())
    }

    fn enumeration(&mut self, it: &mut EnumDescriptorProto, scope: usize) -> Result<(), String> {
        self.define(scope, it.name())?;
        it.options = Some(EnumOptions { allow_alias: Some(true), ..Default::default() });
        (it.reserved_name, it.reserved_range) = Default::default();
        for value in &mut it.value {
            self.define(scope, value.name())?;
            value.options = None;
        }
        Ok(())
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

/// A boolean option of `.proto` text.
fn flag(options: &[UninterpretedOption], name: &str) -> Option<bool> {
    let is_named = |it: &&UninterpretedOption| match &it.name[..] {
        [part] => part.name_part == name && !part.is_extension,
        _ => false,
    };
    options.iter().find(is_named).map(|it| it.identifier_value() == "true")
}

fn has_key_and_value(entry: &DescriptorProto) -> bool {
    let [key, value] = &entry.field[..] else { return false };
    (key.number(), value.number()) == (1, 2)
        && key.type_name().is_empty()
        && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
        && [key, value].iter().all(|it| it.label() != Label::Repeated && it.oneof_index.is_none())
}
