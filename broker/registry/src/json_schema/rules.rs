//! A subschema's demands on a value: one rule for each keyword, or for keywords that act together.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde_json::Value;

use super::decimal::Decimal;
use crate::limits::BYTES_PER_STEP;

/// The index of a subschema in its graph.
pub(super) type Id = usize;

/// The subschemas `true` and `false`.
pub(super) const ANY: Id = 0;
pub(super) const NOTHING: Id = 1;

/// A set of JSON types. A number is an integer or a fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Types(u8);

impl Types {
    pub(super) const NONE: Self = Self(0);
    pub(super) const NULL: Self = Self(1);
    pub(super) const BOOLEAN: Self = Self(1 << 1);
    pub(super) const INTEGER: Self = Self(1 << 2);
    pub(super) const FRACTION: Self = Self(1 << 3);
    pub(super) const NUMBER: Self = Self::INTEGER.or(Self::FRACTION);
    pub(super) const STRING: Self = Self(1 << 4);
    pub(super) const ARRAY: Self = Self(1 << 5);
    pub(super) const OBJECT: Self = Self(1 << 6);
    pub(super) const ALL: Self = Self((1 << 7) - 1);

    const NAMES: [(&'static str, Self); 7] = [
        ("null", Self::NULL),
        ("boolean", Self::BOOLEAN),
        ("number", Self::NUMBER),
        ("integer", Self::INTEGER),
        ("string", Self::STRING),
        ("array", Self::ARRAY),
        ("object", Self::OBJECT),
    ];

    pub(super) fn named(name: &Value) -> Option<Self> {
        Self::NAMES.into_iter().find(|(known, _)| name == known).map(|(_, types)| types)
    }

    pub(super) const fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(super) fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(super) fn contains(self, other: Self) -> bool {
        self.and(other) == other
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.and(other) != Self::NONE
    }

    /// Each single type of the set.
    pub(super) fn each(self) -> impl Iterator<Item = Self> {
        (0..u8::BITS).map(|bit| Self(1 << bit)).filter(move |one| self.contains(*one))
    }
}

impl fmt::Display for Types {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = Vec::new();
        let mut named = Self::NONE;
        for (name, types) in Self::NAMES {
            let is_present = if types == Self::NUMBER {
                self.contains(Self::FRACTION)
            } else {
                self.contains(types)
            };
            if is_present && !named.contains(types) {
                names.push(name);
                named = named.or(types);
            }
        }

        match *self {
            Self::NONE => f.write_str("no value"),
            Self::ALL => f.write_str("any value"),
            _ => f.write_str(&names.join(" or ")),
        }
    }
}

/// A value of `enum` or `const`. Equal numbers are equal in any spelling.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Literal<'a> {
    Null,
    Boolean(bool),
    Number(Decimal),
    String(&'a str),
    Array(Vec<Self>),
    Object(BTreeMap<&'a str, Self>),
}

impl Literal<'_> {
    pub(super) fn types(&self) -> Types {
        match self {
            Self::Null => Types::NULL,
            Self::Boolean(_) => Types::BOOLEAN,
            Self::Number(number) if number.is_integer() => Types::INTEGER,
            Self::Number(_) => Types::FRACTION,
            Self::String(_) => Types::STRING,
            Self::Array(_) => Types::ARRAY,
            Self::Object(_) => Types::OBJECT,
        }
    }

    /// The quantity that a [`Bound`] limits: a number itself, and the length of anything else.
    pub(super) fn measure(&self) -> Decimal {
        match self {
            Self::Null | Self::Boolean(_) => Decimal::default(),
            Self::Number(number) => number.clone(),
            Self::String(text) => text.chars().count().into(),
            Self::Array(items) => items.len().into(),
            Self::Object(members) => members.len().into(),
        }
    }

    /// The work of comparing it.
    pub(super) fn steps(&self) -> usize {
        1 + match self {
            Self::Null | Self::Boolean(_) => 0,
            Self::Number(number) => number.bytes() / BYTES_PER_STEP,
            Self::String(text) => text.len() / BYTES_PER_STEP,
            Self::Array(items) => items.iter().map(Self::steps).sum(),
            Self::Object(members) => {
                members.iter().map(|(key, value)| key.len() / BYTES_PER_STEP + value.steps()).sum()
            }
        }
    }
}

impl fmt::Display for Literal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Number(number) => write!(f, "{number}"),
            Self::String(text) => write!(f, "{}", Value::from(*text)),
            Self::Array(items) => {
                let items: Vec<_> = items.iter().map(Self::to_string).collect();
                write!(f, "[{}]", items.join(","))
            }
            Self::Object(members) => {
                let member =
                    |(key, value): (&&str, &Self)| format!("{}:{value}", Value::from(*key));
                write!(f, "{{{}}}", members.iter().map(member).collect::<Vec<_>>().join(","))
            }
        }
    }
}

