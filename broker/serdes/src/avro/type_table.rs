//! A compiled schema: a table of types that refer to each other by index, so recursion is free.

use std::{collections::HashMap, sync::Arc};

use super::{scalar::Scalar, union::Union};

/// An index into the table of types.
pub(super) type TypeId = usize;

#[derive(Debug)]
pub(super) struct Type {
    /// The name as a union's branch: the full name of a named type, or else such as `long`.
    pub(super) name: Arc<str>,
    pub(super) kind: Kind,
}

#[derive(Debug)]
pub(super) enum Kind {
    Scalar(Scalar),
    Array(TypeId),
    Map(TypeId),
    Record(Record),
    Union(Union),
}

impl Kind {
    /// The JSON that the type takes, to follow "expected".
    pub(super) fn expected(&self) -> String {
        match self {
            Self::Scalar(scalar) => scalar.expected(),
            Self::Array(_) => "an array".to_owned(),
            Self::Map(_) | Self::Record(_) => "an object".to_owned(),
            Self::Union(_) => "a union".to_owned(),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) fields: Vec<Field>,
    pub(super) positions: HashMap<Arc<str>, usize>,
    /// The number of fields without a default.
    pub(super) required: usize,
    /// Equal for records with the same set of field names.
    pub(super) shape: usize,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: Arc<str>,
    /// The name as a JSON string, and a colon.
    pub(super) key: String,
    pub(super) type_id: TypeId,
    /// JSON text. It is checked only when it is used: registries hold defaults that do not fit.
    pub(super) default: Option<String>,
}
