//! The definitions of a file and its imports, by their full names.

use std::collections::BTreeMap;

use super::{Field, File, Message, SCALARS};
use crate::{
    Code,
    error::{Result, require},
    limits::{Budget, NAME_BYTES_MAX},
};

pub(super) struct Symbols<'a> {
    pub(super) budget: &'a Budget,
    /// Each with whether it is an enum.
    types: BTreeMap<String, (&'a Message, bool)>,
    pub(super) extensions: BTreeMap<String, Extension<'a>>,
    /// The full name and the field of each extension, by the message that it extends and by its number.
    numbered: BTreeMap<String, BTreeMap<i32, (String, &'a Field)>>,
}

pub(super) struct Extension<'a> {
    pub(super) field: &'a Field,
    /// The full name of the message that it extends.
    pub(super) extendee: String,
}

/// An `extend` block, with its scope.
type Extend<'a> = (String, &'a Message);

/// A type, with its full name.
#[derive(Clone, Copy)]
pub(super) enum Type<'a> {
    Scalar(&'a str),
    Enum(&'a str, &'a Message),
    Message(&'a str, &'a Message),
}

impl<'a> Type<'a> {
    pub(super) fn name(self) -> &'a str {
        let (Self::Scalar(name) | Self::Enum(name, _) | Self::Message(name, _)) = self;
        name
    }

    /// The spelling that means this type in every scope.
    pub(super) fn absolute_name(self) -> String {
        if let Self::Scalar(name) = self { name.to_owned() } else { format!(".{}", self.name()) }
    }
}

impl<'a> Symbols<'a> {
    /// Of two definitions with one name, the later wins.
    pub(super) fn new(
        files: impl IntoIterator<Item = &'a File>,
        budget: &'a Budget,
    ) -> Result<Self> {
        let mut symbols = Self {
            budget,
            types: BTreeMap::new(),
            extensions: BTreeMap::new(),
            numbered: BTreeMap::new(),
        };
        let mut extends = Vec::new();
        for file in files {
            symbols.add(&file.body.name, &file.body, &mut extends)?;
        }

        for (scope, extend) in extends {
            symbols.add_extensions(&scope, extend)?;
        }
        Ok(symbols)
    }

    fn add(&mut self, scope: &str, parent: &'a Message, extends: &mut Vec<Extend<'a>>) -> Result {
        require!(
            scope.len() <= NAME_BYTES_MAX,
            TooLarge,
            "a name has more than {NAME_BYTES_MAX} bytes"
        );
        self.budget.spend((1 + parent.extends.len()) * (1 + scope.len() / 16))?;
        extends.extend(parent.extends.iter().map(|extend| (scope.to_owned(), extend)));

        for entry @ (child, _) in parent
            .messages
            .iter()
            .map(|it| (it, false))
            .chain(parent.enums.iter().map(|it| (it, true)))
        {
            let name = join(scope, &child.name);
            self.add(&name, child, extends)?;
            self.types.insert(name, entry);
        }
        Ok(())
    }

    /// Skips the extensions of a message that is not defined.
    fn add_extensions(&mut self, scope: &str, extend: &'a Message) -> Result {
        let Some(Type::Message(extendee, _)) = self.lookup(scope, &extend.name)? else {
            return Ok(());
        };
        let extendee = extendee.to_owned();

        for field in &extend.fields {
            let name = join(scope, &field.name);
            self.budget.spend(1 + (name.len() + extendee.len()) / 32)?;
            let numbered = self.numbered.entry(extendee.clone()).or_default();
            numbered.insert(field.number, (name.clone(), field));
            self.extensions.insert(name, Extension { field, extendee: extendee.clone() });
        }
        Ok(())
    }

    /// The full name and the field of an extension.
    pub(super) fn extension_numbered(
        &self,
        extendee: &str,
        number: i32,
    ) -> Option<(&str, &'a Field)> {
        let (name, field) = self.numbered.get(extendee)?.get(&number)?;
        Some((name.as_str(), *field))
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = (&str, &'a Message)> {
        let messages =
            self.types.iter().filter(|(_, (message, is_enum))| !is_enum && !message.is_map_entry());
        messages.map(|(name, it)| (name.as_str(), it.0))
    }

    pub(super) fn resolve(&self, scope: &str, name: &str) -> Result<Type<'_>> {
        let missing = || Code::InvalidSchema.error(format!("the type {name} is not defined"));
        self.lookup(scope, name)?.ok_or_else(missing)
    }

    pub(super) fn lookup(&self, scope: &str, name: &str) -> Result<Option<Type<'_>>> {
        if let Some(scalar) = SCALARS.iter().find(|scalar| **scalar == name) {
            return Ok(Some(Type::Scalar(scalar)));
        }
        Ok(self.find(&self.types, scope, name)?.map(|(name, (found, is_enum))| {
            if *is_enum { Type::Enum(name, found) } else { Type::Message(name, found) }
        }))
    }

    /// Searches from the innermost scope outwards.
    pub(super) fn find<'t, T>(
        &self,
        table: &'t BTreeMap<String, T>,
        scope: &str,
        name: &str,
    ) -> Result<Option<(&'t String, &'t T)>> {
        let (scope, name) = name.strip_prefix('.').map_or((scope, name), |full| ("", full));
        self.budget.spend(1 + scope.len() / 16 + name.len() / 64)?;
        let mut scopes =
            std::iter::successors(Some(scope), |it| (!it.is_empty()).then(|| parent_scope(it)));
        Ok(scopes.find_map(|scope| table.get_key_value(&join(scope, name))))
    }

    /// A field's key type if it is a map in either spelling, and the type of its values.
    pub(super) fn field_type<'s>(
        &'s self,
        scope: &str,
        field: &'s Field,
    ) -> Result<(Option<&'s str>, Type<'s>)> {
        Ok(match self.resolve(scope, &field.type_name)? {
            Type::Message(name, entry) if field.label == "repeated" && entry.is_map_entry() => {
                (Some(&entry.fields[0].type_name), self.resolve(name, &entry.fields[1].type_name)?)
            }
            other => (field.key.as_deref(), other),
        })
    }
}

pub(super) fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// The last part of a dotted name.
pub(super) fn short_name(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(_, last)| last)
}

pub(super) fn parent_scope(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |it| it.0)
}
