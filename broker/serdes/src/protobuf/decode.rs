//! Writes a message as JSON, straight from its bytes.

use std::{collections::BTreeMap, fmt::Display, io::Write, slice};

use base64::{display::Base64Display, prelude::BASE64_STANDARD};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{
    UNKNOWN,
    budget::Budget,
    declared_name,
    fields::{Field, WireType, numbered, unzigzag, wire_type},
    well_known::{WellKnown, has_null, packed_type},
};
use crate::{
    failure::{Failure, check_output},
    format::float_json,
    json::put_json,
};

/// A message as JSON.
#[derive(Debug)]
pub(super) struct Document {
    pub(super) json: String,
    pub(super) has_unknown_fields: bool,
}

pub(super) fn decode(message: &MessageDescriptor, bytes: &[u8]) -> Result<Document, String> {
    let mut writer = Writer::default();
    writer.message(message, &[Field::delimited(0, bytes)]).map_err(Failure::message)?;
    let json = String::from_utf8(writer.json).expect("only text was written");
    Ok(Document { json, has_unknown_fields: writer.has_unknown_fields })
}

#[derive(Default)]
struct Writer {
    json: Vec<u8>,
    budget: Budget,
    has_unknown_fields: bool,
}

impl Writer {
    /// The occurrences of a singular message field, `parts`, merge into one message.
    fn message(&mut self, message: &MessageDescriptor, parts: &[Field<'_>]) -> Result<(), Failure> {
        let fields = self.read_fields(message, parts)?;
        if let Some(form) = WellKnown::of(message)
            && self.well_known(form, message, &fields)?
        {
            return Ok(());
        }
        self.open('{')?;
        self.members(message, &fields)?;
        self.close('}')
    }

    /// The fields by number, without the members of a oneof that a later one replaced.
    fn read_fields<'a>(
        &mut self,
        message: &MessageDescriptor,
        parts: &[Field<'a>],
    ) -> Result<Vec<Field<'a>>, Failure> {
        let mut fields = Vec::new();
        for mut input in parts.iter().map(|it| it.bytes) {
            while !input.is_empty() {
                self.budget.count_field()?;
                fields.push(Field::read(&mut input)?);
            }
        }
        if message.oneofs().len() > 0 {
            let mut last_members = BTreeMap::new();
            fields.reverse();
            fields.retain(|field| {
                let declared = message.get_field(field.number);
                let oneof = declared.and_then(|it| it.field_descriptor_proto().oneof_index);
                let Some(oneof) = oneof else { return true };
                let last = last_members.entry(oneof).or_insert(Some(field.number));
                *last = last.filter(|it| *it == field.number);
                last.is_some()
            });
            fields.reverse();
        }
        fields.sort_by_key(|it| it.number);
        Ok(fields)
    }

    fn members(
        &mut self,
        message: &MessageDescriptor,
        fields: &[Field<'_>],
    ) -> Result<(), Failure> {
        self.budget.count_message(message)?;
        let mut known = 0;
        for field in message.fields() {
            let values = numbered(fields, field.number());
            known += values.len();
            if values.is_empty() && field.is_required() {
                return Err(
                    Failure::from("it is required, but absent").in_field(declared_name(&field))
                );
            }
            // A field with presence would come back as set if its default were shown.
            if !values.is_empty() || !field.supports_presence() {
                self.key(declared_name(&field))?;
                self.field(&field, values).map_err(|it| it.in_field(declared_name(&field)))?;
            }
        }
        if known < fields.len() {
            let mut bytes = Vec::new();
            let unknown = fields.iter().filter(|it| message.get_field(it.number).is_none());
            unknown.for_each(|it| it.write(&mut bytes));
            self.has_unknown_fields = true;
            self.key(UNKNOWN)?;
            self.quoted(Base64Display::new(&bytes, &BASE64_STANDARD))?;
        }
        Ok(())
    }

    fn field(&mut self, field: &FieldDescriptor, values: &[Field<'_>]) -> Result<(), Failure> {
        match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                check_wire_types(field, values)?;
                self.map(&entry, values)
            }
            _ if field.is_list() => self.list(field, values),
            _ => self.value(field, values),
        }
    }