/// A limit on a number, or on the length of a string, an array or an object.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Bound<'a> {
    pub(super) keyword: &'a str,
    pub(super) types: Types,
    pub(super) is_upper: bool,
    pub(super) is_exclusive: bool,
    pub(super) limit: Decimal,
}

impl<'a> Bound<'a> {
    /// `None` if the keyword is not a bound.
    pub(super) fn new(keyword: &'a str, limit: Decimal) -> Option<Self> {
        let types = match keyword {
            "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" => Types::NUMBER,
            "minLength" | "maxLength" => Types::STRING,
            "minItems" | "maxItems" => Types::ARRAY,
            "minProperties" | "maxProperties" => Types::OBJECT,
            _ => return None,
        };
        let is_upper = keyword.starts_with("max") || keyword == "exclusiveMaximum";
        Some(Self { keyword, types, is_upper, is_exclusive: keyword.starts_with("excl"), limit })
    }

    pub(super) fn admits(&self, measure: &Decimal) -> bool {
        if *measure == self.limit {
            return !self.is_exclusive;
        }
        (*measure < self.limit) == self.is_upper
    }

    /// Whether every length passes it.
    pub(super) fn is_vacuous(&self) -> bool {
        self.types != Types::NUMBER && !self.is_upper && self.admits(&Decimal::default())
    }

    /// Whether both limit the same measure from the same side.
    pub(super) fn is_comparable(&self, other: &Self) -> bool {
        self.types == other.types && self.is_upper == other.is_upper
    }

    /// Whether everything within this bound is within `other`.
    pub(super) fn implies(&self, other: &Self) -> bool {
        self.is_comparable(other)
            && (other.admits(&self.limit) || (self.is_exclusive && self.limit == other.limit))
    }

    /// Whether nothing is within both bounds.
    pub(super) fn contradicts(&self, other: &Self) -> bool {
        self.types == other.types
            && self.is_upper != other.is_upper
            && !(self.admits(&other.limit) && other.admits(&self.limit))
    }
}

/// `prefixItems`, `items` and `additionalItems`.
pub(super) struct Items {
    pub(super) first: Vec<Id>,
    /// An absent subschema differs from `true` for `unevaluatedItems`.
    pub(super) rest: Option<Id>,
}

impl Items {
    pub(super) fn at(&self, index: usize) -> Id {
        self.first.get(index).copied().or(self.rest).unwrap_or(ANY)
    }
}

/// `properties`, `patternProperties` and `additionalProperties`.
#[derive(Default)]
pub(super) struct Members<'a> {
    pub(super) named: BTreeMap<&'a str, Id>,
    pub(super) patterns: BTreeMap<&'a str, Id>,
    /// An absent subschema differs from `true` for `unevaluatedProperties`.
    pub(super) rest: Option<Id>,
}

/// `contains`, `minContains` and `maxContains`.
pub(super) struct Contains {
    pub(super) schema: Id,
    pub(super) min: Decimal,
    pub(super) max: Option<Decimal>,
}

/// `if`, `then` and `else`.
#[derive(Clone, Copy)]
pub(super) struct Condition {
    pub(super) test: Id,
    pub(super) then: Id,
    pub(super) otherwise: Id,
}

