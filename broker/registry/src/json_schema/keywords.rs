//! The drafts of JSON Schema, and the keywords that affect validation.

use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

impl Draft {
    /// The draft that a document's `$schema` names, or else 7.
    pub fn of(document: &Value) -> Self {
        let url = document["$schema"].as_str().unwrap_or_default();
        let others = [Self::V4, Self::V6, Self::V2019, Self::V2020];
        others.into_iter().find(|draft| url.contains(draft.path())).unwrap_or(Self::V7)
    }

    pub fn path(self) -> &'static str {
        match self {
            Self::V4 => "draft-04",
            Self::V6 => "draft-06",
            Self::V7 => "draft-07",
            Self::V2019 => "draft/2019-09",
            Self::V2020 => "draft/2020-12",
        }
    }

    /// Whether a keyword of any draft has an effect in this one.
    pub(super) fn has(self, keyword: &str) -> bool {
        match keyword {
            "const" | "contains" | "propertyNames" => self >= Self::V6,
            "if" | "then" | "else" => self >= Self::V7,
            "dependencies" => self <= Self::V7,
            "dependentRequired"
            | "dependentSchemas"
            | "minContains"
            | "maxContains"
            | "unevaluatedItems"
            | "unevaluatedProperties" => self >= Self::V2019,
            "prefixItems" => self >= Self::V2020,
            _ => true,
        }
    }
}

/// The values to which a keyword may apply its subschemas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The value of the schema itself.
    Same,
    NamedMember,
    /// The members that `properties` does not name.
    OtherMembers,
    AllMembers,
    Keys,
    /// The item at the subschema's index, or all items if the keyword has a single subschema.
    Items,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keyword {
    /// A subschema, or an array of them.
    Schemas(Reach),
    /// An object of subschemas. Those of the dependency keywords may be arrays of names.
    SchemaMap(Reach),
    /// An object of subschemas that only references reach.
    Definitions,
    /// A rule without a subschema.
    Assertion,
}

impl Keyword {
    /// `None` for annotations, identifiers, references and unknown keywords.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "allOf" | "anyOf" | "oneOf" | "not" | "if" | "then" | "else" => {
                Self::Schemas(Reach::Same)
            }
            "additionalProperties" | "unevaluatedProperties" => Self::Schemas(Reach::OtherMembers),
            "propertyNames" => Self::Schemas(Reach::Keys),
            "items" | "prefixItems" | "additionalItems" | "unevaluatedItems" | "contains" => {
                Self::Schemas(Reach::Items)
            }
            "properties" => Self::SchemaMap(Reach::NamedMember),
            "patternProperties" => Self::SchemaMap(Reach::AllMembers),
            "dependencies" | "dependentSchemas" | "dependentRequired" => {
                Self::SchemaMap(Reach::Same)
            }
            "definitions" | "$defs" => Self::Definitions,
            "type" | "enum" | "const" | "format" | "pattern" | "required" | "uniqueItems"
            | "multipleOf" | "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum"
            | "minLength" | "maxLength" | "minItems" | "maxItems" | "minContains"
            | "maxContains" | "minProperties" | "maxProperties" => Self::Assertion,
            _ => return None,
        })
    }
}

/// The values directly below a subschema that stand where a subschema belongs.
pub(super) fn children(schema: &Value) -> Vec<&Value> {
    let mut children = Vec::new();
    for (name, value) in schema.as_object().into_iter().flatten() {
        match (Keyword::named(name), value) {
            (Some(Keyword::Schemas(_)), Value::Array(items)) => children.extend(items),
            (Some(Keyword::Schemas(_)), _) => children.push(value),
            (Some(Keyword::SchemaMap(Reach::Same)), Value::Object(members)) => {
                children.extend(members.values().filter(|member| !member.is_array()));
            }
            (Some(Keyword::SchemaMap(_) | Keyword::Definitions), Value::Object(members)) => {
                children.extend(members.values());
            }
            _ => {}
        }
    }
    children
}

/// The items of an array, or else the value itself.
pub(super) fn one_or_many(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}
