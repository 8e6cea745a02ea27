//! Writes a `FileDescriptorProto`, for `?format=serialized`. The numbers are the fields of `descriptor.proto`.

use super::{
    Constant, Field, File, LABELS, Message, Reserved, SCALARS, Service, camel_case,
    symbols::{Symbols, Type, join},
    tokens::escape,
    wire::Builder,
};
use crate::error::Result;

const TYPE_MESSAGE: usize = 11;
const TYPE_ENUM: usize = 14;

struct Writer<'a> {
    symbols: &'a Symbols<'a>,
    is_proto3: bool,
}

pub(super) fn file(file: &File, symbols: &Symbols<'_>) -> Result<Vec<u8>> {
    let (writer, package) = (Writer { symbols, is_proto3: file.is_proto3() }, &file.body.name);
    let mut out = Builder::named("default");
    out.unless_empty(2, package).unless_empty(12, file.syntax.as_deref().unwrap_or_default());
    for (index, (name, is_public)) in file.imports.iter().enumerate() {
        out.bytes(3, name.as_str());
        if *is_public {
            out.number(10, index);
        }
    }
    writer.definitions(&mut out, &file.body, package, [4, 5, 7])?;
    for service in &file.services {
        out.bytes(6, writer.service(service, package)?);
    }
    Ok(out.unless_empty(8, symbols.encode_options("File", &file.body.options, package)?).finish())
}

/// The message that a `map<>` field stands for, named as by Confluent's registry.
pub(super) fn map_entry(field: &Field) -> Option<Message> {
    let part = |name: &str, number, type_name| Field {
        name: name.to_owned(),
        number,
        type_name,
        ..Field::default()
    };
    let fields =
        vec![part("key", 1, field.key.clone()?), part("value", 2, field.type_name.clone())];
    let name = if field.name.contains('_') {
        camel_case(&format!("_{}", field.name))
    } else {
        field.name.clone()
    };
    let options = vec![("map_entry".to_owned(), Constant::Word("true".to_owned()))];
    Some(Message { name: name + "Entry", fields, options, ..Message::default() })
}

