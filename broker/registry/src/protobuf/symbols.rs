//! The definitions of a file and its imports, by their full names.

use std::collections::{BTreeMap, BTreeSet};

use super::{FIELD_NUMBER_MAX, Field, File, Message, Reserved, SCALARS};
use crate::{
    Code,
    error::{Result, require},
    limits::{Budget, NAME_BYTES_MAX},
};

pub(super) struct Symbols<'a> {
    pub(super) budget: &'a Budget,
    /// Each with whether it is an enum.
    types: BTreeMap<String, (&'a Message, bool)>,
    /// Each with the name of the message that it extends, as it is written.
    pub(super) extensions: BTreeMap<String, (&'a Field, &'a str)>,
}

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
}

impl<'a> Symbols<'a> {
    pub(super) fn new(
        files: impl IntoIterator<Item = &'a File>,
        budget: &'a Budget,
    ) -> Result<Self> {
        let mut symbols = Self { budget, types: BTreeMap::new(), extensions: BTreeMap::new() };
        files.into_iter().try_for_each(|file| symbols.add(&file.body.name, &file.body))?;
        Ok(symbols)
    }

    fn add(&mut self, scope: &str, parent: &'a Message) -> Result {
        require!(
            scope.len() <= NAME_BYTES_MAX,
            TooLarge,
            "a name has more than {NAME_BYTES_MAX} bytes"
        );
        self.budget.spend(1 + scope.len() / 16)?;
        for extend in &parent.extends {
            self.extensions.extend(
                extend.fields.iter().map(|it| (join(scope, &it.name), (it, extend.name.as_str()))),
            );
        }
        for entry @ (child, _) in parent
            .messages
            .iter()
            .map(|it| (it, false))
            .chain(parent.enums.iter().map(|it| (it, true)))
        {
            let name = join(scope, &child.name);
            self.add(&name, child)?;
            self.types.insert(name, entry);
        }
        Ok(())
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = (&str, &'a Message)> {
        let messages =
            self.types.iter().filter(|(_, (message, is_enum))| !is_enum && !message.is_map_entry());
        messages.map(|(name, it)| (name.as_str(), it.0))
    }

    pub(super) fn resolve(&self, scope: &str, name: &str) -> Result<Type<'_>> {
        if let Some(scalar) = SCALARS.iter().find(|it| **it == name) {
            return Ok(Type::Scalar(scalar));
        }
        let missing = || Code::InvalidSchema.error(format!("the type {name} is not defined"));
        let (name, (found, is_enum)) = self.find(&self.types, scope, name)?.ok_or_else(missing)?;
        Ok(if *is_enum { Type::Enum(name, found) } else { Type::Message(name, found) })
    }

    /// Searches from the innermost scope outwards.
    pub(super) fn find<'t, T>(
        &self,
        table: &'t BTreeMap<String, T>,
        scope: &str,
        name: &str,
    ) -> Result<Option<(&'t String, &'t T)>> {
        let (scope, name) = name.strip_prefix('.').map_or((scope, name), |full| ("", full));
        self.budget.spend(1 + scope.len() / 16)?;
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

pub(super) fn parent_scope(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |it| it.0)
}

/// Checks the names and numbers of a new message, and of those within it.
pub(super) fn validate(message: &Message, is_proto3: bool, budget: &Budget) -> Result {
    let (mut names, mut numbers) = (BTreeSet::new(), BTreeSet::new());
    let types = message.messages.iter().chain(&message.enums).map(|it| &it.name);
    for name in types
        .chain(message.oneofs.iter().map(|it| &it.0))
        .chain(message.fields.iter().map(|it| &it.name))
    {
        require!(names.insert(name), InvalidSchema, "{name} is defined twice");
    }
    budget
        .spend(message.fields.len() * message.reserved.iter().map(Vec::len).sum::<usize>() / 16)?;
    for Field { name, number, label, key, oneof, .. } in &message.fields {
        let is_reserved = message.reserved.iter().flatten().any(|it| match it {
            Reserved::Numbers(first, last) => (first..=last).contains(&number),
            Reserved::Name(reserved) => reserved == name,
        });
        require!(
            (1..=FIELD_NUMBER_MAX).contains(number) && numbers.insert(number) && !is_reserved,
            InvalidSchema,
            "the field {name} = {number} is out of range, taken or reserved"
        );
        let is_allowed = label.is_empty()
            || key.is_none() && oneof.is_none() && !(is_proto3 && *label == "required");
        require!(is_allowed, InvalidSchema, "the field {name} cannot be {label}");
        let is_key = |it: &String| {
            SCALARS.contains(&it.as_str()) && !["float", "double", "bytes"].contains(&it.as_str())
        };
        require!(key.iter().all(is_key), InvalidSchema, "the keys of {name} have an invalid type");
    }
    for it in &message.enums {
        require!(!it.fields.is_empty(), InvalidSchema, "the enum {} has no value", it.name);
    }
    message
        .messages
        .iter()
        .try_for_each(|it| validate(it, is_proto3, budget).map_err(|error| error.within(&it.name)))
}
