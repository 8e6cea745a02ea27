//! A schema as Ottla 0.3.0 stored it. That release left some parts out, and its versions must still be found by the
//! clients that registered them.

use std::borrow::Cow;

use super::{
    File, ImportKind, Message, Protobuf, built_in,
    normalize::{self, Form},
    symbols::Symbols,
};
use crate::{error::Result, limits::Budget};

/// The standard options that it did not know.
const UNKNOWN_OPTIONS: [&str; 9] = [
    "message_set_wire_format",
    "deprecated_legacy_json_field_conflicts",
    "unverified_lazy",
    "weak",
    "retention",
    "targets",
    "edition_defaults",
    "feature_support",
    "php_generic_services",
];

/// The types of `google.protobuf` that it did not know, at any depth.
const UNKNOWN_TYPES: [&str; 21] = [
    "OneofDescriptorProto",
    "EnumValueDescriptorProto",
    "ServiceDescriptorProto",
    "MethodDescriptorProto",
    "UninterpretedOption",
    "FeatureSet",
    "FeatureSetDefaults",
    "SourceCodeInfo",
    "GeneratedCodeInfo",
    "Edition",
    "ExtensionRange",
    "ReservedRange",
    "EnumReservedRange",
    "Declaration",
    "VerificationState",
    "EditionDefault",
    "FeatureSupport",
    "OptionRetention",
    "OptionTargetType",
    "Kind",
    "Cardinality",
];

impl Protobuf {
    pub(crate) fn former_text(&self, normalizes: bool, budget: &Budget) -> Result<String> {
        let standard = Cow::Borrowed(&built_in::FILES["google/protobuf/descriptor.proto"]);
        let files: Vec<Cow<'_, File>> =
            [&standard].into_iter().chain(self.imported.values()).map(former_file).collect();
        let files = files.iter().map(|file| &**file);
        let symbols = Symbols::new(files.chain([&self.root]), budget)?;

        let mut root = match &self.descriptor {
            Some(bytes) => File::from_descriptor(bytes, &symbols)?,
            None => self.root.clone(),
        };
        for import in root.imports.iter_mut().filter(|import| import.kind == ImportKind::Weak) {
            import.kind = ImportKind::Plain;
        }
        drop_range_options(&mut root.body);

        if normalizes {
            root = normalize::file(&root, &symbols, Form::WithoutEntries)?;
        }
        Ok(root.to_string())
    }
}

/// Most built-in types of `google.protobuf` had only their names.
#[allow(clippy::ptr_arg, reason = "a borrowed file is a built-in one")]
fn former_file<'a>(file: &'a Cow<'_, File>) -> Cow<'a, File> {
    if !matches!(file, Cow::Borrowed(_)) || file.body.name != "google.protobuf" {
        return Cow::Borrowed(&**file);
    }

    let mut former = File::clone(file);
    drop_unknown_types(&mut former.body);
    for message in &mut former.body.messages {
        let name = message.name.as_str();
        let had_fields = matches!(name, "Duration" | "Timestamp")
            || name.ends_with("Options") && name != "ExtensionRangeOptions";
        message
            .fields
            .retain(|field| had_fields && !UNKNOWN_OPTIONS.contains(&field.name.as_str()));
        if !had_fields {
            message.enums.iter_mut().for_each(|enumeration| enumeration.fields.clear());
        }
    }
    Cow::Owned(former)
}

fn drop_unknown_types(parent: &mut Message) {
    parent.messages.retain(|message| !UNKNOWN_TYPES.contains(&message.name.as_str()));
    parent.enums.retain(|enumeration| !UNKNOWN_TYPES.contains(&enumeration.name.as_str()));
    parent.messages.iter_mut().for_each(drop_unknown_types);
}

fn drop_range_options(message: &mut Message) {
    message.extensions.iter_mut().for_each(|statement| statement.options.clear());
    message.messages.iter_mut().for_each(drop_range_options);
}