    fn list(&mut self, field: &FieldDescriptor, values: &[Field<'_>]) -> Result<(), Failure> {
        let own_type = wire_type(field);
        let is_number = !matches!(own_type, WireType::LengthDelimited | WireType::StartGroup);
        self.open('[')?;
        for value in values {
            if is_number && value.wire_type == WireType::LengthDelimited {
                let mut packed = value.bytes;
                while !packed.is_empty() {
                    self.separate();
                    self.value(field, &[Field::read_value(value.number, own_type, &mut packed)?])?;
                }
            } else {
                self.separate();
                self.value(field, slice::from_ref(value))?;
            }
        }
        self.close(']')
    }

    /// Writes the entries in the order of their keys. Of equal keys, the last one wins.
    fn map(&mut self, entry: &MessageDescriptor, entries: &[Field<'_>]) -> Result<(), Failure> {
        let (key_field, value_field) = (entry.map_entry_key_field(), entry.map_entry_value_field());
        let kind = key_field.kind();
        let mut sorted = BTreeMap::new();
        for bytes in entries {
            let fields = self.read_fields(entry, slice::from_ref(bytes))?;
            if fields.iter().any(|it| it.number > 2) {
                return Err("a map entry has more than a key and a value".into());
            }
            let key = last(&key_field, numbered(&fields, 1))?;
            let name = if kind == Kind::String { text(key.bytes)? } else { "" };
            sorted.insert((integer(&kind, key.bits()), name), numbered(&fields, 2).to_vec());
        }
        self.open('{')?;
        for ((number, name), values) in sorted {
            self.separate();
            match kind {
                Kind::String => self.string(name)?,
                Kind::Bool => self.quoted(number != 0)?,
                _ => self.quoted(number)?,
            }
            self.json.push(b':');
            self.value(&value_field, &values)?;
        }
        self.close('}')
    }

    /// Writes one value, or without `values` the default of the field's type.
    fn value(&mut self, field: &FieldDescriptor, values: &[Field<'_>]) -> Result<(), Failure> {
        let last = last(field, values)?;
        match field.kind() {
            Kind::Message(message) => self.message(&message, values),
            kind => self.scalar(&kind, last),
        }
    }

    fn scalar(&mut self, kind: &Kind, value: Field<'_>) -> Result<(), Failure> {
        let (bits, number) = (value.bits(), integer(kind, value.bits()));
        match kind {
            Kind::String => self.string(text(value.bytes)?),
            Kind::Bytes => self.quoted(Base64Display::new(value.bytes, &BASE64_STANDARD)),
            Kind::Bool => self.write(bits != 0),
            Kind::Double => self.write(float_json(f64::from_bits(bits))),
            Kind::Float => self.write(float_json(f32::from_bits(low_half(bits)))),
            Kind::Enum(_) if has_null(kind) => self.write("null"),
            Kind::Enum(names) => match names.get_value(low_half(bits).cast_signed()) {
                Some(value) => self.quoted(value.name()),
                None => self.write(number),
            },
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint64 | Kind::Fixed64 => {
                self.quoted(number)
            }
            _ => self.write(number),
        }
    }

    /// Writes the type's own form. Returns false, having written nothing, if that cannot hold these
    /// fields: they are then shown as an ordinary message.
    fn well_known(
        &mut self,
        form: WellKnown,
        message: &MessageDescriptor,
        fields: &[Field<'_>],
    ) -> Result<bool, Failure> {
        let has_unknown = fields.iter().any(|it| message.get_field(it.number).is_none());
        let field = |number| message.get_field(number).expect("it is built in, or was checked");
        match form {
            // An ordinary message would encode back as a `Struct`.
            WellKnown::Collection | WellKnown::Value if has_unknown => {
                return Err(format!("a {} has an unknown field", message.full_name()).into());
            }
            _ if has_unknown => return Ok(false),
            WellKnown::Wrapper | WellKnown::Collection => self.field(&field(1), fields)?,
            WellKnown::Value => match fields.last().map(|it| (field(it.number), it.bits())) {
                None => self.write("null")?,
                Some((it, bits))
                    if it.kind() == Kind::Double && !f64::from_bits(bits).is_finite() =>
                {
                    return Err("a google.protobuf.Value has a number that is not finite".into());
                }
                Some((member, _)) => self.value(&member, fields)?,
            },
            WellKnown::Text(form) => {
                let mut bytes = Vec::new();
                fields.iter().for_each(|it| it.write(&mut bytes));
                let Some(text) = form.decode(&bytes) else { return Ok(false) };
                self.string(&text)?;
            }
            WellKnown::Any => {
                let url = text(last(&field(1), numbered(fields, 1))?.bytes)?;
                let Some(packed) = packed_type(message, url) else { return Ok(false) };
                self.any(url, &packed, last(&field(2), numbered(fields, 2))?)?;
            }
        }
        Ok(true)
    }

    fn any(
        &mut self,
        url: &str,
        packed: &MessageDescriptor,
        value: Field<'_>,
    ) -> Result<(), Failure> {
        self.open('{')?;
        self.key("@type")?;
        self.string(url)?;
        if WellKnown::of(packed).is_some() {
            self.key("value")?;
            self.message(packed, &[value])?;
        } else {
            let fields = self.read_fields(packed, &[value])?;
            self.members(packed, &fields)?;
        }
        self.close('}')
    }

    fn open(&mut self, bracket: char) -> Result<(), Failure> {
        self.budget.enter()?;
        self.write(bracket)
    }

    fn close(&mut self, bracket: char) -> Result<(), Failure> {
        self.budget.leave();
        self.write(bracket)
    }

    fn separate(&mut self) {
        if !matches!(self.json.last(), Some(b'{' | b'[')) {
            self.json.push(b',');
        }
    }

    fn key(&mut self, name: &str) -> Result<(), Failure> {
        self.separate();
        self.write(format_args!("\"{name}\":"))
    }

    fn string(&mut self, text: &str) -> Result<(), Failure> {
        put_json(text, &mut self.json);
        check_output(self.json.len())
    }

    /// Writes a string that needs no escapes.
    fn quoted(&mut self, text: impl Display) -> Result<(), Failure> {
        self.write(format_args!("\"{text}\""))
    }

    fn write(&mut self, json: impl Display) -> Result<(), Failure> {
        write!(self.json, "{json}").expect("writing to a vector cannot fail");
        check_output(self.json.len())
    }
}

fn check_wire_types(field: &FieldDescriptor, values: &[Field<'_>]) -> Result<(), Failure> {
    let expected = wire_type(field);
    let Some(found) = values.iter().map(|it| it.wire_type).find(|it| *it != expected) else {
        return Ok(());
    };
    Err(format!("its wire type is {found:?}, but its type needs {expected:?}").into())
}

/// The occurrence that counts. An absent field is empty, and has no bits set.
fn last<'a>(field: &FieldDescriptor, values: &[Field<'a>]) -> Result<Field<'a>, Failure> {
    check_wire_types(field, values)?;
    Ok(values.last().copied().unwrap_or_else(|| Field::delimited(field.number(), &[])))
}

fn text(bytes: &[u8]) -> Result<&str, &'static str> {
    str::from_utf8(bytes).map_err(|_| "it is not UTF-8")
}

fn integer(kind: &Kind, bits: u64) -> i128 {
    match kind {
        Kind::Bool => (bits != 0).into(),
        Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_) => low_half(bits).cast_signed().into(),
        Kind::Uint32 | Kind::Fixed32 => low_half(bits).into(),
        Kind::Sint32 => unzigzag(low_half(bits).into()).into(),
        Kind::Sint64 => unzigzag(bits).into(),
        Kind::Int64 | Kind::Sfixed64 => bits.cast_signed().into(),
        _ => bits.into(),
    }
}

#[expect(clippy::cast_possible_truncation, reason = "Protobuf truncates a varint that is too wide")]
fn low_half(bits: u64) -> u32 {
    bits as u32
}
