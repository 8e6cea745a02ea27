//! If a Protobuf change is compatible, `prost-reflect` reads the old records rightly with the new
//! schema. `protox` compiles both schemas for it.

use protox::{
    file::File,
    prost::Message as _,
    prost_reflect::{
        Cardinality, DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor,
        ReflectMessage as _, Syntax, Value,
    },
};

use super::choices::{Choices, check_verdicts, incompatibility};

/// Types that share an encoding are neighbours.
const TYPES: [&str; 18] = [
    "bool", "uint32", "int32", "E", "int64", "uint64", "sint32", "sint64", "fixed32", "sfixed32",
    "float", "fixed64", "sfixed64", "double", "string", "bytes", "Inner", "Outer",
];
const KEYS: [&str; 5] = ["bool", "uint32", "int32", "int64", "string"];

#[derive(Clone, Copy, PartialEq)]
enum Label {
    /// No label in proto3, and `optional` in proto2.
    Plain,
    Optional,
    Required,
    Repeated,
    Oneof(&'static str),
    Map(&'static str),
}

#[derive(Clone)]
struct Field {
    number: usize,
    label: Label,
    /// A position in [`TYPES`].
    of: usize,
    has_default: bool,
}

#[derive(Clone)]
struct Schema {
    is_proto3: bool,
    /// The fields of `Outer` and of `Inner`.
    messages: [Vec<Field>; 2],
    /// The numbers of `E`, which include 0.
    numbers: Vec<i32>,
}

fn label(choices: &mut Choices) -> Label {
    match choices.below(10) {
        0..3 => Label::Plain,
        3 => Label::Optional,
        4 => Label::Required,
        5 => Label::Repeated,
        6 => Label::Map(choices.pick(&KEYS)),
        _ => Label::Oneof(choices.pick(&["one", "two"])),
    }
}

impl Field {
    fn draw(choices: &mut Choices, number: usize) -> Self {
        let (label, of) = (label(choices), choices.below(TYPES.len()));
        Self { number, label, of, has_default: choices.one_in(4) }
    }

    /// Parts that the syntax or the type does not allow are left out.
    fn text(&self, is_proto3: bool) -> String {
        let of = TYPES[self.of];
        let is_message = matches!(of, "Inner" | "Outer");
        let typed = match self.label {
            Label::Map(key) => format!("map<{key}, {of}>"),
            Label::Oneof(_) => of.to_owned(),
            Label::Repeated => format!("repeated {of}"),
            Label::Plain | Label::Required if is_proto3 => of.to_owned(),
            Label::Required if !is_message => format!("required {of}"),
            _ => format!("optional {of}"),
        };

        let is_single = !matches!(self.label, Label::Map(_) | Label::Repeated);
        let default = match of {
            _ if !self.has_default || is_proto3 || is_message || !is_single => "",
            "bool" => " [default = true]",
            "string" | "bytes" => " [default = \"d\"]",
            "E" => "",
            _ => " [default = 1]",
        };
        format!("{typed} f{0} = {0}{default};", self.number)
    }
}

impl Schema {
    fn draw(choices: &mut Choices) -> Self {
        let is_proto3 = choices.one_in(2);
        let messages = [4, 2].map(|most| {
            let count = 1 + choices.below(most);
            (1..=count).map(|number| Field::draw(choices, number)).collect()
        });
        Self { is_proto3, messages, numbers: enum_numbers(choices) }
    }

    fn change(&mut self, choices: &mut Choices) {
        let fields = &mut self.messages[usize::from(choices.one_in(4))];
        let index = choices.below(fields.len());

        match choices.below(12) {
            0..3 => {
                let step = choices.pick(&[1, 2, TYPES.len() - 1]);
                fields[index].of = (fields[index].of + step) % TYPES.len();
            }
            3..6 => fields[index].label = label(choices),
            6 => fields[index].has_default ^= true,
            7 if fields.len() > 1 => {
                fields.remove(index);
            }
            7 | 8 => {
                let next = fields.last().unwrap().number + 1;
                fields.push(Field::draw(choices, next));
            }
            9 => {
                let name = choices.pick(&["one", "two", "three"]);
                for field in fields.iter_mut().filter(|field| field.label == Label::Oneof("one")) {
                    field.label = Label::Oneof(name);
                }
            }
            10 => self.numbers = enum_numbers(choices),
            _ => self.is_proto3 ^= true,
        }
    }

    fn text(&self) -> String {
        let mut lines = vec![format!("syntax = \"proto{}\";", 2 + u8::from(self.is_proto3))];
        for (name, fields) in ["Outer", "Inner"].iter().zip(&self.messages) {
            let texts = |wanted: &dyn Fn(Label) -> bool| {
                let fields = fields.iter().filter(|field| wanted(field.label));
                fields.map(|field| field.text(self.is_proto3)).collect::<String>()
            };

            lines.push(format!("message {name} {{"));
            lines.push(texts(&|label| !matches!(label, Label::Oneof(_))));
            for oneof in ["one", "two", "three"] {
                let members = texts(&|label| label == Label::Oneof(oneof));
                if !members.is_empty() {
                    lines.push(format!("oneof {oneof} {{ {members} }}"));
                }
            }
            lines.push("}".to_owned());
        }

        lines.push("enum E {".to_owned());
        lines.extend(self.numbers.iter().map(|number| format!("V{} = {number};", number + 1)));
        lines.push("}".to_owned());
        lines.join(" ")
    }
}

fn enum_numbers(choices: &mut Choices) -> Vec<i32> {
    [0, 1, 2, -1].into_iter().filter(|number| *number == 0 || choices.one_in(2)).collect()
}

fn outer(text: &str) -> MessageDescriptor {
    let file = File::from_source("schema.proto", text).unwrap();
    let mut pool = DescriptorPool::new();
    pool.add_file_descriptor_proto(file.file_descriptor_proto().clone()).unwrap();
    pool.get_message_by_name("Outer").unwrap()
}

fn is_proto3(field: &FieldDescriptor) -> bool {
    field.parent_file().syntax() == Syntax::Proto3
}

fn record(choices: &mut Choices, of: &MessageDescriptor, depth: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(of.clone());
    for field in of.fields() {
        let is_required = field.cardinality() == Cardinality::Required;
        if !is_required && (depth == 0 || choices.one_in(4)) {
            continue;
        }

        let value = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let key = item(choices, &entry.map_entry_key_field(), depth);
                let value = item(choices, &entry.map_entry_value_field(), depth);
                Value::Map(std::iter::once((key.into_map_key().unwrap(), value)).collect())
            }
            _ if field.is_list() => {
                Value::List(vec![item(choices, &field, depth), item(choices, &field, depth)])
            }
            _ => item(choices, &field, depth),
        };
        // This clears the other members of a oneof.
        message.set_field(&field, value);
    }
    message
}

