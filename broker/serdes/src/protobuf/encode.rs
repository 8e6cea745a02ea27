//! Encodes JSON as a message. As in Protobuf's own libraries, the fields are in the order of their
//! numbers and defaults are left out, so that an equal key has equal bytes, and the same partition.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{
    UNKNOWN,
    budget::Budget,
    declared_name,
    fields::{Field, WireType, wire_type},
    scalar::{self, expected},
    well_known::{WellKnown, has_null, packed_type},
};
use crate::{
    excerpt::excerpt,
    failure::{Failure, check_output},
    json::{Entry, Json, well_formed},
};

pub(super) fn encode(message: &MessageDescriptor, json: &str) -> Result<Vec<u8>, String> {
    Encoder::default().message(message, well_formed(json)?).map_err(Failure::message)
}

#[derive(Default)]
struct Encoder {
    budget: Budget,
}

impl Encoder {
    fn message(&mut self, message: &MessageDescriptor, json: &str) -> Result<Vec<u8>, Failure> {
        let form = WellKnown::of(message);
        let is_object = json.starts_with('{');
        let number = match form {
            Some(WellKnown::Text(form)) if !is_object => {
                let bytes = scalar::string(json).and_then(|it| form.encode(&it));
                return bytes.ok_or_else(|| expected(form.example(), json));
            }
            Some(WellKnown::Wrapper) if !is_object => 1,
            Some(WellKnown::Collection) => 1,
            Some(WellKnown::Value) => match json.bytes().next() {
                Some(b'n') => 1,
                Some(b'"') => 3,
                Some(b't' | b'f') => 4,
                Some(b'{') => 5,
                Some(b'[') => 6,
                _ => 2,
            },
            _ => return self.object(message, json),
        };
        let mut out = Vec::new();
        self.field(&message.get_field(number).expect("it is built in"), json, &mut out)?;
        Ok(out)
    }

    fn object(&mut self, message: &MessageDescriptor, json: &str) -> Result<Vec<u8>, Failure> {
        self.budget.enter()?;
        let mut members = members(json)?;
        let is_any = WellKnown::of(message) == Some(WellKnown::Any);
        let out = match members.iter().position(|it| is_any && it.0 == "@type") {
            Some(index) => self.any(message, members.remove(index).1, &members)?,
            None => self.fields(message, &members)?,
        };
        self.budget.leave();
        Ok(out)
    }

