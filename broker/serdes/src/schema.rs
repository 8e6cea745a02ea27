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

    /// The data as one line of JSON, and the name of its Protobuf message.
    pub(crate) fn decode(&self, framed: &Framed<'_>) -> Result<(String, Option<String>), String> {
        match self {
            Self::Avro(schema) => Ok((schema.decode_body(framed.body)?, None)),
            Self::Json(_) => Ok((JsonSchema::decode(framed.body)?, None)),
            Self::Protobuf(schema) => {
                let (indexes, rest) = split_indexes(framed.in_header.unwrap_or(framed.body))?;
                let (json, message) = schema
                    .decode_named(&indexes, framed.in_header.map_or(rest, |_| framed.body))?;
                Ok((json, Some(message)))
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
            Self::Avro(schema) => schema.encode_body(json, out),
            Self::Protobuf(schema) => schema.encode(message, json, out),
            Self::Json(schema) => schema.encode(json, out),
        }
    }
}
