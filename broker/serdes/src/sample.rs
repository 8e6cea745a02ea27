//! An example of a schema's JSON, for a user to edit. It has the schema's shape, and may break a rule such as a pattern.

use std::cell::Cell;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;

use crate::{Error, Part, Registry, protobuf::declared_name, schema::Schema};

/// The depth to which optional parts are shown, and that at which a recursion is ended.
const OPTIONAL_DEPTH_MAX: usize = 3;
const DEPTH_MAX: usize = 12;

const FIELDS_MAX: usize = 300;

/// The subject of a topic's keys or values, and an example for its latest version.
#[derive(Clone, Debug, serde::Serialize)]
#[non_exhaustive]
pub struct Sample {
    pub subject: String,
    pub json: String,
}

impl Sample {
    /// `None` if the part has no subject.
    ///
    /// # Errors
    /// The schema cannot be read.
    pub fn of(registry: &Registry, topic: &str, part: Part) -> Result<Option<Self>, Error> {
        let Some(subject) = registry.subject_of(topic, part)? else { return Ok(None) };
        Ok(Some(Self {
            json: Sampler::default().schema(&registry.version(&subject, None)?.1.schema),
            subject,
        }))
    }
}

#[derive(Default)]
pub(crate) struct Sampler {
    depth: Cell<usize>,
    fields: Cell<usize>,
}

impl Sampler {
    fn schema(&self, schema: &Schema) -> String {
        match schema {
            Schema::Avro(schema) => schema.sample(self),
            Schema::Protobuf(schema) => {
                schema.first_message().map(|it| self.message(it)).unwrap_or_default()
            }
            Schema::Json(schema) => {
                let root = schema.text().parse().unwrap_or_default();
                self.json(&root, &root)
            }
        }
    }

    pub(crate) fn shows_optional(&self) -> bool {
        self.depth.get() <= OPTIONAL_DEPTH_MAX
    }

    pub(crate) fn array(&self, item: impl FnOnce() -> String) -> String {
        self.nested(['[', ']'], std::iter::once_with(item).take(self.shows_optional().into()))
    }

    /// `fields` must compute each value only when it is asked for.
    pub(crate) fn object(
        &self,
        fields: impl Iterator<Item = (impl Into<Value>, String)>,
    ) -> String {
        self.nested(['{', '}'], fields.map(|(name, value)| format!("{}: {value}", name.into())))
    }

    fn nested(
        &self,
        [open, close]: [char; 2],
        mut members: impl Iterator<Item = String>,
    ) -> String {
        let (depth, mut lines) = (self.depth.replace(self.depth.get() + 1), Vec::new());
        while depth < DEPTH_MAX
            && self.fields.replace(self.fields.get() + 1) < FIELDS_MAX
            && let Some(member) = members.next()
        {
            lines.push(format!("\n{member}").replace('\n', "\n  "));
        }
        self.depth.set(depth);
        format!("{open}{}{}{close}", lines.join(","), if lines.is_empty() { "" } else { "\n" })
    }

    fn message(&self, message: &MessageDescriptor) -> String {
        let is_first_of_oneof = |field: &FieldDescriptor| {
            field.containing_oneof().is_none_or(|it| it.fields().next().as_ref() == Some(field))
        };
        let value = |field: &FieldDescriptor| match field.kind() {
            Kind::Message(it) if it.full_name() == "google.protobuf.Timestamp" => {
                r#""1970-01-01T00:00:00Z""#.to_owned()
            }
            Kind::Message(it)
                if it.package_name() == "google.protobuf" || !self.shows_optional() =>
            {
                "null".to_owned()
            }
            Kind::Message(it) => self.message(&it),
            Kind::Enum(it) => format!("\"{}\"", it.default_value().name()),
            Kind::String | Kind::Bytes => "\"\"".to_owned(),
            Kind::Bool => "false".to_owned(),
            _ => "0".to_owned(),
        };
        self.object(message.fields().filter(is_first_of_oneof).map(|field| {
            let json = if field.is_map() {
                "{}".to_owned()
            } else if field.is_list() {
                self.nested(
                    ['[', ']'],
                    std::iter::once_with(|| value(&field)).filter(|it| it != "null"),
                )
            } else {
                value(&field)
            };
            (declared_name(&field).to_owned(), json)
        }))
    }

    fn json(&self, root: &Value, schema: &Value) -> String {
        let choice = ["oneOf", "anyOf"]
            .iter()
            .find_map(|key| schema[key].as_array()?.iter().find(|it| it["type"] != "null"));
        let schema = choice.unwrap_or(schema);
        let schema = schema["$ref"]
            .as_str()
            .and_then(|it| root.pointer(it.strip_prefix('#')?))
            .unwrap_or(schema);
        if let Some(given) = [
            &schema["const"],
            &schema["enum"][0],
            &schema["examples"][0],
            &schema["default"],
            &schema["minimum"],
        ]
        .into_iter()
        .find(|it| !it.is_null())
        {
            return given.to_string().chars().take(FIELDS_MAX).collect();
        }
        match schema["type"].as_str().or_else(|| schema["type"][0].as_str()).unwrap_or("object") {
            "object" => self.object(
                schema["properties"]
                    .as_object()
                    .into_iter()
                    .flatten()
                    .map(|(name, it)| (name.as_str(), self.json(root, it))),
            ),
            "array" => self.array(|| self.json(root, &schema["items"])),
            "string" => "\"\"".to_owned(),
            "boolean" => "false".to_owned(),
            "null" => "null".to_owned(),
            _ => "0".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::Source;

    #[test]
    fn sample_of_a_recursive_schema_can_be_encoded() {
        for (language, text) in [
            (
                "AVRO",
                r#"{"type":"record","name":"N","fields":[{"name":"id","type":{"type":"int","logicalType":"date"}},{"name":"next","type":["null","N"]}]}"#,
            ),
            (
                "PROTOBUF",
                r#"syntax = "proto3"; message N { oneof o { int32 id = 1; string _id = 2; } repeated N next = 3; }"#,
            ),
            (
                "JSON",
                r##"{"properties":{"id":{"type":"integer","minimum":3},"next":{"type":"array","items":{"$ref":"#"}}}}"##,
            ),
        ] {
            let schema = Schema::compile(
                Some(language),
                &Source { text: text.to_owned(), references: Vec::new() },
            )
            .unwrap();
            let json = Sampler::default().schema(&schema);
            assert!(
                json.starts_with("{\n  \"id\": ") && json.matches("next").count() > 1,
                "{json}"
            );
            schema.encode(&schema.message(None).unwrap(), &json, &mut Vec::new()).unwrap();
        }
    }
}
