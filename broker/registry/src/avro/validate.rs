//! The checks of a new schema. Old topics have schemas that fail them.

use super::{Avro, Field, Kind, PRIMITIVES, Type, steps};
use crate::{
    error::{Result, require},
    json_tree::Node,
    limits::Budget,
    schema::is_identifier,
};

impl Avro {
    pub(crate) fn validate(&self, budget: &Budget) -> Result {
        require!(
            !self.has_wrapped_type,
            InvalidSchema,
            "an object that is a type must have a name under \"type\", not another type"
        );

        // Libraries differ in which of two definitions they use.
        for &[earlier, later] in &self.redefined {
            require!(
                self.is_same_definition(earlier, later, budget)?,
                InvalidSchema,
                "the schema and its references have two different definitions of {}",
                self.types[later].label()
            );
        }

        self.types[self.first_own..].iter().try_for_each(|own| self.validate_type(own, budget))
    }

    fn validate_type(&self, own: &Type, budget: &Budget) -> Result {
        let Some(name) = &own.name else { return Ok(()) };
        name.split('.').try_for_each(|part| check_name(part, budget))?;
        require!(
            !PRIMITIVES.contains(&name.as_str()),
            InvalidSchema,
            "{name} is the name of a primitive type"
        );

        match &own.kind {
            Kind::Enum { symbols, default } => {
                symbols.iter().try_for_each(|symbol| check_name(symbol, budget))?;
                require!(
                    default.iter().all(|default| symbols.contains(default)),
                    InvalidSchema,
                    "the default of {name} is no symbol"
                );
                Ok(())
            }
            Kind::Record(fields) => {
                fields.iter().try_for_each(|field| self.validate_field(field, budget))
            }
            _ => Ok(()),
        }
    }

    fn validate_field(&self, field: &Field, budget: &Budget) -> Result {
        let name = &field.name;
        check_name(name, budget)?;
        require!(
            matches!(field.order.as_deref(), None | Some("descending" | "ignore")),
            InvalidSchema,
            "the order of {name} is unknown"
        );
        require!(
            field.default.is_none() || self.has_usable_default(field, budget)?,
            InvalidSchema,
            "the default of {name} does not fit its type"
        );
        Ok(())
    }

    pub(super) fn has_usable_default(&self, field: &Field, budget: &Budget) -> Result<bool> {
        match &field.default {
            Some(default) => self.fits(default, field.type_index, budget),
            None => Ok(false),
        }
    }

    fn fits(&self, value: &Node, index: usize, budget: &Budget) -> Result<bool> {
        budget.nested(|| match (&self.types[index].kind, value) {
            (Kind::Union(branches), _) => {
                let fits_none = all(branches, |branch| Ok(!self.fits(value, *branch, budget)?))?;
                Ok(!fits_none)
            }
            (Kind::Array(of), Node::Array(items)) => {
                all(items, |item| self.fits(item, *of, budget))
            }
            (Kind::Map(of), Node::Object(members)) => {
                all(members, |(_, member)| self.fits(member, *of, budget))
            }
            (Kind::Record(fields), Node::Object(members)) => all(fields, |field| {
                budget.spend(steps(&field.name) * (1 + members.len() / 16))?;
                match value.get(&field.name) {
                    Some(member) => self.fits(member, field.type_index, budget),
                    None => self.has_usable_default(field, budget),
                }
            }),
            _ => scalar_fits(value, &self.types[index], budget),
        })
    }

    /// Whether two types read and write records alike. Docs and properties may differ.
    fn is_same_definition(&self, left: usize, right: usize, budget: &Budget) -> Result<bool> {
        let (left, right) = (&self.types[left], &self.types[right]);
        budget.spend(steps(left.label()))?;
        if left.label() != right.label() || left.logical != right.logical {
            return Ok(false);
        }

        // If a named type within them is defined twice, it has its own entry in `redefined`.
        let is_same = |left: usize, right: usize| match &self.types[left].name {
            Some(name) => {
                budget.spend(steps(name)).map(|()| self.types[right].name.as_ref() == Some(name))
            }
            None => self.is_same_definition(left, right, budget),
        };

        Ok(match (&left.kind, &right.kind) {
            (Kind::Primitive, Kind::Primitive) => true,
            (Kind::Fixed(left), Kind::Fixed(right)) => left == right,
            (Kind::Array(left), Kind::Array(right)) | (Kind::Map(left), Kind::Map(right)) => {
                is_same(*left, *right)?
            }
            (Kind::Union(left), Kind::Union(right)) if left.len() == right.len() => {
                all(left.iter().zip(right), |(left, right)| is_same(*left, *right))?
            }
            (Kind::Record(left), Kind::Record(right)) if left.len() == right.len() => {
                all(left.iter().zip(right), |(left, right)| {
                    Ok(left.name == right.name
                        && left.default.is_some() == right.default.is_some()
                        && is_same(left.type_index, right.type_index)?)
                })?
            }
            (
                Kind::Enum { symbols, default },
                Kind::Enum { symbols: other_symbols, default: other_default },
            ) => symbols == other_symbols && default == other_default,
            _ => false,
        })
    }
}

fn check_name(name: &str, budget: &Budget) -> Result {
    budget.spend(steps(name))?;
    require!(is_identifier(name), InvalidSchema, "{name:?} is not a valid name");
    Ok(())
}

fn scalar_fits(value: &Node, of: &Type, budget: &Budget) -> Result<bool> {
    let text = match value {
        Node::Number(text) | Node::String(text) => text.as_str(),
        _ => "",
    };
    budget.spend(steps(text))?;

    // A default spells each byte as the character with that code.
    let is_bytes = || text.chars().all(|character| u8::try_from(character).is_ok());

    Ok(match (&of.kind, of.keyword.as_str(), value) {
        (Kind::Enum { symbols, .. }, _, Node::String(symbol)) => {
            budget.spend(steps(symbol) * symbols.len() / 16)?;
            symbols.contains(symbol)
        }
        (Kind::Fixed(size), _, Node::String(_)) => {
            is_bytes() && u32::try_from(text.chars().count()) == Ok(*size)
        }
        (_, "bytes", Node::String(_)) => is_bytes(),
        (_, "int", Node::Number(_)) => text.parse::<i32>().is_ok(),
        (_, "long", Node::Number(_)) => text.parse::<i64>().is_ok(),
        (_, "float" | "double", _) => text.parse::<f64>().is_ok(),
        (_, "null", Node::Null)
        | (_, "boolean", Node::Boolean(_))
        | (_, "string", Node::String(_)) => true,
        _ => false,
    })
}

/// Like [`Iterator::all`], for a test that can fail.
fn all<T>(
    items: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Result<bool>,
) -> Result<bool> {
    for item in items {
        if !test(item)? {
            return Ok(false);
        }
    }
    Ok(true)
}