impl Writer<'_> {
    fn definitions(
        &self,
        out: &mut Builder,
        parent: &Message,
        scope: &str,
        [messages, enums, extensions]: [i32; 3],
    ) -> Result {
        let entries: Vec<_> = parent.fields.iter().filter_map(map_entry).collect();
        for it in parent.messages.iter().chain(&entries) {
            out.bytes(messages, self.message(it, &join(scope, &it.name))?);
        }
        for it in &parent.enums {
            out.bytes(enums, self.enumeration(it, scope)?);
        }
        for extend in &parent.extends {
            for field in &extend.fields {
                out.bytes(
                    extensions,
                    self.field(field, scope)?.bytes(2, extend.name.as_str()).finish(),
                );
            }
        }
        Ok(())
    }

    fn message(&self, message: &Message, scope: &str) -> Result<Vec<u8>> {
        let (mut out, mut oneofs) = (Builder::named(&message.name), message.oneofs.clone());
        self.symbols.budget.spend(oneofs.len() * message.fields.len() / 16)?;
        let (in_oneofs, others): (Vec<_>, Vec<_>) =
            message.fields.iter().partition(|it| it.oneof.is_some());
        for field in in_oneofs.into_iter().chain(others) {
            let mut written = self.field(field, scope)?;
            if let Some(index) =
                message.oneofs.iter().position(|it| Some(&it.0) == field.oneof.as_ref())
            {
                written.number(9, index);
            } else if self.is_proto3 && field.label == "optional" {
                written.number(9, oneofs.len()).number(17, true);
                oneofs.push((format!("_{}", field.name), Vec::new()));
            }
            out.bytes(2, written.finish());
        }
        for (name, options) in &oneofs {
            out.bytes(
                8,
                Builder::named(name)
                    .bytes(2, self.symbols.encode_options("Oneof", options, scope)?)
                    .finish(),
            );
        }
        self.definitions(&mut out, message, scope, [3, 4, 6])?;
        ranges(&mut out, &message.extensions, [5, 10], 1);
        ranges(&mut out, &message.reserved, [9, 10], 1);
        Ok(out
            .unless_empty(7, self.symbols.encode_options("Message", &message.options, scope)?)
            .finish())
    }

    fn field(&self, field: &Field, scope: &str) -> Result<Builder> {
        let mut out = Builder::named(&field.name);
        let label = match field.label {
            _ if field.key.is_some() => "repeated",
            "optional" if self.is_proto3 => "",
            label => label,
        };
        if let Some(number @ 1..) = LABELS.iter().position(|it| *it == label) {
            out.number(4, number);
        }
        match (map_entry(field), self.symbols.resolve(scope, &field.type_name)?) {
            (Some(entry), _) => out.bytes(6, entry.name),
            (None, Type::Scalar(name)) => {
                out.number(5, SCALARS.iter().take_while(|it| **it != name).count())
            }
            (None, Type::Enum(..)) => out.number(5, TYPE_ENUM).bytes(6, field.type_name.as_str()),
            (None, Type::Message(..)) => {
                out.number(5, TYPE_MESSAGE).bytes(6, field.type_name.as_str())
            }
        };
        for (name, value) in &field.options {
            match (name.as_str(), value) {
                ("default", Constant::Word(word)) => out.bytes(7, word.as_str()),
                ("default", Constant::Bytes(bytes)) if field.type_name == "bytes" => {
                    out.bytes(7, escape(bytes))
                }
                ("default", Constant::Bytes(text)) => out.bytes(7, text.clone()),
                ("json_name", Constant::Bytes(text)) => out.bytes(10, text.clone()),
                _ => continue,
            };
        }
        out.number(3, field.number)
            .unless_empty(8, self.symbols.encode_options("Field", &field.options, scope)?);
        Ok(out)
    }

    fn enumeration(&self, enumeration: &Message, scope: &str) -> Result<Vec<u8>> {
        let mut out = Builder::named(&enumeration.name);
        for value in &enumeration.fields {
            let options = self.symbols.encode_options("EnumValue", &value.options, scope)?;
            out.bytes(
                2,
                Builder::named(&value.name)
                    .number(2, value.number)
                    .unless_empty(3, options)
                    .finish(),
            );
        }
        ranges(&mut out, &enumeration.reserved, [4, 5], 0);
        Ok(out
            .unless_empty(3, self.symbols.encode_options("Enum", &enumeration.options, scope)?)
            .finish())
    }

    fn service(&self, service: &Service, scope: &str) -> Result<Vec<u8>> {
        let mut out = Builder::named(&service.name);
        for method in &service.methods {
            let ([request, response], mut written) =
                (method.types.clone(), Builder::named(&method.name));
            written
                .bytes(2, request.1)
                .bytes(3, response.1)
                .number(5, request.0)
                .number(6, response.0);
            out.bytes(
                2,
                written
                    .unless_empty(4, self.symbols.encode_options("Method", &method.options, scope)?)
                    .finish(),
            );
        }
        Ok(out
            .unless_empty(3, self.symbols.encode_options("Service", &service.options, scope)?)
            .finish())
    }
}

/// A message's range ends `past_last` = 1 after its last number, and an enum's at it.
fn ranges(
    out: &mut Builder,
    statements: &[Vec<Reserved>],
    [numbers, names]: [i32; 2],
    past_last: i32,
) {
    for range in statements.iter().flatten() {
        match range {
            Reserved::Numbers(first, last) => out.bytes(
                numbers,
                Builder::default()
                    .number(1, *first)
                    .number(2, last.saturating_add(past_last))
                    .finish(),
            ),
            Reserved::Name(name) => out.bytes(names, name.as_str()),
        };
    }
}