pub(super) enum Rule<'a> {
    Types(Types),
    Values(BTreeSet<Literal<'a>>),
    Bound(Bound<'a>),
    MultipleOf(Decimal),
    Pattern(&'a str),
    UniqueItems,
    Items(Items),
    Contains(Box<Contains>),
    Members(Members<'a>),
    /// Each name, and whether its property has a default.
    Required(BTreeMap<&'a str, bool>),
    PropertyNames(Id),
    /// An object with the property `name` must pass `schema`. Validators differ in the keywords that they honour.
    Dependency {
        keyword: &'a str,
        name: &'a str,
        schema: Id,
    },
    /// A member of `allOf`, or the target of a reference.
    Also(Id),
    AnyOf(Vec<Id>),
    OneOf(Vec<Id>),
    Not(Id),
    Condition(Condition),
    /// `unevaluatedItems` or `unevaluatedProperties`. Its meaning depends on all other rules of its subschema.
    Unevaluated {
        types: Types,
        schema: Id,
    },
    /// A reference to a draft's metaschema.
    Metaschema(&'a str),
    /// A reference without a known target, and the reason. It equals no rule.
    Unresolved(String),
}

impl Rule<'_> {
    /// The types of the values that can fail it.
    pub(super) fn subject(&self) -> Types {
        match self {
            Self::Bound(Bound { types, .. }) | Self::Unevaluated { types, .. } => *types,
            Self::MultipleOf(_) => Types::NUMBER,
            Self::Pattern(_) => Types::STRING,
            Self::UniqueItems | Self::Items(_) | Self::Contains(_) => Types::ARRAY,
            Self::Members(_)
            | Self::Required(_)
            | Self::PropertyNames(_)
            | Self::Dependency { .. } => Types::OBJECT,
            _ => Types::ALL,
        }
    }

    /// The subschemas that it applies to the value itself.
    pub(super) fn in_place(&self) -> Vec<Id> {
        match self {
            Self::Also(schema) | Self::Not(schema) | Self::Dependency { schema, .. } => {
                vec![*schema]
            }
            Self::AnyOf(branches) | Self::OneOf(branches) => branches.clone(),
            Self::Condition(Condition { test, then, otherwise }) => vec![*test, *then, *otherwise],
            _ => Vec::new(),
        }
    }

    /// All its subschemas. Two rules with an equal outline have corresponding ones at each index.
    pub(super) fn children(&self) -> Vec<Id> {
        match self {
            Self::Items(Items { first, rest }) => first.iter().chain(rest).copied().collect(),
            Self::Members(Members { named, patterns, rest }) => {
                named.values().chain(patterns.values()).chain(rest).copied().collect()
            }
            Self::Contains(contains) => vec![contains.schema],
            Self::PropertyNames(schema) | Self::Unevaluated { schema, .. } => vec![*schema],
            _ => self.in_place(),
        }
    }

    /// The number of its values, names or branches.
    pub(super) fn width(&self) -> usize {
        match self {
            Self::Values(values) => values.len(),
            Self::Required(names) => names.len(),
            Self::Items(items) => items.first.len(),
            Self::Members(members) => members.named.len() + members.patterns.len(),
            Self::AnyOf(branches) | Self::OneOf(branches) => branches.len(),
            _ => 0,
        }
    }

    /// The work of reading it without its subschemas, beyond the first step.
    pub(super) fn steps(&self) -> usize {
        let name_bytes = |name: &&str| 8 + name.len();
        let bytes = match self {
            Self::Values(values) => return values.iter().map(Literal::steps).sum(),
            Self::Bound(Bound { limit: number, .. }) | Self::MultipleOf(number) => number.bytes(),
            Self::Contains(contains) => {
                contains.min.bytes() + contains.max.as_ref().map_or(0, Decimal::bytes)
            }
            Self::Pattern(text) | Self::Metaschema(text) | Self::Dependency { name: text, .. } => {
                text.len()
            }
            Self::Unresolved(reason) => reason.len(),
            Self::Required(names) => names.keys().map(name_bytes).sum(),
            Self::Members(members) => {
                members.named.keys().chain(members.patterns.keys()).map(name_bytes).sum()
            }
            _ => 8 * self.width(),
        };
        bytes / BYTES_PER_STEP
    }

    /// Whether the rules are equal apart from their subschemas.
    pub(super) fn has_outline_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Types(own), Self::Types(other))
            | (Self::Unevaluated { types: own, .. }, Self::Unevaluated { types: other, .. }) => {
                own == other
            }
            (Self::Values(own), Self::Values(other)) => own == other,
            (Self::Bound(own), Self::Bound(other)) => own == other,
            (Self::MultipleOf(own), Self::MultipleOf(other)) => own == other,
            (Self::Pattern(own), Self::Pattern(other))
            | (Self::Metaschema(own), Self::Metaschema(other)) => own == other,
            (Self::Items(own), Self::Items(other)) => {
                own.first.len() == other.first.len() && own.rest.is_some() == other.rest.is_some()
            }
            (Self::Contains(own), Self::Contains(other)) => {
                own.min == other.min && own.max == other.max
            }
            (Self::Members(own), Self::Members(other)) => {
                own.named.keys().eq(other.named.keys())
                    && own.patterns.keys().eq(other.patterns.keys())
                    && own.rest.is_some() == other.rest.is_some()
            }
            (Self::Required(own), Self::Required(other)) => own.keys().eq(other.keys()),
            (
                Self::Dependency { keyword, name, .. },
                Self::Dependency { keyword: other_keyword, name: other_name, .. },
            ) => keyword == other_keyword && name == other_name,
            (Self::AnyOf(own), Self::AnyOf(other)) | (Self::OneOf(own), Self::OneOf(other)) => {
                own.len() == other.len()
            }
            (Self::UniqueItems, Self::UniqueItems)
            | (Self::PropertyNames(_), Self::PropertyNames(_))
            | (Self::Also(_), Self::Also(_))
            | (Self::Not(_), Self::Not(_))
            | (Self::Condition(_), Self::Condition(_)) => true,
            _ => false,
        }
    }
}
