//! A registry's schema, compiled, in any of its three languages.

use crate::{
    Error,
    avro::AvroSchema,
    json_schema::JsonSchema,
    protobuf::{ProtobufSchema, split_indexes},
    wire::Framed,
};

/// The text of a schema, and of all that it refers to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Source {
    pub(crate) text: String,
    /// Each with the name that refers to it. A schema comes after those that it refers to.
    pub(crate) references: Vec<(String, String)>,
}

#[derive(Debug)]
pub(crate) enum Schema {
    Avro(AvroSchema),
    Protobuf(ProtobufSchema),
    Json(JsonSchema),
}

impl Schema {
    /// Compiles a schema whose `schemaType` is given. The registry leaves that out for Avro.
    pub(crate) fn compile(schema_type: Option<&str>, source: &Source) -> Result<Self, String> {
        match schema_type.unwrap_or("AVRO") {
            "AVRO" => AvroSchema::compile(source).map(Self::Avro),
            "PROTOBUF" => ProtobufSchema::compile(source).map(Self::Protobuf),
            "JSON" => JsonSchema::compile(source).map(Self::Json),
            _ => Err("its schemaType is not AVRO, PROTOBUF or JSON".to_owned()),
        }
    }

    pub(crate) fn language(&self) -> &'static str {
        match self {
            Self::Avro(_) => "avro",
            Self::Protobuf(_) => "protobuf",
            Self::Json(_) => "json-schema",
        }
    }

    /// The data as one line of JSON.
    pub(crate) fn decode(&self, framed: &Framed<'_>) -> Result<String, String> {
        match (self, framed.in_header) {
            (Self::Avro(schema), _) => schema.decode(framed.body),
            (Self::Json(_), _) => JsonSchema::decode(framed.body),
            (Self::Protobuf(schema), Some(header)) => {
                schema.decode(&split_indexes(header)?.0, framed.body)
            }
            (Self::Protobuf(schema), None) => {
                let (indexes, body) = split_indexes(framed.body)?;
                schema.decode(&indexes, body)
            }
        }
    }

    /// The indexes of the Protobuf message of this name, by default the first one.
    pub(crate) fn message(&self, name: Option<&str>) -> Result<Vec<usize>, Error> {
        match (self, name) {
            (Self::Protobuf(schema), _) => schema.find_message(name).map_err(Error::Setting),
            (_, None) => Ok(Vec::new()),
            (_, Some(_)) => Err(Error::Setting("only a Protobuf schema has messages".to_owned())),
        }
    }

    /// Appends all that follows the schema's id.
    pub(crate) fn encode(
        &self,
        message: &[usize],
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        match self {
            Self::Avro(schema) => schema.encode(json, out),
            Self::Protobuf(schema) => schema.encode(message, json, out),
            Self::Json(schema) => schema.encode(json, out),
        }
    }
}