    fn any(
        &mut self,
        any: &MessageDescriptor,
        url: &str,
        members: &[Entry<'_>],
    ) -> Result<Vec<u8>, Failure> {
        let unknown = || expected("the URL of a message of the schema", url).in_field("@type");
        let url = scalar::string(url).ok_or_else(unknown)?;
        let packed = packed_type(any, &url).ok_or_else(unknown)?;
        let value = match (WellKnown::of(&packed), members) {
            (None, _) => self.fields(&packed, members)?,
            (_, [(key, json)]) if key == "value" => self.message(&packed, json)?,
            _ => return Err("an Any of a well-known type has only \"@type\" and \"value\"".into()),
        };
        let mut out = Vec::new();
        Field::delimited(1, url.as_bytes()).write(&mut out);
        if !value.is_empty() {
            Field::delimited(2, &value).write(&mut out);
        }
        Ok(out)
    }

    fn fields(
        &mut self,
        message: &MessageDescriptor,
        members: &[Entry<'_>],
    ) -> Result<Vec<u8>, Failure> {
        self.budget.count_message(message)?;
        let (mut given, mut unknown) = (BTreeMap::new(), Vec::new());
        for (key, json) in members {
            if key == UNKNOWN {
                unknown.extend(unknown_fields(message, json).map_err(|it| it.in_field(UNKNOWN))?);
                continue;
            }
            let field =
                message.get_field_by_name(key).or_else(|| message.get_field_by_json_name(key));
            let field = field.ok_or_else(|| no_such_field(message, key))?;
            if given.insert(field.number(), json).is_some() {
                return Err(Failure::from("it is given twice").in_field(declared_name(&field)));
            }
        }
        let (mut out, mut oneofs) = (Vec::new(), BTreeMap::new());
        for field in message.fields() {
            let is_set =
                |json: &&str| *json != "null" || !field.is_list() && has_null(&field.kind());
            let Some(json) = given.remove(&field.number()).copied().filter(is_set) else {
                if field.is_required() {
                    return Err(
                        Failure::from("it is required, but absent").in_field(declared_name(&field))
                    );
                }
                continue;
            };
            if let Some(oneof) = field.field_descriptor_proto().oneof_index
                && let Some(other) = oneofs.insert(oneof, field.clone())
            {
                let reason =
                    format!("{} is also set, and in the same oneof", declared_name(&other));
                return Err(Failure::from(reason).in_field(declared_name(&field)));
            }
            self.field(&field, json, &mut out).map_err(|it| it.in_field(declared_name(&field)))?;
        }
        out.extend(unknown);
        Ok(out)
    }

    fn field(
        &mut self,
        field: &FieldDescriptor,
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        match field.kind() {
            Kind::Message(entry) if field.is_map() => self.map(field, &entry, json, out)?,
            _ if field.is_list() => self.list(field, json, out)?,
            _ => {
                let bytes = self.value(field, json)?;
                let is_default = match wire_type(field) {
                    WireType::LengthDelimited => bytes.is_empty(),
                    _ => bytes.iter().all(|it| *it == 0),
                };
                if field.supports_presence() || !is_default {
                    self.write(field, &bytes, out)?;
                }
            }
        }
        check_output(out.len())
    }

    fn list(
        &mut self,
        field: &FieldDescriptor,
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        self.budget.enter()?;
        let Json::Array(items) = Json::parse(json)? else {
            return Err(expected("an array", json));
        };
        let mut packed = Vec::new();
        for (index, item) in items.into_iter().enumerate() {
            let bytes = self.value(field, item);
            let bytes = bytes.map_err(|it| it.in_item(index))?;
            if field.is_packed() {
                packed.extend(bytes);
            } else {
                self.write(field, &bytes, out)?;
            }
        }
        if !packed.is_empty() {
            Field::delimited(field.number(), &packed).write(out);
        }
        self.budget.leave();
        Ok(())
    }

    fn map(
        &mut self,
        field: &FieldDescriptor,
        entry: &MessageDescriptor,
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        self.budget.enter()?;
        let (key_field, value_field) = (entry.map_entry_key_field(), entry.map_entry_value_field());
        let mut keys = BTreeSet::new();
        for (key, json) in members(json)? {
            let within = |failure: Failure| failure.in_field(&key);
            let key = self
                .value(&key_field, &serde_json::Value::from(&*key).to_string())
                .map_err(within)?;
            let value = self.value(&value_field, json).map_err(within)?;
            let mut bytes = Vec::new();
            self.write(&key_field, &key, &mut bytes)?;
            self.write(&value_field, &value, &mut bytes)?;
            self.write(field, &bytes, out)?;
            if !keys.insert(key) {
                return Err(within("it is given twice".into()));
            }
        }
        self.budget.leave();
        Ok(())
    }

    /// The bytes of one value, without a tag or a length.
    fn value(&mut self, field: &FieldDescriptor, json: &str) -> Result<Vec<u8>, Failure> {
        match field.kind() {
            Kind::Message(message) => self.message(&message, json),
            kind => scalar::encode(&kind, json),
        }
    }

    fn write(
        &mut self,
        field: &FieldDescriptor,
        bytes: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        Field { number: field.number(), wire_type: wire_type(field), bytes }.write(out);
        self.budget.count_field()
    }
}

fn no_such_field(message: &MessageDescriptor, key: &str) -> String {
    let names = Vec::from_iter(message.fields().map(|it| declared_name(&it).to_owned())).join(", ");
    let (message, key) = (message.full_name(), excerpt(key));
    format!("{message} has no field \"{key}\"; its fields are: {}", excerpt(&names))
}

/// The fields must be well formed and unknown, or they would bypass the checks of their types.
fn unknown_fields(message: &MessageDescriptor, json: &str) -> Result<Vec<u8>, Failure> {
    let bytes = scalar::encode(&Kind::Bytes, json)?;
    let mut input = &bytes[..];
    while !input.is_empty() {
        if let Some(known) = message.get_field(Field::read(&mut input)?.number) {
            return Err(format!("it has the number of the field {}", declared_name(&known)).into());
        }
    }
    Ok(bytes)
}

fn members(json: &str) -> Result<Vec<Entry<'_>>, Failure> {
    match Json::parse(json)? {
        Json::Object(members) => Ok(members),
        _ => Err(expected("an object", json)),
    }
}