/// A single value at the limits of the field's type.
fn item(choices: &mut Choices, field: &FieldDescriptor, depth: usize) -> Value {
    match field.kind() {
        Kind::Bool => Value::Bool(choices.one_in(2)),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
            Value::I32(choices.pick(&[i32::MIN, i32::MAX]))
        }
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            Value::I64(choices.pick(&[i64::MIN, i64::MAX]))
        }
        Kind::Uint32 | Kind::Fixed32 => Value::U32(u32::MAX),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(u64::MAX),
        Kind::Float => Value::F32(0.1),
        Kind::Double => Value::F64(0.1),
        Kind::String => Value::String("text".to_owned()),
        Kind::Bytes => Value::Bytes(vec![0xff, 0x80].into()),
        Kind::Message(of) => Value::Message(record(choices, &of, depth - 1)),
        Kind::Enum(_) if is_proto3(field) && choices.one_in(3) => Value::EnumNumber(i32::MIN),
        Kind::Enum(of) => {
            let numbers: Vec<_> = of.values().map(|value| value.number()).collect();
            Value::EnumNumber(choices.pick(&numbers))
        }
    }
}

/// Whether each of the reader's fields has the value that was written. The library enforces neither
/// required fields nor closed enums, so this does.
fn messages_agree(written: &DynamicMessage, read: &DynamicMessage) -> bool {
    let (writer, reader) = (written.descriptor(), read.descriptor());
    let fields: Vec<_> = reader.fields().collect();

    fields.iter().all(|field| {
        if field.cardinality() == Cardinality::Required && !read.has_field(field) {
            return false;
        }
        let Some(source) = writer.get_field(field.number()) else { return true };

        let (old, new) = (written.get_field(&source), read.get_field(field));
        match (&*old, &*new) {
            (Value::List(old), Value::List(new)) => {
                old.len() == new.len()
                    && old.iter().zip(new).all(|(old, new)| items_agree(old, new, field))
            }
            (Value::Map(old), Value::Map(new)) => {
                let kind = field.kind();
                let entry = kind.as_message().unwrap();
                old.len() == new.len()
                    && old.iter().zip(new).all(|((old_key, old), (new_key, new))| {
                        items_agree(&old_key.clone().into(), &new_key.clone().into(), field)
                            && items_agree(old, new, &entry.map_entry_value_field())
                    })
            }
            (_, Value::List(new)) if !written.has_field(&source) => new.is_empty(),
            (old, Value::List(new)) => matches!(&new[..], [new] if items_agree(old, new, field)),
            (Value::Message(_), Value::Message(_)) if !written.has_field(&source) => {
                !read.has_field(field)
            }
            (old, new) => items_agree(old, new, field),
        }
    })
}

/// `field` is the reader's.
fn items_agree(written: &Value, read: &Value, field: &FieldDescriptor) -> bool {
    if let (Value::EnumNumber(number), Kind::Enum(of)) = (read, field.kind())
        && !is_proto3(field)
        && of.get_value(*number).is_none()
    {
        return false;
    }

    match (written, read) {
        (Value::Message(written), Value::Message(read)) => messages_agree(written, read),
        (Value::String(text), Value::Bytes(bytes)) => *text.as_bytes() == bytes[..],
        _ if integer(written).is_some() => integer(written) == integer(read),
        _ => written == read,
    }
}

fn integer(value: &Value) -> Option<i128> {
    Some(match value {
        Value::Bool(number) => (*number).into(),
        Value::I32(number) | Value::EnumNumber(number) => (*number).into(),
        Value::I64(number) => (*number).into(),
        Value::U32(number) => (*number).into(),
        Value::U64(number) => (*number).into(),
        _ => return None,
    })
}

#[test]
fn compatible_schema_reads_every_old_record() {
    check_verdicts(1000, |choices| {
        let mut schema = Schema::draw(choices);
        let old = schema.text();
        for _ in 0..=choices.below(2) {
            schema.change(choices);
        }

        let new = schema.text();
        if new == old {
            return None;
        }
        if incompatibility("PROTOBUF", &old, &new).is_some() {
            return Some(false);
        }

        let (writer, reader) = (outer(&old), outer(&new));
        for _ in 0..6 {
            let written = record(choices, &writer, 2);
            let read = DynamicMessage::decode(reader.clone(), written.encode_to_vec().as_slice());
            assert!(
                read.as_ref().is_ok_and(|read| messages_agree(&written, read)),
                "from {old} to {new}: {written:?} is read as {read:?}"
            );
        }
        Some(true)
    });
}
